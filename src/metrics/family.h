/*
 * The rows of metrics.def as data, for the page and for the generator of docs/reference/metrics.md.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"
#include "metrics/id.h"

enum metrics_type { METRICS_COUNTER, METRICS_GAUGE, METRICS_HISTOGRAM };

struct metrics_family {
    enum metrics_type type;
    const char *name;
    const char *unit;
    const char *labels;
    const char *help;
};

extern const struct metrics_family metrics_families[METRICS_FAMILY_COUNT];

const char *metrics_type_name(enum metrics_type type); /* "counter" */

/* The lines that introduce a family. OpenMetrics names a counter's family without _total, and its unit. */
void metrics_family_head(const struct metrics_family *family, bool openmetrics, struct buf *out);
