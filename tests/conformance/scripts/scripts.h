/*
 * A property test that runs the same random commands on the real Lua scripts and on the quorum simulation's
 * model of a node (tests/sim/quorum/node.c). All replies, and the stored state after each step, must be equal.
 * The simulation's results therefore also hold for the scripts.
 *
 * The server's clock stands still between steps and is reset for each seed, so a seed determines the whole run.
 * The program has one thread, and main.c owns the struct script_test.
 */
#pragma once

#include "../../sim/quorum/qsim.h"
#include "../servers.h"
#include "base/buf.h"
#include "store/redis/schema/wire.h"

#define BATCH_MAX 8

/* The keys of an election that the model has, in the order of the bits of node_evict(). */
#define ELECTION_KEYS 4
static const enum redis_key election_keys[ELECTION_KEYS] = {REDIS_KEY_LEASE, REDIS_KEY_GRANT, REDIS_KEY_FENCE,
                                                            REDIS_KEY_META};

/* A command with the model's reply. It points into itself, and must not be moved. */
struct script_command {
    struct flight flight;
    struct quorum_names names;
    char candidate;
    char from;
};

/* One command, or a batch of commands with the same verb. */
struct script_call {
    struct script_command commands[BATCH_MAX];
    size_t n;
    unsigned n_replies; /* from Redis */
};

struct redisContext;

struct script_test {
    struct trace *trace;
    bool tracing;

    struct qsim *sim; /* holds the model, as node 0, the time and the random generator */
    struct conn conn; /* holds the server's identity, for the model and for `node` */

    struct servers *servers;
    struct redisContext *client; /* only for its socket */
    bool has_edition_7;
    struct buf out;
    struct resp_reader reader;
    struct wire_partial partial;
    struct redis_keys keys;
    struct wire wire;
    struct wire_node node;
};

#define STEP_NOTE(test, ...) \
    ((test)->tracing ? trace_note((test)->trace, (struct mono){now_us(test)}, __VA_ARGS__) : (void)0)

static inline int64_t now_us(const struct script_test *test)
{
    return test->sim->nodes[0].clock.offset_us;
}

static inline struct memory *model_memory(const struct script_test *test)
{
    return &test->sim->nodes[0].memory;
}

/* Returns the model's keys of an election, without those that have expired. */
static inline const struct keys *model_keys(const struct script_test *test, uint8_t election)
{
    (void)node_lease(test->sim, 0, election);
    return &model_memory(test)->keys[election];
}

static inline struct str election_name(uint8_t election)
{
    return str_from(&"0123456789"[election], 1);
}

/* connection.c. These functions exit the program if the server fails. */

void connection_open(struct script_test *test);
void connection_close(struct script_test *test);
/* Sends the commands in `out`, and returns the next reply, which is valid until the next call. */
const struct resp_value *connection_read(struct script_test *test);
/* Runs one command, which must succeed. No other reply may be outstanding. */
const struct resp_value *connection_call(struct script_test *test, struct resp_argv argv);
/* The name of a key, which is valid until the end of the enclosing block. */
#define ELECTION_KEY(test, which, election)                                      \
    redis_key_str(&(test)->keys, which, STR("default"), election_name(election), \
                  (char[REDIS_KEY_BYTES_MAX]){0})

/* generate.c */

enum quorum_verb generate_verb(struct script_test *test);
int64_t generate_term_ms(struct script_test *test);
/* Most arguments are equal or close to what the model stores, so that both sides of each condition occur. */
void generate_command(struct script_test *test, enum quorum_verb verb, struct script_command *command);

/* events.c: changes that no agent makes, applied to both the server and the model */

void events_reset(struct script_test *test);
void events_run_one(struct script_test *test);

/* compare.c. A difference is recorded with trace_fail(). */

/* Writes the command and the model's reply to the trace. */
void compare_note_command(struct script_test *test, const struct script_command *command, size_t index);
/* Reads the server's replies to a call that has been encoded. */
void compare_replies(struct script_test *test, const struct script_call *call);
void compare_state(struct script_test *test);
void compare_scan(struct script_test *test);
