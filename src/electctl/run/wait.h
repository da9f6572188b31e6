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
    struct mono began;      /* when the first connection attempt or the last hold-off ended */
    struct mono login_end;  /* after this time, a pending connection no longer moves `began` */
    struct mono wait_end;   /* when --wait expires */
    struct mono checked_at; /* time of the last wait_check() */
    struct mono check_at;   /* when to call wait_check() again */
    struct mono healthy_at; /* when the store last worked */
    struct mono retry_at;   /* end of the backoff after a failed attempt, or the next read during a pause */
    uint64_t read_token;    /* token of the lease under which the job's record was last read */
    /*
     * True once another process has been seen leading, or the command has started. Either shows that the
     * store is reachable, so the extra time for connecting (CONNECT_MS) no longer applies.
     */
    bool contended;
    bool outage;        /* an outage has been reported */
    bool record_failed; /* a failure to read or write the job's record has been reported */
    bool is_paused;     /* the job is paused, so this process does not campaign */
    bool store_reported;
    bool is_start_unrecorded;    /* the last write of a start has failed */
    enum election_block blocked; /* why no leader could be elected at the last check */
};

/* wait_check() returns one of these negative values, or an exit status. */
enum { WAIT_CONTINUE = -1, WAIT_START = -2 };

void wait_init(struct wait *wait, struct leadership *leadership, struct run_attempt *attempt,
               struct mono now);

/*
 * Returns WAIT_CONTINUE to keep waiting, or WAIT_START to start the command. If electctl should exit instead,
 * logs the reason and returns the exit status. Reading or writing a job's record can block this call for
 * several seconds.
 */
int wait_check(struct wait *wait, struct mono now);

/*
 * Records that the command has started. After this call, --wait no longer applies, so a restart or retry is
 * not limited by it.
 */
void wait_started(struct wait *wait);
