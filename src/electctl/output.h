/* Output for terminals and scripts: aligned tables, escaping of untrusted text, JSON and error reports. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/buf.h"
#include "electctl/request.h"

enum text_style { STYLE_PLAIN, STYLE_HEAD, STYLE_GOOD, STYLE_BAD, STYLE_FAINT };

/* The file is a terminal that has colours, and nobody has said NO_COLOR. */
bool output_has_color(FILE *file);

#define OUTPUT_COLUMNS_MAX 8

/* Zeroed, with a number of columns, it is empty. */
struct output_table {
    unsigned columns;
    struct cell {
        size_t at; /* in text */
        size_t n;
        size_t width;
        enum text_style style;
    } * cells;
    size_t n;
    size_t capacity;
    struct buf text;
};

/* The next cell, from left to right and from the top down; escaped. */
void output_table_add(struct output_table *table, enum text_style style, const char *text);
void output_table_format(struct output_table *table, enum text_style style, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void output_table_add_header(struct output_table *table,
                             const char *const *titles); /* as many as there are columns */

/* Writes it, and empties it. */
void output_table_print(struct output_table *table, FILE *file);

/* Foreign text in a line. */
void output_escape(struct buf *out, const char *text);

/* "4.2 s", "350 ms", "2 h 5 min": as exact as a person wants it. */
#define OUTPUT_DURATION_BYTES 32
const char *output_duration(int64_t us, char out[OUTPUT_DURATION_BYTES]);
const char *output_duration_ms(int64_t ms, char out[OUTPUT_DURATION_BYTES]); /* however many somebody says */

/* --- responses --- */

enum outcome output_outcome(const struct ctl_response *response);

/*
 * Of an answer that does not mean yes: says why. For programs that is the agent's own answer, or {"message":...} where there is
 * none, on standard output; for people a line on standard error.
 */
enum outcome output_failure(const struct ctl_response *response, enum output output);

/* A JSON string of text that came from elsewhere: broken UTF-8, of which JSON can have none, becomes U+FFFD. */
json_t *output_json_string(struct str text);

/* A line of standard output. */
void output_json(const json_t *value);
