/* Parses samples in the Prometheus text format. */
#pragma once

#include <stdbool.h>

#include "base/str.h"

#define SAMPLE_LABEL_BYTES 256

struct sample {
    struct str labels; /* what stands between the braces */
    double value;
};

/* The next sample of this metric from *rest on. What is none is passed over. */
bool metrics_parser_next(struct str *rest, const char *name, struct sample *out);

/* The value of a label; empty: it has none, or a longer one. Returns `out`. */
const char *metrics_parser_label(const struct sample *sample, const char *name, char out[SAMPLE_LABEL_BYTES]);
