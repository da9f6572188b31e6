/* Validates and copies struct election_config. Each error names the field, its value and the valid range. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/internal.h"
#include "core/names.h"
#include "store/redis/schema/keys.h"

#define TTL_DEFAULT_MS    3000
#define TTL_MIN_MS        100
#define TTL_MAX_MS        3600000
#define TICK_DEFAULT_MS   500
#define TICK_MIN_MS       INT64_C(10)
#define CLOSE_DEFAULT_MS  5000
#define DELAY_MAX_MS      86400000
#define PROJECT_BYTES_MAX 200

/* The size of struct election_config in version 1.1. Smaller sizes are rejected. */
#define SIZE_MIN (offsetof(struct election_config, metadata) + sizeof(void *))

static enum err load_name(char to[ELECTION_NAME_BYTES], const char *field, const char *from, size_t max,
                          struct error *error)
{
    struct str name = str_of(from);
    if (name.n < 1 || name.n > max) {
        return error_set(error, EA_CONFIG, "%s: must be 1 to %zu bytes, got %zu", field, max, name.n);
    }
    enum err err = name_check(field, name, error);
    if (err == EA_OK) {
        memcpy(to, from, name.n + 1);
    }
    return err;
}

static enum err load_node_id(struct election_settings *out, const struct election_config *config,
                             struct error *error)
{
    char host[ELECTION_NAME_BYTES] = "";
    const char *node = config->node_id;
    if (node == NULL) {
        if (gethostname(host, sizeof host - 1) != 0 || host[0] == '\0') {
            return error_set(error, EA_CONFIG, "node_id: required, because the host name is not set");
        }
        node = host;
    }
    enum err err = load_name(out->node_id, "node_id", node, ELECTION_NAME_BYTES - 1, error);
    return err == EA_OK ? name_check_holder("node_id", str_of(node), error) : err;
}

static enum err load_names(struct election_settings *out, const struct election_config *config,
                           struct error *error)
{
    if (config->project == NULL) {
        return error_set(error, EA_CONFIG, "project: required; set it to the name of the election");
    }
    enum err err = load_name(out->project, "project", config->project, PROJECT_BYTES_MAX, error);
    if (err == EA_OK && config->agent == NULL) {
        const char *prefix = config->redis_prefix != NULL ? config->redis_prefix : config->project;
        err = load_name(out->prefix, "redis_prefix", prefix, REDIS_PREFIX_BYTES_MAX, error);
    }
    if (err == EA_OK) {
        struct str kind = config->kind != NULL ? str_of(config->kind) : STR(KIND_DEFAULT);
        err = name_check_kind(kind, error);
        memcpy(out->kind, kind.p, err == EA_OK ? kind.n : 0);
    }
    return err == EA_OK ? load_node_id(out, config, error) : err;
}

static enum err load_duration(int64_t *out, const char *field, int64_t value, int64_t fallback, int64_t min,
                              int64_t max, struct error *error)
{
    *out = value == 0 ? fallback : value;
    if (*out >= min && *out <= max) {
        return EA_OK;
    }
    return error_set(error, EA_CONFIG, "%s: must be %lld to %lld milliseconds, got %lld", field,
                     (long long)min, (long long)max, (long long)*out);
}

static enum err load_durations(struct failover_settings *out, const struct election_config *config,
                               struct error *error)
{
    enum err err = load_duration(&out->ttl_ms, "lease_ttl_ms", config->lease_ttl_ms, TTL_DEFAULT_MS,
                                 TTL_MIN_MS, TTL_MAX_MS, error);
    if (err == EA_OK) {
        err = load_duration(&out->max_drift_ms, "max_drift_ms", config->max_drift_ms, out->ttl_ms / 2,
                            2 * TICK_MIN_MS, out->ttl_ms * 9 / 10, error);
    }
    if (err == EA_OK) {
        int64_t third = out->max_drift_ms / 3;
        int64_t fallback = third < TICK_MIN_MS       ? TICK_MIN_MS
                           : third < TICK_DEFAULT_MS ? third
                                                     : TICK_DEFAULT_MS;
        err = load_duration(&out->tick_ms, "tick_interval_ms", config->tick_interval_ms, fallback,
                            TICK_MIN_MS, out->max_drift_ms / 2, error);
    }
    if (err == EA_OK) {
        err = load_duration(&out->fail_back_delay_ms, "fail_back_delay_ms", config->fail_back_delay_ms, 0, 0,
                            DELAY_MAX_MS, error);
    }
    if (err == EA_OK) {
        err = load_duration(&out->min_tenure_ms, "min_tenure_ms", config->min_tenure_ms, 0, 0, DELAY_MAX_MS,
                            error);
    }
    if (err == EA_OK) {
        err = load_duration(&out->close_timeout_ms, "close_timeout_ms", config->close_timeout_ms,
                            CLOSE_DEFAULT_MS, 1, DELAY_MAX_MS, error);
    }
    return err;
}

static enum err check_enum(const char *field, int value, int n, const char *expected, struct error *error)
{
    if (value >= 0 && value < n) {
        return EA_OK;
    }
    return error_set(error, EA_CONFIG, "%s: must be %s, got %d", field, expected, value);
}

static enum err check_key_pair(const char *fields, const char *cert, const char *key, struct error *error)
{
    if ((cert == NULL) == (key == NULL)) {
        return EA_OK;
    }
    return error_set(error, EA_CONFIG, "%s_%s: missing; the certificate and the key must be set together",
                     fields, cert == NULL ? "cert" : "key");
}

static enum err check_choices(const struct election_config *config, struct error *error)
{
    enum err err =
        check_enum("strategy", (int)config->strategy, 2, "ELECTION_RACE or ELECTION_PRIORITY", error);
    if (err == EA_OK) {
        err = check_enum("redis_mode", (int)config->redis_mode, 3,
                         "ELECTION_REDIS_SINGLE, ELECTION_REDIS_SHARDING or ELECTION_REDIS_CLUSTER", error);
    }
    if (err == EA_OK) {
        err = check_enum("redis_layout", (int)config->redis_layout, 3,
                         "ELECTION_REDIS_FLAT, ELECTION_REDIS_KIND or ELECTION_REDIS_AUTO", error);
    }
    if (err == EA_OK) {
        err =
            check_enum("loop", (int)config->loop, 2, "ELECTION_LOOP_THREAD or ELECTION_LOOP_PROGRAM", error);
    }
    if (err == EA_OK) {
        err = check_enum("log_level", (int)config->log_level, 4, "ELECTION_DEBUG to ELECTION_ERROR", error);
    }
    if (err != EA_OK) {
        return err;
    }
    if (config->node_priority < 0 || config->node_priority > PRIORITY_MAX) {
        return error_set(error, EA_CONFIG, "node_priority: must be 1 to %d, got %d", PRIORITY_MAX,
                         config->node_priority);
    }
    err = check_key_pair("redis_tls", config->redis_tls_cert, config->redis_tls_key, error);
    return err == EA_OK ? check_key_pair("agent_tls", config->agent_tls_cert, config->agent_tls_key, error)
                        : err;
}

static enum err load_metadata(struct election_settings *out, struct str metadata, struct error *error)
{
    if (metadata.n > METADATA_BYTES_MAX || !str_is_utf8(metadata)) {
        return error_set(error, EA_CONFIG, "metadata: must be valid UTF-8 of at most %d bytes, got %zu bytes",
                         METADATA_BYTES_MAX, metadata.n);
    }
    if (metadata.n > 0) {
        memcpy(out->metadata, metadata.p, metadata.n);
    }
    return EA_OK;
}

void settings_fini(struct election_settings *settings)
{
    mem_free(settings->url_text);
    mem_free(settings->server_name);
}

enum err settings_load(struct election_settings *out, const struct election_config *config,
                       struct error *error)
{
    memset(out, 0, sizeof *out);
    if (config->size < SIZE_MIN || config->size > sizeof *config) {
        return error_set(error, EA_CONFIG,
                         "size: invalid value %zu; call election_config_init(); the library must not be "
                         "older than its header",
                         config->size);
    }
    enum err err = check_choices(config, error);
    if (err == EA_OK) {
        err = load_names(out, config, error);
    }
    if (err == EA_OK) {
        err = load_durations(&out->failover, config, error);
    }
    if (err == EA_OK) {
        int64_t holdoff_ms;
        err = load_duration(&holdoff_ms, "store_holdoff_ms", config->store_holdoff_ms, 0, 0, DELAY_MAX_MS,
                            error);
    }
    if (err == EA_OK) {
        err = load_metadata(out, str_of(config->metadata), error);
    }
    if (err == EA_OK) {
        err = drivers_select(out, config, error);
    }
    if (err != EA_OK) {
        return err;
    }
    out->failover.node_id = out->node_id;
    out->failover.priority = config->node_priority > 0 ? config->node_priority : PRIORITY_DEFAULT;
    out->failover.strategy = config->strategy;
    out->has_loop_thread = config->loop == ELECTION_LOOP_THREAD;
    out->program = *config;
    out->failover.long_poll = out->uses_agent;
    return EA_OK;
}
