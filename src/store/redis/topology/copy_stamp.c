/*
 * Keeps the primaries of several Redis Clusters complete. An idle slot has no group that could notice a loss,
 * so checkpoints and options are copied per primary (worker/copy.c), apart from the recovery of its slots.
 *
 * After a copy, the primary gets a stamp: a hash of its run ID and its slots. Worker 0 reads the stamps with
 * every slot map. A restart, failover or flush, or a change of the slots, leaves a primary without its stamp.
 * The stamp is then replaced by a pending one with a nonce, which shows whether data is lost again during the
 * next copy. A cluster is reported as ready only while all its primaries have their stamps.
 */
#include <inttypes.h>
#include <stdio.h>

#include "store/redis/topology/topology.h"
#include "store/redis/worker/copy.h"
#include "store/redis/worker/health.h"

#define STAMP_BYTES 48

static bool uses_stamps(const struct redis_worker *worker)
{
    return worker->index == 0 && worker->store->deployment.n_nodes > 1 && !worker->store->closing;
}

static bool needs_stamp(const struct redis_server *server)
{
    return server->owns_slots && server->worker->store->topology->is_needed(server);
}

/* Returns true if the cluster's primaries have their stamps, and passes that on to its reported state. */
static bool report(struct redis_worker *worker, unsigned node)
{
    struct redis_server *primary = NULL;
    bool is_complete = true;
    for (struct redis_server *server = worker_next_server(worker, NULL); server != NULL;
         server = worker_next_server(worker, server)) {
        if (server->node == node && needs_stamp(server)) {
            primary = server;
            is_complete = is_complete && server->stamp.is_stored;
        }
    }
    if (primary != NULL) {
        health_set_incomplete(primary, !is_complete);
    }
    return is_complete;
}

/* Returns the other clusters that are reachable, as a bit mask. */
static uint32_t sources_of(const struct redis_server *server)
{
    uint32_t sources = 0;
    for (unsigned node = 0; node < server->worker->store->deployment.n_nodes; node++) {
        const struct redis_server *source = worker_server(server->worker, node, server->last_slot);
        bool is_usable = node != server->node && source != NULL && conn_is_ready(&source->conn);
        sources |= is_usable ? UINT32_C(1) << node : 0;
    }
    return sources;
}

/* Returns how many of these clusters have no stamp on the primary that corresponds to `server`. */
static unsigned count_incomplete(const struct redis_server *server, uint32_t sources)
{
    unsigned n = 0;
    for (; sources != 0; sources &= sources - 1) {
        unsigned node = (unsigned)__builtin_ctz(sources);
        n += worker_server(server->worker, node, server->last_slot)->stamp.is_stored ? 0 : 1;
    }
    return n;
}

/* Like a recovery, the copy first waits for the writes that may have counted the lost data. */
static bool has_copied(struct redis_server *server, struct str pending)
{
    struct mono now = loop_now(server->worker->loop);
    struct quorum_copy copy = {.nonce = str_hash(pending, 0), .sources = sources_of(server)};
    if (server->stamp.nonce != copy.nonce) {
        server->stamp.nonce = copy.nonce;
        server->stamp.copy_at = mono_add_ms(now, server->worker->store->redis.operation_timeout_ms);
        server->stamp.in_majority_loss = false;
        return false; /* the other stamps may not have been read yet */
    }
    /* Reads trust a stamp, so the sources must overlap every majority, unless a majority has lost its data. */
    size_t minority = server->worker->store->deployment.n_nodes / 2;
    server->stamp.in_majority_loss |= 1 + count_incomplete(server, copy.sources) > minority;
    size_t required = server->stamp.in_majority_loss ? minority : minority + 1;
    return !mono_before(now, server->stamp.copy_at) && (size_t)__builtin_popcount(copy.sources) >= required &&
           copy_advance(server, &copy);
}

static enum err on_stamp(void *user, const struct resp_value *reply)
{
    struct redis_server *server = user;
    if (reply == NULL || reply->type == RESP_ERROR || !uses_stamps(server->worker) || !needs_stamp(server)) {
        return EA_OK;
    }
    char key[REDIS_KEY_BYTES_MAX];
    char text[STAMP_BYTES];
    struct str stored = reply->type == RESP_STRING ? reply->str : STR("");
    int n = snprintf(text, sizeof text, "%016" PRIx64 " %016" PRIx64, copy_stamp_expected(server),
                     rng_next(loop_rng(server->worker->loop)));
    struct str pending = str_from(text, (size_t)n);
    struct str stamp = str_from(text, (size_t)n / 2);
    server->stamp.is_stored = str_eq(stored, stamp);
    if (!str_starts(stored, stamp)) {
        (void)server_command(server, RESP_ARGV(STR("SET"), copy_stamp_key(server, key), pending), NULL, NULL);
    } else if (!server->stamp.is_stored && has_copied(server, stored)) {
        (void)server_command(server, RESP_ARGV(STR("SET"), copy_stamp_key(server, key), stamp, STR("XX")),
                             NULL, NULL);
    }
    if (!report(server->worker, server->node)) {
        cluster_refresh_soon(server);
    }
    return EA_OK;
}

bool copy_stamps_check(struct redis_worker *worker, unsigned node)
{
    if (!uses_stamps(worker)) {
        return true;
    }
    char key[REDIS_KEY_BYTES_MAX];
    for (struct redis_server *server = worker_next_server(worker, NULL); server != NULL;
         server = worker_next_server(worker, server)) {
        if (server->node == node && needs_stamp(server)) {
            (void)server_command(server, RESP_ARGV(STR("GET"), copy_stamp_key(server, key)), on_stamp,
                                 server);
        }
    }
    return report(worker, node);
}

void copy_stamp_forget(struct redis_server *server)
{
    server->stamp.is_stored = false;
    if (uses_stamps(server->worker)) {
        (void)report(server->worker, server->node);
    }
}
