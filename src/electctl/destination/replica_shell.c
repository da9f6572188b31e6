#include "electctl/destination/replica_shell.h"

#include "base/env.h"
#include "base/mem.h"
#include "base/postgres_url.h"
#include "config/store_url.h"
#include "electctl/destination/destination.h"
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

bool replica_shell_has_store(char *const *env)
{
    struct str url = store_url(env);
    return url.n > 0 && !config_store_is_name(url);
}

enum err replica_shell_apply(struct invocation *invocation, char *const *env, struct error *error)
{
    bool is_redis = postgres_url_form(store_url(env), NULL) == POSTGRES_FORM_NONE;
    enum err err = EA_OK;
    for (size_t i = 0; i < ARRAY_LENGTH(variables) && err == EA_OK; i++) {
        if (is_redis || !variables[i].is_for_redis) {
            err = option_inherit(&invocation->options[variables[i].table], variables[i].option,
                                 variables[i].name, env, error);
        }
    }
    return err;
}

static struct str prefix_variable(char *const *env)
{
    return str_of(env_get(env, STR("EA_KEY_PREFIX"))).n > 0 ? STR("EA_KEY_PREFIX") : STR("EA_REDIS_PREFIX");
}

const char *replica_shell_advice(const struct invocation *invocation, char *const *env)
{
    bool needs_prefix = str_of(env_get(env, prefix_variable(env))).n > 0 && !settings_has_prefix(invocation);
    bool is_redis = postgres_url_form(store_url(env), NULL) == POSTGRES_FORM_NONE;
    if (is_redis && str_of(env_get(env, STR("EA_REDIS_MODE"))).n > 0) {
        return needs_prefix ? "ELECTCTL_STORE, ELECTCTL_KEY_PREFIX and ELECTCTL_REDIS_MODE"
                            : "ELECTCTL_STORE and ELECTCTL_REDIS_MODE";
    }
    return needs_prefix ? "ELECTCTL_STORE and ELECTCTL_KEY_PREFIX" : "ELECTCTL_STORE";
}

bool replica_shell_ignores_prefix(const struct invocation *invocation, char *const *env, struct str name)
{
    struct election_config config;
    struct str prefix = str_of(env_get(env, prefix_variable(env)));
    struct str url = store_url(env).n > 0 ? store_url(env) : str_of(env_get(env, STR("EA_REDIS_URLS")));
    /* On PostgreSQL, the default prefix also finds its tables in another schema. */
    bool is_default = prefix.n == 0 || str_eq(prefix, STR("ela")) ||
                      (postgres_url_form(url, NULL) != POSTGRES_FORM_NONE && str_ends(prefix, STR(".ela")));
    return str_eq(name, prefix_variable(env)) && !is_default &&
           destination_is_store(invocation->destination) && !settings_has_prefix(invocation) &&
           settings_for_store(&config, invocation, &(struct error){0}) == EA_OK &&
           str_eq(url, str_of(config.store));
}
