/* Selects the store by URL scheme, for libelection and for every electctl command that takes --store. */
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/postgres_url.h"
#include "base/secret.h"
#include "client/setting_names.h"
#include "client/settings.h"
#include "http/client/client.h"
#include "store/redis/redis.h"
#include "store/redis/schema/keys.h"

#define OPERATION_MIN_MS 500
#define OPERATION_MAX_MS 3000

const char drivers_default_prefix[] = "ela";

static bool is_set(const char *text)
{
    return text != NULL && text[0] != '\0';
}

static const char *url_field(const struct election_config *config)
{
    return is_set(config->store) ? "store" : "redis_urls";
}

static int64_t operation_timeout_ms(const struct election_settings *settings)
{
    int64_t ms = settings->failover.ttl_ms;
    return ms < OPERATION_MIN_MS ? OPERATION_MIN_MS : ms > OPERATION_MAX_MS ? OPERATION_MAX_MS : ms;
}

/* --- Redis --- */

/*
 * Rejects a key prefix or election name (`project`) that is invalid in Redis keys. Checking here lets
 * election_run() return the error. The store's own check runs only after election_run() has returned.
 */
static enum err check_keys(const struct election_settings *settings, const struct election_config *config,
                           struct error *error)
{
    struct error ignored;
    struct redis_keys keys = {.prefix = str_of(settings->prefix),
                              .layout = config->redis_layout == ELECTION_REDIS_FLAT ? REDIS_FLAT : REDIS_KIND,
                              .is_cluster = config->redis_mode == ELECTION_REDIS_CLUSTER};
    if (redis_keys_check_prefix(keys.prefix, keys.is_cluster, &ignored) != EA_OK) {
        return error_set(error, EA_CONFIG, "redis_prefix: must not contain { on a Redis Cluster%s",
                         config->redis_prefix == NULL ? "; the prefix is the project name unless it is set"
                                                      : "");
    }
    if (redis_keys_check_name(&keys, str_of(settings->kind), str_of(settings->project), &ignored) == EA_OK) {
        return EA_OK;
    }
    if (settings->project[0] == '}') {
        return error_set(error, EA_CONFIG, "project: must not begin with } on a Redis Cluster");
    }
    return error_set(error, EA_CONFIG,
                     "project: the prefix \"%.*s/\" is reserved with ELECTION_REDIS_FLAT; choose another "
                     "name or ELECTION_REDIS_KIND",
                     (int)strcspn(settings->project, "/"), settings->project);
}

/*
 * There are two default key prefixes: libelection uses the election's name (`project`), and the agent uses
 * "ela". If this node uses one of the two, returns the other. Otherwise returns NULL.
 *
 * The store logs a warning if it finds the same election running under the returned prefix.
 */
static const char *other_default_prefix(const struct election_settings *settings)
{
    bool is_agents = strcmp(settings->prefix, drivers_default_prefix) == 0;
    bool is_project = strcmp(settings->prefix, settings->project) == 0;
    return is_agents == is_project ? NULL : is_agents ? settings->project : drivers_default_prefix;
}

static enum err configure_redis(struct election_settings *out, const struct election_config *config,
                                struct error *error)
{
    /*
     * ELECTION_REDIS_FLAT, _KIND and _AUTO must use the same Redis keys as an agent whose redis.key_layout is
     * flat, kind or auto. With different keys, libelection and the agent could each elect a leader.
     */
    static const enum redis_layout layouts[] = {[ELECTION_REDIS_FLAT] = REDIS_FLAT,
                                                [ELECTION_REDIS_KIND] = REDIS_SHARED,
                                                [ELECTION_REDIS_AUTO] = REDIS_AUTO};
    size_t n = 0;
    struct str rest = str_of(out->url_text);
    for (struct str url; secret_next_url(&rest, &url); n++) {
        if (n == ARRAY_LENGTH(out->urls)) {
            return error_set(error, EA_CONFIG, "%s: more than %zu servers; 3 or 5 are usual",
                             url_field(config), n);
        }
        url = str_trim(url);
        out->urls[n] = url.p;
        out->url_text[url.p + url.n - out->url_text] = '\0'; /* terminate the URL in place */
    }
    if (config->redis_tls_server_name != NULL) {
        out->server_name = mem_text(str_of(config->redis_tls_server_name));
    }
    out->redis = (struct redis_options){
        .mode = (enum redis_mode)config->redis_mode,
        .layout = layouts[config->redis_layout],
        .urls = out->urls,
        .n_urls = n,
        .prefix = out->prefix,
        .has_default_prefix = config->redis_prefix == drivers_default_prefix,
        .operation_timeout_ms = operation_timeout_ms(out),
        .holdoff_ms = config->store_holdoff_ms,
        .allow_eviction = config->redis_allow_eviction,
        .heartbeats = true,
        .tls_ca = config->redis_tls_ca,
        .tls_cert = config->redis_tls_cert,
        .tls_key = config->redis_tls_key,
        .tls_server_name = out->server_name,
        .other_prefix = other_default_prefix(out),
        .kind = out->kind,
        .election = out->project,
    };
    out->driver_options = &out->redis;
    return check_keys(out, config, error);
}

/* --- PostgreSQL --- */

static enum err configure_postgres(struct election_settings *out, const struct election_config *config,
                                   struct error *error)
{
    out->postgres = (struct postgres_options){
        .url = out->url_text,
        .prefix = config->redis_prefix != NULL ? out->prefix : POSTGRES_PREFIX_DEFAULT,
        .holdoff_ms = config->store_holdoff_ms,
        .tls_ca = config->redis_tls_ca,
        .tls_cert = config->redis_tls_cert,
        .tls_key = config->redis_tls_key,
        .kind = str_of(out->kind),
        .election = str_of(out->project),
    };
    out->driver_options = &out->postgres;
    return EA_OK;
}

/* --- agents --- */

static enum err configure_agent(struct election_settings *out, const struct election_config *config,
                                struct error *error)
{
    if (is_set(config->store) || config->redis_urls != NULL) {
        return error_set(error, EA_CONFIG, "agent: conflicts with %s; set only one of them",
                         url_field(config));
    }
    if (http_check_token(str_of(config->agent_token), error) != EA_OK) {
        return error_wrap(error, "agent_token");
    }
    out->uses_agent = true;
    out->agent = (struct agent_store_options){
        .servers = config->agent,
        .token = config->agent_token,
        .tls = {.ca_file = config->agent_tls_ca,
                .cert_file = config->agent_tls_cert,
                .key_file = config->agent_tls_key},
        .server_name = config->agent_tls_server_name,
        .kind = str_of(out->kind),
        .election = str_of(out->project),
    };
    out->driver = &agent_store_ops;
    out->driver_options = &out->agent;
    return EA_OK;
}

/* --- driver selection --- */

static const struct driver {
    const char *scheme;
    const struct store_ops *ops;
    /* Builds the driver's options from the URLs in out->url_text, and sets out->driver_options. */
    enum err (*configure)(struct election_settings *out, const struct election_config *config,
                          struct error *error);
} drivers[] = {
    {"redis://", &store_redis_ops, configure_redis},
    {"rediss://", &store_redis_ops, configure_redis},
    {"valkey://", &store_redis_ops, configure_redis},
    {"valkeys://", &store_redis_ops, configure_redis},
    {"unix://", &store_redis_ops, configure_redis},
    {"postgres://", &store_postgres_ops, configure_postgres},
    {"postgresql://", &store_postgres_ops, configure_postgres},
};

static const struct driver *find_driver(const char *url, struct error *error)
{
    if (postgres_url_form(str_of(url), NULL) != POSTGRES_FORM_NONE) {
        url = "postgres://";
    }
    for (size_t i = 0; i < ARRAY_LENGTH(drivers); i++) {
        if (strncasecmp(url, drivers[i].scheme, strlen(drivers[i].scheme)) == 0) {
            return &drivers[i];
        }
    }
    struct buf schemes = BUF_EMPTY;
    for (size_t i = 0; i < ARRAY_LENGTH(drivers); i++) {
        buf_format(&schemes, "%s%s", i > 0 ? ", " : "", drivers[i].scheme);
    }
    (void)error_set(error, EA_CONFIG,
                    "store: the URL must begin with one of %.*s; other stores require an agent",
                    STR_ARG(buf_str(&schemes)));
    buf_fini(&schemes);
    return NULL;
}

enum err drivers_select(struct election_settings *out, const struct election_config *config,
                        struct error *error)
{
    if (config->agent != NULL) {
        return configure_agent(out, config, error);
    }
    const char *urls = is_set(config->store) ? config->store : config->redis_urls;
    if (!is_set(urls)) {
        return error_set(
            error, EA_CONFIG,
            "store: required unless agent or redis_urls is set, for example redis://127.0.0.1:6379");
    }
    if (is_set(config->redis_urls) && strcmp(urls, config->redis_urls) != 0) {
        return error_set(error, EA_CONFIG, "store: conflicts with redis_urls; set only one of them");
    }
    out->url_text = mem_text(str_trim(str_of(urls)));
    const struct driver *driver = is_set(config->store) ? find_driver(out->url_text, error) : &drivers[0];
    if (driver == NULL) {
        return EA_CONFIG;
    }
    if (driver->ops != &store_redis_ops && config->redis_mode != ELECTION_REDIS_SINGLE) {
        return error_set(error, EA_CONFIG, "redis_mode: conflicts with a %s store", driver->scheme);
    }
    out->driver = driver->ops;
    return driver->configure(out, config, error);
}

enum err drivers_open(struct store **out, const struct election_settings *settings,
                      struct store_options options, struct error *error)
{
    char message[sizeof error->text];
    options.driver_options = settings->driver_options;
    enum err err = store_open_driver(out, settings->driver, &options, error);
    if (err == EA_OK) {
        return EA_OK;
    }
    if (settings->uses_agent) {
        return error_wrap(error, "agent");
    }
    setting_names_translate(message, sizeof message, error->text);
    if (str_starts(str_of(message), STR("redis_urls:"))) {
        return error_set(error, err, "%s%s", url_field(&settings->program), strchr(message, ':'));
    }
    return error_set(error, err, "%s", message);
}
