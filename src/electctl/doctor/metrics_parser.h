/* Parses samples in the Prometheus text format. Stateless; a sample points into the parsed text. */
#pragma once

#include "base/str.h"

#define SAMPLE_LABEL_BYTES 256

struct sample {
    struct str labels; /* the text between the braces */
    double value;
};

/*
 * Finds the next sample of the metric `name` in *rest, and advances *rest past that sample. Malformed lines
 * are skipped.
 */
bool metrics_parser_next(struct str *rest, const char *name, struct sample *out);

/*
 * Copies the value of a label to `out` and returns `out`. The result is empty if the label is missing or too
 * long.
 */
const char *metrics_parser_label(const struct sample *sample, const char *name, char out[SAMPLE_LABEL_BYTES]);
