/* electctl checkpoints: its arguments, and the list. */
#include "electctl/checkpoints/checkpoints.h"

#include "base/mem.h"
#include "core/names.h"
#include "electctl/checkpoints/list.h"

const struct option options_checkpoints[] = {
    OPTION(TEXT, struct checkpoints_options, expected, 0, "if", "OLD", NULL,
           "With set, fail unless the checkpoint has this value"),
    OPTION(DURATION, struct checkpoints_options, drain_us, 0, "drain", "TIME", "1m",
           "Time for a leader to stop its work", .low = CONFIG_MS_US, .high = CONFIG_HOUR_US),
    OPTION(DURATION, struct checkpoints_options, term_us, 't', "term", "TIME", NULL,
           "Duration of the lease under which a value is written (default: 15s for import, and 1s to 5s for "
           "set, which doubles it if the lease expires too early)",
           .low = CONFIG_SECOND_US, .high = 60 * CONFIG_SECOND_US),
    OPTION(BOOL, struct checkpoints_options, replaces, 0, "replace", NULL, NULL,
           "With import, replace values and options that differ"),
    OPTION_END(struct checkpoints_options)};

/* The bits of option_target.given, in the order of options_checkpoints. */
enum { GIVEN_IF = 1, GIVEN_DRAIN = 2, GIVEN_TERM = 4, GIVEN_REPLACE = 8 };

/* A table is still useful to its reader. A file must not pass for a backup, even if a script ignores the status. */
static enum outcome report_partial(const struct invocation *invocation, json_t *rows)
{
    const struct str message = STR("incomplete list: the token does not cover all elections; use one that "
                                   "does, or select those that it covers with --kind or a name");
    if (invocation->global->output == OUTPUT_JSON) {
        (void)output_error(EA_DENIED, message, OUTPUT_JSON);
    } else {
        checkpoints_print(rows, invocation->global->output, false);
        (void)fflush(stdout);
    }
    return output_error(EA_DENIED, message, OUTPUT_TEXT);
}

static int list(const struct invocation *invocation)
{
    bool has_verb = invocation->n_args > 0 && strcmp(invocation->args[0], "list") == 0;
    const char *name = invocation->args[has_verb];
    enum output output = invocation->global->output;
    enum outcome outcome = OUTCOME_SUCCESS;
    struct ctl_session session;
    json_t *rows =
        checkpoints_open(&session, invocation, DIRECT_READ_ALL, command_selected_kind(invocation), name);
    if (rows == NULL) {
        outcome = output_failure(&session.response, output);
        if (output == OUTPUT_JSON) { /* The standard output of an export is usually redirected. */
            (void)output_failure(&session.response, OUTPUT_TEXT);
        }
    } else if (json_array_size(rows) == 0 && name != NULL) {
        outcome = checkpoints_fail(invocation, EA_NOT_FOUND,
                                   "no election, job or shard group named \"%s\" has a checkpoint", name);
    } else if (name == NULL && checkpoints_are_partial(&session)) {
        outcome = report_partial(invocation, rows);
    } else {
        checkpoints_print(rows, output, false);
    }
    json_decref(rows);
    return session_close(&session, outcome);
}

static const struct checkpoints_subcommand {
    const char *name;
    const char *usage;
    const char *help;
    int (*run)(const struct invocation *invocation);
    int min_args; /* after the subcommand's name */
    int max_args;
    uint64_t allowed;
} subcommands[] = {
    {"list", "[NAME]",
     "List the checkpoints of an election, job or shard group, or all, in every kind unless --kind is given. "
     "With -o json, export them with the elections' options.",
     list, 0, 1, 0},
    {"set", "ELECTION VALUE [--if OLD] [--drain TIME] [--term TIME]",
     "Stop the leader's work, store the value, and print the previous one. The work then resumes.",
     checkpoints_set, 2, 2, GIVEN_IF | GIVEN_DRAIN | GIVEN_TERM},
    {"delete", "NAME",
     "Delete and print the checkpoints that list shows for NAME in one kind. Fails while the election has a "
     "leader, or the group has members.",
     checkpoints_delete, 1, 1, 0},
    {"import", "FILE [--replace] [--drain TIME] [--term TIME]",
     "Store an export from FILE, or from standard input if FILE is -. Leaders are stopped as with set. An "
     "interrupted import can be repeated.",
     checkpoints_import, 1, 1, GIVEN_REPLACE | GIVEN_DRAIN | GIVEN_TERM},
};

void checkpoints_write_help(struct buf *out)
{
    buf_add_str(out, STR("\nSubcommands:\n"));
    for (size_t i = 0; i < ARRAY_LENGTH(subcommands); i++) {
        buf_format(out, "  %s %s", subcommands[i].name, subcommands[i].usage);
        help_write_wrapped(str_of(subcommands[i].help), out);
    }
}

static const struct checkpoints_subcommand *find_subcommand(const struct invocation *invocation)
{
    for (size_t i = 0; invocation->n_args > 0 && i < ARRAY_LENGTH(subcommands); i++) {
        if (strcmp(invocation->args[0], subcommands[i].name) == 0) {
            return &subcommands[i];
        }
    }
    return NULL;
}

int command_checkpoints(const struct invocation *invocation)
{
    const struct checkpoints_subcommand *named = find_subcommand(invocation);
    const struct checkpoints_subcommand *subcommand = named != NULL ? named : &subcommands[0];
    int n_args = invocation->n_args - (named != NULL);
    const char *name = invocation->args[named != NULL];
    const char *kind = subcommand->run == list ? command_selected_kind(invocation) : invocation->global->kind;
    struct error error = ERROR_NONE;
    if (n_args < subcommand->min_args || n_args > subcommand->max_args ||
        (invocation->options[OPTIONS_COMMAND].given & ~subcommand->allowed) != 0) {
        (void)error_set(&error, EA_CONFIG, "usage: electctl checkpoints %s %s",
                        named != NULL ? named->name : "[list|set|delete|import]",
                        named != NULL ? named->usage : "[NAME]");
    } else if (subcommand->run == checkpoints_import) {
        if (option_source(&invocation->options[OPTIONS_GLOBAL], "kind") != OPTION_DEFAULT) {
            (void)error_set(&error, EA_CONFIG,
                            "--kind: not supported by import, because each entry has a kind");
        }
    } else if ((kind == NULL || name_check_kind(str_of(kind), &error) == EA_OK) && name != NULL) {
        (void)name_check("name", str_of(name), &error);
    }
    return error.code != EA_OK ? command_fail(&error) : subcommand->run(invocation);
}
