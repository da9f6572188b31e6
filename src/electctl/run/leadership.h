/*
 * Adapts libelection's threads and callbacks to the supervisor's single-threaded poll loop. The supervisor
 * owns the struct and calls these functions on its main thread.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "electctl/run/run.h"
#include "election.h"

struct leadership {
    const struct run_state *run;
    struct election *election;
    /* An eventfd that becomes readable when the state below changes. Drain it before reading the state. */
    int wakeup_fd;

    pthread_mutex_t lock; /* guards all of the following members */
    pthread_cond_t changed;
    /* Set while this node is elected and on_start is waiting for leadership_release(). Otherwise NULL. */
    struct election_context *context;
    int result;                       /* the value that on_start returns */
    bool is_retired;                  /* true after leadership_retire(); on_start no longer blocks */
    char leader[ELECTION_NAME_BYTES]; /* the last known leader; empty if there is none */
};

/* Starts campaigning. Returns 0, or logs the error and returns an exit status. */
int leadership_begin(struct leadership *l, const struct run_state *run);

/* Resigns and stops campaigning. The store stays open until leadership_end(). */
void leadership_retire(struct leadership *l);

/* Closes the election and the store. Call it after leadership_retire(). */
void leadership_end(struct leadership *l);

/*
 * Returns the context of the current leadership, or NULL if this node has not been elected. Valid until
 * leadership_release().
 */
struct election_context *leadership_context(struct leadership *l);

/*
 * Unblocks on_start, which waits for as long as the supervisor uses the lease. With `keeps_lease`, the node
 * remains the leader. Otherwise it resigns and campaigns again after one renewal interval.
 */
void leadership_release(struct leadership *l, bool keeps_lease);

/* Copies the name of the last known leader. */
void leadership_leader(struct leadership *l, char out[ELECTION_NAME_BYTES]);
