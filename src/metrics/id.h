/*
 * An ID for each row of metrics.def. This header is separate so that stores can report values without
 * depending on the rest of this module.
 */
#pragma once

enum metrics_id {
#define METRIC(id, ...) METRICS_ID_##id,
#include "metrics/metrics.def"
    METRICS_FAMILY_COUNT
};
