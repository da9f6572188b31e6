/* Reads and prints checkpoints for `electctl checkpoints`. Blocks on the session, on the main thread. */
#pragma once

#include "electctl/session.h"

/*
 * Returns a new array with the rows of ListCheckpoints, including options. `kind` can be NULL for all kinds. `name` is
 * an election or a shard group, or NULL for all. On failure, returns NULL and leaves the error in session->response.
 */
json_t *checkpoints_list(struct ctl_session *session, const char *kind, const char *name);

/* Like checkpoints_list(), but the list can be out of date, has no options, and does not wait for a long scan. */
json_t *checkpoints_list_quickly(struct ctl_session *session, const char *kind);

/* Directly after a list, returns true if the caller's token does not cover all elections that it selects. */
bool checkpoints_are_partial(const struct ctl_session *session);

/*
 * Opens the session, and lists. Unlike checkpoints_list(), it fails if the store does not exist, and it creates none.
 * The session then has the given access.
 */
json_t *checkpoints_open(struct ctl_session *session, const struct invocation *invocation,
                         enum direct_access access, const char *kind, const char *name);

/*
 * Like checkpoints_open() for a change. If the election has a checkpoint, it is the only row. That needs no list, which
 * can be slow, and fails while a Redis Cluster moves any slot.
 */
json_t *checkpoints_open_election(struct ctl_session *session, const struct invocation *invocation,
                                  const char *election);

/* Prints the rows as a table, or as the JSON that file.h parses. */
void checkpoints_print(json_t *rows, enum output output, bool shows_job_records);

/* Like output_error(), with a formatted message. */
enum outcome checkpoints_fail(const struct invocation *invocation, enum err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* If standard error is a terminal, shows a line there that the next call replaces. NULL removes the line. */
void checkpoints_progress(const char *verb, size_t count);
