#include "config/check.h"

#include <strings.h>

#include "base/mem.h"
#include "base/redis_url.h"
#include "base/secret.h"
#include "config/value.h"

static const char *const drivers_default[] = {"embedded", NULL};

static bool contains(const char *const *names, const char *word)
{
    for (; *names != NULL; names++) {
        if (strcmp(*names, word) == 0) {
            return true;
        }
    }
    return false;
}

static void warn(const struct config_io *io, const char *text)
{
    if (io->warn != NULL) {
        io->warn(io->arg, text);
    }
}

static enum err check_driver(const struct config *config, const struct config_io *io, struct error *error)
{
    const char *const *available = io->drivers != NULL ? io->drivers : drivers_default;
    if (contains(available, config->driver)) {
        return strcmp(config->driver, "postgres") == 0 && config->store_urls.n == 0
                   ? error_set(error, EA_CONFIG,
                               "driver postgres requires a URL; set EA_STORE=postgres://USER@HOST/DATABASE")
                   : EA_OK;
    }
    struct buf list = BUF_EMPTY;
    for (const char *const *d = available; *d != NULL; d++) {
        buf_format(&list, "%s%s", d == available ? "" : ", ", *d);
    }
    char shown[40];
    str_escape(str_of(config->driver), shown, sizeof shown);
    const char *origin =
        config->origin[config->store_urls.n > 0 ? CONFIG_SETTING_store_urls : CONFIG_SETTING_driver];
    enum err e =
        secret_is_likely(str_of(config->driver))
            ? error_set(error, EA_CONFIG,
                        "%s: expected a store type, not a URL (use EA_STORE for URLs); available: %.*s",
                        origin, STR_ARG(buf_str(&list)))
            : error_set(error, EA_CONFIG, "%s: this build has no store \"%s\"; available: %.*s",
                        origin != NULL ? origin : "driver (because EA_REDIS_URLS is set)", shown,
                        STR_ARG(buf_str(&list)));
    buf_fini(&list);
    return e;
}

static enum err check_terms(const struct config *config, struct error *error)
{
    if (config->lease_min_term_us <= config->lease_max_term_us) {
        return EA_OK;
    }
    char low[CONFIG_DURATION_BYTES];
    char high[CONFIG_DURATION_BYTES];
    return error_set(error, EA_CONFIG, "lease.min_term (%s) is longer than lease.max_term (%s)",
                     config_duration_text(config->lease_min_term_us, low),
                     config_duration_text(config->lease_max_term_us, high));
}

/* Port 0 selects a free port, so two zeros do not conflict. */
static bool same_port(int a, int b)
{
    return a == b && a > 0;
}

static enum err check_listeners(const struct config *config, struct error *error)
{
    if (!config->grpc_enable && !config->http_enable) {
        return error_set(error, EA_CONFIG, "grpc.enable and http.enable are both false; enable at least one");
    }
    if (config->grpc_enable && same_port(config->admin_port, config->grpc_port)) {
        return error_set(error, EA_CONFIG,
                         "admin.port and grpc.port are both %d; choose a different admin.port",
                         config->admin_port);
    }
    if (config->http_enable && same_port(config->admin_port, config->http_port)) {
        return error_set(error, EA_CONFIG,
                         "admin.port and http.port are both %d; choose a different admin.port",
                         config->admin_port);
    }
    return EA_OK;
}

/* Rejects an incomplete TLS configuration, which would leave the listeners less protected than intended. */
static enum err check_tls(const struct config *config, struct error *error)
{
    if ((config->tls_cert == NULL) != (config->tls_key == NULL)) {
        return error_set(error, EA_CONFIG, "tls.cert and tls.key must be set together");
    }
    if (config->tls_client_ca != NULL && config->tls_cert == NULL) {
        return error_set(error, EA_CONFIG, "tls.client_ca requires tls.cert and tls.key");
    }
    if (config->tls_client_optional && config->tls_client_ca == NULL) {
        return error_set(error, EA_CONFIG, "tls.client_optional requires tls.client_ca");
    }
    return EA_OK;
}

static enum err check_auth(const struct config *config, struct error *error)
{
    return config->auth_bind_candidate && config->auth_tokens_file == NULL
               ? error_set(error, EA_CONFIG, "auth.bind_candidate requires auth.tokens_file")
               : EA_OK;
}

bool config_requires_credentials(const struct config *config)
{
    return config->auth_tokens_file != NULL ||
           (config->tls_client_ca != NULL && !config->tls_client_optional);
}

bool config_binds_localhost(const struct config *config)
{
    return strcasecmp(config->bind, "localhost") == 0;
}

static void choose_default_bind(struct config *config)
{
    if (config->origin[CONFIG_SETTING_bind] == NULL &&
        (config->default_bind != NULL || config_requires_credentials(config))) {
        mem_free(config->bind);
        config->bind = mem_text(str_of(config->default_bind != NULL ? config->default_bind : "::"));
    }
}

static enum err check_metrics(struct config *config, const struct config_io *io, struct error *error)
{
    if (!config->metric_enable || config->http_enable || config->admin_port != CONFIG_NO_PORT) {
        return EA_OK;
    }
    if (config->origin[CONFIG_SETTING_metric_enable] != NULL) {
        return error_set(error, EA_CONFIG, "metric.enable requires http.enable or admin.port");
    }
    warn(io, "no metrics are served: neither http.enable nor admin.port is set");
    config->metric_enable = false;
    return EA_OK;
}

static bool has_tls_url(const struct config *config)
{
    for (size_t i = 0; i < config->redis_urls.n; i++) {
        if (redis_url_has_tls(str_of(config->redis_urls.items[i]))) {
            return true;
        }
    }
    return false;
}

/* Returns the origin of the first redis.* setting that the user set explicitly, or NULL if there is none. */
static const char *first_redis_setting(const struct config *config)
{
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        if (config->origin[i] != NULL && strncmp(config_rows[i].key, "redis.", 6) == 0) {
            return config->origin[i];
        }
    }
    return NULL;
}

static enum err check_redis(const struct config *config, const struct config_io *io, struct error *error)
{
    bool is_redis = strcmp(config->driver, "redis") == 0;
    bool has_tls = config->redis_tls_ca != NULL || config->redis_tls_cert != NULL ||
                   config->redis_tls_key != NULL || config->redis_tls_server_name != NULL;
    const char *chosen = first_redis_setting(config);
    if (is_redis && config->redis_urls.n == 0) {
        return error_set(error, EA_CONFIG, "driver redis requires EA_STORE or redis.urls (EA_REDIS_URLS)");
    }
    if (is_redis && (config->redis_tls_cert == NULL) != (config->redis_tls_key == NULL)) {
        return error_set(error, EA_CONFIG, "redis.tls.cert and redis.tls.key must be set together");
    }
    if (is_redis && has_tls && !has_tls_url(config)) {
        warn(io,
             "redis.tls.* is set, but no URL begins with rediss://: connections to Redis are not encrypted");
    }
    if (!is_redis && config->redis_urls.n > 0) {
        warn(io, "redis.urls is set, but another driver is used");
    } else if (!is_redis && chosen != NULL && config->store_urls.n == 0 &&
               config->origin[CONFIG_SETTING_driver] == NULL) {
        struct buf text = BUF_EMPTY;
        buf_format(&text, "%s is set, but without redis.urls this agent uses the embedded store", chosen);
        buf_add(&text, "", 1);
        warn(io, text.p);
        buf_fini(&text);
    }
    return EA_OK;
}

/*
 * Checks the Kubernetes settings. If kube.config is set, kube.in_cluster defaults to false, and setting it to
 * true is an error.
 */
static enum err check_kube(struct config *config, const struct config_io *io, bool in_cluster,
                           struct error *error)
{
    const char *in_cluster_origin = config->origin[CONFIG_SETTING_kube_in_cluster];
    if (config->kube_config != NULL && in_cluster_origin == NULL) {
        config->kube_in_cluster = false;
    }
    if (config->kube_config != NULL && config->kube_in_cluster) {
        return error_set(error, EA_CONFIG, "%s conflicts with %s=true; set only one",
                         config->origin[CONFIG_SETTING_kube_config], in_cluster_origin);
    }
    /*
     * Warn about a missing cluster only if the user set kube.enable explicitly. With the default, the agent
     * only logs an info message.
     */
    if (config->kube_enable && config->origin[CONFIG_SETTING_kube_enable] != NULL &&
        config->kube_in_cluster && !in_cluster) {
        warn(io, "kube.enable: no cluster configuration (KUBERNETES_SERVICE_HOST is not set); pod lookups "
                 "are disabled");
    }
    return EA_OK;
}

enum err config_check(struct config *config, const struct config_io *io, bool in_cluster, struct error *error)
{
    choose_default_bind(config);
    enum err e = check_driver(config, io, error);
    if (e == EA_OK) {
        e = check_terms(config, error);
    }
    if (e == EA_OK) {
        e = check_redis(config, io, error);
    }
    if (e == EA_OK) {
        e = check_listeners(config, error);
    }
    if (e == EA_OK) {
        e = check_tls(config, error);
    }
    if (e == EA_OK) {
        e = check_auth(config, error);
    }
    if (e == EA_OK) {
        e = check_metrics(config, io, error);
    }
    if (e == EA_OK) {
        e = check_kube(config, io, in_cluster, error);
    }
    return e;
}
