/* Compares the server with the model. Both sides are formatted as text, so a failure can show the difference. */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "scripts.h"

/* Frees `model`. */
static void expect_equal(struct script_test *test, const char *what, struct str real, struct buf *model)
{
    if (!str_eq(real, buf_str(model)) && !trace_failed(test->trace)) {
        STEP_NOTE(test, "Redis: %.*s", STR_ARG(real));
        STEP_NOTE(test, "model: %.*s", STR_ARG(buf_str(model)));
        trace_fail(test->trace, "compare", "Redis and the model differ in %s", what);
    }
    buf_fini(model);
}

/* --- Formatting. Fields that are zero are omitted. --- */

static void add_number(struct buf *out, const char *name, int64_t value)
{
    if (value != 0) {
        buf_format(out, " %s=%" PRId64, name, value);
    }
}

static void add_text(struct buf *out, const char *name, struct str value)
{
    if (value.n != 0) {
        buf_format(out, " %s=%.*s", name, STR_ARG(value));
    }
}

static void add_owner(struct buf *out, const char *name, struct quorum_owner owner)
{
    if (owner.clock != 0 || owner.agent != 0) {
        buf_format(out, " %s=%" PRIu64 ".%" PRIx64, name, owner.clock, owner.agent);
    }
}

static void add_marker(struct buf *out, const char *name, const struct quorum_marker *marker)
{
    char text[WIRE_MARKER_BYTES];
    add_text(out, name, str_from(text, wire_marker_write(marker, text)));
}

static void add_holdoff(struct buf *out, const struct quorum_holdoff *holdoff)
{
    char text[WIRE_HOLDOFF_BYTES];
    if (holdoff != NULL && holdoff->nonce != 0) {
        add_text(out, "holdoff", str_from(text, wire_holdoff_write(holdoff, text)));
    }
}

#define ADD_NUMBER(out, from, field) add_number(out, #field, (int64_t)(from)->field)

static void add_command(struct buf *out, const struct quorum_command *c)
{
    buf_add_str(out, str_of(quorum_verb_name(c->verb)));
    if (c->names == NULL) {
        add_marker(out, "marker_old", &c->marker_old);
        add_marker(out, "marker", &c->marker);
        ADD_NUMBER(out, c, floor);
        ADD_NUMBER(out, c, ceiling);
        ADD_NUMBER(out, c, max_term_ms);
        add_holdoff(out, c->holdoff);
        return;
    }
    buf_format(out, " e%.*s %.*s", STR_ARG(c->names->election), STR_ARG(c->names->candidate));
    add_text(out, "from", c->names->from);
    ADD_NUMBER(out, c, term_ms);
    ADD_NUMBER(out, c, token);
    add_owner(out, "owner", c->owner);
    ADD_NUMBER(out, c, expect.token);
    add_owner(out, "expect.owner", c->expect.owner);
    ADD_NUMBER(out, c, force);
    ADD_NUMBER(out, c, exact);
    ADD_NUMBER(out, c, nonce);
    ADD_NUMBER(out, c, expires_ms);
    ADD_NUMBER(out, c, max_fence);
    for (unsigned i = 0; i < c->n_tried; i++) {
        add_number(out, "tried", (int64_t)c->tried[i].token);
        add_owner(out, "by", c->tried[i].owner);
    }
}

/* Includes the fields that command.h does not specify, so that the quorum cannot rely on one that only the model sets. */
static void add_reply(const struct script_test *test, struct buf *out, const struct quorum_reply *r)
{
    buf_add_str(out, str_of(quorum_result_name(r->result)));
    add_text(out, "name", r->name);
    ADD_NUMBER(out, r, committed);
    ADD_NUMBER(out, r, token);
    ADD_NUMBER(out, r, fence);
    ADD_NUMBER(out, r, raw_fence);
    add_owner(out, "owner", r->owner);
    add_owner(out, "replaced", r->replaced);
    ADD_NUMBER(out, r, expires_ms);
    if (r->left_ms != -1 && r->result != QUORUM_NEW) { /* only edition 6 reports the TTL of a new lease */
        buf_format(out, " left_ms=%" PRId64, r->left_ms);
    }
    add_marker(out, "marker", &r->marker);
    ADD_NUMBER(out, r, floor);
    ADD_NUMBER(out, r, ceiling);
    ADD_NUMBER(out, r, max_term_ms);
    ADD_NUMBER(out, r, node_us);
    ADD_NUMBER(out, r, evicted);
    if (test->wire.single_node) {
        ADD_NUMBER(out, r, recent_term_ms);
        ADD_NUMBER(out, r, synced_ms);
        add_holdoff(out, &r->holdoff);
    }
}

void compare_note_command(struct script_test *test, const struct script_command *command, size_t index)
{
    struct buf text = BUF_EMPTY;
    add_command(&text, &command->flight.copy);
    STEP_NOTE(test, "%s%.*s", index > 0 ? "+ " : "", STR_ARG(buf_str(&text)));
    buf_clear(&text);
    add_reply(test, &text, &command->flight.reply);
    STEP_NOTE(test, "    -> %.*s", STR_ARG(buf_str(&text)));
    buf_fini(&text);
}

/* --- Replies --- */

static void compare_reply(struct script_test *test, const struct script_command *command, enum err err,
                          const struct quorum_reply *reply, const struct resp_value *value)
{
    struct buf real = BUF_EMPTY;
    struct buf model = BUF_EMPTY;
    add_reply(test, &model, &command->flight.reply);
    add_reply(test, &real, reply);
    add_text(&real, "error",
             err != EA_OK                ? str_of(err_name(err))
             : value->type == RESP_ERROR ? value->str
                                         : STR(""));
    expect_equal(test, quorum_verb_name(command->flight.copy.verb), buf_str(&real), &model);
    buf_fini(&real);
}

/* Decodes the replies as worker/server.c does. */
void compare_replies(struct script_test *test, const struct script_call *call)
{
    const struct quorum_command *first = &call->commands[0].flight.copy;
    const struct redis_error *failure = NULL;
    struct quorum_reply reply;
    for (unsigned remaining = call->n_replies; remaining-- > 0;) {
        const struct resp_value *value = connection_read(test);
        if (call->n == 1) {
            enum err err = wire_read(&test->wire, first, test->node.edition, remaining, value, &test->partial,
                                     &reply, &failure);
            if (remaining == 0 || err != EA_OK) {
                compare_reply(test, &call->commands[0], err, &reply, value);
            }
        } else if (remaining > 0) {
            wire_add_ttl(&test->partial, value);
        } else {
            for (size_t i = 0; i < call->n; i++) {
                enum err err = wire_read_item(first->verb, call->commands[i].flight.copy.owner, value, i,
                                              call->n, &test->partial, &reply, &failure);
                compare_reply(test, &call->commands[i], err, &reply, value);
            }
        }
    }
    wire_partial_reset(&test->partial);
}

/* Depending on the key layout, a scan finds lease keys or grant keys. Every committed lease has both. */
static void check_scan(struct script_test *test, const char *source, unsigned listed)
{
    for (uint8_t election = 0; election < (uint8_t)test->sim->n_elections; election++) {
        const struct keys *keys = model_keys(test, election);
        bool is_listed = (listed >> election & 1) != 0;
        if (is_listed ? keys->lease == NOBODY && !keys->grant.exists
                      : node_tenure(test->sim, 0, election) != NULL) {
            trace_fail(test->trace, "compare", "a scan of %s %s e%u", source, is_listed ? "lists" : "omits",
                       election);
        }
    }
}

void compare_scan(struct script_test *test)
{
    struct flight flight = {.conn = &test->conn, .copy = {.verb = QUORUM_NODE_SCAN, .cursor = 0}};
    const struct redis_error *failure = NULL;
    struct quorum_reply reply;
    unsigned real = 0;
    unsigned model = 0;
    do {
        node_execute(test->sim, &flight);
        model |= flight.reply.n_elections > 0 ? 1U << flight.copy.cursor : 0;
        flight.copy.cursor = flight.reply.cursor;
    } while (flight.copy.cursor != 0);
    do {
        (void)wire_write(&test->wire, &test->node, &flight.copy, &test->out);
        const struct resp_value *value = connection_read(test);
        if (wire_read(&test->wire, &flight.copy, test->node.edition, 0, value, &test->partial, &reply,
                      &failure) != EA_OK ||
            reply.result != QUORUM_OK) {
            trace_fail(test->trace, "compare", "the scan failed");
            return;
        }
        for (size_t i = 0; i < reply.n_elections; i++) {
            real |= 1U << (reply.elections[i].election.p[0] - '0');
        }
        flight.copy.cursor = reply.cursor;
    } while (flight.copy.cursor != 0);
    check_scan(test, "Redis", real);
    check_scan(test, "the model", model);
}

/* --- Stored state --- */

static void add_name(struct buf *out, uint8_t name)
{
    char letter = name_letter(name);
    buf_add_str(out, letter_name(&letter));
}

static void add_grant_line(struct buf *out, uint8_t name, struct quorum_claim claim, bool claimed,
                           uint64_t old_fence)
{
    char owner[WIRE_OWNER_BYTES + 1];
    wire_owner_write(claim.owner, owner);
    buf_format(out, "%" PRIu64 " %s ", claim.token, owner);
    add_name(out, name);
    if (claimed) {
        buf_format(out, "\n^%" PRIu64, old_fence);
    }
}

/* Formats the value of the grant key. Agents of earlier releases read it too, so it must match exactly. */
static void add_grant(struct buf *out, const struct tenure_key *grant)
{
    add_grant_line(out, grant->name, grant->claim, grant->claimed, grant->old_fence);
    for (unsigned i = 0; i < grant->n_replaced; i++) {
        const struct replaced_lease *old = &grant->replaced[i];
        if (old->name == NOBODY) {
            buf_add_str(out, STR("\n-"));
        } else {
            char letter = name_letter(old->name);
            buf_format(out, "\n%" PRId64 " %zu\n", old->expires_ms, letter_name(&letter).n);
            add_name(out, old->name);
        }
        if (old->claim.token != 0) {
            add_grant_line(out, old->name, old->claim, old->claimed, old->old_fence);
        }
    }
}

/* Formats the model's value of a key, and its TTL, or nothing if the key does not exist. */
static void add_key(struct buf *out, const struct keys *keys, enum redis_key which, int64_t now_ms)
{
    int64_t expires_ms = 0;
    if (which == REDIS_KEY_LEASE && keys->lease != NOBODY) {
        add_name(out, keys->lease);
        expires_ms = keys->lease_expires_ms;
    } else if (which == REDIS_KEY_GRANT && keys->grant.exists) {
        add_grant(out, &keys->grant);
        expires_ms = keys->grant.expires_ms;
    } else if (which == REDIS_KEY_FENCE && keys->fence != 0) {
        buf_add_u64(out, keys->fence);
        expires_ms = keys->fence_expires_ms;
    } else if (which == REDIS_KEY_META && keys->granted_ms != 0) {
        buf_add_u64(out, (uint64_t)keys->granted_ms);
        expires_ms = keys->meta_expires_ms;
    } else {
        return;
    }
    buf_format(out, " ttl=%" PRId64, expires_ms - now_ms);
}

static void compare_key(struct script_test *test, uint8_t election, enum redis_key which)
{
    struct buf real = BUF_EMPTY;
    struct buf model = BUF_EMPTY;
    char key[REDIS_KEY_BYTES_MAX + 1] = "";
    (void)redis_key_write(&test->keys, which, STR("default"), election_name(election), key);
    const struct resp_value *value = connection_read(test);
    bool exists = value->type != RESP_NIL;
    if (exists) {
        buf_add_str(&real, value->str);
    }
    const struct resp_value *ttl = connection_read(test);
    if (exists) {
        buf_format(&real, " ttl=%" PRId64, ttl->integer);
    }
    add_key(&model, model_keys(test, election), which, node_ms(test->sim, 0));
    expect_equal(test, key, buf_str(&real), &model);
    buf_fini(&real);
}

static const char *const node_fields[] = {"marker", "floor",  "ceiling", "max_term",
                                          "terms",  "synced", "holdoff", "evicted"};

static void compare_node_key(struct script_test *test)
{
    const struct memory *memory = model_memory(test);
    const struct resp_value *values = connection_read(test);
    struct buf real = BUF_EMPTY;
    struct buf model = BUF_EMPTY;
    for (size_t i = 0; i < values->n && i < ARRAY_LENGTH(node_fields); i++) {
        add_text(&real, node_fields[i],
                 values->items[i].type == RESP_STRING ? values->items[i].str : STR(""));
    }
    add_marker(&model, "marker", &memory->marker);
    ADD_NUMBER(&model, memory, floor);
    ADD_NUMBER(&model, memory, ceiling);
    add_number(&model, "max_term", memory->max_term_ms);
    if (memory->has_terms) {
        buf_format(&model, " terms=%" PRId64 " %" PRId64 " %" PRId64, memory->terms_since_ms,
                   memory->old_term_ms, memory->new_term_ms);
    }
    add_number(&model, "synced", memory->synced_ms);
    add_holdoff(&model, &memory->holdoff);
    if (memory->has_evictions && test->conn.hello.evicts_volatile) {
        buf_format(&model, " evicted=%" PRIu64, memory->evictions);
    }
    expect_equal(test, "the node key", buf_str(&real), &model);
    buf_fini(&real);
}

void compare_state(struct script_test *test)
{
    for (uint8_t election = 0; election < (uint8_t)test->sim->n_elections; election++) {
        for (unsigned i = 0; i < ELECTION_KEYS; i++) {
            struct str key = ELECTION_KEY(test, election_keys[i], election);
            resp_command(&test->out, election_keys[i] == REDIS_KEY_META
                                         ? RESP_ARGV(STR("HGET"), key, STR("term"))
                                         : RESP_ARGV(STR("GET"), key));
            resp_command(&test->out, RESP_ARGV(STR("PTTL"), key));
        }
    }
    char key[REDIS_KEY_BYTES_MAX];
    resp_begin(&test->out, 2 + ARRAY_LENGTH(node_fields));
    resp_add(&test->out, STR("HMGET"));
    resp_add(&test->out, str_from(key, redis_key_write_node(&test->keys, 0, key)));
    for (size_t i = 0; i < ARRAY_LENGTH(node_fields); i++) {
        resp_add(&test->out, str_of(node_fields[i]));
    }
    for (uint8_t election = 0; election < (uint8_t)test->sim->n_elections; election++) {
        for (unsigned i = 0; i < ELECTION_KEYS; i++) {
            compare_key(test, election, election_keys[i]);
        }
    }
    compare_node_key(test);
}
