#include "store/redis/worker/deployment.h"

#include <stdio.h>

#include "base/mem.h"

static char *join(const char *a, const char *b)
{
    struct buf text = BUF_EMPTY;
    buf_format(&text, "%s%s", a, b);
    buf_add(&text, "", 1);
    return text.p;
}

static enum err load_tls(struct redis_deployment *deployment, const struct redis_options *options,
                         struct error *error)
{
    static const char *const conflicts[REDIS_TLS_FILES] = {"ssl_ca_certs conflicts with redis.tls.ca",
                                                           "ssl_certfile conflicts with redis.tls.cert",
                                                           "ssl_keyfile conflicts with redis.tls.key"};
    const struct redis_url *url = redis_urls_first_tls(deployment->urls, deployment->n_nodes);
    if (url == NULL) {
        return EA_OK;
    }
    const char *paths[REDIS_TLS_FILES] = {options->tls_ca, options->tls_cert, options->tls_key};
    for (size_t i = 0; i < REDIS_TLS_FILES; i++) {
        if (paths[i] == NULL) {
            paths[i] = url->tls_files[i];
        } else if (url->tls_files[i] != NULL && !str_eq(str_of(paths[i]), str_of(url->tls_files[i]))) {
            return error_set(error, EA_CONFIG, "redis.urls: %s; set only one of them", conflicts[i]);
        }
    }
    if (paths[REDIS_TLS_KEY] == NULL) { /* as in redis-py, ssl_certfile can contain the key */
        paths[REDIS_TLS_KEY] = url->tls_files[REDIS_TLS_CERT];
    }
    const struct tls_options files = {.ca_file = paths[REDIS_TLS_CA],
                                      .cert_file = paths[REDIS_TLS_CERT],
                                      .key_file = paths[REDIS_TLS_KEY],
                                      .skip_verify = url->skip_verify,
                                      .skip_host_name = url->skip_host_name};
    return tls_identity_new(&deployment->tls, &files, "redis.tls", error);
}

enum err deployment_init(struct redis_deployment *deployment, const struct redis_options *options,
                         struct error *error)
{
    bool cluster = options->mode == REDIS_CLUSTER;
    enum err err = redis_urls_parse(deployment->urls, &deployment->n_nodes, options->urls, options->n_urls,
                                    options->mode, error);
    if (err == EA_OK) {
        err = redis_keys_check_prefix(str_of(options->prefix), cluster, error);
    }
    if (err == EA_OK) {
        err = load_tls(deployment, options, error);
    }
    if (err != EA_OK) {
        return err;
    }
    deployment->shards = options->mode == REDIS_SHARDING ? (unsigned)deployment->urls[0].n_servers : 1;
    deployment->prefix = mem_text(str_of(options->prefix));
    deployment->channel = join(options->prefix, "/events");
    deployment->shard_position_key = join(options->prefix, "/info/shards");
    if (cluster) {
        deployment->slot_tags = mem_alloc(REDIS_SLOTS * sizeof *deployment->slot_tags);
        redis_slot_tags(deployment->slot_tags);
    }
    deployment->keys =
        (struct redis_keys){str_of(deployment->prefix), options->layout, cluster, deployment->slot_tags};
    return EA_OK;
}

void deployment_fini(struct redis_deployment *deployment)
{
    mem_free(deployment->slot_tags);
    mem_free(deployment->shard_position_key);
    mem_free(deployment->channel);
    mem_free(deployment->prefix);
    if (deployment->tls != NULL) {
        tls_identity_free(deployment->tls);
    }
    redis_urls_fini(deployment->urls, deployment->n_nodes);
}

void deployment_set_layout(struct redis_deployment *deployment, enum redis_layout layout)
{
    deployment->keys.layout = layout;
    for (unsigned i = 0; i < deployment->shards; i++) {
        (void)snprintf(deployment->shard_positions[i], sizeof deployment->shard_positions[i], "%u of %u%s",
                       i + 1, deployment->shards, layout == REDIS_SHARED ? " kind" : "");
    }
}

struct redis_conn_options deployment_conn_options(const struct redis_deployment *deployment,
                                                  const struct redis_options *options, unsigned node,
                                                  const struct redis_address *address)
{
    return (struct redis_conn_options){
        .address = address,
        .url = &deployment->urls[node],
        .tls = deployment->urls[node].tls ? deployment->tls : NULL,
        .server_name = str_of(options->tls_server_name),
        .timeout_ms = options->operation_timeout_ms,
        .cluster = options->mode == REDIS_CLUSTER,
        .force_edition_6 = options->old_servers,
    };
}

void deployment_write_probe(const struct redis_deployment *deployment, const struct redis_conn *conn,
                            unsigned slot, bool doubts_publish, struct buf *out)
{
    char key[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write_probe(&deployment->keys, deployment_slot_tag(deployment, slot), key);
    resp_command(out, RESP_ARGV(STR("EVALSHA"), redis_script_sha(conn, REDIS_SCRIPT_PROBE), STR("1"),
                                str_from(key, n), str_of(deployment->channel), RESP_U64(doubts_publish)));
}

void deployment_write_layout(const struct redis_deployment *deployment, enum layout_value proposal,
                             struct buf *out)
{
    char text[REDIS_KEY_BYTES_MAX];
    struct str key = {text,
                      redis_key_write_node(&deployment->keys, deployment_slot_tag(deployment, 0), text)};
    struct str script = redis_script_source(REDIS_SCRIPT_LAYOUT);
    struct str value = proposal == LAYOUT_KIND   ? STR("kind")
                       : proposal == LAYOUT_FLAT ? STR("flat")
                                                 : STR("");
    if (deployment->keys.is_cluster) { /* the servers of a cluster store no shard position */
        resp_command(out, RESP_ARGV(STR("EVAL"), script, STR("1"), key, value));
    } else {
        resp_command(out, RESP_ARGV(STR("EVAL"), script, STR("2"), key,
                                    str_of(deployment->shard_position_key), value));
    }
}
