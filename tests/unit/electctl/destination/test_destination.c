/* The choice between an agent and a store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/destination/destination.h"
#include "electctl/destination/settings.h"
#include "electctl/destination/variables.h"

#define WORDS_MAX 6

#define STORE   " ELECTCTL_STORE=redis://db"
#define HOST    " ELECTCTL_HOST=agent"
#define NO_HOST " ELECTCTL_HOST=none"
#define REPLICA " EA_STORE=redis://own EA_KEY_PREFIX=p"

struct command_line {
    char *text;
    char *env[WORDS_MAX + 1];
    struct invocation invocation;
};

/* `text` has the command's name, its options and the environment. Variables begin with a capital E. */
static void parse(struct command_line *line, const char *text)
{
    struct error error;
    char *args[WORDS_MAX + 1] = {NULL};
    char *rest = NULL;
    size_t n_args = 0;
    size_t n_env = 0;
    *line = (struct command_line){.text = mem_text(str_of(text))};
    for (char *word = strtok_r(line->text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        assert_true(n_args + n_env < WORDS_MAX);
        *(word[0] == 'E' ? &line->env[n_env++] : &args[n_args++]) = word;
    }
    int at = 0;
    const struct command *command = command_find(args, &at);
    struct invocation *invocation = &line->invocation;
    *invocation = (struct invocation){
        .command = command,
        .options = {option_new(command->options), option_new(options_global), option_new(options_store)}};
    struct option_target *targets[] = {&invocation->options[OPTIONS_COMMAND],
                                       &invocation->options[OPTIONS_GLOBAL],
                                       &invocation->options[OPTIONS_STORE]};
    for (; args[at] != NULL; at++) {
        assert_int_equal(option_read(targets, ARRAY_LENGTH(targets), args, &at, &error), EA_OK);
    }
    for (size_t k = 0; k < OPTIONS_COUNT; k++) {
        assert_int_equal(option_complete(&invocation->options[k], line->env, &error), EA_OK);
    }
    invocation->global = invocation->options[OPTIONS_GLOBAL].values;
}

static void free_line(struct command_line *line)
{
    for (size_t k = 0; k < OPTIONS_COUNT; k++) {
        option_free(&line->invocation.options[k]);
    }
    mem_free(line->text);
}

static void the_rule_the_options_and_the_variables_decide_the_destination(void **state)
{
    static const struct {
        const char *text;
        enum destination destination;
    } rows[] = {
        /* nothing is specified */
        {"watch", DESTINATION_DEFAULT_AGENT},
        {"run", DESTINATION_DEFAULT_AGENT},
        /* options */
        {"watch --store=redis://db", DESTINATION_STORE},
        {"jobs --redis=redis://db" HOST, DESTINATION_STORE},
        {"control status --store=redis://db", DESTINATION_STORE},
        {"jobs --store=redis://db --host=none", DESTINATION_STORE},
        {"jobs --store=redis://db --host=agent", DESTINATION_CONFLICT},
        {"run --store=redis://db --agent=agent", DESTINATION_CONFLICT},
        {"watch --host=localhost:8080" STORE, DESTINATION_AGENTS},
        {"run --host=agent" STORE, DESTINATION_AGENTS},
        {"run --agent=agent" STORE NO_HOST, DESTINATION_AGENTS},
        /* the store variable */
        {"run" STORE, DESTINATION_STORE},
        {"jobs" STORE, DESTINATION_STORE},
        {"elect info" STORE, DESTINATION_STORE},
        {"watch" STORE, DESTINATION_STORE},
        {"watch ELECTCTL_REDIS=redis://db", DESTINATION_STORE},
        {"elect leaders" STORE, DESTINATION_STORE},
        {"elect shards" STORE, DESTINATION_STORE},
        {"elect resign" STORE, DESTINATION_STORE},
        {"control status" STORE, DESTINATION_DEFAULT_AGENT},
        {"control set-status" STORE, DESTINATION_DEFAULT_AGENT},
        {"elect campaign" STORE, DESTINATION_DEFAULT_AGENT},
        /* both variables */
        {"run" STORE HOST, DESTINATION_STORE},
        {"jobs" STORE HOST, DESTINATION_AGENTS},
        {"watch" STORE " ELECTCTL_HOST=localhost:8080", DESTINATION_AGENTS},
        {"watch" STORE NO_HOST, DESTINATION_STORE},
        {"control status" STORE NO_HOST, DESTINATION_STORE},
        /* a replica's shell */
        {"jobs" REPLICA, DESTINATION_REPLICA_STORE},
        {"pause" REPLICA, DESTINATION_REPLICA_STORE},
        {"doctor" REPLICA, DESTINATION_REPLICA_STORE},
        {"watch EA_STORE=postgres://own", DESTINATION_REPLICA_STORE},
        {"jobs --host=none" REPLICA, DESTINATION_REPLICA_STORE},
        {"jobs --host=agent" REPLICA, DESTINATION_AGENTS},
        {"jobs" HOST REPLICA, DESTINATION_AGENTS},
        {"jobs --store=redis://db" REPLICA, DESTINATION_STORE},
        {"watch" REPLICA STORE, DESTINATION_STORE},
        {"run" REPLICA NO_HOST, DESTINATION_REPLICA_STORE},
        {"run" REPLICA HOST, DESTINATION_AGENTS},
        {"control status" REPLICA, DESTINATION_DEFAULT_AGENT},
        {"elect campaign" REPLICA, DESTINATION_DEFAULT_AGENT},
        /* a store that only an agent can serve */
        {"jobs EA_STORE=", DESTINATION_DEFAULT_AGENT},
        {"jobs EA_STORE=kubernetes", DESTINATION_DEFAULT_AGENT},
        {"jobs EA_STORE=embedded:/var/lib/x ELECTCTL_STORE=", DESTINATION_DEFAULT_AGENT},
        {"run EA_STORE=memory", DESTINATION_DEFAULT_AGENT},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct error error = ERROR_NONE;
        struct command_line line;
        parse(&line, rows[i].text);
        enum err err = destination_resolve(&line.invocation, line.env, &error);
        enum destination destination = line.invocation.destination;
        free_line(&line);
        if (err != EA_OK || destination != rows[i].destination) {
            fail_msg("%s: expected destination %d, got %d %s", rows[i].text, (int)rows[i].destination,
                     (int)destination, error.text);
        }
    }
}

static void the_settings_come_from_the_destination(void **state)
{
    static const struct {
        const char *text;
        const char *store; /* NULL for agents */
        const char *prefix;
    } rows[] = {
        {"jobs" REPLICA, "redis://own", "p"},
        {"run" NO_HOST REPLICA, "redis://own", "p"},
        {"jobs EA_STORE_URL=redis://own EA_REDIS_PREFIX=r" NO_HOST, "redis://own", "r"},
        {"jobs ELECTCTL_KEY_PREFIX=q" NO_HOST REPLICA, "redis://own", "q"},
        {"jobs" STORE REPLICA, "redis://db", "ela"},
        {"jobs" STORE HOST REPLICA, NULL, "ela"},
        {"run" STORE HOST, "redis://db", "ela"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct error error;
        struct election_config config;
        struct command_line line;
        parse(&line, rows[i].text);
        assert_int_equal(destination_resolve(&line.invocation, line.env, &error), EA_OK);
        assert_int_equal(settings_for_destination(&config, &line.invocation, NULL, &error), EA_OK);
        assert_true(str_eq(str_of(config.store), str_of(rows[i].store)));
        assert_int_equal(config.agent != NULL, rows[i].store == NULL);
        assert_string_equal(config.redis_prefix, rows[i].prefix);
        free_line(&line);
    }
}

enum { WARNINGS_BYTES = 512 };

static void capture_warnings(const char *text, char warnings[WARNINGS_BYTES])
{
    struct error error;
    struct command_line line;
    int captured = memfd_create("stderr", MFD_CLOEXEC);
    int original = dup(STDERR_FILENO);
    parse(&line, text);
    assert_int_equal(destination_resolve(&line.invocation, line.env, &error), EA_OK);
    assert_int_equal(dup2(captured, STDERR_FILENO), STDERR_FILENO);
    variables_warn(&line.invocation, line.env);
    assert_int_equal(dup2(original, STDERR_FILENO), STDERR_FILENO);
    assert_true(pread(captured, warnings, WARNINGS_BYTES - 1, 0) > 0);
    assert_int_equal(close(original), 0);
    assert_int_equal(close(captured), 0);
    free_line(&line);
}

static void another_programs_variable_gets_advice_that_suits_the_command(void **state)
{
    static const char *const rows[][2] = {
        {"run ELECTION_ENDPOINTS=agent", "set ELECTCTL_HOST\n"},
        {"run EA_REDIS_URLS=redis://own", "set " DESTINATION_STORE_VARIABLES "\n"},
        {"simulate EA_REDIS_URLS=redis://own", "set ELECTCTL_HOST\n"},
        {"control status" STORE REPLICA, "set ELECTCTL_HOST\n"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char warnings[WARNINGS_BYTES] = "";
        capture_warnings(rows[i][0], warnings);
        if (!str_ends(str_of(warnings), str_of(rows[i][1]))) {
            fail_msg("%s: %s", rows[i][0], warnings);
        }
    }
}

/* Each row has a command line and the start of its error, or NULL if it has none. */
static void expect_errors(const char *const rows[][2], size_t n_rows)
{
    for (size_t i = 0; i < n_rows; i++) {
        struct error error = ERROR_NONE;
        struct command_line line;
        parse(&line, rows[i][0]);
        enum err err = destination_resolve(&line.invocation, line.env, &error);
        free_line(&line);
        if (rows[i][1] == NULL ? err != EA_OK
                               : err != EA_CONFIG || !str_starts(str_of(error.text), str_of(rows[i][1]))) {
            fail_msg("%s: %s", rows[i][0], err == EA_OK ? "no error" : error.text);
        }
    }
}

#define SAME_REDIS    " EA_STORE=redis://db" STORE
#define SAME_POSTGRES " EA_STORE=postgres://db ELECTCTL_STORE=postgres://db"
#define NO_PREFIX     "missing key prefix: EA_KEY_PREFIX "

static void the_default_prefix_is_rejected_only_if_the_command_would_miss_the_agents_elections(void **state)
{
    static const char *const rows[][2] = {
        {"run EA_KEY_PREFIX=p" SAME_REDIS, NO_PREFIX},
        {"run EA_KEY_PREFIX=p EA_REDIS_PREFIX=ela" SAME_REDIS, NO_PREFIX},
        {"jobs --store=redis://own" REPLICA, NO_PREFIX},
        {"control status --store=redis://own" REPLICA, NO_PREFIX},
        {"doctor --host=agent --store=redis://own" REPLICA, NO_PREFIX},
        {"jobs EA_STORE_URL=redis://db EA_KEY_PREFIX=p ELECTCTL_REDIS=redis://db", NO_PREFIX},
        {"run EA_REDIS_URLS=redis://db EA_KEY_PREFIX= EA_REDIS_PREFIX=p" STORE,
         "missing key prefix: EA_REDIS_PREFIX "},
        /* the command has a prefix */
        {"run EA_KEY_PREFIX=p ELECTCTL_KEY_PREFIX=ela" SAME_REDIS, NULL},
        {"run EA_KEY_PREFIX=p --redis-prefix=q" SAME_REDIS, NULL},
        /* the default prefix */
        {"run EA_REDIS_PREFIX=" SAME_REDIS, NULL},
        {"run EA_KEY_PREFIX=ela EA_REDIS_PREFIX=r" SAME_REDIS, NULL},
        {"run EA_KEY_PREFIX=election.ela" SAME_REDIS, NO_PREFIX},
        {"run EA_KEY_PREFIX=election.ela" SAME_POSTGRES, NULL},
        {"run EA_KEY_PREFIX=staging.ela" SAME_POSTGRES, NO_PREFIX},
        {"run EA_KEY_PREFIX=election.p" SAME_POSTGRES, NO_PREFIX},
        /* another store, an agent, or conflicting options */
        {"run" REPLICA STORE, NULL},
        {"run EA_KEY_PREFIX=p" STORE, NULL},
        {"jobs EA_KEY_PREFIX=p" SAME_REDIS HOST, NULL},
        {"run EA_KEY_PREFIX=p ELECTCTL_REDIS=redis://other" SAME_REDIS, NULL},
    };
    expect_errors(rows, ARRAY_LENGTH(rows));
}

static void a_missing_or_ambiguous_destination_is_an_error(void **state)
{
    static const char *const rows[][2] = {
        {"jobs" NO_HOST,
         "the host is none, but electctl jobs requires a store or an agent; set ELECTCTL_STORE"},
        {"control status" NO_HOST REPLICA, "the host is none, but electctl control status requires a store"},
        {"simulate" NO_HOST STORE, "the host is none, but electctl simulate requires an agent; pass --host"},
        {"run" REPLICA, "electctl run does not use EA_STORE by default"},
        {"jobs ELECTCTL_HOST=" REPLICA, "ELECTCTL_HOST is empty"},
        {"jobs ELECTCTL_STORE=" REPLICA, "ELECTCTL_STORE is empty"},
        {"run ELECTCTL_REDIS=" NO_HOST REPLICA, "ELECTCTL_REDIS is empty"},
    };
    expect_errors(rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_rule_the_options_and_the_variables_decide_the_destination),
        cmocka_unit_test(the_settings_come_from_the_destination),
        cmocka_unit_test(another_programs_variable_gets_advice_that_suits_the_command),
        cmocka_unit_test(the_default_prefix_is_rejected_only_if_the_command_would_miss_the_agents_elections),
        cmocka_unit_test(a_missing_or_ambiguous_destination_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
