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
    bool (*is_active)(void *user); /* Returns false on a standby agent, which elects no leaders. */
    /* Optional. Called on a waiter's worker thread after it has campaigned or read the leader. */
    void (*on_attempt)(void *user, const struct election_request *request, struct mono now);
    void *user;
};

struct scheduler *scheduler_new(const struct scheduler_options *options);
void scheduler_free(struct scheduler *scheduler);
struct scheduler_worker *scheduler_worker(struct scheduler *scheduler, unsigned index);
/* Returns whether that worker's loop must run again before scheduler_free(). */
bool scheduler_is_busy(struct scheduler *scheduler, unsigned index);

/*
 * These pass on a leader change from the store, and a message from another agent. Call scheduler_message() on
 * worker 0.
 */
void scheduler_event(struct scheduler *scheduler, const struct election_event *event);
void scheduler_message(struct scheduler *scheduler, struct str text);

/*
 * Call before submitting a client's campaign or renewal. Returns the latest lease deadline that the client
 * may be given. That is MONO_NEVER unless the client is being drained or a handover to another candidate is
 * in progress.
 */
struct mono scheduler_allow(struct scheduler *scheduler, const struct election_request *request,
                            struct mono now);
/*
 * Call before a response tells a candidate that it already holds request->lease. An earlier call of that
 * candidate may have won the lease after its client disconnected, and would normally resign it. This function
 * prevents that resignation.
 */
void scheduler_keep_grant(struct scheduler *scheduler, const struct election_request *request);

/*
 * Returns whether request->candidate waits at this agent or, if that name is empty, whether any candidate
 * does.
 */
bool scheduler_is_waiting(struct scheduler *scheduler, const struct election_request *request);
/*
 * Completes the result of an OP_INFO request with the candidates that wait at this agent, and with any
 * hold-off that blocks them.
 */
void scheduler_add_waiters(struct scheduler *scheduler, struct election_request *request, struct mono now,
                           struct wall wall);
/* Visits each election that has a local waiter. `visit` must not call the scheduler. */
void scheduler_each_waiting(struct scheduler *scheduler,
                            void (*visit)(void *user, struct str kind, struct str election), void *user);
