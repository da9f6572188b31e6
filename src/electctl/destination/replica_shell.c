#include "electctl/destination/replica_shell.h"

#include "base/env.h"
#include "base/mem.h"
#include "base/postgres_url.h"
#include "config/store_url.h"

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
