/*
 * The closing phase of a private agent. The command of `exec` can be a launcher, such as npm, that exits before the
 * application has finished its work. The agent then asks its leaders to stop, elects nobody, and serves until their
 * leases have ended. This module remembers those leases, and decides when the phase is over.
 *
 * The supervisor process creates the record of the leases in shared memory, so that it survives a crash of the agent.
 * Each agent process creates a `struct closing` on top of it, which any of its threads can use. The functions that
 * report to it do nothing if `closing` is NULL, as it is in a shared agent.
 */
#pragma once

#include "core/request.h"

struct closing;
struct closing_leases;

/* Returns NULL if out of memory. The record lasts as long as the process, and is shared with its children. */
struct closing_leases *closing_leases_new(void);
/* Returns whether a client may still renew or resign a lease. For the supervisor, while no agent is running. */
bool closing_leases_need_agent(const struct closing_leases *leases, struct mono now);

struct closing *closing_new(struct closing_leases *leases);
void closing_free(struct closing *closing);

/* Call when the command has exited. */
void closing_begin(struct closing *closing, struct mono now);
bool closing_has_begun(const struct closing *closing);
/* Returns the time until which waiting calls stay open (postpone.h), or 0 before the closing phase. */
struct mono closing_rejects_after(const struct closing *closing);
/* Call after closing_begin(). Once this has returned true, the leases need no agent anymore. */
bool closing_try_end(struct closing *closing, struct mono now);

/* How the agent can ask the holder of a lease to stop. */
enum closing_notice {
    CLOSING_NO_NOTICE, /* Only by rejecting its next request. */
    CLOSING_BY_ASSIGN, /* The lease is the slot of a group's member. */
    CLOSING_BY_SUCCESSOR,
    CLOSING_BY_DRAIN,
};

/* Records a successful campaign or renewal. */
void closing_note_lease(struct closing *closing, const struct election_request *request,
                        enum closing_notice notice, struct mono now);
/* Records that `leader` no longer holds the request's election with request->token. 0 matches any token. */
void closing_forget_lease(struct closing *closing, const struct election_request *request, struct str leader);
/* Returns whether a Hold stream of this agent is renewing the lease of request->candidate. */
bool closing_is_streamed(struct closing *closing, const struct election_request *request, struct mono now);

void closing_note_connect(struct closing *closing);
void closing_note_disconnect(struct closing *closing, struct mono now);
