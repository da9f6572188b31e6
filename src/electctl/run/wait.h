/* Decides whether `electctl run` keeps waiting for the lease, starts the command, or exits without running it. */
#pragma once

#include "client/job.h"
#include "electctl/run/attempt.h"

struct wait {
    struct leadership *leadership;
    struct run_attempt *attempt;
    struct mono began;      /* or when a hold-off last blocked the election */
    struct mono wait_end;   /* of --wait */
    struct mono checked_at; /* the last call of wait_check() */
    struct mono check_at;   /* when to call it again */
    struct mono healthy_at; /* when the store last worked */
    struct mono retry_at;   /* the end of the backoff */
    uint64_t read_token;    /* of the lease under which the job's record was read */
    bool contended;         /* this invocation has had to wait, or has already run */
    bool outage;            /* an outage has been reported */
    bool record_failed;     /* a failure to read or write the job's record has been reported */
    bool store_reported;
    enum election_block blocked; /* as last reported */
};

/* Results of wait_check() other than an exit status. */
enum { WAIT_CONTINUE = -1, WAIT_START = -2 };

void wait_init(struct wait *wait, struct leadership *leadership, struct run_attempt *attempt,
               struct mono now);

/* Reports the reason for any exit status that it returns. May block for a few seconds to access a job's record. */
int wait_check(struct wait *wait, struct mono now);

/* Call it when the command starts. --wait limits only the first start. */
void wait_started(struct wait *wait);
