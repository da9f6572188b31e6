/*
 * The state machine with which `electctl pause` acquires, holds and releases the lease of one election (../DESIGN.md).
 * It performs no I/O. The caller owns the struct, and has at most one request in flight for it.
 */
#pragma once

#include "core/names.h"
#include "electctl/pause/write.h"
#include "electctl/request.h"
#include "jobs/record.h"

struct pause_settings {
    const char *id; /* see pause_id() */
    int32_t term_ms;
    int32_t
        term_max_ms; /* A write doubles its term up to this if its lease expires too early. It can be 0. */
    int32_t drain_ms;
    bool is_direct; /* A store has no drain operation, so the pause sends the peer messages itself. */
};

/* Each step is named after its request. */
enum pause_step {
    PAUSE_CAMPAIGN, /* also finds the leader, and adopts a lease that was handed over */
    PAUSE_INSPECT, /* reads the record of a command, whose host may hold the lease only to wait for a retry */
    PAUSE_DRAIN,
    PAUSE_VERIFY, /* reads the history or the job's record, to check that the work has stopped */
    PAUSE_YIELD,  /* resigns, so that a job's runner can take its lease back */
    PAUSE_WRITE,  /* compares and writes the checkpoint, and then resigns instead of renewing */
    PAUSE_RENEW,
    PAUSE_RECORD, /* stores the end of the pause in a job's record */
    PAUSE_RESIGN,
    PAUSE_DONE
};

struct pause_lease {
    const struct pause_settings *settings;
    char kind[KIND_BYTES_MAX + 1];
    char election[NAME_BYTES_MAX + 1];
    char candidate[NAME_BYTES_MAX + 1];
    bool is_job;
    bool is_command;           /* a job of `electctl run`; set by the caller */
    struct pause_write *write; /* set by the caller that needs the lease only for this write, or NULL */

    enum pause_step step;
    int32_t term_ms;
    bool is_term_fixed; /* The agent has rejected a longer term. */
    struct mono due;    /* when to send the step's request */
    uint64_t token;     /* of the last lease that the pause has won, or 0 */
    uint64_t verified_token;
    struct wall held_since; /* when the first lease was verified */
    uint64_t past;
    struct mono valid_until;
    char leader[NAME_BYTES_MAX + 1]; /* the other candidate that the last campaign found, or "" */
    uint64_t first_drained;          /* the range of fencing tokens that are being drained, or 0 */
    uint64_t last_drained;
    bool may_drain_in_background; /* set by the caller before each request */
    uint64_t background_token;    /* of the lease that an agent is draining in the background, or 0 */
    struct mono drain_again_at;
    uint64_t runner_token;  /* of the command's lease that the last campaign found */
    int64_t leader_left_ms; /* the rest of the other candidate's lease at the last campaign */
    struct mono inspect_at;
    struct job_record record;
    char runner[NAME_BYTES_MAX + 1]; /* the last one that the pause has waited for, or "" */
    struct wall yielded_to;          /* the start of the attempt whose runner has had its chance */
    char checkpoint[JOB_RECORD_BYTES];

    bool is_relied_on; /* set by the caller once the pause is in effect */
    bool has_gap;      /* The lease is new or was lost. The caller reports and clears this. */
    bool is_gap_reported;
    bool is_ceded; /* set by the caller, which releases the lease for the pause's command */
    bool may_have_run;
    char expired_leader[NAME_BYTES_MAX + 1]; /* a leader that did not confirm its stop, or "" */
    struct error error;                      /* of the last request */
};

void pause_lease_init(struct pause_lease *lease, const struct pause_settings *settings,
                      struct election_name name, bool is_job);

/* Returns the request of the current step. Its strings point into `lease`. */
struct election_request pause_lease_request(const struct pause_lease *lease,
                                            struct agent_request_fields *fields);

/* Applies the response to the request that was sent at `sent`. */
void pause_lease_on_response(struct pause_lease *lease, const struct ctl_response *response, struct mono sent,
                             struct mono now, struct wall wall);

/* Begins to release the lease, unless that has begun already. No request may be in flight. */
void pause_lease_release(struct pause_lease *lease, struct mono now, struct wall wall);

/* Whether the work has stopped and cannot start. */
bool pause_lease_is_held(const struct pause_lease *lease, struct mono now);

/* Whether the pause needs the lease, and does not hold it. */
bool pause_lease_is_pending(const struct pause_lease *lease, struct mono now);

/* Returns the fencing token for which a direct pause must announce a handover, or 0. */
uint64_t pause_lease_challenged_token(const struct pause_lease *lease, struct mono now);
