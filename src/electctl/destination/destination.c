#include "electctl/destination/destination.h"

#include "base/env.h"
#include "base/mem.h"
#include "electctl/destination/replica_shell.h"
#include "electctl/destination/settings.h"

static bool is_host_none(const struct invocation *invocation)
{
    return strcmp(invocation->global->host, DESTINATION_NO_HOST) == 0;
}

/* Returns OPTION_DEFAULT if the user has specified no agents. */
static enum option_source host_source(const struct invocation *invocation)
{
    if (option_source(&invocation->options[OPTIONS_COMMAND], "agent") == OPTION_ARGUMENT) {
        return OPTION_ARGUMENT; /* an alias that only `run` has */
    }
    return is_host_none(invocation) ? OPTION_DEFAULT
                                    : option_source(&invocation->options[OPTIONS_GLOBAL], "host");
}

static enum destination choose(const struct invocation *invocation, char *const *env)
{
    enum destination_rule rule = invocation->command->rule;
    enum option_source host = host_source(invocation);
    enum option_source store =
        command_accepts_store(invocation->command) ? settings_store_source(invocation) : OPTION_DEFAULT;
    bool prefers_store = command_prefers_store(invocation->command);
    if (store == OPTION_ARGUMENT) {
        return host == OPTION_ARGUMENT ? DESTINATION_CONFLICT : DESTINATION_STORE;
    }
    if (store == OPTION_VARIABLE && host == OPTION_VARIABLE && rule == RULE_STORE_OVER_HOST) {
        return DESTINATION_STORE;
    }
    if (host != OPTION_DEFAULT) {
        return DESTINATION_AGENTS;
    }
    if (store == OPTION_VARIABLE && (prefers_store || is_host_none(invocation))) {
        return DESTINATION_STORE;
    }
    if (prefers_store && replica_shell_has_store(env)) {
        return DESTINATION_REPLICA_STORE;
    }
    return is_host_none(invocation) ? DESTINATION_MISSING : DESTINATION_DEFAULT_AGENT;
}

/* Fails if the user may have meant another destination than EA_STORE. */
static enum err check_replica_store(const struct invocation *invocation, char *const *env,
                                    struct error *error)
{
    static const char *const names[] = {"ELECTCTL_HOST", "ELECTCTL_STORE", "ELECTCTL_REDIS"};
    for (size_t i = 0; i < ARRAY_LENGTH(names); i++) {
        const char *value = env_get(env, str_of(names[i]));
        if (value != NULL && value[0] == '\0') {
            return error_set(error, EA_CONFIG, "%s is empty; set it, or unset it to use EA_STORE", names[i]);
        }
    }
    /* Only agents enforce standby, so the command would start at a passive site too. */
    if (invocation->command->run == command_run && !is_host_none(invocation)) {
        return error_set(error, EA_CONFIG,
                         "electctl run does not use EA_STORE by default, because that would bypass a standby "
                         "agent; pass --host %s to use this host's agent, or --host none to use EA_STORE",
                         invocation->global->host);
    }
    return EA_OK;
}

enum err destination_resolve(struct invocation *invocation, char *const *env, struct error *error)
{
    invocation->destination = choose(invocation, env);
    if (invocation->destination == DESTINATION_MISSING) {
        return error_set(error, EA_CONFIG, "the host is none, but electctl %s requires %s",
                         invocation->command->name,
                         command_accepts_store(invocation->command)
                             ? "a store or an agent; set " DESTINATION_STORE_VARIABLES
                             : "an agent; pass --host");
    }
    if (invocation->destination == DESTINATION_REPLICA_STORE) {
        enum err err = check_replica_store(invocation, env, error);
        return err == EA_OK ? replica_shell_apply(invocation, env, error) : err;
    }
    return destination_is_store(invocation->destination) ? replica_shell_check_prefix(invocation, env, error)
                                                         : EA_OK;
}

bool destination_is_store(enum destination destination)
{
    return destination == DESTINATION_STORE || destination == DESTINATION_REPLICA_STORE ||
           destination == DESTINATION_CONFLICT;
}

bool destination_has_host(const struct invocation *invocation)
{
    return host_source(invocation) != OPTION_DEFAULT;
}
