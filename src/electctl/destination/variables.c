#include "electctl/destination/variables.h"

#include <stdio.h>

#include "base/mem.h"
#include "config/store_url.h"
#include "config/suggest.h"
#include "electctl/destination/destination.h"

#define SHOWN_BYTES 80
#define TYPOS_MAX   2

/* The variables that select a destination in the agent and the client libraries, and one that resembles them. */
static const char *const equivalents[][2] = {
    {"EA_STORE", "ELECTCTL_HOST"}, /* only for the commands that prefer an agent */
    {"EA_REDIS_URLS", DESTINATION_STORE_VARIABLES},
    {"ELECTION_STORE", DESTINATION_STORE_VARIABLES},
    {"ELECTION_ENDPOINTS", "ELECTCTL_HOST"},
};

/* Returns the variable of electctl that equals `name` or differs from it by a typo, or NULL. */
static const char *closest_variable(struct str name)
{
    const struct option *const tables[] = {options_global, options_store};
    const char *closest = NULL;
    unsigned shortest = TYPOS_MAX + 1;
    for (size_t i = 0; i < ARRAY_LENGTH(tables); i++) {
        for (const struct option *option = tables[i]; option->value.key != NULL; option++) {
            const char *variable = option->value.variable;
            unsigned distance =
                variable != NULL ? edit_distance(name, str_of(variable), TYPOS_MAX) : shortest;
            if (distance < shortest) {
                shortest = distance;
                closest = variable;
            }
        }
    }
    return closest;
}

/* Returns what to set instead of a variable that belongs to another program, or NULL. */
static const char *advice_for(const struct command *command, struct str name, struct str value)
{
    /* Only an agent can serve a store that has a name instead of a URL, such as "embedded". */
    for (size_t i = 0; i < ARRAY_LENGTH(equivalents) && value.n > 0; i++) {
        if (str_eq(name, str_of(equivalents[i][0])) && !config_store_is_name(value)) {
            return command_prefers_store(command) ? equivalents[i][1] : "ELECTCTL_HOST";
        }
    }
    return NULL;
}

/*
 * Appends the reason why a variable has no effect, or nothing. If a destination is selected, only typos are
 * reported, because other variables can be meant for a calling script or for the command of `run`.
 */
static void describe(const struct invocation *invocation, struct str name, struct str value, struct buf *out)
{
    const char *closest = closest_variable(name);
    const char *advice = advice_for(invocation->command, name, value);
    bool is_store = str_eq(name, STR("ELECTCTL_STORE")) || str_eq(name, STR("ELECTCTL_REDIS"));
    if (closest != NULL && !str_eq(name, str_of(closest))) {
        buf_format(out, "unknown variable; did you mean %s?", closest);
    } else if (invocation->destination != DESTINATION_DEFAULT_AGENT) {
        return;
    } else if (value.n == 0 && (is_store || str_eq(name, STR("ELECTCTL_HOST")))) {
        buf_format(out, "it is empty");
    } else if (is_store && command_accepts_store(invocation->command)) {
        buf_format(
            out, "to run electctl %s on the store, set ELECTCTL_HOST=" DESTINATION_NO_HOST " or pass --store",
            invocation->command->name);
    } else if (is_store) {
        buf_format(out, "electctl %s requires an agent; set ELECTCTL_HOST", invocation->command->name);
    } else if (advice != NULL) {
        buf_format(out, "to select another destination, set %s", advice);
    } else if (closest == NULL && str_starts(name, STR("ELECTCTL_"))) {
        buf_format(out, "unknown variable; set ELECTCTL_STORE or ELECTCTL_HOST");
    }
}

void variables_warn(const struct invocation *invocation, char *const *env)
{
    bool falls_back = invocation->destination == DESTINATION_DEFAULT_AGENT;
    for (char *const *entry = env; entry != NULL && *entry != NULL; entry++) {
        struct str name;
        struct str value = str_of(option_split(*entry, &name));
        struct buf reason = BUF_EMPTY;
        describe(invocation, name, value, &reason);
        if (reason.n > 0) {
            char shown[SHOWN_BYTES];
            (void)str_escape(name, shown, sizeof shown);
            (void)fprintf(stderr, "electctl: warning: ignoring %s%s%s: %.*s\n", shown,
                          falls_back ? " and using the agent at " : "",
                          falls_back ? invocation->global->host : "", STR_ARG(buf_str(&reason)));
        }
        buf_fini(&reason);
    }
}
