/*
 * The quorum protocol as deciding code: requests, replies and times come in, commands and answers go out. No
 * socket, no clock, one thread; DESIGN.md has the rules, and why they hold.
 *
 * One object serves one lane and one set of nodes that decide together: all elections in single mode, those
 * of a shard in sharding mode, those of a slot in cluster mode (a node is then that slot of one cluster).
 * Each lane is an agent of its own, with its own agent id, hybrid clock and view of the nodes: nothing is
 * shared between threads, and what holds between agents holds between lanes. What the agents of a deployment
 * agree upon (marker, floor, ceiling, max_term) stands on the nodes.
 *
 * Time. Every call is given the present; it never goes back from call to call. The caller calls
 * quorum_timer() when quorum_next() has come (and may always call it earlier).
 *
 * Hooks. `send` must not call back into the quorum (queue the command). A request's `done` is called at the
 * end of quorum_submit(), quorum_reply(), quorum_node_*(), quorum_timer(), and may submit again.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"
#include "core/event.h"
#include "core/request.h"
#include "store/redis/quorum/command.h"

#define QUORUM_NODES_MAX 15

struct quorum;

struct quorum_now {
    struct mono mono;
    struct wall wall;
};

/*
 * NODE_STATE(NAME, word). `counts` in majorities: ready, and with limits recovering.
 *
 *   down ──node_up──► checking ──final marker──► ready
 *     ▲                  │  ▲ ◄─────step, flush───┘ ▲
 *     │                  │  └───marker changed──┐   │ proven and waited
 *     └──(from all)      ├──marker unknown──► recovering
 *                        └──role, eviction──► unfit
 */
#define QUORUM_NODE_STATES(NODE_STATE)   \
    NODE_STATE(DOWN, "down")             \
    NODE_STATE(CHECKING, "checking")     \
    NODE_STATE(RECOVERING, "recovering") \
    NODE_STATE(READY, "ready")           \
    NODE_STATE(UNFIT, "unfit")

enum quorum_node_state {
#define NODE_STATE(name, text) QUORUM_NODE_##name,
    QUORUM_NODE_STATES(NODE_STATE)
#undef NODE_STATE
        QUORUM_NODE_STATE_COUNT
};

const char *quorum_node_state_word(enum quorum_node_state state);
extern const char quorum_reason_recovering[]; /* what the hook `node` is told of one that is */

/* What a server says of itself at connect (HELLO, INFO), by whoever sends. */
struct quorum_hello {
    char run_id[QUORUM_ID_BYTES];
    char replication_id[QUORUM_ID_BYTES];
    bool master;
    bool evicts;          /* maxmemory is set, and the policy can evict any key, including the marker */
    bool evicts_volatile; /* it evicts only keys with an expiry, which the scripts detect */
    /* Its replication's id is no heritage of another one (master_replid2 is zero). The id of a master changes when its
     * first replica comes, which a backup is too, and when the last one is long gone: nothing is lost by that. Of one that
     * was a replica itself and was made master the former id is known. */
    bool original;
    struct mono since; /* when that was; a quorum that is made later for the same connection gets it too */
};

/* Why such a server can be no node, in words; NULL: it can. */
const char *quorum_hello_unfit(const struct quorum_hello *hello, bool allow_eviction);

/* The time left of a hold-off at `node_ms` on the node's clock, for an election with this term. */
int64_t quorum_holdoff_left_ms(const struct quorum_holdoff *holdoff, int64_t term_ms, int64_t node_ms);

struct quorum_hooks {
    void (*send)(void *arg, struct quorum_command *command);
    /* A leader changed by our doing, and a quorum knows. Slices are valid during the call. NULL: not wanted.
     */
    void (*event)(void *arg, const struct election_event *event);
    /* A campaign lost: whose, and the priority it gave; for display. `names` are valid during the call. NULL: not
     * wanted. */
    void (*lost)(void *arg, const struct quorum_names *names, int32_t priority);
    /* A node's state changed. `reason` is printable and valid during the call. NULL: not wanted. */
    void (*node)(void *arg, unsigned node, enum quorum_node_state state, const char *reason);
    /* Why there is no quorum, for requests that fail meanwhile. The hook and its result may be NULL. */
    const char *(*explain)(void *arg);
    void *arg;
};

struct quorum_options {
    unsigned nodes;               /* 1 to QUORUM_NODES_MAX */
    uint64_t agent;               /* the agent id: random per lane and start, not 0 */
    uint64_t seed;                /* of random waits, nonces and hashes */
    int64_t operation_timeout_ms; /* redis.operation_timeout */
    int64_t max_term_ms;          /* lease.max_term */
    int64_t holdoff_ms;           /* store.holdoff */
    bool allow_eviction;          /* redis.allow_eviction */
    bool shared;                  /* foreign agents lead with the same lease keys, by name alone */
    unsigned running_max;         /* tenures of ours that are remembered while they run; 0: a million */
    unsigned undos_max;           /* unanswered undos that are kept; 0: 65536 */
    struct quorum_hooks hooks;
};

struct quorum *quorum_new(const struct quorum_options *options, struct quorum_now now);

/* Calls no hook and forgets everything, also what is under way: as if the agent died. */
void quorum_free(struct quorum *quorum);

/* Answers everything open with EA_UNAVAILABLE and takes nothing new; undos still go out. */
void quorum_stop(struct quorum *quorum, struct quorum_now now);

/* True when nothing is under way any more: no request, no undo, no command. */
bool quorum_idle(const struct quorum *quorum);

/*
 * Decides a request of OP_CAMPAIGN, OP_RENEW, OP_RESIGN, OP_HANDOVER, OP_GET or OP_INFO (which fills
 * `lease` as OP_GET does, and the expiry exactly); the others are not the quorum's. Names and numbers were
 * checked. request->next, decided and scratch[] are the quorum's until `done`, which comes by
 * request->deadline and by operation_timeout from now.
 */
void quorum_submit(struct quorum *quorum, struct quorum_now now, struct election_request *request);

/* The command is the quorum's again when this is called. */
void quorum_reply(struct quorum *quorum, struct quorum_now now, struct quorum_command *command,
                  const struct quorum_reply *reply);

/* A connection is ready: authenticated, database selected, facts known, the previous connection killed. */
void quorum_node_up(struct quorum *quorum, struct quorum_now now, unsigned index,
                    const struct quorum_hello *hello);

/*
 * The node's slot moved to another server, and its connection goes on there. Commands under way stay so: who
 * sends may have the new server execute them. Only of a node that is connected and fit, to a server that is.
 * Whether its memory came along is not known: the node is looked at as if it had come up.
 */
void quorum_node_moved(struct quorum *quorum, struct quorum_now now, unsigned index,
                       const struct quorum_hello *hello);

/* The connection is the same, and so are role and memory; only the replication has another id (see `original`). */
void quorum_node_renewed(struct quorum *quorum, struct quorum_now now, unsigned index,
                         const struct quorum_hello *hello);

/* The connection ended; all its commands were handed back before. */
void quorum_node_down(struct quorum *quorum, struct quorum_now now, unsigned index);

/* While a majority rejects writes, campaigns fail without retrying, with the reason from hooks.explain. */
void quorum_set_rejecting(struct quorum *quorum, bool rejecting);

/* Until when a tenure is valid that was granted or extended through here last; 0: that is not known, or over. Nobody is asked. */
struct mono quorum_runs(const struct quorum *quorum, struct str kind, struct str election, uint64_t token);

void quorum_timer(struct quorum *quorum, struct quorum_now now);
struct mono quorum_next(const struct quorum *quorum); /* MONO_NEVER: no timer */

/* --- What status and metrics show --- */

struct quorum_status {
    unsigned nodes;
    unsigned ready;
    unsigned recovering;
    unsigned quorum;      /* how many decide */
    bool holding_off;     /* the only node is recovering: it renews leases but grants none */
    bool memory_was_lost; /* by a majority at once, since this object was made */
    uint64_t attempts;    /* under way, also those only waiting for their undos */
    uint64_t undos;       /* attempts whose undo is not answered yet */
    uint64_t retries;     /* split votes tried again, since the start */
    uint64_t claims_low;  /* claims repeated with a higher token */
    uint64_t repairs;     /* sent */
    int64_t wait_ms; /* until the last recovering node counts again, as far as is known; 0: none recovers */
    uint64_t thin;   /* tenures that run through us, and stand on fewer nodes than there are */
};

void quorum_status(const struct quorum *quorum, struct quorum_status *out);
enum quorum_node_state quorum_node_state(const struct quorum *quorum, unsigned node);

/* Asserts what must hold between two calls; slow, for tests. */
void quorum_check(const struct quorum *quorum);
