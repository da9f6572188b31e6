/*
 * Decodes and validates the replies to quorum commands. See wire.h. Every reply is treated as untrusted
 * input.
 */
#include "store/redis/schema/wire.h"

#include <assert.h>
#include <string.h>

#include "base/hlc.h"
#include "base/mem.h"

/* --- Helpers --- */

static enum err read_error(const struct resp_value *value, struct quorum_reply *reply,
                           const struct redis_error **failure)
{
    reply->result = QUORUM_FAILED;
    *failure = redis_error_of(value->str);
    return EA_OK;
}

/*
 * Fails a command because the lease key holds something that is not a valid candidate name, and so cannot be
 * reported as the leader.
 */
static enum err reject_invalid_name(struct quorum_reply *reply, const struct redis_error **failure)
{
    reply->result = QUORUM_FAILED;
    *failure = redis_error_of(STR("WRONGTYPE"));
    return EA_OK;
}

static bool is_name(struct str name)
{
    struct error ignored;
    return name_check("leader", name, &ignored) == EA_OK;
}

/*
 * Reads a fencing token. A missing or damaged value reads as 0. A value above HLC_LIMIT is returned
 * unchanged, so that the quorum can see that it is too high.
 */
static uint64_t number_of(const struct resp_value *value)
{
    uint64_t number = 0;
    return resp_to_u64(value, &number) ? number : 0;
}

/*
 * Returns the fencing token from the value of a grant key, "TOKEN OWNER NAME[\n...]". Returns 0 if the value
 * is invalid or its NAME differs from `name`.
 */
static uint64_t token_of(const struct resp_value *grant, struct str name)
{
    struct str rest = grant->type == RESP_STRING ? grant->str : (struct str){NULL, 0};
    struct str line;
    struct str token;
    struct str owner;
    uint64_t number = 0;
    if (!str_split(&rest, '\n', &line) || !str_split(&line, ' ', &token) || !str_split(&line, ' ', &owner) ||
        line.p == NULL || !str_eq(line, name) || !str_to_u64(token, &number) || number >= HLC_LIMIT) {
        return 0;
    }
    return number;
}

/* --- Replies from scripts --- */

/* A status string with which a script's reply can begin. */
struct script_status {
    struct str text;
    enum quorum_result result;
    size_t n; /* the minimum number of items in the reply, including the status */
};

static const struct script_status statuses[] = {
    {STR_INIT("no"), QUORUM_NO, 1},       {STR_INIT("changed"), QUORUM_CHANGED, 1},
    {STR_INIT("low"), QUORUM_LOW, 2},     {STR_INIT("missing"), QUORUM_MISSING, 2},
    {STR_INIT("other"), QUORUM_OTHER, 1}, {STR_INIT("bare"), QUORUM_UNCOMMITTED, 3},
    {STR_INIT("none"), QUORUM_NONE, 1},   {STR_INIT("amnesiac"), QUORUM_RECOVERING, 1},
    {STR_INIT("name"), QUORUM_NAME, 4},   {STR_INIT("ok"), QUORUM_OK, 1},
};

/*
 * Returns the status of a script's reply, or NULL if it is invalid. A status without further items may be a
 * plain string instead of an array.
 */
static const struct script_status *status_of(const struct resp_value *value)
{
    bool is_plain_string = value->type == RESP_STRING;
    const struct resp_value *first = value->type == RESP_ARRAY && value->n > 0 ? &value->items[0] : value;
    size_t n = is_plain_string ? 1 : value->n;
    if (first->type != RESP_STRING) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        if (str_eq(first->str, statuses[i].text)) {
            return n >= statuses[i].n ? &statuses[i] : NULL;
        }
    }
    return NULL;
}

void wire_add_ttl(struct wire_partial *partial, const struct resp_value *value)
{
    /* a negative PTTL means that the key is missing or has no expiry */
    bool known = value->type == RESP_INTEGER && value->integer >= 0;
    if (partial->n_ttls < WIRE_READS_MAX) {
        partial->left_ms[partial->n_ttls++] = known ? value->integer : -1;
    }
}

static int64_t ttl_of(const struct wire_partial *partial, size_t i)
{
    return i < partial->n_ttls ? partial->left_ms[i] : -1;
}

/*
 * Reads the leader's name and fencing token, which follow the status in replies that report a lease. An empty
 * name means that there is no leader.
 */
static enum err read_holder(const struct resp_value *value, struct quorum_reply *reply,
                            const struct redis_error **failure)
{
    if (value->n < 3 || value->items[1].type != RESP_STRING) {
        return EA_PROTOCOL;
    }
    reply->name = value->items[1].str;
    reply->token = number_of(&value->items[2]);
    reply->committed = reply->token != 0;
    return reply->name.n == 0 || is_name(reply->name) ? EA_OK : reject_invalid_name(reply, failure);
}

/*
 * Returns true if `value` reports a successful renewal. That is the most common reply, so it omits the status
 * string to save work. Its items are [token, previous expiry, previous owner], optionally followed by [fence,
 * current owner].
 */
static bool is_renewed(const struct resp_value *value)
{
    return value->type == RESP_ARRAY && (value->n == 3 || value->n == 5) &&
           value->items[0].type == RESP_INTEGER;
}

static enum err read_renewed(const struct resp_value *value, struct quorum_owner requester,
                             struct quorum_reply *reply)
{
    reply->result = QUORUM_OK;
    if (!resp_to_u64(&value->items[0], &reply->token) || reply->token == 0 || reply->token >= HLC_LIMIT ||
        !resp_to_i64(&value->items[1], &reply->expires_ms)) {
        return EA_PROTOCOL;
    }
    if (value->items[2].type != RESP_STRING || !wire_owner_read(value->items[2].str, &reply->replaced)) {
        /*
         * The reply has no valid ID for the operation that previously wrote the lease. Report the current
         * operation's ID instead, so that the value cannot match any earlier write.
         */
        reply->replaced = requester;
    }
    reply->fence = reply->token;
    reply->owner = requester;
    if (value->n == 5) {
        reply->fence = number_of(&value->items[3]);
        bool owned =
            value->items[4].type == RESP_STRING && wire_owner_read(value->items[4].str, &reply->owner);
        return owned ? EA_OK : EA_PROTOCOL;
    }
    return EA_OK;
}

static enum err read_not_renewed(const struct resp_value *value, struct quorum_reply *reply,
                                 const struct redis_error **failure)
{
    switch (reply->result) {
    case QUORUM_OTHER:
        if (value->n < 5 || !resp_to_i64(&value->items[3], &reply->left_ms) || reply->left_ms < -1) {
            return EA_PROTOCOL;
        }
        reply->fence = number_of(&value->items[4]);
        return read_holder(value, reply, failure);
    case QUORUM_UNCOMMITTED:
        reply->fence = number_of(&value->items[1]);
        return resp_to_i64(&value->items[2], &reply->left_ms) && reply->left_ms >= -1 ? EA_OK : EA_PROTOCOL;
    case QUORUM_MISSING:
        reply->fence = number_of(&value->items[1]);
        return EA_OK;
    case QUORUM_RECOVERING:
        reply->raw_fence = value->type == RESP_ARRAY && value->n > 1 ? number_of(&value->items[1]) : 0;
        return EA_OK;
    default:
        return EA_PROTOCOL;
    }
}

static bool read_ms(const struct resp_value *value, int64_t max, int64_t *out)
{
    return resp_to_i64(value, out) && *out >= 0 && *out <= max;
}

/*
 * Reads the four items that describe possible data loss: [evicted, recent term, last sync time, hold-off]. A
 * node appends them to its state if it is the only node or can evict keys.
 */
static enum err read_loss(const struct resp_value *items, struct quorum_reply *reply)
{
    if (!read_ms(&items[1], INT32_MAX, &reply->recent_term_ms) ||
        !read_ms(&items[2], WIRE_TIME_MAX_MS, &reply->synced_ms) || items[3].type != RESP_STRING) {
        return EA_PROTOCOL;
    }
    reply->evicted = number_of(&items[0]) != 0;
    reply->holdoff = wire_holdoff_read(items[3].str);
    return EA_OK;
}

static enum err read_term(const struct resp_value *value, struct quorum_reply *reply)
{
    bool valid = value->n == 3 && read_ms(&value->items[1], INT32_MAX, &reply->max_term_ms) &&
                 resp_to_i64(&value->items[2], &reply->expires_ms);
    return valid ? EA_OK : EA_PROTOCOL;
}

static enum err read_node(const struct resp_value *value, struct quorum_reply *reply)
{
    if (reply->result == QUORUM_RECOVERING) {
        return EA_OK;
    }
    if ((value->n != 6 && value->n != 10) || value->items[1].type != RESP_STRING ||
        !resp_to_u64(&value->items[2], &reply->floor) || !resp_to_u64(&value->items[3], &reply->ceiling) ||
        !read_ms(&value->items[4], INT32_MAX, &reply->max_term_ms) ||
        !resp_to_i64(&value->items[5], &reply->node_us)) {
        return EA_PROTOCOL;
    }
    wire_marker_read(value->items[1].str, &reply->marker);
    return value->n == 10 ? read_loss(&value->items[6], reply) : EA_OK;
}

/* A bit mask of the results that each verb's script may return. */
static const uint32_t allowed[QUORUM_VERB_COUNT] = {
#define A(result) (UINT32_C(1) << QUORUM_##result)
    [QUORUM_CLAIM] = A(OK) | A(NO) | A(CHANGED) | A(LOW) | A(RECOVERING),
    [QUORUM_RENEW] = A(MISSING) | A(OTHER) | A(UNCOMMITTED) | A(RECOVERING),
    [QUORUM_REPAIR] = A(OK) | A(LOW) | A(OTHER) | A(RECOVERING),
    [QUORUM_UNDO] = A(OK),
    [QUORUM_RESIGN] = A(OK) | A(NONE) | A(NO),
    [QUORUM_HANDOVER] = A(OK) | A(NO) | A(LOW) | A(RECOVERING),
    [QUORUM_UNDO_HANDOVER] = A(OK),
    [QUORUM_UNDO_RENEW] = A(OK),
    [QUORUM_READ] = A(NONE) | A(NAME) | A(RECOVERING),
    [QUORUM_TERM] = A(OK),
    [QUORUM_NODE_READ] = A(OK),
    [QUORUM_NODE_MARK] = A(OK) | A(CHANGED),
    [QUORUM_NODE_RAISE] = A(OK) | A(RECOVERING),
#undef A
};

static enum err read_exact(const struct resp_value *value, struct quorum_reply *reply,
                           const struct redis_error **failure)
{
    size_t fence_index = reply->result == QUORUM_NAME ? 5 : 1;
    if (value->n != fence_index + 2) {
        return EA_PROTOCOL;
    }
    reply->fence = number_of(&value->items[fence_index]);
    reply->raw_fence = number_of(&value->items[fence_index + 1]);
    if (reply->result != QUORUM_NAME) {
        return EA_OK;
    }
    const struct resp_value *owner = &value->items[4];
    bool owned =
        owner->type == RESP_STRING && (owner->str.n == 0 || wire_owner_read(owner->str, &reply->owner));
    if (!owned || !resp_to_i64(&value->items[3], &reply->left_ms) || reply->left_ms < -1) {
        return EA_PROTOCOL;
    }
    return read_holder(value, reply, failure);
}

static enum err read_script_reply(enum quorum_verb verb, const struct resp_value *value,
                                  struct quorum_reply *reply, const struct redis_error **failure)
{
    if (value->type == RESP_ERROR) {
        return read_error(value, reply, failure);
    }
    const struct script_status *status = status_of(value);
    if (status == NULL || (allowed[verb] >> status->result & 1) == 0) {
        return EA_PROTOCOL;
    }
    reply->result = status->result;
    switch (verb) {
    case QUORUM_RENEW:
        return read_not_renewed(value, reply, failure);
    case QUORUM_NODE_READ:
    case QUORUM_NODE_MARK:
    case QUORUM_NODE_RAISE:
        return read_node(value, reply);
    case QUORUM_TERM:
        return read_term(value, reply);
    case QUORUM_READ:
        return read_exact(value, reply, failure);
    case QUORUM_HANDOVER:
        if (status->result == QUORUM_OK || status->result == QUORUM_NO) {
            return read_holder(value, reply, failure);
        }
        break;
    case QUORUM_RESIGN:
        if (status->result == QUORUM_NO) {
            return read_holder(value, reply, failure);
        }
        if (status->result == QUORUM_OK) {
            return value->n == 2 && resp_to_u64(&value->items[1], &reply->token) ? EA_OK : EA_PROTOCOL;
        }
        break;
    default:
        break;
    }
    if (status->result == QUORUM_LOW) {
        reply->fence = number_of(&value->items[1]);
    }
    return EA_OK;
}

/* --- Replies from native commands --- */

static enum err read_lease(const struct resp_value *lease, enum quorum_result if_absent,
                           struct quorum_reply *reply, const struct redis_error **failure)
{
    if (lease->type == RESP_NIL) {
        reply->result = if_absent;
        return EA_OK;
    }
    if (lease->type != RESP_STRING) {
        return EA_PROTOCOL;
    }
    reply->result = QUORUM_NAME;
    reply->name = lease->str;
    return is_name(lease->str) ? EA_OK : reject_invalid_name(reply, failure);
}

/*
 * Decodes a reply with the values of an election's lease, fence and grant keys. The SET script for servers
 * older than Redis 7.0 adds the lease's remaining time as a fourth item.
 */
static enum err read_lease_fence_grant(const struct resp_value *value, enum quorum_result if_absent,
                                       struct quorum_reply *reply, const struct redis_error **failure)
{
    if (value->type == RESP_ERROR) {
        return read_error(value, reply, failure);
    }
    if (value->type != RESP_ARRAY || value->n < 3) {
        return EA_PROTOCOL;
    }
    enum err err = read_lease(&value->items[0], if_absent, reply, failure);
    reply->fence = number_of(&value->items[1]);
    reply->token = reply->result == QUORUM_NAME ? token_of(&value->items[2], reply->name) : 0;
    if (value->n > 3 && (!resp_to_i64(&value->items[3], &reply->left_ms) || reply->left_ms < 0)) {
        reply->left_ms = -1;
    }
    return err;
}

/*
 * Decodes the reply to SET ... NX GET, which is the existing leader's name, or nil if the key was set. The
 * result is kept in `partial` until the replies to the reads that follow the SET have arrived.
 */
static enum err read_set_reply(const struct resp_value *value, struct wire_partial *partial)
{
    struct quorum_reply reply = {.result = QUORUM_FAILED};
    partial->exists = true;
    partial->failure = NULL;
    partial->n = 0;
    enum err err = value->type == RESP_ERROR ? read_error(value, &reply, &partial->failure)
                                             : read_lease(value, QUORUM_NEW, &reply, &partial->failure);
    partial->result = reply.result;
    if (err == EA_OK && reply.result == QUORUM_NAME) {
        memcpy(partial->name, reply.name.p, reply.name.n);
        partial->n = reply.name.n;
    }
    return err;
}

/*
 * Decodes the reply to the MGET of the fence and grant keys that follows a campaign's SET, and combines it
 * with the saved result of the SET. If the MGET failed, the result of the SET is still reported.
 */
static enum err read_fence_and_grant(const struct resp_value *value, struct wire_partial *partial,
                                     struct quorum_reply *reply, const struct redis_error **failure)
{
    if (!partial->exists) {
        return EA_PROTOCOL;
    }
    partial->exists = false;
    reply->result = partial->result;
    *failure = partial->failure;
    reply->name = (struct str){partial->name, partial->n};
    if (value->type == RESP_ERROR) {
        *failure = redis_error_of(value->str);
        return EA_OK;
    }
    if (value->type != RESP_ARRAY || value->n != 2) {
        return EA_PROTOCOL;
    }
    reply->fence = number_of(&value->items[0]);
    reply->token = reply->result == QUORUM_NAME ? token_of(&value->items[1], reply->name) : 0;
    return EA_OK;
}

/* --- Replies to scans --- */

const struct resp_value *wire_read_scan(const struct resp_value *value, uint64_t *cursor)
{
    bool valid = value->type == RESP_ARRAY && value->n == 2 && resp_to_u64(&value->items[0], cursor) &&
                 value->items[1].type == RESP_ARRAY;
    return valid ? &value->items[1] : NULL;
}

void wire_fini(struct wire_partial *partial)
{
    mem_free(partial->elections);
    partial->elections = NULL;
    partial->elections_max = 0;
}

/*
 * Reads the result of NODE_SCAN, which is a SCAN reply, or in cluster mode a plain array of the slot's keys.
 */
static enum err read_scan(const struct wire *wire, const struct resp_value *value,
                          struct wire_partial *partial, struct quorum_reply *reply,
                          const struct redis_error **failure)
{
    if (value->type == RESP_ERROR) {
        return read_error(value, reply, failure);
    }
    const struct resp_value *found = wire->keys->is_cluster ? value : wire_read_scan(value, &reply->cursor);
    if (found == NULL || found->type != RESP_ARRAY) {
        return EA_PROTOCOL;
    }
    if (wire->keys->is_cluster && found->n >= WIRE_SLOT_KEYS_MAX) {
        return EA_OK; /* the list may be truncated, so the result stays QUORUM_FAILED */
    }
    if (found->n > partial->elections_max) {
        partial->elections = mem_realloc(partial->elections, found->n * sizeof partial->elections[0]);
        partial->elections_max = found->n;
    }
    for (size_t i = 0; i < found->n; i++) {
        struct quorum_election *e = &partial->elections[reply->n_elections];
        bool is_election = found->items[i].type == RESP_STRING &&
                           redis_key_parse_names(wire->keys, found->items[i].str, &e->kind, &e->election);
        reply->n_elections += is_election ? 1 : 0;
    }
    reply->elections = partial->elections;
    reply->result = QUORUM_OK;
    return EA_OK;
}

/* --- Selecting the decoder for a command --- */

static enum err read_last_reply(const struct quorum_command *command, enum redis_edition edition,
                                const struct resp_value *value, struct wire_partial *partial,
                                struct quorum_reply *reply, const struct redis_error **failure)
{
    enum err err;
    switch (command->verb) {
    case QUORUM_SET:
        if (edition == REDIS_EDITION_6) {
            return read_lease_fence_grant(value, QUORUM_NEW, reply, failure);
        }
        err = read_fence_and_grant(value, partial, reply, failure);
        break;
    case QUORUM_PEEK:
        err = read_lease_fence_grant(value, QUORUM_NONE, reply, failure);
        break;
    default:
        return wire_batch_max(command) > 0
                   ? wire_read_item(command->verb, command->owner, value, 0, 1, partial, reply, failure)
                   : read_script_reply(command->verb, value, reply, failure);
    }
    reply->left_ms = reply->result == QUORUM_NAME ? ttl_of(partial, 0) : -1;
    return err;
}

enum err wire_read(const struct wire *wire, const struct quorum_command *command, enum redis_edition edition,
                   unsigned remaining, const struct resp_value *value, struct wire_partial *partial,
                   struct quorum_reply *reply, const struct redis_error **failure)
{
    *reply = (struct quorum_reply){.result = QUORUM_FAILED, .left_ms = -1};
    *failure = NULL;
    if (remaining > 0) {
        if (command->verb == QUORUM_SET && !partial->exists) {
            return read_set_reply(value, partial);
        }
        wire_add_ttl(partial, value);
        return EA_OK;
    }
    enum err err = command->verb == QUORUM_NODE_SCAN
                       ? read_scan(wire, value, partial, reply, failure)
                       : read_last_reply(command, edition, value, partial, reply, failure);
    partial->n_ttls = 0;
    return err;
}

enum err wire_read_item(enum quorum_verb verb, struct quorum_owner requester, const struct resp_value *value,
                        size_t i, size_t n, const struct wire_partial *partial, struct quorum_reply *reply,
                        const struct redis_error **failure)
{
    bool is_mget = verb == QUORUM_READ; /* MGET returns two values per election: the lease and the grant */
    *reply = (struct quorum_reply){.result = QUORUM_FAILED, .left_ms = -1};
    *failure = NULL;
    if (value->type == RESP_ERROR) {
        return read_error(value, reply, failure);
    }
    if (value->type != RESP_ARRAY || value->n != (is_mget ? 2 * n : n)) {
        return EA_PROTOCOL;
    }
    if (verb == QUORUM_RENEW && is_renewed(&value->items[i])) {
        return read_renewed(&value->items[i], requester, reply);
    }
    if (!is_mget) {
        return read_script_reply(verb, &value->items[i], reply, failure);
    }
    enum err err = read_lease(&value->items[2 * i], QUORUM_NONE, reply, failure);
    if (reply->result == QUORUM_NAME) {
        reply->token = token_of(&value->items[2 * i + 1], reply->name);
        reply->left_ms = ttl_of(partial, i);
    }
    return err;
}
