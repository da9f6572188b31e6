/*
 * Follows the leader changes for `electctl pause --all`, because a listing misses a lease that has ended already.
 * It works whenever the session's loop runs. Main thread only.
 */
#pragma once

#include "electctl/session.h"

struct pause_watch;

/* `kind` can be "*". The session must be open. It and `kind` must outlive the watch. */
struct pause_watch *pause_watch_new(struct ctl_session *session, const char *kind);
void pause_watch_free(struct pause_watch *watch); /* accepts NULL */

/* Returns NULL while changes are arriving, and otherwise the reason why they are not. */
const char *pause_watch_failure(struct pause_watch *watch);

/*
 * Returns a new array of the leases that have been seen since the last call, as rows of leaders_list(). A resignation
 * has a row too, in which "has_ended" is true.
 */
json_t *pause_watch_take(struct pause_watch *watch);

/* Forgets the leases and gaps so far. Can block on a request. */
void pause_watch_reset(struct pause_watch *watch);

/* Whether changes may have been missed while the store was running. Can block on a request. */
bool pause_watch_has_gap(struct pause_watch *watch);
