/*
 * Formats settings for --help, --print-config and the reference page. The output is appended to the caller's
 * buffer.
 */
#pragma once

#include "config/row.h"

/*
 * Appends a description of the default, such as "443; 50051 in development". Appends nothing if there is no
 * default.
 */
void config_format_default(const struct config_row *row, struct buf *out);

/* Appends a YAML scalar that parses back to exactly `text`. It is quoted only if necessary. */
void config_format_yaml(struct str text, struct buf *out);
