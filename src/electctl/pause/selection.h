/* Decides which elections a pause covers. Main thread only. */
#pragma once

#include "electctl/run/announcement.h"
#include "electctl/session.h"

/* A pause that finds no work holds this election, so that other pauses wait for it and operators can see it. */
#define PAUSE_ELECTION "electctl-pause"

struct pause_selection {
    const char **kinds; /* each once; none selects all kinds */
    size_t n_kinds;
    bool is_all;        /* selects everything that is listed, in addition to the names */
    char *const *names; /* of elections, shard groups and jobs */
    int n_names;
    json_t *own; /* the candidates of the pause's command; the caller sets an empty object while that runs */
};

/* Returns the only selected kind, or else "*". */
static inline const char *pause_select_kind(const struct pause_selection *selection)
{
    return selection->n_kinds == 1 ? selection->kinds[0] : "*";
}

/* Whether this kind is among those that were specified. */
bool pause_select_names_kind(const struct pause_selection *selection, const char *kind);

/*
 * Blocks on the session, and returns a new object that maps "KIND/ELECTION" to a target: {"kind", "election",
 * "leader", "is_job", "is_command", "is_named"}. On failure, returns NULL and leaves the error in session->response.
 * `checks_names` adds the named elections that are vacant. A selection that may be mistyped then causes a warning or
 * the error EA_NOT_FOUND. The leaders are listed before the jobs, and `leaders_at` is set to the time in between.
 */
json_t *pause_select(struct ctl_session *session, const struct pause_selection *selection, bool checks_names,
                     struct mono *leaders_at);

/* Blocks on the session, and leaves the result of OP_INFO in its response. The strings must not point into that. */
enum err pause_read_election(struct ctl_session *session, const char *kind, const char *election);

/* Whether the lease in this row of leaders_list() is selected by --all, and lets work run. */
bool pause_select_is_work(const struct pause_selection *selection, const json_t *row);

/* Whether the lease in such a row is exempt, although an earlier lease of its election can have been work. */
bool pause_select_may_hide_work(const struct pause_selection *selection, const json_t *row);

void pause_select_add_own(struct pause_selection *selection, const struct announcement *run);
/* Returns {"key", "pid", "parent"} if the command has started the leader in this row, or else NULL. */
const json_t *pause_select_find_own(const struct pause_selection *selection, const json_t *row);
/* Whether the command uses this target, and no other candidate leads it. */
bool pause_select_is_own(const struct pause_selection *selection, const json_t *target);
