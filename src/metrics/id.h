/* The numbers of the metrics, also for stores, which know no more of this room. */
#pragma once

enum metrics_id {
#define METRIC(id, ...) METRICS_ID_##id,
#include "metrics/metrics.def"
    METRICS_FAMILY_COUNT
};
