/* Time, restarts, evictions and the writes of foreign agents, on both the server and the model. */
#include <inttypes.h>
#include <string.h>

#include "scripts.h"

#define START_US INT64_C(1700000000000000)

static void set_time(struct script_test *test, int64_t us)
{
    test->sim->nodes[0].clock.offset_us = us; /* the simulation's own time stays 0 */
    test->sim->now = 0;
    servers_set_wall(test->servers, (struct wall){us});
}

/* The scripts know the server's identity only from their arguments, so the process need not be replaced. */
static void reconnect(struct script_test *test)
{
    bool evicts_volatile = test->conn.hello.evicts_volatile;
    node_hello(test->sim, 0, &test->conn.hello);
    test->conn.hello.evicts_volatile = evicts_volatile;
    wire_node_init(&test->node, test->node.edition, &test->conn.hello, 0);
}

static void restart(struct script_test *test, enum memory_fate fate)
{
    STEP_NOTE(test, "the server starts %s", fate == MEMORY_EMPTY ? "empty" : "with its data");
    node_boot(test->sim, 0, fate);
    (void)connection_call(test, RESP_ARGV(STR("CONFIG"), STR("RESETSTAT")));
    if (fate == MEMORY_EMPTY) {
        (void)connection_call(test, RESP_ARGV(STR("FLUSHALL")));
    }
    reconnect(test);
}

void events_reset(struct script_test *test)
{
    set_time(test, START_US);
    restart(test, MEMORY_EMPTY);
}

/* Returns when the model's key expires, or 0 if it does not exist. `index` refers to election_keys. */
static int64_t expiry_ms(const struct keys *keys, unsigned index)
{
    const int64_t times_ms[ELECTION_KEYS] = {
        keys->lease != NOBODY ? keys->lease_expires_ms : 0,
        keys->grant.exists ? keys->grant.expires_ms : 0,
        keys->fence != 0 ? keys->fence_expires_ms : 0,
        keys->granted_ms != 0 ? keys->meta_expires_ms : 0,
    };
    return times_ms[index];
}

/* Advances a little, or to within a millisecond of the next time at which a script's result changes. */
static void advance(struct script_test *test, uint8_t election)
{
    struct qsim *sim = test->sim;
    const struct keys *keys = model_keys(test, election);
    const struct memory *memory = model_memory(test);
    uint64_t dice = rng_below(&sim->rng, 100);
    int64_t period_ms = memory->old_term_ms > 60000 ? memory->old_term_ms : 60000;
    int64_t ms = dice < 50   ? 0
                 : dice < 70 ? expiry_ms(keys, 0)
                 : dice < 85 ? keys->grant.replaced[0].expires_ms
                 : dice < 95 ? memory->terms_since_ms + period_ms
                             : expiry_ms(keys, 2 + dice % 2);
    int64_t us = ms * US_PER_MS + rng_range(&sim->rng, -US_PER_MS, 2 * US_PER_MS - 1);
    set_time(test, us > now_us(test) ? us : now_us(test) + rng_range(&sim->rng, 1, INT64_C(500) * US_PER_MS));
    STEP_NOTE(test, "time advances");
}

static uint64_t evicted_keys(struct script_test *test)
{
    struct str rest = connection_call(test, RESP_ARGV(STR("INFO"), STR("stats")))->str;
    struct str line;
    struct str name;
    uint64_t count = 0;
    while (str_split(&rest, '\r', &line)) {
        if (str_split(&line, ':', &name) && str_eq(name, STR("\nevicted_keys")) && str_to_u64(line, &count)) {
            break;
        }
    }
    return count;
}

static bool has_volatile_keys(struct script_test *test)
{
    struct str info = connection_call(test, RESP_ARGV(STR("INFO"), STR("keyspace")))->str;
    return memmem(info.p, info.n, "db0:", 4) != NULL && memmem(info.p, info.n, "expires=0,", 10) == NULL;
}

/* Redis evicts every key with an expiry, so the keys that must remain have none meanwhile. */
static void evict(struct script_test *test, uint8_t election)
{
    struct qsim *sim = test->sim;
    unsigned which = (unsigned)rng_below(&sim->rng, 1 << ELECTION_KEYS);
    STEP_NOTE(test, "the server evicts the keys %#x of e%u", which, election);
    node_evict(sim, 0, election, which);
    for (uint8_t e = 0; e < (uint8_t)sim->n_elections; e++) {
        for (unsigned i = 0; i < ELECTION_KEYS; i++) {
            int64_t ms = expiry_ms(model_keys(test, e), i);
            if (ms == node_ms(sim, 0)) { /* PEXPIREAT cannot set this time */
                node_evict(sim, 0, e, 1U << i);
            } else if (ms != 0) {
                (void)connection_call(test,
                                      RESP_ARGV(STR("PERSIST"), ELECTION_KEY(test, election_keys[i], e)));
            }
        }
    }
    (void)connection_call(test, RESP_ARGV(STR("SET"), STR("cache"), STR(""), STR("PX"), STR("1000")));
    (void)connection_call(test, RESP_ARGV(STR("CONFIG"), STR("SET"), STR("maxmemory"), STR("1")));
    for (int i = 0; i < 1000 && has_volatile_keys(test); i++) {
        /* Redis 8 may stop early, and continues before each command */
    }
    (void)connection_call(test, RESP_ARGV(STR("CONFIG"), STR("SET"), STR("maxmemory"), STR("0")));
    sim->nodes[0].evictions = evicted_keys(test); /* includes keys that the model does not have */
    for (uint8_t e = 0; e < (uint8_t)sim->n_elections; e++) {
        for (unsigned i = 0; i < ELECTION_KEYS; i++) {
            int64_t ms = expiry_ms(model_keys(test, e), i);
            if (ms != 0) {
                (void)connection_call(
                    test, RESP_ARGV(STR("PEXPIREAT"), ELECTION_KEY(test, election_keys[i], e), RESP_I64(ms)));
            }
        }
    }
}

/* A foreign agent sets, renews or deletes the lease key, and leaves the other keys alone. */
static void write_foreign(struct script_test *test, uint8_t election)
{
    struct qsim *sim = test->sim;
    uint8_t holder = node_lease(sim, 0, election);
    uint8_t name = holder != NOBODY ? holder : qsim_chance(sim, 50) ? FOREIGN : 0;
    char letter = name_letter(name);
    struct str key = ELECTION_KEY(test, REDIS_KEY_LEASE, election);
    if (holder != NOBODY && qsim_chance(sim, 40)) {
        STEP_NOTE(test, "a foreign agent deletes the lease of e%u", election);
        (void)node_foreign_step(sim, 0, election, 3, name, 0);
        (void)connection_call(test, RESP_ARGV(STR("DEL"), key));
    } else {
        int64_t term_ms = generate_term_ms(test);
        STEP_NOTE(test, "a foreign agent sets the lease of e%u to %c for %" PRId64 " ms", election, letter,
                  term_ms);
        (void)node_foreign_step(sim, 0, election, 2, name, term_ms);
        (void)connection_call(test,
                              RESP_ARGV(STR("SET"), key, letter_name(&letter), STR("PX"), RESP_I64(term_ms)));
    }
}

void events_run_one(struct script_test *test)
{
    struct qsim *sim = test->sim;
    uint8_t election = (uint8_t)rng_below(&sim->rng, sim->n_elections);
    uint64_t dice = rng_below(&sim->rng, 100);
    if (dice < 55) {
        advance(test, election);
    } else if (dice < 80) {
        write_foreign(test, election);
    } else if (dice < 86) {
        compare_scan(test);
    } else if (dice < 89) {
        STEP_NOTE(test, "the replication ID changes");
        node_back_up(sim, 0);
        reconnect(test);
    } else if (dice < 93) {
        restart(test, dice % 2 == 0 ? MEMORY_KEPT : MEMORY_EMPTY);
    } else if (dice < 95) {
        STEP_NOTE(test, "FLUSHALL");
        node_flush(sim, 0);
        (void)connection_call(test, RESP_ARGV(STR("FLUSHALL")));
    } else if (test->conn.hello.evicts_volatile) {
        evict(test, election);
    }
}
