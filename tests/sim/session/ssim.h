/*
 * Candidates that wait, hold and hand over, on virtual time: agents that are the product's own API (src/api) on loops
 * whose clocks the simulation turns (agent.c), a store that they share, at the end of a network that delays and loses
 * (store.c), connections that do the same, break, and are closed (talk.c), candidates that do what docs/clients/protocol.md says,
 * and hang, vanish and move while they do it (client.c, holder.c, waiter.c), handovers (operator.c), and checks that are
 * named by what they hold (checks.c).
 *
 * Time is true time in microseconds, which nobody in the world can read: every agent and client has a clock of its own
 * that runs up to half a percent off. Everything follows from the seed.
 */
#ifndef EA_SSIM_H
#define EA_SSIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "../ticker.h"
#include "../trace.h"
#include "api/api.h"
#include "api/codec/pb.h"
#include "base/arena.h"
#include "base/buf.h"
#include "base/mem.h"
#include "base/random.h"
#include "http/server.h"
#include "store/driver.h"

#define SSIM_AGENTS     3
#define SSIM_WORKERS    2
#define SSIM_CLIENTS    9
#define SSIM_ELECTIONS  2
#define SSIM_HEARTBEATS 256 /* a power of two: heartbeats whose time is remembered */
#define US_PER_MS       1000
#define NEVER           INT64_MAX
#define SSIM_NAME_BYTES 24
#define NO_ELECTION     SSIM_ELECTIONS /* who hands over stands for none */

enum mutation {
    MUTATION_NONE,
#define MUTATION(name, what, checks) MUTATION_##name,
#include "mutations.def"
#undef MUTATION
    MUTATION_COUNT
};

struct world;

struct event {
    int64_t at;
    uint64_t order;
    void (*run)(struct world *world, void *what, uint64_t number);
    void *what; /* in the world's arena, or part of it */
    uint64_t number;
};

/* --- agents --- */

struct agent {
    struct world *world;
    unsigned index;
    uint64_t boot; /* counts its processes */
    bool up;
    bool dead;            /* it is being taken down: nothing gets out any more */
    bool leaves;          /* it shuts down */
    int64_t paused_until; /* SIGSTOP: what comes waits */
    int64_t turn_at;
    int64_t ahead_us; /* of its clock, when it is dead */
    struct clock clock;
    struct ticker mono;
    struct ticker wall;
    unsigned n_workers;
    struct loop *loops[SSIM_WORKERS];
    struct http_server *servers[SSIM_WORKERS];
    struct metrics *metrics;
    struct api *api;
    struct store store; /* its way to the shared one */
    bool watches;
    int64_t last_news;
    struct flight *flights;
    struct talk *streams;
};

/* --- connections: one for each question --- */

enum ask { ASK_HOLD, ASK_HOLD_HTTP, ASK_CAMPAIGN, ASK_EXTEND, ASK_RESIGN, ASK_HANDOVER };

/* What an agent says on one. */
enum telling { TOLD_STANDING, TOLD_ELECTED, TOLD_RENEWED, TOLD_DRAIN, TOLD_LOST, TOLD_ANSWER, TOLD_END };

struct news {
    enum telling what;
    bool elected;    /* ASK_CAMPAIGN */
    unsigned status; /* TOLD_END: enum grpc_status */
    uint64_t token;
    int64_t expires_in;
    uint64_t heartbeat;
    char code[24];
    char successor[SSIM_NAME_BYTES]; /* ASK_EXTEND */
};

struct client;

struct talk {
    struct talk *next; /* the agent's */
    struct world *world;
    struct client *client;
    struct agent *agent;
    uint64_t boot; /* the agent's process */
    unsigned worker;
    enum ask ask;
    bool broken;   /* nothing passes any more */
    bool accepted; /* by the agent: `ex` is there */
    bool over;     /* the agent has ended it */
    int64_t last_to_agent;
    int64_t last_to_client;
    bool reset;      /* the agent's process has died: nothing more comes from there */
    int64_t wait_ms; /* it asks to be answered late */
    int64_t over_at;

    /* What the agent knows, as the checks see it from outside. 0: not so. */
    int64_t opened;   /* the first message reached it */
    int64_t heard;    /* the last one did */
    int64_t earliest; /* it has not stood longer than since then, */
    int64_t stands;   /* and no shorter */
    int64_t asks;     /* the store was asked last for this name */
    bool offered;     /* for what its leader left to it */
    int64_t leads;
    bool made_place;
    const char *placeholder_of; /* For a step-down, the election. */

    struct exchange ex;
    struct str header[HTTP_HEADER_COUNT];
    struct buf in; /* what the agent has written, until a message is whole */
    unsigned status;
    int64_t patience_ms;
    bool is_http;
};

/* --- candidates --- */

enum way {
    WAY_HOLD,  /* over gRPC, with heartbeats */
    WAY_HTTP,  /* the same over HTTP: extends at each event */
    WAY_WAITS, /* a campaign that waits, then extensions */
    WAYS
};

#define SSIM_RETIRED_BY 2 /* Added to the priority of a leader that retires. */

struct client {
    unsigned index;
    enum way way;
    char name[SSIM_NAME_BYTES]; /* a process's, unless there are twins */
    unsigned election;
    int32_t priority;
    int32_t term_ms;
    bool fast;
    bool withdraws; /* It withdraws abandoned campaigns and keeps its name, as libelection does. */
    uint64_t campaign_id;
    struct ticker clock;
    struct talk *stream;   /* a Hold, or the campaign that waits; NULL: none */
    struct talk *question; /* an extension or a resignation */
    unsigned home;         /* the agent that it asked last */
    int64_t hung_until;
    int64_t quiet_until; /* it asks nothing before */
    int64_t notices_at;  /* that `stream` is broken */
    /* As it was told on this stream, or with the token that it came with: */
    bool told;
    uint64_t told_token;
    bool resumes; /* over HTTP, and no event has arrived yet */
    /* What it believes: */
    bool works;
    uint64_t token;
    int64_t until;
    bool stopped;      /* it has said that it has stopped: what it is told of its leadership is late */
    int64_t finish_at; /* it was asked to stop, and has by then; NEVER: it was not */
    bool moves;        /* and goes on at another agent instead */
    uint64_t past;
    uint64_t gave_up;  /* the same, of all that had its name */
    uint64_t resigned; /* by a call of its own */
    uint64_t heartbeats;
    int64_t sent[SSIM_HEARTBEATS]; /* true times */
    int64_t heartbeat_at;
    int64_t asked_at;       /* `question`, or a campaign, was sent */
    int64_t renewing_since; /* When the first renewal after the last successful one was sent, or 0. */
    int64_t waiting_since;  /* The start of the current series of waiting calls, or 0. */
    uint64_t retired_token; /* The client renews this lease with a worse priority. */
    int64_t stopping_until; /* After a rejected renewal, the work continues until then. Otherwise 0. */
};

/* --- what is known: kept apart from the code under test --- */

/* The last step-down of an election. */
struct step_down {
    int64_t moved_at;    /* Equals facts.moved_at if no other handover overlaps with this one. */
    int64_t resigned_at; /* When the placeholder resigned. 0 before that, and after the next grant. */
    char leader[SSIM_NAME_BYTES];
    const struct agent *agent; /* The agent that told the leader to stop, or NULL. */
};

struct facts {
    struct election_options options;
    int64_t granted_at;          /* the last tenure */
    bool kept;                   /* its leader had the election before: a handover gave it to that name */
    int64_t ended_at;            /* the last one that ended, */
    char ended[SSIM_NAME_BYTES]; /* and whose it was */
    uint64_t resigned;           /* the last tenure that was */
    uint64_t believed;           /* the greatest that somebody believed in */
    int64_t overridden_until;    /* an override may be under way, or somebody may not know of it */
    int64_t moved_at;            /* a handover may have gone on until then */
    int64_t renewed_at;   /* When the first renewal of this lease with a priority was confirmed, or 0. */
    int64_t disturbed_at; /* When a series of waiting calls last began or ended, or a priority changed. */
    int64_t served;       /* somebody led */
    uint64_t token;       /* The active lease, or 0. */
    int32_t drain_ms;     /* The shortest drain of the handovers that can be in progress. */
    int64_t paused_until; /* A step-down can change the order of the candidates until then. */
    struct step_down step_down;
};

/* What the seeds have been through: a run that met nothing proves nothing. */
#define SSIM_COUNTERS(COUNTER)   \
    COUNTER(told_elected)        \
    COUNTER(told_lost)           \
    COUNTER(told_drain)          \
    COUNTER(beliefs_checked)     \
    COUNTER(turns_checked)       \
    COUNTER(rivals_checked)      \
    COUNTER(waits_won)           \
    COUNTER(waits_over)          \
    COUNTER(extensions)          \
    COUNTER(resignations)        \
    COUNTER(withdrawals)         \
    COUNTER(hangs)               \
    COUNTER(deaths)              \
    COUNTER(breaks)              \
    COUNTER(moves)               \
    COUNTER(fast_releases)       \
    COUNTER(closes)              \
    COUNTER(proxy_deaths)        \
    COUNTER(successors)          \
    COUNTER(handovers)           \
    COUNTER(overrides)           \
    COUNTER(quiet_calls)         \
    COUNTER(retirements_checked) \
    COUNTER(slow_stops)          \
    COUNTER(step_downs_checked)  \
    COUNTER(agent_crashes)       \
    COUNTER(agent_pauses)        \
    COUNTER(agent_shutdowns)     \
    COUNTER(store_losses)        \
    COUNTER(pleas)

struct counters {
#define COUNTER(name) uint64_t name;
    SSIM_COUNTERS(COUNTER)
#undef COUNTER
};

struct weather {
    unsigned trouble_permille; /* of a client's thoughts */
    unsigned slow_percent;     /* of messages */
    int64_t slow_us;
    unsigned loss_permille; /* on the way to the store and back */
    int64_t fault_every_us; /* that befalls an agent; 0: none */
    int64_t handover_every_us;
    bool overrides;
    bool is_rough;
    bool repeats_calls; /* Clients wait as the libraries do, and a leader's priority can become worse. */
    bool step_downs;    /* Most handovers are step-downs, and the clients form replicas. */
    bool is_private;    /* The agents behave as under `exec`. */
    bool twins;         /* two clients have one name */
};

struct world {
    struct trace *trace;
    bool tracing;
    struct counters *counters;
    enum mutation mutation;
    bool strict; /* what is known to be open fails, too: nothing is */
    struct rng rng;
    struct arena arena; /* of what lives as long as the run */
    int64_t now;
    struct event *events; /* a heap */
    size_t n_events;
    size_t events_capacity;
    uint64_t orders;
    struct weather weather;
    bool calm;        /* nothing breaks any more */
    bool ends;        /* clients leave */
    int64_t troubled; /* the last time that something broke, and what follows from it is over */
    unsigned n_agents;
    unsigned n_clients;
    unsigned n_elections;
    int32_t term_most_ms;
    struct clock clock; /* the shared store's */
    struct store *store;
    struct agent agents[SSIM_AGENTS];
    bool has_twins;
    struct client clients[SSIM_CLIENTS + 1]; /* the last one is who hands over */
    struct facts facts[SSIM_ELECTIONS];
};

#define NOTE(world, ...)                                                          \
    do {                                                                          \
        if ((world)->tracing) {                                                   \
            trace_note((world)->trace, (struct mono){(world)->now}, __VA_ARGS__); \
        }                                                                         \
    } while (0)

/* Who stands, and for how long, says the same in each message that has room for it. */
#define CLIENT_STANDS(client, request, priority_given)                                                      \
    do {                                                                                                    \
        const struct election_options *options_ = &client_world(client)->facts[(client)->election].options; \
        (request).candidate = (client)->name;                                                               \
        (request).term = (client)->term_ms;                                                                 \
        (request).priority_given_case = (priority_given);                                                   \
        (request).priority = (client)->priority;                                                            \
        (request).fail_back_delay = options_->fail_back_delay_ms;                                           \
        (request).min_tenure = options_->min_tenure_ms;                                                     \
        (request).lock_delay = options_->lock_delay_ms;                                                     \
    } while (0)

/* world.c */
void world_run(struct world *world, uint64_t seed, enum mutation mutation, bool tracing);
void world_at(struct world *world, int64_t at, void (*run)(struct world *world, void *what, uint64_t number),
              void *what, uint64_t number);
bool world_chance(struct world *world, unsigned permille);
int64_t world_range_us(struct world *world, int64_t least_ms, int64_t most_ms);
/* When a message that is sent now arrives, behind the last one; even, while hangs and pauses end at odd times: so what waited
 * for that comes before what did not. */
int64_t world_arrival(struct world *world, int64_t *last);
/* Something broke: what follows from it is over by then. */
void world_trouble(struct world *world, int64_t for_us);
struct facts *facts_of(struct world *world, struct str election);
struct ticker world_clock(struct world *world);

/* agent.c */
void agent_boot(struct agent *agent);
void agent_crash(struct agent *agent);
void agent_fault(struct world *world);
/* Its loops have something to do. */
void agent_wake(struct agent *agent);
struct mono agent_now(const struct agent *agent);
/* False: the agent is stopped, and `run` is called when it goes on. */
bool agent_listens(struct agent *agent, void (*run)(struct world *world, void *what, uint64_t number),
                   void *what, uint64_t number);

/* store.c */
void store_begin(struct world *world);
void store_end(struct world *world);
void store_connect(struct agent *agent);
/* The agent is dead: what it waited for is answered. */
void store_disconnect(struct agent *agent);

/* talk.c */
struct talk *talk_open(struct client *client, unsigned agent, enum ask ask, const ProtobufCMessage *first);
void talk_say(struct talk *stream, const ProtobufCMessage *message);
/* The client ends its side; what it said before arrives first. */
void talk_close(struct talk *stream);
/* Both sides are cut off; the agent notices after so long. NEVER: it does not. */
void talk_break(struct talk *stream, int64_t after_us);
/* The agent's process dies; the client's machine hears of that. */
void talk_reset(struct talk *stream);
void talk_free(struct talk *stream);

/* client.c */
void client_init(struct world *world, unsigned index);
/* Its stream is over, however that came about. */
void client_lose_stream(struct client *client);
void client_hear(struct talk *stream, const struct news *news);
bool client_believes(const struct client *client);
/* It leads, by what was said in answer to what it sent then. */
void client_believe(struct client *client, uint64_t token, int64_t sent, int64_t expires_in);
void client_stop(struct client *client);
/* Its process dies, and another one with its name starts later. */
void client_die(struct client *client);
unsigned client_pick_agent(struct client *client);
void client_extend(struct client *client);
void client_resign(struct client *client);
struct world *client_world(const struct client *client);

/* holder.c */
void holder_think(struct client *client);
void holder_hear(struct client *client, const struct talk *stream, const struct news *news);

/* waiter.c */
int32_t waiter_renewal_priority(const struct client *client);
void waiter_think(struct client *client);
void waiter_hear(struct client *client, const struct talk *stream, const struct news *news);

/* operator.c */
void operator_think(struct world *world, void *what, uint64_t number);
void operator_hear(const struct talk *stream, const struct news *news);
void operator_note_event(struct world *world, const struct election_event *event);

/* quiet.c */
bool waiter_should_be_quiet(const struct client *client);
void check_waiter_is_quiet(const struct agent *agent, struct str text);
void check_quiet_waiter_preempts(const struct client *leader);

/* checks.c */
void check_replica_pauses(const struct agent *agent, const struct election_request *campaign);
void check_belief(const struct client *client);
void check_resignation(struct world *world, const struct election_event *event);
void check_told(struct client *client, const struct news *news);
void check_turn(struct talk *stream, const struct news *news);
void check_drain(const struct talk *stream, const struct news *news);
void check_invariants(struct world *world);
void check_successor(const struct client *leader, const struct news *news);
void check_time(struct world *world);

#endif
