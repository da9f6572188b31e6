/*
 * Finds leases for `electctl pause --all` without relying on events: a fencing token that has risen proves a lease. The
 * functions block on the session. Main thread only.
 */
#pragma once

#include "electctl/session.h"

/*
 * Sets *out to a new object that maps "KIND/ELECTION" to the last lease as of `since` or later. That is a row of
 * leaders_list() with "previous_token". *out is NULL if the agent or its store has no such list. `kind` can be "*". On
 * failure, returns false and leaves the error in session->response.
 */
bool pause_tokens_read(struct ctl_session *session, const char *kind, struct mono since, json_t **out);

/* Returns how many leases the election of a row in such a list has had since the list `earlier`, but at most 2. */
int pause_tokens_count_leases(const json_t *earlier, const json_t *row);

/*
 * Appends a row of leaders_list() for each lease in the history of this row's election that the list `earlier` lacks.
 * On failure, returns false and leaves the error in session->response.
 */
bool pause_tokens_read_history(struct ctl_session *session, const json_t *earlier, const json_t *row,
                               json_t *leases);
