/* The messages of `electctl pause`. Stateless. */
#pragma once

#include "electctl/pause/holder.h"

/* Prints one line to standard error, with control characters escaped. */
void pause_report(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Returns the text of a failed request's error. */
const char *pause_cause(const struct ctl_response *response);

typedef bool pause_filter(const struct pause_lease *lease, struct mono now);

/*
 * Replaces `out` with the names of the matching leases as a C string, and returns their number. The shards of a
 * group are counted instead of named. `explains` adds what each lease is waiting for.
 */
size_t pause_describe(const struct pause_holder *holder, pause_filter *matches, bool explains,
                      struct buf *out);

/* Adds a row with "kind" and "election" to an object that has one row per election. Returns false if it had one. */
bool pause_rows_add(json_t *rows, json_t *row);
/* Returns the row that such an object has for the same election, or NULL. */
const json_t *pause_rows_find(const json_t *rows, const json_t *row);

/* Appends the names of these rows to `out`, which is empty or the result of pause_describe(), and returns its text. */
const char *pause_rows_describe(json_t *rows, struct buf *out);
