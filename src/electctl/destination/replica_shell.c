#include "electctl/destination/replica_shell.h"

#include "base/env.h"
#include "base/mem.h"
#include "base/postgres_url.h"
#include "config/store_url.h"
#include "electctl/destination/settings.h"
#include "electctl/request.h"

#define PROBE_TIMEOUT_MS 10000 /* as for any request, so that a slow agent remains the destination */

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

bool replica_shell_has_agent(const struct global_options *global)
{
    struct request_client agent;
    struct ctl_response response = {.json = NULL};
    struct error error;
    struct str host = str_of(global->host);
    /* Invalid credentials do not matter to a store. Without them, an agent still responds, if only with an error. */
    if (request_open(&agent, global, host, PROBE_TIMEOUT_MS, &error) != EA_OK &&
        request_open(&agent, &(struct global_options){0}, host, PROBE_TIMEOUT_MS, &error) != EA_OK) {
        return true; /* The command fails in the same way, and reports it. */
    }
    /* An application can have this path too, so only the agent's own fields and error codes count. */
    request_send(&agent, "GET", STR("/status"), STR(""), &response);
    bool is_agent = response.result == EA_OK
                        ? response_text(&response, "state")[0] != '\0' &&
                              strcmp(response_text(&response, "mode"), "normal") == 0
                        : response.status != 404 &&
                              strcmp(response_text(&response, "code"), err_name(response.result)) == 0;
    response_fini(&response);
    request_close(&agent);
    return is_agent;
}

/* An empty variable counts too: the script that set it meant another destination. */
static bool has_destination(const struct invocation *invocation, char *const *env)
{
    const char *host = env_get(env, STR("ELECTCTL_HOST"));
    return target_has_host(invocation) || target_is_store(invocation) || (host != NULL && host[0] == '\0') ||
           env_get(env, STR("ELECTCTL_STORE")) != NULL || env_get(env, STR("ELECTCTL_REDIS")) != NULL;
}

/* Scripts and health checks rely on the failure of `run` and `control` while the agent is down. */
static bool may_fall_back(const struct command *command)
{
    return command->store && command->run != command_run && !command_is_in_group(command, "control");
}

enum err replica_shell_apply(struct invocation *invocation, char *const *env,
                             bool (*has_agent)(const struct global_options *global), struct error *error)
{
    struct str url = str_trim(str_of(env_get(env, STR("EA_STORE"))));
    url = url.n > 0 ? url : str_trim(str_of(env_get(env, STR("EA_STORE_URL"))));
    if (url.n == 0 || config_store_is_name(url) || !may_fall_back(invocation->command) ||
        has_destination(invocation, env) ||
        (strcmp(invocation->global->host, TARGET_NO_HOST) != 0 && has_agent(invocation->global))) {
        return EA_OK;
    }
    bool is_redis = postgres_url_form(url, NULL) == POSTGRES_FORM_NONE;
    enum err err = EA_OK;
    invocation->uses_agent_variables = invocation->is_default_agent_absent = true;
    for (size_t i = 0; i < ARRAY_LENGTH(variables) && err == EA_OK; i++) {
        if (is_redis || !variables[i].is_for_redis) {
            err = option_inherit(&invocation->options[variables[i].table], variables[i].option,
                                 variables[i].name, env, error);
        }
    }
    return err;
}
