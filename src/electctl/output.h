/*
 * Output for terminals and scripts: aligned tables, escaping of untrusted text, JSON and error reports.
 * Called on the main thread. A table owns copies of its cells until it is printed.
 */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "base/buf.h"
#include "electctl/request.h"

enum text_style { STYLE_PLAIN, STYLE_HEAD, STYLE_GOOD, STYLE_BAD, STYLE_FAINT };

/* Whether `file` is a terminal that supports color, and NO_COLOR is not set. */
bool output_has_color(FILE *file);

#define OUTPUT_COLUMNS_MAX 9

/* To create an empty table, zero the struct and set `columns`. */
struct output_table {
    unsigned columns;
    struct cell {
        size_t at; /* offset of the cell in `text` */
        size_t n;
        size_t width;
        enum text_style style;
    } *cells;
    size_t n;
    size_t capacity;
    struct buf text;
};

/* Escapes `text` and appends it as the next cell. Cells fill the table row by row. */
void output_table_add(struct output_table *table, enum text_style style, const char *text);
void output_table_format(struct output_table *table, enum text_style style, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Adds the header row. `titles` must have one entry per column. */
void output_table_add_header(struct output_table *table, const char *const *titles);

/* Prints the table and frees its cells. */
void output_table_print(struct output_table *table, FILE *file);

/* Appends untrusted text with its control characters escaped. */
void output_escape(struct buf *out, const char *text);
/* Like output_escape(), but keeps backslashes, because parts of a message can already be escaped. */
void output_escape_message(struct buf *out, const char *text);

/* output_duration() formats a duration for people, such as "350 ms", "4.2 s" or "2 h 5 min". */
#define OUTPUT_DURATION_BYTES 32
const char *output_duration(int64_t us, char out[OUTPUT_DURATION_BYTES]);
/* Like output_duration(), but takes milliseconds. Clamps values that are negative or would overflow. */
const char *output_duration_ms(int64_t ms, char out[OUTPUT_DURATION_BYTES]);

/* --- responses --- */

enum outcome output_outcome(const struct ctl_response *response);

/*
 * Returns the exit status for a response. If the response is a failure, also prints the error.
 *
 * With OUTPUT_TEXT, the error goes to standard error. With OUTPUT_JSON, the agent's JSON body goes to
 * standard output. If there is no JSON body, {"message": ...} is printed instead.
 */
enum outcome output_failure(const struct ctl_response *response, enum output output);

/* Appends the message that output_failure() would print. */
void output_describe_failure(const struct ctl_response *response, struct buf *out);

/* Like output_failure(), for an error that electctl has detected itself. */
enum outcome output_error(enum err err, struct str message, enum output output);

/* Returns a new JSON string. Invalid UTF-8, which JSON cannot represent, becomes U+FFFD. */
json_t *output_json_string(struct str text);

/* Returns a new JSON string with an RFC 3339 time. The string is empty if `at` is 0. */
json_t *output_json_time(struct wall at);

/* Returns a new JSON object in the format of the agent's error responses. */
json_t *output_json_error(enum err err, struct str message);

/* Replaces a response with an error. `message` must not point into the response. Prints nothing. */
void output_set_error(struct ctl_response *response, enum err err, struct str message);

/* Prints `value` to standard output as one line. */
void output_json(const json_t *value);

/* Like output_json(), but also releases `value`. */
void output_json_new(json_t *value);
