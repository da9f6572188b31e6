/*
 * Decides whether `electctl run` keeps waiting for the lease, starts the command, or exits without running
 * it. The supervisor owns the struct and uses it on its main thread.
 */
#pragma once

#include "client/job.h"
#include "electctl/run/attempt.h"

struct wait {
    struct leadership *leadership;
    struct run_attempt *attempt;
    struct mono began;      /* when the wait began, or when the last hold-off ended */
    struct mono wait_end;   /* when --wait expires */
    struct mono checked_at; /* time of the last wait_check() */
    struct mono check_at;   /* when to call wait_check() again */
    struct mono healthy_at; /* when the store last worked */
    struct mono retry_at;   /* end of the backoff after a failed attempt */
    uint64_t read_token;    /* token of the lease under which the job's record was last read */
    bool contended;         /* another process has led, or the command has run; ends the wait to connect */
    bool outage;            /* an outage has been reported */
    bool record_failed;     /* a failure to read or write the job's record has been reported */
    bool store_reported;
    enum election_block blocked; /* why no leader could be elected at the last check */
};

/* Results of wait_check() other than an exit status. */
enum { WAIT_CONTINUE = -1, WAIT_START = -2 };

void wait_init(struct wait *wait, struct leadership *leadership, struct run_attempt *attempt,
               struct mono now);

/*
 * Decides what to do next. Returns WAIT_CONTINUE to keep waiting, WAIT_START to start the command, or an exit
 * status after logging the reason. May block for a few seconds to access a job's record.
 */
int wait_check(struct wait *wait, struct mono now);

/* Call this when the command starts. It cancels --wait, which limits only the first start. */
void wait_started(struct wait *wait);
