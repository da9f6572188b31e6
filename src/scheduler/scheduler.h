/*
 * The scheduler decides which candidate leads next. It queues the candidates that wait at this agent
 * (waiter.h), asks leaders to step down (succession.h), and coordinates both with other agents on the same
 * store. Only the store grants leases. See DESIGN.md.
 *
 * The API owns one scheduler. Functions that take a `struct scheduler` may be called on any thread, unless
 * noted.
 */
#pragma once

#include "core/request.h"
#include "net/loop.h"
#include "store/store.h"

struct scheduler;
struct scheduler_worker;

struct scheduler_options {
    struct store *store;
    struct loop *const *loops;
    unsigned n_workers;
    int64_t operation_timeout_ms;
    bool is_private;               /* The agent serves only one replica, as under `exec`. */
    bool (*is_active)(void *user); /* Returns false on a standby agent, which elects no leaders. */
    /* Optional. Called on a waiter's worker thread after it has campaigned or read the leader. */
    void (*on_attempt)(void *user, const struct election_request *request, struct mono now);
    void *user;
};

struct scheduler *scheduler_new(const struct scheduler_options *options);
void scheduler_free(struct scheduler *scheduler);
struct scheduler_worker *scheduler_worker(struct scheduler *scheduler, unsigned index);
/* Returns how many of the worker's waiters wait to send a request to the store. Call it on that worker. */
unsigned scheduler_backlog(const struct scheduler_worker *worker);
/* Returns whether that worker's loop must run again before scheduler_free(). */
bool scheduler_is_busy(struct scheduler *scheduler, unsigned index);

/*
 * scheduler_event() handles a leader change that the store has reported. scheduler_message() handles a
 * message from another agent, and must be called on worker 0.
 */
void scheduler_event(struct scheduler *scheduler, const struct election_event *event);
void scheduler_message(struct scheduler *scheduler, struct str text);

/*
 * Call before submitting a client's campaign or renewal. Returns an upper limit for the lease deadline in the
 * response. A limit applies while the client is draining, during a handover to another candidate, and to a
 * campaign that pauses after a step-down. At all other times the result is MONO_NEVER.
 */
struct mono scheduler_allow(struct scheduler *scheduler, const struct election_request *request,
                            struct mono now);
/*
 * Call before rejecting a renewal because of scheduler_allow(). The rejection tells the leader to stop, so its
 * drain timeout begins now. If the result is positive, first renew the lease in the store with that term, and
 * call scheduler_drain_began() if that succeeds (DESIGN.md, H1). `is_from_client` is false if the agent renews for
 * the leader.
 */
int64_t scheduler_drain_term_ms(struct scheduler *scheduler, const struct election_request *request,
                                bool is_from_client, struct mono now);
void scheduler_drain_began(struct scheduler *scheduler, const struct election_request *request,
                           struct mono now);
/*
 * Keeps the scheduler from resigning request->lease. Call this function before telling a candidate that it
 * already holds that lease.
 *
 * The lease may have been won by an earlier call of the same candidate whose client has disconnected. The
 * scheduler normally resigns such a lease.
 */
void scheduler_keep_grant(struct scheduler *scheduler, const struct election_request *request);

/*
 * Returns true if request->candidate waits for the election at this agent. An empty name matches any
 * candidate.
 */
bool scheduler_is_waiting(struct scheduler *scheduler, const struct election_request *request);
/*
 * Adds the candidates that wait at this agent to the result of an OP_INFO request. If a hold-off blocks those
 * candidates, the hold-off is added too.
 */
void scheduler_add_waiters(struct scheduler *scheduler, struct election_request *request, struct mono now,
                           struct wall wall);
/* Visits each election that has a local waiter. `visit` must not call the scheduler. */
void scheduler_each_waiting(struct scheduler *scheduler,
                            void (*visit)(void *user, struct str kind, struct str election), void *user);
