/* Decides whether `electctl run` keeps waiting for the lease, starts the command, or exits without running it. */
#ifndef EA_ELECTCTL_RUN_WAIT_H
#define EA_ELECTCTL_RUN_WAIT_H

#include "electctl/run/leadership.h"

struct wait {
    struct leadership *leadership;
    struct mono began;
    struct mono deadline;   /* the earlier of --wait and the end of the period */
    struct mono check_at;   /* when to call wait_check() again */
    struct mono healthy_at; /* when the store last worked */
    bool contended;         /* this invocation has had to wait, or has already run */
    bool outage;            /* an outage has been reported */
    bool unreadable;        /* a failure to read the last success has been reported */
};

/* Results of wait_check() other than an exit status. */
enum { WAIT_CONTINUE = -1, WAIT_START = -2 };

void wait_init(struct wait *wait, struct leadership *leadership, struct mono now);

/* Reports the reason for any exit status that it returns. May block for a few seconds with --once-per. */
int wait_check(struct wait *wait, struct mono now);

#endif
