#include "electctl/destination/replica_shell.h"

#include "base/env.h"
#include "base/mem.h"
#include "base/postgres_url.h"
#include "config/store_url.h"
#include "electctl/destination/settings.h"

/* An alias follows the variable that overrides it. */
static const struct agent_variable {
    const char *name;
    const char *option;
    unsigned table;
    bool is_for_redis;
} variables[] = {
    {"EA_STORE", "store", OPTIONS_STORE, false},
    {"EA_STORE_URL", "store", OPTIONS_STORE, false},
    {"EA_KEY_PREFIX", "key-prefix", OPTIONS_STORE, false},
    {"EA_REDIS_PREFIX", "key-prefix", OPTIONS_STORE, false},
    {"EA_STORE_HOLDOFF", "store-holdoff", OPTIONS_STORE, false},
    {"EA_REDIS_MODE", "redis-mode", OPTIONS_STORE, true},
    {"EA_REDIS_KEY_LAYOUT", "redis-layout", OPTIONS_STORE, true},
    {"EA_REDIS_ALLOW_EVICTION", "redis-allow-eviction", OPTIONS_STORE, true},
    {"EA_REDIS_TLS_SERVER_NAME", "redis-server-name", OPTIONS_STORE, true},
    {"EA_REDIS_TLS_CA", "tls-ca", OPTIONS_GLOBAL, true},
    {"EA_REDIS_TLS_CERT", "tls-cert", OPTIONS_GLOBAL, true},
    {"EA_REDIS_TLS_KEY", "tls-key", OPTIONS_GLOBAL, true},
};

static struct str store_url(char *const *env)
{
    struct str url = str_trim(str_of(env_get(env, STR("EA_STORE"))));
    return url.n > 0 ? url : str_trim(str_of(env_get(env, STR("EA_STORE_URL"))));
}

static bool is_postgres(struct str url)
{
    return postgres_url_form(url, NULL) != POSTGRES_FORM_NONE;
}

bool replica_shell_has_store(char *const *env)
{
    struct str url = store_url(env);
    return url.n > 0 && !config_store_is_name(url);
}

enum err replica_shell_apply(struct invocation *invocation, char *const *env, struct error *error)
{
    bool is_redis = !is_postgres(store_url(env));
    enum err err = EA_OK;
    for (size_t i = 0; i < ARRAY_LENGTH(variables) && err == EA_OK; i++) {
        if (is_redis || !variables[i].is_for_redis) {
            err = option_inherit(&invocation->options[variables[i].table], variables[i].option,
                                 variables[i].name, env, error);
        }
    }
    return err;
}

/* Like store_url(), but also finds the store of an agent that is configured with EA_REDIS_URLS. */
static struct str agent_store_url(char *const *env)
{
    struct str url = store_url(env);
    return url.n > 0 ? url : str_of(env_get(env, STR("EA_REDIS_URLS")));
}

/* Returns true if the default key prefix reaches the elections that have `prefix` on the store at `url`. */
static bool is_default_prefix(struct str prefix, struct str url)
{
    /* The default prefix might find the tables in another schema too, but prefers any on the search path. */
    return prefix.n == 0 || str_eq(prefix, STR("ela")) ||
           (is_postgres(url) && str_eq(prefix, STR("election.ela")));
}

enum err replica_shell_check_prefix(const struct invocation *invocation, char *const *env,
                                    struct error *error)
{
    const char *name = str_of(env_get(env, STR("EA_KEY_PREFIX"))).n > 0 ? "EA_KEY_PREFIX" : "EA_REDIS_PREFIX";
    struct str url = agent_store_url(env);
    struct election_config config;
    if (settings_has_prefix(invocation) || is_default_prefix(str_of(env_get(env, str_of(name))), url)) {
        return EA_OK;
    }
    /* The command reports conflicting options itself. */
    if (settings_for_store(&config, invocation, &(struct error){0}) != EA_OK ||
        !str_eq(url, str_of(config.store))) {
        return EA_OK;
    }
    return error_set(error, EA_CONFIG,
                     "missing key prefix: %s is set for the same store, but does not apply to %s; set "
                     "ELECTCTL_KEY_PREFIX to its value, or to \"ela\" for the default prefix",
                     name, settings_store_name(invocation));
}
