/* Adapts libelection's threads and callbacks to the supervisor's single-threaded poll loop. */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "electctl/run/run.h"
#include "election.h"

struct leadership {
    const struct run_state *run;
    struct election *election;
    int wakeup_fd; /* a descriptor: readable when something has changed; read it before you look */

    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t changed;
    struct election_context *context; /* on_start waits; NULL: it does not */
    int result;                       /* of on_start */
    bool is_retired;                  /* on_start has nothing to wait for any more */
    char leader[ELECTION_NAME_BYTES]; /* as known; empty: nobody */
};

/* Begins to stand for election. 0, or the exit code after it has said what is wrong. */
int leadership_begin(struct leadership *l, const struct run_state *run);

/* Resigns and stops campaigning. The store stays open until leadership_end(). */
void leadership_retire(struct leadership *l);

/* Call it after leadership_retire(). */
void leadership_end(struct leadership *l);

/* While this node leads; NULL: it does not. Valid until leadership_release(). */
struct election_context *leadership_context(struct leadership *l);

/* The work is over. `keeps_lease`: until leadership_end(); else another may lead, and this node stands again after a tick. */
void leadership_release(struct leadership *l, bool keeps_lease);

/* Copies who leads. */
void leadership_leader(struct leadership *l, char out[ELECTION_NAME_BYTES]);
