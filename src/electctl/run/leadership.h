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
    /* Set while this host leads and libelection's on_start callback is blocked. Otherwise NULL. */
    struct election_context *context;
    int result;                       /* the return value for the on_start callback */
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
 * Unblocks libelection's on_start callback, which blocks while the supervisor uses the lease. With
 * `keeps_lease`, this host remains the leader. Otherwise it resigns and campaigns again after one renewal
 * interval.
 */
void leadership_release(struct leadership *l, bool keeps_lease);

void leadership_leader(struct leadership *l, char out[ELECTION_NAME_BYTES]);
