/* The choice between an agent and a store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/destination/replica_shell.h"
#include "electctl/destination/settings.h"

#define W(word) ((char[]){word})
#define STORE   W("ELECTCTL_STORE=redis://db")

enum port { UNCHECKED, OPEN, CLOSED };

static bool has_agent(const struct global_options *global)
{
    return mock_type(bool);
}

static struct invocation parse(char *const *command, char *const *option, char *const *env)
{
    struct error error;
    struct invocation invocation = {
        .command = command_find(command, &(int){0}),
        .options = {option_new(options_none), option_new(options_global), option_new(options_store)}};
    struct option_target *targets[] = {&invocation.options[OPTIONS_GLOBAL],
                                       &invocation.options[OPTIONS_STORE]};
    if (option[0] != NULL) {
        assert_int_equal(option_read(targets, ARRAY_LENGTH(targets), option, &(int){0}, &error), EA_OK);
    }
    for (size_t k = 0; k < OPTIONS_COUNT; k++) {
        assert_int_equal(option_complete(&invocation.options[k], env, &error), EA_OK);
    }
    invocation.global = invocation.options[OPTIONS_GLOBAL].values;
    return invocation;
}

static void free_options(struct invocation *invocation)
{
    for (size_t k = 0; k < OPTIONS_COUNT; k++) {
        option_free(&invocation->options[k]);
    }
}

static void store_is_used_only_without_a_host_and_an_agent(void **state)
{
    const struct {
        char *command[3];
        char *option[2];
        char *env[3];
        enum port port;
        bool is_store;
    } rows[] = {
        {{W("watch")}, {NULL}, {STORE}, CLOSED, true},
        {{W("watch")}, {NULL}, {STORE}, OPEN, false},
        {{W("watch")}, {NULL}, {W("ELECTCTL_REDIS=redis://db")}, CLOSED, true},
        {{W("watch")}, {NULL}, {NULL}, UNCHECKED, false},
        {{W("watch")}, {NULL}, {STORE, W("ELECTCTL_HOST=localhost:8080")}, UNCHECKED, false},
        {{W("watch")}, {NULL}, {STORE, W("ELECTCTL_HOST=none")}, UNCHECKED, true},
        {{W("watch")}, {W("--host=localhost:8080")}, {STORE}, UNCHECKED, false},
        {{W("watch")}, {W("--store=redis://db")}, {NULL}, UNCHECKED, true},
        {{W("elect"), W("leaders")}, {NULL}, {STORE}, CLOSED, true},
        {{W("elect"), W("shards")}, {NULL}, {STORE}, CLOSED, true},
        {{W("elect"), W("resign")}, {NULL}, {STORE}, CLOSED, true},
        {{W("control"), W("status")}, {NULL}, {STORE}, UNCHECKED, false},
        {{W("control"), W("status")}, {NULL}, {STORE, W("ELECTCTL_HOST=none")}, UNCHECKED, true},
        {{W("control"), W("set-status")}, {NULL}, {STORE}, UNCHECKED, false},
        {{W("elect"), W("info")}, {NULL}, {STORE}, UNCHECKED, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct invocation invocation = parse(rows[i].command, rows[i].option, rows[i].env);
        if (rows[i].port != UNCHECKED) {
            will_return(has_agent, rows[i].port == OPEN);
        }
        target_fall_back(&invocation, has_agent);
        assert_int_equal(target_is_store(&invocation), rows[i].is_store);
        free_options(&invocation);
    }
}

static void only_run_prefers_the_store_variable_to_the_host_variable(void **state)
{
    char *const env[] = {STORE, W("ELECTCTL_HOST=agent"), NULL};
    const struct {
        char *command[2];
        char *option[2];
        bool is_store;
    } rows[] = {
        {{W("run")}, {NULL}, true},
        {{W("run")}, {W("--host=agent")}, false},
        {{W("jobs")}, {NULL}, false},
        {{W("jobs")}, {W("--store=redis://db")}, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct error error;
        struct election_config config;
        struct invocation invocation = parse(rows[i].command, rows[i].option, env);
        assert_int_equal(target_select(&config, &invocation, NULL, &error), EA_OK);
        assert_int_equal(config.store != NULL, rows[i].is_store);
        free_options(&invocation);
    }
}

#define AGENT_STORE W("EA_STORE=redis://own"), W("EA_KEY_PREFIX=p")

static void the_agents_store_is_used_only_without_another_destination(void **state)
{
    const struct {
        char *command[3];
        char *option[2];
        char *env[4];
        enum port port;
        const char *prefix; /* NULL if the agent's variables are not used */
    } rows[] = {
        {{W("jobs")}, {NULL}, {AGENT_STORE}, CLOSED, "p"},
        {{W("watch")}, {NULL}, {AGENT_STORE}, CLOSED, "p"},
        {{W("jobs")}, {NULL}, {AGENT_STORE}, OPEN, NULL},
        {{W("jobs")}, {NULL}, {W("EA_STORE_URL=redis://own"), W("EA_REDIS_PREFIX=r")}, CLOSED, "r"},
        {{W("jobs")}, {NULL}, {AGENT_STORE, W("ELECTCTL_KEY_PREFIX=q")}, CLOSED, "q"},
        {{W("jobs")}, {W("--host=none")}, {AGENT_STORE}, UNCHECKED, "p"},
        {{W("jobs")}, {W("--host=agent")}, {AGENT_STORE}, UNCHECKED, NULL},
        {{W("jobs")}, {W("--store=redis://db")}, {AGENT_STORE}, UNCHECKED, NULL},
        {{W("watch")}, {NULL}, {AGENT_STORE, STORE}, UNCHECKED, NULL},
        {{W("jobs")}, {NULL}, {AGENT_STORE, W("ELECTCTL_REDIS=")}, UNCHECKED, NULL},
        {{W("jobs")}, {NULL}, {AGENT_STORE, W("ELECTCTL_HOST=")}, UNCHECKED, NULL},
        {{W("jobs")}, {NULL}, {W("EA_STORE=kubernetes")}, UNCHECKED, NULL},
        {{W("jobs")}, {NULL}, {NULL}, UNCHECKED, NULL},
        {{W("run")}, {NULL}, {AGENT_STORE}, UNCHECKED, NULL},
        {{W("control"), W("status")}, {NULL}, {AGENT_STORE}, UNCHECKED, NULL},
        {{W("elect"), W("campaign")}, {NULL}, {AGENT_STORE}, UNCHECKED, NULL},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct error error;
        struct election_config config;
        struct invocation invocation = parse(rows[i].command, rows[i].option, rows[i].env);
        if (rows[i].port != UNCHECKED) {
            will_return(has_agent, rows[i].port == OPEN);
        }
        assert_int_equal(replica_shell_apply(&invocation, rows[i].env, has_agent, &error), EA_OK);
        assert_int_equal(target_select(&config, &invocation, NULL, &error), EA_OK);
        assert_int_equal(str_eq(str_of(config.store), STR("redis://own")), rows[i].prefix != NULL);
        assert_string_equal(config.redis_prefix, rows[i].prefix != NULL ? rows[i].prefix : "ela");
        free_options(&invocation);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_agents_store_is_used_only_without_another_destination),
        cmocka_unit_test(store_is_used_only_without_a_host_and_an_agent),
        cmocka_unit_test(only_run_prefers_the_store_variable_to_the_host_variable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
