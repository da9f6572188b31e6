/*
 * Adapts libelection's threads and callbacks to the supervisor's single-threaded poll loop. The supervisor
 * owns the struct and calls these functions on its main thread.
 */
#pragma once

#include <pthread.h>

#include "electctl/run/run.h"
#include "election.h"

struct leadership {
    const struct run_state *run;
    struct election *election;
    /* An eventfd that becomes readable when the state below changes. Drain it before reading the state. */
    int wakeup_fd;

    pthread_mutex_t lock; /* guards all of the following members */
    pthread_cond_t changed;
    /*
     * The argument of libelection's on_start callback, which blocks while this host leads. NULL at other
     * times.
     */
    struct election_context *context;
    int result;                       /* the return value for the on_start callback */
    bool is_retired;                  /* true after leadership_retire(); on_start no longer blocks */
    char leader[ELECTION_NAME_BYTES]; /* the last known leader; empty if there is none */
};

/* Starts campaigning. Returns 0, or logs the error and returns an exit status. */
int leadership_begin(struct leadership *l, const struct run_state *run);

/* Resigns and stops campaigning. The store stays open until leadership_end(). */
void leadership_retire(struct leadership *l);

/*
 * Closes the election and the store. Call it after leadership_retire(). Returns true if the store confirmed a
 * handover to a name that ends with RUN_DONE.
 */
bool leadership_end(struct leadership *l);

/*
 * Returns libelection's handle for the lease that this host has won, or NULL if this host has not been
 * elected. The handle is valid until leadership_release().
 */
struct election_context *leadership_context(struct leadership *l);

/*
 * Lets libelection's on_start callback return. That callback blocks for as long as the supervisor uses the
 * lease.
 *
 * If `keeps_lease` is true, this host remains the leader. If it is false, this host resigns, and campaigns
 * again after one renewal interval.
 */
void leadership_release(struct leadership *l, bool keeps_lease);

void leadership_leader(struct leadership *l, char out[ELECTION_NAME_BYTES]);
