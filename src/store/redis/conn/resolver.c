#include "store/redis/conn/resolver.h"

#include <stdatomic.h>

#include "base/log.h"
#include "base/mem.h"

#define SENTINEL_TIMEOUT_MS 2000

struct redis_resolver {
    const struct redis_url *url;
    struct sentinel_vote *votes;
    atomic_uint version;
    bool quiet;

    /*
     * Guards `primary` and `error`. Only the resolver's thread writes them, so that thread needs no lock to
     * read them.
     */
    uv_mutex_t lock;
    struct redis_address *primary;
    struct error error;

    struct redis_conn conns[];
};

static void log_change(const struct redis_resolver *resolver, const struct redis_address *winner,
                       const struct error *error)
{
    const char *node = resolver->url->name;
    if (resolver->primary != NULL && resolver->error.code == EA_OK && error->code != EA_OK) {
        log_warning("redis", "Sentinel majority lost; staying on the last known primary",
                    LOG_TEXT("node", node), LOG_TEXT("primary", resolver->primary->text),
                    LOG_TEXT("why", error->text));
    } else if (resolver->error.code != EA_OK && winner != NULL) {
        log_info("redis", "Sentinel majority restored", LOG_TEXT("node", node));
    }
    if (winner != NULL && !redis_address_eq(winner, resolver->primary)) {
        log_info("redis", "following the primary that the Sentinels report", LOG_TEXT("node", node),
                 LOG_TEXT("primary", winner->text));
    }
}

static void publish(struct redis_resolver *resolver)
{
    struct error error = ERROR_NONE;
    const struct redis_address *winner = sentinel_majority(resolver->votes, resolver->url->n_servers, &error);
    if (!resolver->quiet) {
        log_change(resolver, winner, &error);
    }
    uv_mutex_lock(&resolver->lock);
    resolver->error = error;
    if (winner != NULL && !redis_address_eq(winner, resolver->primary)) {
        redis_address_free(resolver->primary);
        resolver->primary = redis_address_new(str_of(winner->host), winner->port);
        atomic_fetch_add(&resolver->version, 1);
    }
    uv_mutex_unlock(&resolver->lock);
}

static void on_primary(struct redis_conn *conn, struct redis_address *primary)
{
    struct redis_resolver *resolver = conn->options.user;
    struct sentinel_vote *vote = &resolver->votes[conn - resolver->conns];
    redis_address_free(vote->primary);
    *vote = (struct sentinel_vote){.sentinel = vote->sentinel, .primary = primary};
    publish(resolver);
}

static void on_down(struct redis_conn *conn, const char *reason)
{
    struct redis_resolver *resolver = conn->options.user;
    struct sentinel_vote *vote = &resolver->votes[conn - resolver->conns];
    if (!conn->closed) {
        redis_address_free(vote->primary);
        vote->primary = NULL;
        (void)error_set(&vote->error, conn->permanent ? EA_CONFIG : EA_UNAVAILABLE, "%s", reason);
        publish(resolver);
    }
}

struct redis_resolver *resolver_new(struct loop *loop, const struct redis_url *url, struct tls_identity *tls,
                                    struct str server_name)
{
    if (url->master_name == NULL) {
        return NULL;
    }
    struct redis_resolver *resolver =
        mem_zalloc(sizeof *resolver + url->n_servers * sizeof resolver->conns[0]);
    resolver->url = url;
    resolver->votes = mem_zalloc(url->n_servers * sizeof *resolver->votes);
    (void)uv_mutex_init(&resolver->lock); /* cannot fail on Linux */
    for (size_t i = 0; i < url->n_servers; i++) {
        resolver->votes[i].sentinel = url->servers[i].text;
        conn_init(&resolver->conns[i], &(struct redis_conn_options){
                                           .loop = loop,
                                           .address = &url->servers[i],
                                           .url = url,
                                           .tls = url->sentinel_tls ? tls : NULL,
                                           .server_name = server_name,
                                           .timeout_ms = SENTINEL_TIMEOUT_MS,
                                           .on_primary = on_primary,
                                           .down = on_down,
                                           .user = resolver,
                                       });
    }
    return resolver;
}

void resolver_close(struct redis_resolver *resolver)
{
    for (size_t i = 0; resolver != NULL && i < resolver->url->n_servers; i++) {
        conn_close(&resolver->conns[i]);
    }
}

bool resolver_is_closed(const struct redis_resolver *resolver)
{
    for (size_t i = 0; resolver != NULL && i < resolver->url->n_servers; i++) {
        if (!conn_is_closed(&resolver->conns[i])) {
            return false;
        }
    }
    return true;
}

void resolver_free(struct redis_resolver *resolver)
{
    if (resolver == NULL) {
        return;
    }
    for (size_t i = 0; i < resolver->url->n_servers; i++) {
        conn_fini(&resolver->conns[i]);
        redis_address_free(resolver->votes[i].primary);
    }
    redis_address_free(resolver->primary);
    uv_mutex_destroy(&resolver->lock);
    mem_free(resolver->votes);
    mem_free(resolver);
}

unsigned resolver_version(const struct redis_resolver *resolver)
{
    return atomic_load(&resolver->version);
}

struct redis_address *resolver_primary(struct redis_resolver *resolver, unsigned *version,
                                       struct error *error)
{
    uv_mutex_lock(&resolver->lock);
    const struct redis_address *primary = resolver->primary;
    struct redis_address *copy =
        primary != NULL ? redis_address_new(str_of(primary->host), primary->port) : NULL;
    *version = resolver_version(resolver);
    *error = resolver->error;
    uv_mutex_unlock(&resolver->lock);
    return copy;
}

void resolver_disable_logging(struct redis_resolver *resolver)
{
    resolver->quiet = true;
}

struct redis_conn *resolver_conn(struct redis_resolver *resolver, size_t index)
{
    return &resolver->conns[index];
}

const struct sentinel_vote *resolver_votes(const struct redis_resolver *resolver)
{
    return resolver->votes;
}
