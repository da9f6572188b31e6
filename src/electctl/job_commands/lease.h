/*
 * The short lease under which `electctl jobs` writes a job's record. The functions follow the rules of
 * job_commands/session.h.
 */
#pragma once

#include "electctl/job_commands/session.h"

struct jobs_campaign {
    bool waits;     /* if false, a lease that is unavailable is an error */
    bool may_block; /* no other job needs the connection, so the campaign can wait in the agent's queue */
    bool cancels;   /* take the lease from a run */
};

/*
 * Campaigns once. Sets *retry_at to 0 if the command has the lease, and otherwise to the time of the next campaign.
 * Fails with EA_HELD if the lease is unavailable and the command cannot wait, as after the deadline.
 */
enum err jobs_lease_acquire(struct ctl_job *job, struct jobs_campaign how, struct mono *retry_at);

/* Stores job->record. Fails with EA_HELD if the lease has ended. */
enum err jobs_lease_write(struct ctl_job *job);

/* Resigns, unless the lease was taken from a running replica. Keeps the previous response. */
void jobs_lease_release(struct ctl_job *job);

/*
 * The time between two campaigns that do not wait in an agent's queue. It is short once the next run is owed,
 * because a service then takes the lease again within 250 ms, and events arrive too late for that through a
 * connection pooler. It ends with the lease, so that the command precedes the retry of a run whose process has
 * died. `left_ms` is the lease's remaining time, or 0.
 */
int64_t jobs_campaign_interval_ms(const struct job_record *record, int64_t left_ms, struct wall now);
