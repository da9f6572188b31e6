/* Random commands. Each sets only the arguments that command.h specifies for its verb. */
#include "base/hlc.h"
#include "base/mem.h"
#include "scripts.h"

#define CANDIDATES 3

static bool chance(struct script_test *test, unsigned percent)
{
    return qsim_chance(test->sim, percent);
}

static uint64_t below(struct script_test *test, uint64_t bound)
{
    return rng_below(&test->sim->rng, bound);
}

/* Returns the value or one of its neighbors, but at least 1. */
static int64_t around(struct script_test *test, int64_t value)
{
    value += rng_range(&test->sim->rng, -1, 1);
    return value > 0 ? value : 1;
}

enum quorum_verb generate_verb(struct script_test *test)
{
    static const unsigned weights[QUORUM_VERB_COUNT] = {
        [QUORUM_SET] = 10,          [QUORUM_PEEK] = 1,       [QUORUM_CLAIM] = 12,     [QUORUM_RENEW] = 10,
        [QUORUM_REPAIR] = 10,       [QUORUM_UNDO] = 8,       [QUORUM_RESIGN] = 10,    [QUORUM_HANDOVER] = 12,
        [QUORUM_UNDO_HANDOVER] = 7, [QUORUM_UNDO_RENEW] = 3, [QUORUM_READ] = 5,       [QUORUM_TERM] = 2,
        [QUORUM_NODE_READ] = 2,     [QUORUM_NODE_MARK] = 4,  [QUORUM_NODE_RAISE] = 4,
    };
    if (!node_admitted(test->sim, 0) && chance(test, 15)) {
        return QUORUM_NODE_MARK; /* keeps the node ready for most of the run */
    }
    for (;;) {
        uint64_t verb = below(test, QUORUM_VERB_COUNT);
        if (below(test, 12) < weights[verb]) {
            return (enum quorum_verb)verb;
        }
    }
}

int64_t generate_term_ms(struct script_test *test)
{
    static const int64_t terms_ms[] = {1, 900, 1000, 1000, 3000, 3000, 15000, 90000, 3600000};
    return terms_ms[below(test, ARRAY_LENGTH(terms_ms))];
}

/* The values differ in their number of digits, because the scripts compare owners as text. */
static struct quorum_owner any_owner(struct script_test *test)
{
    static const uint64_t clocks[] = {9, 10, 11, 1700000000000000, HLC_LIMIT - 1};
    static const uint64_t agents[] = {9, 10, UINT64_MAX};
    uint64_t clock = clocks[below(test, ARRAY_LENGTH(clocks))];
    return (struct quorum_owner){clock, agents[below(test, ARRAY_LENGTH(agents))]};
}

/* Returns the stored token and owner, or a claim that differs in one or both. Neither part is zero. */
static struct quorum_claim stored_claim(struct script_test *test, const struct keys *keys)
{
    struct quorum_claim claim = keys->grant.claim;
    if (claim.token == 0 || chance(test, 25)) {
        claim.token = (uint64_t)around(test, (int64_t)(chance(test, 50) ? claim.token : keys->fence));
    }
    if (claim.owner.clock == 0 || chance(test, 25)) {
        claim.owner = any_owner(test);
    }
    return claim;
}

static uint64_t new_token(struct script_test *test, const struct keys *keys)
{
    uint64_t floor = model_memory(test)->floor;
    uint64_t fence = keys->fence > floor || chance(test, 15) ? keys->fence : floor;
    return chance(test, 30) ? (uint64_t)around(test, (int64_t)fence) : fence + 1 + below(test, 3);
}

static uint8_t holder_or_other(struct script_test *test, const struct keys *keys, unsigned holder_percent)
{
    return keys->lease != NOBODY && chance(test, holder_percent) ? keys->lease
                                                                 : (uint8_t)below(test, CANDIDATES);
}

static uint64_t stored_nonce(struct script_test *test)
{
    return chance(test, 70) ? model_memory(test)->marker.nonce : below(test, 3);
}

static void generate_undo(struct script_test *test, const struct keys *keys, struct quorum_command *c)
{
    c->nonce = chance(test, 60) ? 0 : stored_nonce(test);
    if (keys->lease != NOBODY && chance(test, 50)) {
        c->term_ms = around(test, keys->lease_expires_ms - node_ms(test->sim, 0));
    }
    c->max_fence = keys->fence > 0 && chance(test, 50) ? keys->fence - below(test, 2) : 0;
    c->n_tried = (unsigned)below(test, QUORUM_CLAIMS_MAX + 1);
    for (unsigned i = 0; i < c->n_tried; i++) {
        c->tried[i] = stored_claim(test, keys);
        c->tried[i].token += below(test, 2);
    }
}

static void generate_handover(struct script_test *test, const struct keys *keys, struct flight *flight)
{
    struct quorum_command *c = &flight->copy;
    struct quorum_claim stored = stored_claim(test, keys);
    flight->candidate = (uint8_t)below(test, CANDIDATES);
    flight->from = chance(test, 35) ? holder_or_other(test, keys, 70) : NOBODY;
    c->token = new_token(test, keys);
    c->owner = any_owner(test);
    c->expect.token = chance(test, 30) ? stored.token : 0;
    if (chance(test, 30)) {
        c->expect.owner = chance(test, 50) ? stored.owner : any_owner(test);
    }
}

static void generate_arguments(struct script_test *test, const struct keys *keys, struct flight *flight)
{
    struct quorum_command *c = &flight->copy;
    struct quorum_claim stored = stored_claim(test, keys);
    switch (c->verb) {
    case QUORUM_CLAIM:
        c->token = new_token(test, keys);
        c->owner = any_owner(test);
        if (chance(test, node_tenure(test->sim, 0, flight->election) != NULL ? 85 : 15)) {
            c->expect = stored;
        }
        break;
    case QUORUM_RENEW:
        c->owner = chance(test, 20) ? stored.owner : any_owner(test);
        c->exact = chance(test, 40);
        c->token = chance(test, 60) ? 0 : stored.token + below(test, 2);
        break;
    case QUORUM_REPAIR:
        c->token = stored.token != 0 && chance(test, 50) ? stored.token : new_token(test, keys);
        c->owner = any_owner(test);
        c->force = chance(test, 65);
        c->nonce = stored_nonce(test);
        break;
    case QUORUM_UNDO:
        generate_undo(test, keys, c);
        break;
    case QUORUM_RESIGN:
        c->token = chance(test, 30) ? 0 : stored.token;
        c->owner = chance(test, 55) ? (struct quorum_owner){0} : stored.owner;
        c->force = chance(test, 50);
        break;
    case QUORUM_HANDOVER:
        generate_handover(test, keys, flight);
        break;
    case QUORUM_UNDO_RENEW:
        c->expires_ms = around(test, node_ms(test->sim, 0) + (chance(test, 30) ? 0 : c->term_ms));
        [[fallthrough]];
    case QUORUM_UNDO_HANDOVER:
        c->token = stored.token;
        c->owner = stored.owner;
        break;
    case QUORUM_READ:
        c->exact = chance(test, 60);
        break;
    default:
        break;
    }
}

static void generate_election_command(struct script_test *test, struct script_command *command)
{
    struct flight *flight = &command->flight;
    flight->election = (uint8_t)below(test, test->sim->n_elections);
    const struct keys *keys = model_keys(test, flight->election);
    if (flight->copy.verb == QUORUM_HANDOVER && keys->grant.exists &&
        keys->grant.n_replaced == QSIM_REPLACED) {
        flight->copy.verb = QUORUM_UNDO_HANDOVER; /* the model cannot store a longer chain */
    }
    flight->candidate = holder_or_other(test, keys, 75);
    if (flight->copy.verb == QUORUM_REPAIR && chance(test, 15)) {
        flight->candidate = DISPUTED;
    }
    flight->copy.term_ms = generate_term_ms(test);
    flight->copy.wall.us = now_us(test);
    flight->copy.priority = (int32_t)below(test, 3);
    generate_arguments(test, keys, flight);
    command->candidate = name_letter(flight->candidate);
    command->from = name_letter(flight->from);
    command->names = (struct quorum_names){
        .kind = STR("default"),
        .election = election_name(flight->election),
        .candidate = letter_name(&command->candidate),
        .from = flight->from != NOBODY ? letter_name(&command->from) : STR(""),
    };
    flight->copy.names = &command->names;
}

/* Returns a marker for the current server. A final marker is never blank. */
static struct quorum_marker any_marker(struct script_test *test)
{
    struct quorum_marker marker;
    wire_marker_read(str_of(test->node.marker), &marker);
    marker.nonce = chance(test, 60) ? 0 : 1 + below(test, 2);
    marker.blank = marker.nonce != 0 && chance(test, 25);
    return marker;
}

static void generate_node_command(struct script_test *test, struct flight *flight)
{
    const struct memory *memory = model_memory(test);
    struct quorum_command *c = &flight->copy;
    if (c->verb == QUORUM_NODE_READ) {
        return;
    }
    c->ceiling = chance(test, 30) ? 0 : new_token(test, model_keys(test, 0));
    c->max_term_ms = chance(test, 30) ? 0 : generate_term_ms(test);
    if (c->verb == QUORUM_NODE_RAISE) {
        return;
    }
    c->marker_old = chance(test, 85)   ? memory->marker
                    : chance(test, 70) ? any_marker(test)
                                       : (struct quorum_marker){0};
    c->marker = any_marker(test);
    c->floor = chance(test, 50) ? 0 : new_token(test, model_keys(test, 0));
    if (chance(test, 10)) { /* a token that needs all the precision of Lua's numbers */
        c->floor = chance(test, 50) ? (uint64_t)now_us(test) : HLC_LIMIT - 1000000;
    }
    if (test->wire.single_node && chance(test, 40)) {
        flight->holdoff.nonce = 1 + below(test, 2);
        flight->holdoff.start_ms = node_ms(test->sim, 0);
        flight->holdoff.synced_ms = memory->synced_ms;
        flight->holdoff.term_ms = generate_term_ms(test);
        flight->holdoff.factor = rng_range(&test->sim->rng, 1, 2);
        c->holdoff = &flight->holdoff;
    }
}

void generate_command(struct script_test *test, enum quorum_verb verb, struct script_command *command)
{
    *command = (struct script_command){.flight = {.conn = &test->conn, .candidate = NOBODY, .from = NOBODY}};
    command->flight.copy.verb = verb;
    if (verb == QUORUM_NODE_READ || verb == QUORUM_NODE_MARK || verb == QUORUM_NODE_RAISE) {
        /* an initializer sets only the first member of the union of arguments */
        command->flight.copy = (struct quorum_command){.verb = verb, .floor = 0};
        generate_node_command(test, &command->flight);
    } else {
        generate_election_command(test, command);
    }
}
