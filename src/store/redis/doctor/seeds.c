#include "store/redis/doctor/seeds.h"

#include <stdio.h>

#include "base/mem.h"
#include "store/redis/doctor/findings.h"
#include "store/redis/topology/topology.h"

struct cluster_seed {
    struct cluster_seeds *seeds;
    struct redis_conn conn;
    bool done;
    struct node_ids ids;
    char failure[sizeof((struct error *)0)->text]; /* empty once the seed has returned a slot map */
};

struct cluster_seeds {
    struct cluster_primary *primaries;
    size_t n_primaries;
    unsigned n_assigned_slots;
    const struct cluster_seed *source; /* of the primaries */
    size_t n;
    struct cluster_seed items[];
};

static void finish(struct cluster_seed *seed, const char *failure)
{
    if (!seed->done) {
        seed->done = true;
        (void)snprintf(seed->failure, sizeof seed->failure, "%s", failure);
    }
}

static void add_range(struct cluster_seeds *seeds, struct redis_address *address,
                      const struct slot_range *range)
{
    struct cluster_primary *primaries = seeds->primaries;
    size_t i = 0;
    seeds->n_assigned_slots += range->last - range->first + 1;
    while (i < seeds->n_primaries && !redis_address_eq(primaries[i].address, address)) {
        i++;
    }
    if (i == seeds->n_primaries) {
        primaries[seeds->n_primaries++] =
            (struct cluster_primary){address, range->first, mem_zalloc(REDIS_SLOTS * sizeof(bool))};
    } else {
        redis_address_free(address);
        primaries[i].first_slot =
            range->first < primaries[i].first_slot ? range->first : primaries[i].first_slot;
    }
    for (unsigned slot = range->first; slot <= range->last; slot++) {
        primaries[i].owns[slot] = true;
    }
    for (; i > 0 && primaries[i].first_slot < primaries[i - 1].first_slot; i--) {
        struct cluster_primary earlier = primaries[i];
        primaries[i] = primaries[i - 1];
        primaries[i - 1] = earlier;
    }
}

static void read_map(const struct cluster_seed *seed, const struct resp_value *value)
{
    seed->seeds->primaries = mem_zalloc(value->n * sizeof *seed->seeds->primaries);
    for (size_t i = 0; i < value->n; i++) {
        struct slot_range range;
        if (cluster_read_range(&value->items[i], &range)) {
            struct str host = range.host.n > 0 ? range.host : str_of(seed->conn.options.address->host);
            if (redis_address_is_valid(host, range.port)) {
                add_range(seed->seeds, redis_address_new(host, range.port), &range);
            }
        }
    }
}

static enum err on_slots_reply(void *user, const struct resp_value *value)
{
    struct cluster_seed *seed = user;
    if (value == NULL || seed->done) {
        return EA_OK;
    }
    if (value->type == RESP_ERROR) {
        char message[REDIS_MESSAGE_BYTES];
        struct error error = ERROR_NONE;
        redis_error_message(value->str, message);
        (void)error_set(&error, EA_UNAVAILABLE, "CLUSTER SLOTS: %s (%s)", message,
                        redis_error_of(value->str)->advice);
        finish(seed, error.text);
    } else if (value->type != RESP_ARRAY) {
        return EA_PROTOCOL;
    } else if (value->n == 0) {
        finish(seed, "it knows no slots; add it to the cluster, or remove it from redis.urls");
    } else {
        if (seed->seeds->primaries == NULL) {
            seed->seeds->source = seed;
            read_map(seed, value);
        }
        node_ids_set(&seed->ids, value);
        finish(seed, "");
    }
    return EA_OK;
}

static void on_up(struct redis_conn *conn)
{
    cluster_request_slots(conn, on_slots_reply, conn->options.user);
}

static void on_down(struct redis_conn *conn, const char *reason)
{
    finish(conn->options.user, reason);
}

struct cluster_seeds *seeds_new(const struct redis_conn_options *options)
{
    size_t n = options->url->n_servers;
    struct cluster_seeds *seeds = mem_zalloc(sizeof *seeds + n * sizeof seeds->items[0]);
    seeds->n = n;
    for (size_t i = 0; i < n; i++) {
        struct redis_conn_options own = *options;
        own.address = &options->url->servers[i];
        own.up = on_up;
        own.down = on_down;
        own.user = &seeds->items[i];
        seeds->items[i].seeds = seeds;
        conn_init(&seeds->items[i].conn, &own);
    }
    return seeds;
}

bool seeds_are_done(const struct cluster_seeds *seeds)
{
    bool done = true;
    for (size_t i = 0; i < seeds->n; i++) {
        done = done && seeds->items[i].done;
    }
    return done;
}

bool seeds_close(struct cluster_seeds *seeds)
{
    bool closed = true;
    for (size_t i = 0; i < seeds->n; i++) {
        finish(&seeds->items[i], "no response from the server");
        conn_close(&seeds->items[i].conn);
        closed = closed && conn_is_closed(&seeds->items[i].conn);
    }
    return closed;
}

void seeds_free(struct cluster_seeds *seeds)
{
    if (seeds == NULL) {
        return;
    }
    for (size_t i = 0; i < seeds->n; i++) {
        conn_fini(&seeds->items[i].conn);
        node_ids_fini(&seeds->items[i].ids);
    }
    for (size_t i = 0; i < seeds->n_primaries; i++) {
        redis_address_free(seeds->primaries[i].address);
        mem_free(seeds->primaries[i].owns);
    }
    mem_free(seeds->primaries);
    mem_free(seeds);
}

const struct cluster_primary *seeds_primaries(const struct cluster_seeds *seeds, size_t *n)
{
    *n = seeds->n_primaries;
    return seeds->primaries;
}

void seeds_report(const struct cluster_seeds *seeds, const struct redis_examine_options *options)
{
    bool has_map = seeds->primaries != NULL;
    for (size_t i = 0; i < seeds->n; i++) {
        const struct cluster_seed *seed = &seeds->items[i];
        if (seed->failure[0] != '\0') {
            findings_emit(options, has_map ? REDIS_NOTE : REDIS_WRONG, seed->conn.options.address->text,
                          "seed is unusable: %s", seed->failure);
        } else if (node_ids_are_disjoint(&seed->ids, &seeds->source->ids)) {
            findings_emit(options, REDIS_WRONG, seed->conn.options.address->text,
                          "this seed and %s belong to different Redis Clusters; correct redis.urls",
                          seeds->source->conn.options.address->text);
        }
    }
    if (has_map && seeds->n_assigned_slots < REDIS_SLOTS) {
        findings_emit(options, REDIS_WRONG, seeds->items[0].conn.options.address->text,
                      "%u of %u slots of this cluster have no primary with a valid address; run redis-cli "
                      "--cluster check",
                      REDIS_SLOTS - seeds->n_assigned_slots, (unsigned)REDIS_SLOTS);
    }
}
