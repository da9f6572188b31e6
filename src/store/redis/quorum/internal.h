/*
 * Inside the quorum: what its files share. Nobody else includes this.
 *
 *   quorum.c     the doors: requests, replies, timers, the end
 *   attempt.c    one operation under way: asking nodes, counting, answering, living on for its undos
 *   campaign.c   set, look, claim;  campaign_queue.c   campaigns for one election are served in order
 *   renew.c     look, refill
 *   resign.c     handover.c     read.c
 *   leader.c     who leads, as nodes answer
 *   coalesce.c       equal reads and extends are asked once
 *   node.c       what we think of each node, one command about it at a time; raising ahead
 *   recovery.c  how a node without proven memory comes back
 *   holdoff.c    the wait after the only node may have lost leases
 *   check.c      what must hold between two calls
 *   known_leases.c    what runs through us
 *   restore.c       puts back what nodes lack;  resync.c  all of it, on nodes whose memory is in doubt
 *
 * An attempt has one slot per node and at most one command under way per slot. So what an attempt sends to a
 * node runs in order and its outcome is known, or known to be unknown, before the next: all bookkeeping of
 * undos rests on that (I9).
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/hlc.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/random.h"
#include "base/slab.h"
#include "base/sm.h"
#include "base/wheel.h"
#include "core/names.h"
#include "store/redis/quorum/fault.h"
#include "store/redis/quorum/quorum.h"

#define QUORUM_POLL_MS          INT64_C(1000) /* how often a ready node's marker and clock are looked at */
#define QUORUM_RECOVERY_POLL_MS 100           /* the same while a node is not ready */
#define QUORUM_AHEAD_US \
    INT64_C(            \
        2500000) /* how far the ceiling is raised ahead of the hybrid clock: less than a node takes to recover */
#define QUORUM_CLIENT_TOKEN_AHEAD_US INT64_C(60000000) /* how far a client's token may be ahead of the wall */
#define QUORUM_TIMER_US              1000              /* a timer fires up to so much late */
#define QUORUM_SPLIT_MIN_US          10000             /* the random wait after a split vote */
#define QUORUM_SPLIT_MAX_US          50000
#define QUORUM_STEP_SLACK_US         2000 /* how far a node's clock may jump besides running 1 % off */

/* --- A node --- */

struct node {
    unsigned index;
    struct sm state; /* enum quorum_node_state */
    struct quorum_hello hello;
    struct quorum_marker marker;  /* as last read */
    struct mono recovering_since; /* recovering: when we first knew that this nonce stands */
    uint64_t
        recovering_since_poll; /* and in which census that was: only later ones tell of what went before */

    /* The command about the node itself. */
    struct quorum_command cmd;
    bool in_flight;
    bool needs_read;
    bool
        replication_id_differs; /* at the last look the marker named another id of the replication than the server */
    bool cmd_is_stale;          /* the command under way was for the server that the node was before */
    struct mono sent_at;
    uint64_t cmd_poll_number; /* the census that was on when the present command was sent */

    /* As of the last read, and in which census that was. */
    uint64_t poll_number;
    uint64_t floor;
    uint64_t ceiling;
    int64_t max_term_ms;

    int64_t recent_term_ms;
    int64_t read_clock_us; /* its clock */
    int64_t synced_ms;
    struct quorum_holdoff holdoff;
    bool evicted; /* that caused the present recovery */

    /* Recovering: what was proven under this nonce stands on the node; how long to wait from `since`, unless what runs
     * was put back before (resync.c): then it is whole. */
    bool has_bounds;
    bool is_resynced;
    bool in_majority_loss; /* that a census has found in doubt at once */
    bool wrote_nonce;
    bool delay_reported; /* that it takes longer */
    uint64_t own_nonce;  /* the last one that we wrote */
    int64_t wait_ms;
    int64_t takeover_delay_us; /* with the agent whose nonce it is */
    uint64_t resync_nonce;     /* the nonce under which that is being done */

    /* What it has confirmed to remember; forgotten when it is found amnesiac. And whether it was read again
     * after the others had confirmed. */
    uint64_t confirmed_ceiling;
    int64_t confirmed_term_ms;
    bool has_verified;
    uint64_t cmd_seq;
    uint64_t last_read_seq; /* of the read whose reply came last */

    /* Its clock against ours: it showed node_us at some moment in [low, high]. 0: not known. */
    int64_t clock_us;
    struct mono clock_earliest;
    struct mono clock_latest;
};

/* --- An attempt --- */

/* What an attempt may have left on a node and has to take back if it fails. */
enum write_state {
    WRITE_NONE,
    WRITE_POSSIBLE, /* sent, outcome unknown */
    WRITE_CONFIRMED,
};

enum refill { REFILL_NONE, REFILL_SENT, REFILL_DONE, REFILL_REJECTED };

struct attempt_slot {
    struct quorum_command cmd;
    unsigned round; /* of the attempt, in which the node was last asked */
    bool in_flight;
    bool was_recovering; /* the node was, when it was asked */
    bool has_reply;      /* in `round`: the fields below are of that answer */
    bool has_own_lease;  /* the lease is the candidate's */
    bool committed;
    bool had_earlier_lease; /* one stood there that this attempt had not written: never undone (I10) */
    bool repair_sent;       /* a late repair was sent */
    bool repair_accepted;   /* one was taken */
    bool released;          /* resign: the tenure stood there, and does no more */
    enum quorum_answer result;
    enum write_state written;
    enum write_state written_before; /* what it was before the command under way */
    enum refill refill;
    uint64_t name_hash; /* hash of the holder's name, 0 if none */
    uint64_t fence;
    uint64_t fence_alone;              /* mend: without the floor */
    struct quorum_claim seen;          /* look: T */
    struct quorum_claim expect;        /* claim: what T must be; handover: what it replaced */
    struct quorum_claim handover_sent; /* handover: what was sent there last */
    struct quorum_claim renewed_grant;
    int64_t previous_expires_ms; /* the expiry before this attempt last looked */
    int64_t left_ms;             /* of `name`'s lease; -1: not known */
    /* Whose lease this attempt has seen there, when it ends at the latest, and whether it was prolonged since. */
    uint64_t tracked_name_hash;
    struct mono tracked_expires;
    struct mono tracked_at; /* when it was last seen */
    bool was_extended;
};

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

/* An operation's part: all are called with the attempt alive, and may answer it (attempt_complete). */
struct attempt_ops {
    void (*start)(struct quorum *q, struct attempt *a);
    /* The present phase wants something of this node (nothing is out): sends it, or nothing. */
    void (*send)(struct quorum *q, struct attempt *a, struct attempt_slot *s);
    /* A reply came: keep what it says. */
    void (*record)(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                   const struct quorum_reply *reply);
    /* Decide, if what is known suffices. Not called when answered. `s` and `reply` are what came just now; NULL
     * when a round found nobody to ask. */
    void (*evaluate)(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                     const struct quorum_reply *reply);
    /* The answer was given, nothing is out on this slot: repair, undo, put back. */
    void (*clean_up)(struct quorum *q, struct attempt *a, struct attempt_slot *s);
    void (*time_out)(struct quorum *q, struct attempt *a);
};

struct attempt {
    struct map_node map_node; /* a campaign at the head of its election, or what may be joined */
    struct attempt *prev;     /* in quorum->attempts */
    struct attempt *next;
    struct attempt *waiters; /* head of an election: who comes behind */
    struct attempt *waiters_last;
    struct attempt *waiter_next;
    struct wheel_entry timer;
    const struct attempt_ops *ops;
    struct election_request *request; /* NULL when answered; the first of those that joined (coalesce.c) */
    struct quorum_names names;
    struct sm phase;
    bool is_queue_head;  /* in quorum->heads */
    bool is_coalescable; /* in quorum->joins */
    bool
        shares_result; /* a waiting campaign that may share the head's outcome: it came before the head's commands left */
    bool is_small;       /* which slab */
    bool won;            /* answered with success: what lacks it may be repaired until valid_until */
    bool repeated_round; /* looks and reads: once */

    struct quorum_owner replaced; /* the greatest owner that its looks found */
    bool started_with_renew;      /* began with look */
    bool may_have_led;            /* campaign: its candidate may have, when a token was claimed */
    bool token_confirmed;         /* resign: a node had the tenure `expected_token` */
    bool in_second_step;          /* handover: with a higher token */
    bool is_queued;               /* behind a head, or on the list of heads that start: not freed */
    bool is_finished;             /* on quorum->dead */
    bool is_blocked;              /* counted in quorum->n_blocked */
    bool awaits_term;             /* blocked until the next reply: see holdoff_admits() */
    bool undo_counted;
    unsigned round;
    unsigned n_tried;
    unsigned stale_rereads; /* how often its nodes were asked again, since one had answered late */
    unsigned rereads;       /* again, for a candidate that may still lose */
    enum phase resume;      /* blocked: what goes on when the nodes have been raised */
    struct mono started_at; /* PX counts from not before here */
    struct mono sent_at;    /* the present round's commands were sent then, or later */
    struct mono deadline;
    struct mono retry_at;
    struct mono valid_until;
    struct wall wall;
    int32_t term_ms;
    int32_t priority;
    uint64_t holdoff_nonce; /* the hold-off for which stored_term_ms was read */
    int64_t stored_term_ms;
    uint64_t resigned_token;
    uint64_t expected_token;   /* extend, resign, mend: the token that we have reason to expect; 0: none */
    struct quorum_claim claim; /* the owner of this attempt, and its token */
    struct quorum_claim tried[QUORUM_CLAIMS_MAX];
    struct attempt_slot slots[]; /* one a node, then the bytes of the names */
};

/* A tenure that runs through us: see known_leases.c. */
struct known_lease {
    struct map_node node; /* by (kind, election) */
    struct wheel_entry timer;
    struct known_lease *under_replicated_prev;
    struct known_lease *under_replicated_next;
    struct quorum_names names; /* in `bytes` */
    struct quorum_claim claim;
    struct mono valid_until; /* its validity, as far as it was extended here */
    struct mono restore_at;  /* not before, unless a node has come since `node_generation` */
    uint64_t node_generation;
    uint32_t missing_nodes; /* a bit for each node that is not known to hold it */
    char bytes[];
};

struct restore;

/* What runs is being put back: see resync.c. */
struct resync {
    bool is_active;
    bool scan_is_due; /* `node` is to be asked for the page at `cursor` */
    bool failed;      /* something was not decided, or changed meanwhile */
    unsigned node;
    uint64_t cursor;
    uint64_t n_pending;     /* elections that are being mended */
    struct map seen;        /* elections, by their hashes */
    struct slab seen_nodes; /* of the map */
    struct mono retry_at;
};

struct quorum {
    struct quorum_options options;
    unsigned n;
    unsigned majority;  /* q */
    unsigned witnesses; /* N - q + 1: any so many nodes have one in common with any q */
    struct quorum_now now;
    struct quorum_hooks hooks;
    struct quorum_faults faults;
    struct hlc hlc;
    struct rng rng;
    uint64_t seed;
    struct wheel wheel;
    struct slab small;
    struct slab large;
    struct map queue_heads;
    struct map coalescable;
    struct attempt *attempts; /* oldest first */
    struct attempt *attempts_last;
    uint64_t n_attempts;
    uint64_t n_undos;
    uint64_t n_blocked;
    struct attempt *finished;  /* freed at the end of the call */
    struct attempt *startable; /* heads of elections whose turn has come */
    struct attempt **startable_end;
    struct election_request *completed; /* done() is due */
    struct election_request **completed_end;
    bool is_completing;
    bool stopped;
    struct map known_leases;
    struct wheel known_lease_timers;      /* of what runs */
    struct known_lease *under_replicated; /* what some node lacks */
    struct known_lease *under_replicated_last;
    uint64_t n_under_replicated;
    uint64_t known_leases_max;
    uint64_t node_generation; /* of nodes into use */
    struct restore *restores;
    unsigned n_restores;
    struct resync resync;

    struct node nodes[QUORUM_NODES_MAX];
    struct wheel_entry poll_timer;
    uint64_t poll_number;
    struct mono poll_started_at;
    struct mono reachable_since; /* when a server last came up: the start of the patience for the others */
    bool memory_was_lost;
    bool was_ready;                /* a node, since this object was made: then nothing is fresh any more */
    bool is_verifying;             /* see below */
    bool rejecting;                /* quorum_set_rejecting() */
    int64_t seen_term_ms;          /* the longest that any node ever remembered */
    struct quorum_holdoff holdoff; /* being written */
    int64_t recent_term_ms;        /* as the only node last reported it while ready, or granted here since */
    struct mono holdoff_until;     /* the latest end that a rejected request was given */
    /* Raising ahead: what is wanted; what is being proven, by reads sent after `verifying_seq`; what stands. */
    uint64_t wanted_ceiling;
    int64_t wanted_term_ms;
    uint64_t verifying_ceiling;
    int64_t verifying_term_ms;
    uint64_t verifying_seq;
    uint64_t verified_ceiling;
    int64_t verified_term_ms;
    uint64_t seq; /* of commands about nodes */

    uint64_t retries;
    uint64_t claims_low;
    uint64_t repairs;
};

/* Asserts an invariant of DESIGN.md, in every build: HOLDS(q, I2, condition). Never of what a server says. */
#define HOLDS(q, invariant, condition)                                    \
    do {                                                                  \
        if (__builtin_expect(!(condition), 0)) {                          \
            quorum_fail((q), #invariant " in " __FILE__ ": " #condition); \
        }                                                                 \
    } while (0)
void quorum_fail(const struct quorum *q, const char *message);

/* --- quorum.c --- */

/* A value of the hybrid clock was read. False: it is out of range, and whoever sent it is not believed. */
bool quorum_observe(struct quorum *q, uint64_t value);
/* The same of a floor, which the clock does not follow: it is ahead of all tokens that were given out. */
bool quorum_is_in_range(uint64_t value);
/* Whether what a client names can be a token that was given out. */
bool quorum_is_plausible_token(const struct quorum *q, uint64_t token);
uint64_t quorum_clock_next(struct quorum *q); /* 0: the range is used up */
struct quorum_owner quorum_owner_new(struct quorum *q);

/* --- attempt.c --- */

extern const struct attempt_ops campaign_ops;
extern const struct attempt_ops renew_ops;
extern const struct attempt_ops resign_ops;
extern const struct attempt_ops handover_ops;
extern const struct attempt_ops read_ops;
extern const struct attempt_ops restore_ops;

void attempts_init(struct quorum *q);
struct attempt *attempt_new(struct quorum *q, struct election_request *request,
                            const struct attempt_ops *ops);
void attempt_set_phase(struct attempt *a, enum phase phase);
static inline enum phase attempt_phase(const struct attempt *a)
{
    return (enum phase)sm_now(&a->phase);
}

/* Begins a round in a phase: every node that the phase wants is asked, those with a command under way after
 * its reply. */
void attempt_start_round(struct quorum *q, struct attempt *a, enum phase phase);

/* Waits until the nodes have been raised, then goes on with ops->start or the phase `resume`. */
void attempt_block(struct quorum *q, struct attempt *a, enum phase resume);
void attempt_unblock_all(struct quorum *q);

/* Fills the command with what every command of this attempt has. */
struct quorum_command *attempt_command(struct attempt *a, struct attempt_slot *s, enum quorum_verb verb,
                                       struct mono deadline);
/* Sends the command that was filled: as the question of the present round, or aside from it. */
void attempt_send(struct quorum *q, struct attempt *a, struct attempt_slot *s);
void attempt_send_uncounted(struct quorum *q, struct attempt *a, struct attempt_slot *s);

void attempt_reply(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                   const struct quorum_reply *reply);
void attempt_timer(struct quorum *q, struct attempt *a);

/* A node can be used again: what attempts still owe it goes out. */
void attempt_send_pending_undos(struct quorum *q, unsigned node);

/* The candidate becomes another one; its room was taken with attempt_new(). */
void attempt_set_candidate(const struct quorum *q, struct attempt *a, struct str name);

/* Answers the request without a tenure; answer_held: by whom. */
void attempt_fail(struct quorum *q, struct attempt *a, enum err err, const char *reason);
void attempt_fail_held(struct quorum *q, struct attempt *a, struct str leader, uint64_t token);

/* Answers the request and moves the attempt to PHASE_DONE; tenure and the like were set before. Each slot with
 * nothing under way gets ops->after. */
void attempt_complete(struct quorum *q, struct attempt *a, enum err err, const char *reason);

/* The same with a tenure: of the candidate, a->claim.token = `token`. */
void attempt_win(struct quorum *q, struct attempt *a, uint64_t token);

/* Frees the attempt if it was answered, nothing is under way and nothing owed. */
void attempt_release_if_done(struct quorum *q, struct attempt *a);
void attempt_free(struct quorum *q, struct attempt *a);

/* Nothing of the present round can have reached a node yet. */
bool attempt_is_unsent(const struct quorum *q, const struct attempt *a);

unsigned attempt_pending(const struct quorum *q, const struct attempt *a);
uint64_t attempt_hash_name(const struct quorum *q, struct str name); /* hash, never 0 */

/* How many slots answered this round with the name of `s`; with an equal token too. */
unsigned attempt_count_same_name(const struct quorum *q, const struct attempt *a,
                                 const struct attempt_slot *s, unsigned *same_token);

/* Waits a moment, and goes on with ops->start: by then that is decided. */
void attempt_retry_soon(struct quorum *q, struct attempt *a);

/* Shared by campaign and extend. */
void renew_round_send(struct quorum *q, struct attempt *a, struct attempt_slot *s);
void renew_round_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                        const struct quorum_reply *reply);
/* Slots that hold T with this token under our owner. */
unsigned renew_round_count(const struct quorum *q, const struct attempt *a, uint64_t token);
/* The token with the highest such count, and the count. */
uint64_t renew_round_best_token(const struct quorum *q, const struct attempt *a, unsigned *count);
/* Another agent has taken ownership of something we looked at. */
bool renew_round_saw_newer_owner(const struct quorum *q, const struct attempt *a);
/* A new owner, and one more look. False if that was done before. */
bool renew_round_repeat(struct quorum *q, struct attempt *a);
/* Puts the old expiry back where our look moved it. */
void renew_round_undo(struct quorum *q, struct attempt *a, struct attempt_slot *s);
/* Repairs a slot that answered that it lacks what this attempt has won. */
void attempt_repair(struct quorum *q, struct attempt *a, struct attempt_slot *s);

/* The token is of one of its own claims. */
static inline bool attempt_tried(const struct attempt *a, uint64_t token)
{
    for (unsigned i = 0; i < a->n_tried; i++) {
        if (a->tried[i].token == token) {
            return true;
        }
    }
    return false;
}

static inline bool slot_is_current(const struct attempt *a, const struct attempt_slot *s)
{
    return s->has_reply && s->round == a->round;
}

/* --- leader.c --- */

/* A reply named somebody: s->name and s->left_ms are set. */
void leader_track_expiry(const struct quorum *q, const struct attempt *a, struct attempt_slot *s);
/* Whether q slots say that the holder of `s` leads (I26). */
enum leader_status {
    LEADER_NO_MAJORITY, /* they name nobody together */
    LEADER_UNSETTLED,   /* it may be a candidate that has not won: ask again in a moment */
    LEADER_PENDING,     /* an answer under way may tell */
    LEADER_UNVERIFIABLE, /* too few hold its tenure, others keep its place for it: nobody can tell until that has ended */
    LEADER_CONFIRMED, /* with *token; 0: by a foreign agent */
};
extern const char leader_reason_unknown[];
enum leader_status leader_evaluate(const struct quorum *q, struct attempt *a, const struct attempt_slot *s,
                                   uint64_t *token);

/* When fewer than q of them will hold it: the q-th longest of what is left. 0 if that is not known. */
struct mono leader_expires(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s);

/* --- campaign_queue.c --- */

/* Enters the election's queue, and starts if nobody is before it. */
void campaign_queue_enter(struct quorum *q, struct attempt *a);
/* Leaves it: the next one starts. */
void campaign_queue_leave(struct quorum *q, struct attempt *a);

/* --- campaign.c --- */

/* By what a look has found: q nodes with memory hold the candidate's lease, and no tenure that was seen has a quorum (I5). */
bool campaign_can_claim(const struct quorum *q, const struct attempt *a);

/* --- coalesce.c: reads and extends --- */

/* True if an equal one that was not sent yet answers this request too. */
bool coalesce_request(struct quorum *q, struct election_request *request);
/* Others may join `a`, until it is answered. */
void coalesce_open(struct quorum *q, struct attempt *a);
void coalesce_close(struct quorum *q, struct attempt *a);

/* --- known_leases.c --- */

void known_leases_init(struct quorum *q);
void known_leases_fini(struct quorum *q);
/* Forgets what has ended. */
void known_leases_sweep(struct quorum *q);
void known_leases_put(struct quorum *q, const struct quorum_names *names, struct quorum_claim claim,
                      struct mono valid_until);
/* The one of that election, whosever it is; valid until the next call that changes any. NULL: none is known. */
struct known_lease *known_leases_find(const struct quorum *q, const struct quorum_names *names);
/* names->candidate's token; 0: not known. */
uint64_t known_leases_token(const struct quorum *q, const struct quorum_names *names);
/* It has ended, if it is that candidate's (empty: whosever). */
void known_leases_remove(struct quorum *q, const struct quorum_names *names, struct str candidate);
void known_lease_set_missing(struct quorum *q, struct known_lease *lease, uint32_t nodes);
/* The node may have forgotten all of them. */
void known_leases_mark_lost(struct quorum *q, const struct node *node);

/* --- restore.c --- */

/* Begins to mend what runs through us and usable nodes lack; so many at once, the next when one is done. */
void restore_known_leases(struct quorum *q);
/* Ends with resync_restore_done(). */
void restore_for_resync(struct quorum *q, struct str kind, struct str election);
void restores_fini(struct quorum *q);

/* --- resync.c --- */

void resync_poll(struct quorum *q);
void resync_handle_page(struct quorum *q, const struct quorum_reply *reply);
void resync_restore_done(struct quorum *q, bool proven);
/* A node is gone, or its memory is in doubt. */
void resync_abort(struct quorum *q, const struct node *node);
void resync_fini(struct quorum *q);

/* --- node.c --- */

extern const struct sm_state node_states[QUORUM_NODE_STATE_COUNT];

void node_init(struct quorum *q, unsigned index);
void node_set_state(struct quorum *q, struct node *node, enum quorum_node_state state, const char *reason);
static inline enum quorum_node_state node_state(const struct node *node)
{
    return (enum quorum_node_state)sm_now(&node->state);
}
/* Attempts may ask it something. */
static inline bool node_usable(const struct node *node)
{
    return node_state(node) == QUORUM_NODE_READY || node_state(node) == QUORUM_NODE_RECOVERING;
}
static inline bool node_connected(const struct node *node)
{
    return node_state(node) != QUORUM_NODE_DOWN && node_state(node) != QUORUM_NODE_UNFIT;
}
unsigned node_count(const struct quorum *q, enum quorum_node_state state);
/* Too few nodes can be asked, and others are being looked at or get their final marker: that takes a moment. */
bool nodes_are_joining(const struct quorum *q);
void node_up(struct quorum *q, struct node *node, const struct quorum_hello *hello);
void node_moved(struct quorum *q, struct node *node, const struct quorum_hello *hello);
void node_down(struct quorum *q, struct node *node);
void node_reply(struct quorum *q, struct node *node, const struct quorum_reply *reply);

/* A script said that a node we thought ready has no memory. */
void node_suspect(struct quorum *q, struct node *node);

/* Sends the next command about the node, if one is wanted and none is under way. */
void node_send_next(struct quorum *q, struct node *node);
void node_send(struct quorum *q, struct node *node, enum quorum_verb verb);

/* Whether q nodes remember that much; if not, they are asked to, and false. */
bool bounds_cover_token(struct quorum *q, uint64_t token);
bool bounds_cover_term(struct quorum *q, int64_t term_ms);
/* The same of q nodes, recovering ones too, as they were last read: enough for who leads already. */
bool bounds_nodes_store_term(const struct quorum *q, int64_t term_ms);
void bounds_raise_ahead(struct quorum *q);
/* A ready node confirmed, or was read, to remember that much. */
void bounds_confirm(struct quorum *q, struct node *node, uint64_t ceiling, int64_t max_term_ms);
/* It may have forgotten. */
void bounds_reset_node(struct node *node);
/* A majority has forgotten: nothing is proven any more. */
void bounds_reset(struct quorum *q);
void node_poll(struct quorum *q);

/* --- holdoff.c --- */

/* The only node is recovering, and the deployment is not new. */
bool holdoff_is_active(const struct quorum *q);
/* The time left of the wait that applies to all elections. */
int64_t holdoff_left_ms(const struct quorum *q);
/* A lost lease with this term could still be valid. */
bool holdoff_covers(const struct quorum *q, int64_t term_ms);
/* The record that the recovering node must store; NULL if it is up to date. */
const struct quorum_holdoff *holdoff_update(struct quorum *q);
/* Call before a campaign or handover sends anything. If false, the attempt is now blocked or answered. */
bool holdoff_admits(struct quorum *q, struct attempt *a);
/* Call before it succeeds, since a hold-off may have started meanwhile. If false, the attempt is answered. */
bool holdoff_confirms(struct quorum *q, struct attempt *a);
void holdoff_record_term(struct quorum *q, struct attempt *a, const struct quorum_reply *reply);

/* --- recovery.c --- */

/* Until a recovering node counts again, as far as is known; 0: no more. */
int64_t recovery_wait_ms(const struct quorum *q, const struct node *node);
/* What a read says of a node: memory, ours or not. */
void recovery_handle_read(struct quorum *q, struct node *node, const struct quorum_reply *reply);
void recovery_start_poll(struct quorum *q);
/* The present one has heard every connected node, or waited long enough. */
bool recovery_poll_is_done(const struct quorum *q);
/* Uses what the present census knows to bring recovering nodes on. */
void recovery_advance(struct quorum *q);
