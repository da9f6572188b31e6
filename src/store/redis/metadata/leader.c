/*
 * Stores and reads the metadata that a leader attaches to its lease.
 *
 * The metadata is a field of the election's meta key, in the form "TOKEN LEADER\tTEXT". It is not stored in
 * the lease keys, whose stored format has no place for it. A reader first reads the lease, then
 * fetches the metadata and the election's options, and caches both for that lease.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/worker/broadcast.h"

#define AGENT_CACHE_SLOTS   32768
#define LIBRARY_CACHE_SLOTS 16 /* the cache size in libelection, where each instance has only one election */
#define CACHE_WAYS          4  /* the cache is set-associative, with this many slots per set */
#define FETCH_TIMEOUT_MS    500
/*
 * The prefix of the pub/sub message that carries a new leader's metadata. It is followed by "HASH LEASE
 * TEXT".
 */
#define MESSAGE_PREFIX "metadata\t"

struct leader_entry {
    uint64_t hash;  /* the hash of the election */
    uint64_t lease; /* identifies the lease; see lease_id() */
    struct mono cached_at;
    /*
     * True if the entry was read successfully from the nodes. Only then is `options` valid: a pub/sub message
     * carries only the metadata.
     */
    bool fetched;
    struct stored_options options;
    char *text;
};

/*
 * Returns a hash that identifies a lease. The fencing token alone is not enough, because after a campaign
 * fails, another candidate can win with the same token.
 */
static uint64_t lease_id(struct str leader, uint64_t token)
{
    return str_hash(leader, token);
}

static size_t slot_count(const struct redis_worker *worker)
{
    return worker->store->redis.heartbeats ? LIBRARY_CACHE_SLOTS : AGENT_CACHE_SLOTS;
}

/*
 * Returns the cache entry for a lease. If the lease is not cached, returns the entry to evict for it, which
 * is the oldest in its set.
 */
static struct leader_entry *slot_of(struct redis_worker *worker, uint64_t hash, uint64_t lease)
{
    if (worker->leaders == NULL) {
        worker->leaders = mem_zalloc(slot_count(worker) * sizeof *worker->leaders);
    }
    struct leader_entry *set = &worker->leaders[hash % (slot_count(worker) / CACHE_WAYS) * CACHE_WAYS];
    struct leader_entry *oldest = set;
    for (struct leader_entry *entry = set; entry < set + CACHE_WAYS; entry++) {
        if (entry->hash == hash && entry->lease == lease) {
            return entry;
        }
        if (mono_before(entry->cached_at, oldest->cached_at)) {
            oldest = entry;
        }
    }
    return oldest;
}

static const struct leader_entry *find(struct redis_worker *worker, uint64_t hash, uint64_t lease)
{
    const struct leader_entry *entry = slot_of(worker, hash, lease);
    return entry->hash == hash && entry->lease == lease ? entry : NULL;
}

/* Stores an entry in the cache, which takes ownership of entry->text. */
static void put(struct redis_worker *worker, const struct leader_entry *entry)
{
    struct leader_entry *slot = slot_of(worker, entry->hash, entry->lease);
    mem_free(slot->text);
    *slot = *entry;
}

static struct str text_of(const struct leader_entry *entry)
{
    return entry != NULL && entry->text != NULL ? str_of(entry->text) : STR("");
}

/* Returns a NUL-terminated copy, or NULL if the text is not valid metadata. */
static char *copy_text(struct str text)
{
    if (text.n == 0 || text.n > METADATA_BYTES_MAX || !str_is_utf8(text)) {
        return NULL;
    }
    return memcpy(mem_zalloc(text.n + 1), text.p, text.n);
}

static bool read_number(struct str *rest, uint64_t *out)
{
    struct str digits;
    return str_split(rest, ' ', &digits) && str_to_u64(digits, out);
}

struct str leader_metadata_cached(struct redis_worker *worker, const struct election_event *event)
{
    return text_of(
        find(worker, redis_hash(event->kind, event->election), lease_id(event->leader, event->token)));
}

void leader_metadata_fini(struct redis_worker *worker)
{
    for (size_t i = 0; worker->leaders != NULL && i < slot_count(worker); i++) {
        mem_free(worker->leaders[i].text);
    }
    mem_free(worker->leaders);
}

/* --- Writing metadata --- */

static bool begins_lease(const struct quorum_command *command)
{
    return command->verb == QUORUM_CLAIM || command->verb == QUORUM_HANDOVER;
}

/*
 * Publishes a new leader's metadata just before the leader change itself is published. The metadata needs a
 * separate message, because the parser rejects a leader change message that has extra fields.
 */
void leader_metadata_announce(struct redis_server *server, const struct quorum_command *command)
{
    const struct quorum_names *names = command->names;
    char message[METADATA_BYTES_MAX + 64];
    if (begins_lease(command)) {
        (void)snprintf(message, sizeof message, MESSAGE_PREFIX "%" PRIu64 " %" PRIu64 " %.*s",
                       redis_hash(names->kind, names->election), lease_id(names->candidate, command->token),
                       STR_ARG(names->metadata));
        (void)server_command(
            server,
            RESP_ARGV(STR("PUBLISH"), str_of(server->worker->store->deployment.channel), str_of(message)),
            NULL, NULL);
    }
}

bool leader_metadata_receive(struct redis_worker *worker, struct str message)
{
    if (!str_starts(message, STR(MESSAGE_PREFIX))) {
        return false;
    }
    struct str rest = str_from(message.p + strlen(MESSAGE_PREFIX), message.n - strlen(MESSAGE_PREFIX));
    struct leader_entry entry = {.cached_at = loop_now(worker->loop)};
    if (read_number(&rest, &entry.hash) && read_number(&rest, &entry.lease)) {
        entry.text = copy_text(rest);
        put(worker, &entry);
    }
    return true;
}

void leader_metadata_store(struct redis_server *server, const struct quorum_command *command)
{
    const struct quorum_names *names = command->names;
    const struct redis_keys *keys = &server->worker->store->deployment.keys;
    char grant[REDIS_KEY_BYTES_MAX];
    char meta[REDIS_KEY_BYTES_MAX];
    if (begins_lease(command) || command->verb == QUORUM_RENEW) {
        struct resp_argv script = RESP_ARGV(
            STR("EVAL"), redis_script_source(REDIS_SCRIPT_METADATA), STR("2"),
            redis_key_str(keys, REDIS_KEY_GRANT, names->kind, names->election, grant),
            redis_key_str(keys, REDIS_KEY_META, names->kind, names->election, meta), names->candidate,
            RESP_U64(begins_lease(command) ? command->token : 0), names->metadata);
        (void)server_command(server, script, NULL, NULL);
    }
}

/* --- Reading metadata --- */

struct leader_fetch {
    struct redis_worker *worker;
    struct election_request *request;
    void (*done)(struct election_request *request);
    struct leader_entry entry;
    /* a copy of the leader's name, because the original is valid only during the quorum's callback */
    char leader[];
};

static void apply(struct redis_worker *worker, struct election_request *request,
                  const struct leader_entry *entry)
{
    redis_options_remember(worker, entry->hash, &entry->options);
    request->lease.options = redis_options_cached(worker, request->kind, request->election);
    request->lease.metadata = text_of(entry);
}

static void on_reply(void *user, const struct resp_value *value)
{
    struct leader_entry *entry = &((struct leader_fetch *)user)->entry;
    struct stored_options options;
    uint64_t token;
    struct str leader;
    if (value->type != RESP_ARRAY || value->n != 2) {
        return;
    }
    if (value->items[0].type == RESP_STRING && stored_options_read(value->items[0].str, &options)) {
        stored_options_merge(&entry->options, &options);
    }
    struct str text = value->items[1].type == RESP_STRING ? value->items[1].str : STR("");
    if (entry->text == NULL && read_number(&text, &token) && str_split(&text, '\t', &leader) &&
        lease_id(leader, token) == entry->lease) {
        entry->text = copy_text(text);
    }
}

static void on_fetched(void *user, const char *failure)
{
    struct leader_fetch *fetch = user;
    apply(fetch->worker, fetch->request, &fetch->entry);
    fetch->entry.fetched = failure == NULL;
    put(fetch->worker, &fetch->entry);
    fetch->done(fetch->request);
    mem_free(fetch);
}

void leader_metadata_fill(struct redis_worker *worker, struct election_request *request, int64_t max_age_ms,
                          void (*done)(struct election_request *request))
{
    struct election_lease *lease = &request->lease;
    if (request->err != EA_OK || lease->leader.n == 0 || lease->token == 0) {
        done(request);
        return;
    }
    struct mono now = loop_now(worker->loop);
    uint64_t hash = redis_hash(request->kind, request->election);
    uint64_t id = lease_id(lease->leader, lease->token);
    const struct leader_entry *entry = find(worker, hash, id);
    if (entry != NULL && entry->fetched && mono_sub(now, entry->cached_at) / 1000 < max_age_ms) {
        apply(worker, request, entry);
        done(request);
        return;
    }
    struct leader_fetch *fetch = mem_zalloc(sizeof *fetch + lease->leader.n);
    fetch->worker = worker;
    fetch->request = request;
    fetch->done = done;
    fetch->entry = (struct leader_entry){.hash = hash, .lease = id, .cached_at = now, .fetched = true};
    lease->leader.p = memcpy(fetch->leader, lease->leader.p, lease->leader.n);
    char key[REDIS_KEY_BYTES_MAX];
    struct str meta =
        redis_key_str(&worker->store->deployment.keys, REDIS_KEY_META, request->kind, request->election, key);
    const struct broadcast broadcast = {
        .group = group_of(worker, request->kind, request->election),
        .deadline = mono_min(request->deadline, mono_add_ms(now, FETCH_TIMEOUT_MS)),
        .reply = on_reply,
        .done = on_fetched,
        .user = fetch,
    };
    broadcast_send(&broadcast, RESP_ARGV(STR("HMGET"), meta, STR("options"), STR("metadata")));
}
