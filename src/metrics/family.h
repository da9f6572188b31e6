/*
 * The rows of metrics.def as a constant table, for /metrics and the generator of docs/reference/metrics.md.
 * Any thread can read it.
 */
#pragma once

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

const char *metrics_type_name(enum metrics_type type); /* For example, "counter". */

/*
 * Appends a family's HELP and TYPE lines. In the OpenMetrics format, also appends the UNIT line, and writes a
 * counter's name without its _total suffix.
 */
void metrics_family_head(const struct metrics_family *family, bool openmetrics, struct buf *out);
