/*
 * How an elector takes part in one election: what it knows of the Lease, what to ask of the API server next, and who
 * leads. Deciding code: times come in, wants go out; at most one want is under way.
 *
 * owner   A Lease that exists is leadership, of the pod that owns it, until the garbage collector removes it with its
 *         pod, that pod is over (holder.h), or the owner releases it because its application is unhealthy. Nothing is
 *         ever renewed and no clock matters. The API server may be away for as long as it likes.
 * renew   A Lease is held for its duration since its last change. The holder counts from before it *sent* the write,
 *         less an allowance for clocks of different speed; the others count from when they *saw* it. So the holder
 *         always stops first, whatever any clock shows. Every write checks the resourceVersion it is based on.
 *         leaseTransitions counts tenures: it is the fencing token.
 *
 * Either takes a Lease that nobody holds, whoever left it: one without a holder, one whose duration has passed unchanged,
 * and one without a duration whose holder is over.
 *
 * A Lease that carries our name but is none of our own doing (a pod of the same name before us, this program before it
 * crashed) is not ours: nobody is shown as the leader then.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/sm.h"
#include "elector/holder.h"

#define LEASE_ELECTION_NAME_BYTES 254
#define LEASE_ELECTION_UID_BYTES  64

enum contest_strategy { CONTEST_OWNER, CONTEST_RENEW };

/* A Lease, as far as the contest looks. */
struct lease_snapshot {
    char uid[LEASE_ELECTION_UID_BYTES];
    char version[LEASE_ELECTION_UID_BYTES]; /* opaque; compared as a number where both are numbers */
    char holder[LEASE_ELECTION_NAME_BYTES]; /* empty: nobody */
    char owner[LEASE_ELECTION_UID_BYTES];   /* uid of the pod that owns it; empty: none */
    int64_t duration_us;                    /* 0: held as long as it exists */
    int64_t transitions;
    /* Compared with what we wrote ourselves, for being the same, and with nothing else. */
    struct wall acquired;
    struct wall renewed;
};

/*
 *     LOOKING ──► FREE ◄──► HELD          LOOKING  nothing is known yet
 *        │          │▲       │▲           FREE     there is no Lease
 *        │          ▼│       ▼│           HELD     there is one, not ours
 *        ├───────► LEADING ───┘           LEADING  it is ours, and valid
 *        └─────────►└──► OVER             OVER     asked to stop; any state may end here
 */
enum lease_election_state {
    LEASE_ELECTION_STARTING,
    LEASE_ELECTION_FREE,
    LEASE_ELECTION_HELD,
    LEASE_ELECTION_LEADING,
    LEASE_ELECTION_STOPPED,
    LEASE_ELECTION_STATES
};

extern const struct sm_state lease_election_states[LEASE_ELECTION_STATES];

struct lease_election_settings {
    enum contest_strategy strategy;
    const char *candidate; /* outlives the contest */
    int64_t duration_us;   /* renew: of the Lease, whole seconds */
    int64_t interval_us;   /* renew: between renewals */
    uint64_t seed;         /* of the jitter */
};

enum lease_election_action {
    LEASE_ELECTION_NOTHING,
    LEASE_ELECTION_GET_POD,    /* read our own pod; precedes every campaign */
    LEASE_ELECTION_GET_HOLDER, /* how is the pod that holds the newest known Lease? */
    LEASE_ELECTION_READ,       /* the Lease */
    LEASE_ELECTION_CREATE,     /* it, as write says */
    LEASE_ELECTION_UPDATE      /* the newest known Lease, to what write says, at its version */
};

struct lease_write {
    char holder[LEASE_ELECTION_NAME_BYTES]; /* empty: release */
    int64_t transitions;
    struct wall acquired;
    struct wall renewed; /* of each write another */
};

enum lease_election_outcome {
    LEASE_ELECTION_DONE, /* with the Lease as it is now; of a pod: without */
    LEASE_ELECTION_CONFLICT, /* it exists already, or has changed since: nothing was written by this attempt that we know */
    LEASE_ELECTION_MISSING, /* there is none */
    LEASE_ELECTION_FAILED,  /* nothing was done */
    LEASE_ELECTION_UNKNOWN  /* perhaps it was done */
};

struct lease_election {
    struct lease_election_settings settings;
    struct sm state;
    struct rng rng;

    struct lease_snapshot lease; /* the newest known; uid empty: none */
    struct mono observed;        /* when we saw its last change */
    struct mono confirmed_at;    /* when we heard last what is true of it, or that there is none */
    struct holder holder;        /* of a Lease without a duration */
    uint64_t rollbacks;          /* times that its version did: the API server's memory is an older one */
    char deleted_uid
        [LEASE_ELECTION_UID_BYTES]; /* uid of the last Lease that was deleted: old news of it are no news */
    int64_t transitions_max;        /* ever seen: a new Lease goes on counting here */
    struct mono free_at;            /* who held a Lease that is gone may believe in it until then */

    char pod[LEASE_ELECTION_UID_BYTES]; /* owner: uid of our pod; empty: not known yet */

    char acquired_uid[LEASE_ELECTION_UID_BYTES]; /* the Lease that we wrote, and... */
    int64_t acquired_transitions;
    struct wall acquire_time;
    struct mono valid_until; /* renew */
    struct mono renew_at;
    /* Owner: a release that is based on this version may still be applied, so this version grants no leadership. */
    char releasing_version[LEASE_ELECTION_UID_BYTES];

    char polled_holder[LEASE_ELECTION_NAME_BYTES]; /* the holder whose pod is looked at */
    struct mono sent;                              /* when the want under way was handed out */
    struct lease_write write;                      /* what it writes */
    struct wall last_written;
    struct mono unconfirmed_sent;
    struct mono retry_at;
    unsigned failures;  /* in a row */
    unsigned conflicts; /* in a row */
    enum lease_election_action pending;
    bool pod_checked;       /* the pod was read just now, for the write that follows */
    bool has_acquired;      /* there is one */
    bool write_unconfirmed; /* the outcome of `write`, sent at unconfirmed_sent, is not known */
    bool read_needed;
    bool unhealthy; /* the application is unhealthy: release the Lease and do not campaign */
    bool released;

    /* --- what is shown --- */
    char leader[LEASE_ELECTION_NAME_BYTES]; /* empty: nobody that we know */
    bool known;                             /* there has been a leader */
    uint64_t changes;                       /* of `leader` */
    struct mono vacant_since;               /* MONO_NEVER: not vacant */
    uint64_t won;                           /* tenures begun, */
    uint64_t lost;                          /* and ended */
};

/* Looks for the Lease first. The caller's memory, nothing to free; `settings` is copied. */
void lease_election_init(struct lease_election *election, const struct lease_election_settings *settings);

/* --- news --- */

/* The Lease was seen so. True if it is news (and not older than what is known). */
bool lease_election_observe(struct lease_election *election, const struct lease_snapshot *lease,
                            struct mono now);
/* The Lease of this uid was deleted. */
void lease_election_observe_deleted(struct lease_election *election, const char *uid, struct mono now);
/* A list did not name it, which may be older than what is known: it is read. */
void lease_election_request_read(struct lease_election *election, struct mono now);
/* An unhealthy candidate stops leading immediately, then releases the Lease. */
void lease_election_set_health(struct lease_election *election, bool healthy, struct mono now);
/* No more standing; renew: what is held is released. */
void lease_election_stop(struct lease_election *election, struct mono now);
/* Time has passed. Call it before anything is shown. */
void lease_election_tick(struct lease_election *election, struct mono now);

/* --- acts --- */

/* What to do now. Anything but LEASE_ELECTION_NOTHING is answered by lease_election_complete() before there is another. */
enum lease_election_action lease_election_next_action(struct lease_election *election,
                                                      struct lease_write *write, struct mono now,
                                                      struct wall wall);
void lease_election_complete(struct lease_election *election, enum lease_election_outcome outcome,
                             const struct lease_snapshot *lease, struct mono now);
/* The answer to LEASE_ELECTION_GET_POD: its uid; NULL with LEASE_ELECTION_DONE: it is terminating. With renew, a pod that cannot be
 * read still campaigns. */
void lease_election_complete_pod(struct lease_election *election, enum lease_election_outcome outcome,
                                 const char *uid, struct mono now);

/* The answer to LEASE_ELECTION_GET_HOLDER; `pod` with LEASE_ELECTION_DONE. */
void lease_election_complete_holder(struct lease_election *election, enum lease_election_outcome outcome,
                                    const struct holder_pod *pod, struct mono now);
/* After an answer: the API server wants no other request for so long, or none can help before. */
void lease_election_back_off(struct lease_election *election, int64_t us, struct mono now);

/* When lease_election_tick() and lease_election_next_action() should be called again, if nothing happens before; after `now`. */
struct mono lease_election_next_wakeup(const struct lease_election *election, struct mono now);

static inline bool lease_election_leads(const struct lease_election *election)
{
    return sm_now(&election->state) == LEASE_ELECTION_LEADING;
}

/* Whether the Lease is this candidate's, even if it does not lead at the moment. */
bool lease_election_holds(const struct lease_election *election);

/* Stopped, with nothing left to release or to wait for. */
bool lease_election_is_finished(const struct lease_election *election);

/* Owner: the pod is known. Renew: it needs none. */
static inline bool lease_election_knows_pod(const struct lease_election *election)
{
    return election->settings.strategy == CONTEST_RENEW || election->pod[0] != '\0';
}
