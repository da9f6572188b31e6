/*
 * An "attempt" is one operation in progress, such as a campaign or a renewal. It sends commands to all Redis
 * nodes in rounds, and decides as soon as the replies allow it. Numbers such as I9 refer to the invariants in
 * DESIGN.md.
 *
 * This header is private to the quorum. struct quorum owns all attempts, and only its worker thread uses them.
 */
#pragma once

#include <stdint.h>

#include "base/list.h"
#include "base/map.h"
#include "base/queue.h"
#include "base/sm.h"
#include "base/wheel.h"
#include "store/redis/quorum/quorum.h"

/* Whether an attempt has written a lease to a node. If the attempt fails, it must undo that write. */
enum write_state {
    WRITE_NONE,
    WRITE_POSSIBLE, /* the write was sent, but its outcome is unknown */
    WRITE_CONFIRMED,
};

/*
 * A renewal that lacks a majority can write the lease to a node that has no lease. That write is called a
 * refill, and this is its state.
 */
enum refill { REFILL_NONE, REFILL_SENT, REFILL_DONE, REFILL_REJECTED };

/*
 * An attempt's state for one node: its command, and the node's last reply. An attempt has at most one command
 * in flight per node, so an undo can never overtake the write that it reverts (I9).
 */
struct attempt_slot {
    struct quorum_command cmd;
    unsigned round; /* the last round in which the attempt sent this node a command */
    bool in_flight;
    bool was_recovering; /* the node was recovering when the command was sent */
    bool has_reply;      /* true if the node has replied to the command of `round` */
    bool has_own_lease;  /* the lease on this node belongs to the attempt's candidate */
    bool committed;
    /*
     * true if the candidate had a lease on this node before the attempt; such a lease is never undone (I10)
     */
    bool had_earlier_lease;
    bool is_reserved; /* a SET of this attempt is known to have written the lease */
    bool repair_sent; /* the lease was sent to this node to repair a missing copy */
    bool repair_accepted;
    bool released; /* a resignation has deleted the lease on this node */
    enum quorum_result result;
    enum write_state written;
    /*
     * The value that `written` had before the latest command. If that command wrote nothing, `written` is
     * reset to this value.
     */
    enum write_state written_before;
    enum refill refill;
    uint64_t name_hash; /* hash of the lease holder's name, or 0 if there is no lease */
    uint64_t fence;
    uint64_t raw_fence;      /* the election's own fence, without the node's floor */
    uint64_t reserved_fence; /* raw_fence when a SET of this attempt last wrote the lease */
    /* the node's lease as last reported: its token, and the operation that wrote it */
    struct quorum_claim seen;
    /*
     * In a campaign or renewal, the lease that a CLAIM command expects to find on the node. In a handover,
     * the lease that the HANDOVER command replaced.
     */
    struct quorum_claim expect;
    /* the lease that the last HANDOVER command tried to write to this node */
    struct quorum_claim handover_sent;
    struct quorum_claim renewed_grant;
    /* The lease's expiry before the last RENEW extended it. If the attempt fails, it restores this expiry. */
    int64_t previous_expires_ms;
    int64_t left_ms; /* remaining TTL of the lease, or -1 if unknown */
    /*
     * The last lease that this attempt saw on the node: its holder, its latest possible expiry, and whether a
     * later reply showed that it had been extended. leader.c maintains these fields.
     */
    uint64_t tracked_name_hash;
    struct mono tracked_expires;
    struct mono tracked_at; /* when the lease was last seen */
    bool was_extended;
    /* The node's last reply in any round, or NULL. replies.c maintains these fields for error messages. */
    const char *reply_text;
    const char *error_code;
};

/* The phases of an attempt. attempt.c describes them. */
enum phase {
    PHASE_QUEUED,
    PHASE_BLOCKED,
    PHASE_SET,
    PHASE_RENEW,
    PHASE_CLAIM,
    PHASE_WAIT,
    PHASE_EXECUTE,
    PHASE_DONE,
    PHASE_COUNT
};

extern const struct sm_state attempt_phases[PHASE_COUNT];

struct attempt;

/*
 * The callbacks that implement one kind of operation. They may complete the request with attempt_complete().
 */
struct attempt_ops {
    void (*start)(struct quorum *q, struct attempt *a);
    /*
     * Sends the current phase's command to a node, if the phase needs one. The node has no command in flight.
     */
    void (*send)(struct quorum *q, struct attempt *a, struct attempt_slot *s);
    void (*record)(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                   const struct quorum_reply *reply);
    /*
     * Completes the request or starts another round, if the replies so far allow a decision. It is not called
     * after completion. `s` and `reply` describe the latest reply, and are NULL if the round sent no command.
     */
    void (*evaluate)(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                     const struct quorum_reply *reply);
    /*
     * Called after the request has completed, for each node that has no command in flight. Repairs the node's
     * lease or undoes a write.
     */
    void (*clean_up)(struct quorum *q, struct attempt *a, struct attempt_slot *s);
    void (*time_out)(struct quorum *q, struct attempt *a);
};

/* One operation in progress. It outlives its request until all its commands and undos have finished. */
struct attempt {
    struct map_node map_node; /* entry in quorum->queue_heads or quorum->coalescable */
    struct list link;         /* in quorum->attempts */
    /*
     * The campaigns that are queued behind this one. Only the first campaign in an election's queue uses this
     * field.
     */
    QUEUE(struct attempt) waiters;
    struct attempt *queue_next; /* link in `waiters`, quorum->startable or quorum->finished */
    struct wheel_entry timer;
    const struct attempt_ops *ops;
    /*
     * The request being served, or NULL once it has completed. Identical requests that share this attempt are
     * linked through request->next.
     */
    struct election_request *request;
    struct quorum_names names;
    struct sm phase;
    bool is_queue_head;  /* first in its election's campaign queue (quorum->queue_heads) */
    bool is_coalescable; /* identical reads or renewals may share this attempt (quorum->coalescable) */
    /*
     * True if this queued campaign arrived before the first campaign in the queue sent its commands. It may
     * then reuse that campaign's result.
     */
    bool shares_result;
    bool is_small; /* allocated from quorum->small_attempts, not large_attempts */
    /*
     * True if the request succeeded. Until valid_until, the attempt can then still copy the lease to nodes
     * that lack it.
     */
    bool won;
    /* true once the attempt has repeated its RENEW or READ round; a campaign resets it to retry */
    bool repeated_round;

    /*
     * For a renewal, the ID of the previous operation that wrote the lease. If the nodes report different
     * IDs, this is the newest.
     */
    struct quorum_owner replaced;
    /* true if the campaign began with RENEW instead of SET, because its candidate was known to lead */
    bool started_with_renew;
    /*
     * True if some node had an earlier lease of this candidate when the campaign sent CLAIM. The candidate
     * may have been leading with that lease.
     */
    bool may_have_led;
    bool token_confirmed; /* a resignation found the grant with expected_token on at least one node */
    /*
     * In a handover, true once it has been retried with a higher token. In a restore, true once the nodes
     * have been read.
     */
    bool in_second_step;
    /*
     * True while the attempt is in a campaign queue or in quorum->startable. A queued attempt must not be
     * freed.
     */
    bool is_queued;
    bool is_finished; /* true while in quorum->finished, waiting to be freed */
    bool is_blocked;  /* true while suspended by attempt_block(), and counted in quorum->n_blocked */
    /*
     * True while the attempt waits for a node to return the term of the election's last lease. That term
     * determines the length of a hold-off.
     */
    bool awaits_term;
    bool undo_counted;
    unsigned round;
    unsigned limited_round; /* the last round for which attempt_limit_round() was called */
    unsigned n_tried;
    /*
     * How often the attempt has reread the nodes because the first replies were outdated by the time a slow
     * node replied.
     */
    unsigned stale_rereads;
    unsigned yields;        /* how often a campaign has waited for another one of its candidate */
    unsigned rereads;       /* the number of calls of attempt_retry_soon() */
    enum phase resume;      /* the phase in which a blocked attempt continues */
    uint64_t blocked_token; /* the token with which a blocked campaign continues in PHASE_CLAIM */
    /* when the attempt was created, which is a lower bound for the start of any lease that it writes */
    struct mono started_at;
    struct mono sent_at; /* when the current round began; none of its commands was sent earlier */
    struct mono deadline;
    struct mono valid_until;
    struct wall wall;
    int32_t term_ms;
    int32_t priority;
    bool on_behalf;
    /*
     * stored_term_ms is the term of the election's last lease, read from the node during a hold-off.
     * holdoff_nonce identifies that hold-off, so that a later hold-off reads the term again.
     */
    uint64_t holdoff_nonce;
    int64_t stored_term_ms;
    /*
     * The highest fencing token that the client has resigned or handed over. A campaign must win with a
     * higher token (I7).
     */
    uint64_t resigned_token;
    uint64_t expected_token; /* the token that a renewal or resignation expects to find, or 0 */
    /*
     * The fencing token that this attempt writes. claim.owner is the attempt's operation ID, which the nodes
     * store with the lease.
     */
    struct quorum_claim claim;
    struct quorum_claim tried[QUORUM_CLAIMS_MAX];
    struct attempt_slot slots[]; /* one slot per node, followed by the bytes of `names` */
};

extern const struct attempt_ops campaign_ops;
extern const struct attempt_ops renew_ops;
extern const struct attempt_ops resign_ops;
extern const struct attempt_ops handover_ops;
extern const struct attempt_ops read_ops;
extern const struct attempt_ops restore_ops;

void attempts_init(struct quorum *q);
struct attempt *attempt_new(struct quorum *q, struct election_request *request,
                            const struct attempt_ops *ops);
/* Returns the attempt that was created after `a`, or the oldest one if `a` is NULL. */
struct attempt *attempt_next(const struct quorum *q, const struct attempt *a);
static inline enum phase attempt_phase(const struct attempt *a)
{
    return (enum phase)sm_now(&a->phase);
}

/*
 * Enters `phase` and sends its command to each usable node. A node that still has a command in flight gets
 * the new one after it replies.
 */
void attempt_start_round(struct quorum *q, struct attempt *a, enum phase phase);

/*
 * Suspends the attempt. It continues when a node changes state, or when the upper bounds for tokens and terms
 * change (bounds.c). attempt_unblock_all() then calls ops->start, which enters the phase `resume`.
 */
void attempt_block(struct quorum *q, struct attempt *a, enum phase resume);
void attempt_unblock_all(struct quorum *q);

/*
 * Initializes s->cmd with the attempt's names, token, operation ID and term, and returns it. The caller can
 * adjust the command before sending it.
 */
struct quorum_command *attempt_command(struct attempt *a, struct attempt_slot *s, enum quorum_verb verb,
                                       struct mono deadline);
/*
 * Both functions send s->cmd. Use attempt_send() for the commands of a round: it discards the node's previous
 * reply. Use attempt_send_uncounted() for undos and repairs: it keeps the previous reply.
 */
void attempt_send(struct quorum *q, struct attempt *a, struct attempt_slot *s);
void attempt_send_uncounted(struct quorum *q, struct attempt *a, struct attempt_slot *s);

void attempt_reply(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                   const struct quorum_reply *reply);
void attempt_timer(struct quorum *q, struct attempt *a);

/* Sends the rollbacks (undos) that could not be delivered while this node was unusable. */
void attempt_send_pending_undos(struct quorum *q, unsigned node);

/*
 * Sets the candidate's name in an attempt that restores a lease (restore.c). Such an attempt starts without
 * the name, and learns it from the nodes' replies. attempt_new() has reserved space for the name.
 */
void attempt_set_candidate(const struct quorum *q, struct attempt *a, struct str name);

/*
 * Both functions complete the request without a lease. attempt_fail_held() returns EA_HELD and reports the
 * current leader.
 */
void attempt_fail(struct quorum *q, struct attempt *a, enum err err, const char *reason);
void attempt_fail_held(struct quorum *q, struct attempt *a, struct str leader, uint64_t token);

/*
 * Completes the request, whose `lease` the caller has already set. Then calls ops->clean_up for each usable
 * node that has no command in flight.
 */
void attempt_complete(struct quorum *q, struct attempt *a, enum err err, const char *reason);

/* Completes the request successfully, with a lease for the attempt's candidate under `token`. */
void attempt_win(struct quorum *q, struct attempt *a, uint64_t token);

/* Schedules the attempt to be freed if its request is complete and it has no command or undo outstanding. */
void attempt_release_if_done(struct quorum *q, struct attempt *a);
void attempt_free(struct quorum *q, struct attempt *a);

/* Returns true if all commands of the current round are still waiting to be sent. */
bool attempt_is_unsent(const struct quorum *q, const struct attempt *a);

/* Returns how many of the attempt's commands are in flight. */
unsigned attempt_pending(const struct quorum *q, const struct attempt *a);

/* Returns how many nodes have replied with `result` in the current round. */
unsigned attempt_count(const struct quorum *q, const struct attempt *a, enum quorum_result result);

/* Hashes a candidate's name. Never returns 0, which means "no lease". */
uint64_t attempt_hash_name(const struct quorum *q, struct str name);

/*
 * Returns how many nodes gave the same result and leader name as `s` in this round. *same_token is set to how
 * many of them also have the same token.
 */
unsigned attempt_count_same_name(const struct quorum *q, const struct attempt *a,
                                 const struct attempt_slot *s, unsigned *same_token);

/* Both wait, and then call ops->start again. The second waits briefly for a concurrent campaign. */
void attempt_retry_after(struct quorum *q, struct attempt *a, int64_t delay_us);
void attempt_retry_soon(struct quorum *q, struct attempt *a);
/* Retries later unless the current round has ended by then, so that a silent node cannot stall it. */
void attempt_limit_round(struct quorum *q, struct attempt *a);

/* These two functions are in replies.c. `out` has one element per node. */
void attempt_remember_reply(struct attempt *a, struct attempt_slot *s, const struct quorum_reply *reply);
void attempt_describe_nodes(const struct quorum *q, const struct attempt *a, struct quorum_node_report *out);

/* Returns true if this attempt generated `token` for one of its own claims. */
static inline bool attempt_tried(const struct attempt *a, uint64_t token)
{
    for (unsigned i = 0; i < a->n_tried; i++) {
        if (a->tried[i].token == token) {
            return true;
        }
    }
    return false;
}

/* Returns true if the node has replied in the attempt's current round. */
static inline bool slot_is_current(const struct attempt *a, const struct attempt_slot *s)
{
    return s->has_reply && s->round == a->round;
}

/* Returns true if the node has executed the current round's command. */
static inline bool slot_has_result(const struct attempt *a, const struct attempt_slot *s)
{
    return slot_is_current(a, s) && s->result != QUORUM_FAILED && s->result != QUORUM_DROPPED &&
           s->result != QUORUM_LOST;
}

/* A token alone does not identify a grant, because a losing candidate can have claimed the same one elsewhere. */
static inline bool slot_holds(const struct attempt *a, const struct attempt_slot *s, uint64_t name,
                              uint64_t token)
{
    return slot_has_result(a, s) && token != 0 && s->seen.token == token && s->name_hash == name;
}
