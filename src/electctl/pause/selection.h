/* Turns the names that the user gave into the elections to pause. Blocks on the session, and prints nothing. */
#pragma once

#include "electctl/session.h"

struct pause_selection {
    const char *kind;   /* or "*" */
    char *const *names; /* of elections, shard groups and jobs */
    int n_names;        /* 0 selects everything */
};

/*
 * Returns a new object that maps "KIND/ELECTION" to {"kind", "election", "leader", "is_job"}. With `checks_names`,
 * an unknown name or an empty result is an error, EA_NOT_FOUND. On failure, returns NULL and leaves the error in
 * session->response.
 */
json_t *pause_select(struct ctl_session *session, const struct pause_selection *selection, bool checks_names);
