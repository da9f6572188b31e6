/*
 * Sends the requests of a pause's leases (lease.h) concurrently, to the agents or the store. It works whenever the
 * session's loop runs, which includes the session's blocking requests. Main thread only.
 */
#pragma once

#include "electctl/pause/lease.h"
#include "electctl/session.h"

struct pause_holder;

/* The session must be open. It and the settings must outlive the holder. */
struct pause_holder *pause_holder_new(struct ctl_session *session, const struct pause_settings *settings);
/* Abandons the leases that are not released yet. */
void pause_holder_free(struct pause_holder *holder);

/* Returns the name in the members "kind" and "election". */
struct election_name pause_name_of(const json_t *row);

/* Begins to acquire the lease of a target (selection.h), unless the holder has it already. The holder owns the result. */
struct pause_lease *pause_holder_add(struct pause_holder *holder, const json_t *target);

/* Returns NULL if the election has not been added. */
struct pause_lease *pause_holder_find(struct pause_holder *holder, struct election_name name);

/* Begins to release the lease of an election that has been added, for the rest of the pause. */
void pause_holder_cede(struct pause_holder *holder, struct election_name name);

/* Returns the leases in the order in which they were added, and NULL after the last. */
struct pause_lease *pause_holder_at(const struct pause_holder *holder, size_t index);

/* Begins to release all leases. Each then reaches PAUSE_DONE. */
void pause_holder_release(struct pause_holder *holder);
