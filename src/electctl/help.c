/* Generates the text of --help and `electctl help` from the tables of commands and options. */
#include "electctl/command.h"

#include <string.h>

#include "config/value.h"
#include "electctl/checkpoints/checkpoints.h"
#include "electctl/job_commands/jobs.h"

#define COLUMNS 80
#define INDENT  6

void help_write_wrapped(struct str text, struct buf *out)
{
    size_t column = COLUMNS;
    for (struct str word; str_split(&text, ' ', &word);) {
        if (column + 1 + word.n > COLUMNS) {
            buf_format(out, "\n%*s", INDENT - 1, "");
            column = INDENT - 1;
        }
        buf_format(out, " %.*s", STR_ARG(word));
        column += 1 + word.n;
    }
    buf_add_str(out, STR("\n"));
}

/* Appends a titled list of options. `omit` is the name of an option to leave out, or "". */
static void write_options(const char *title, const struct option *table, const char *omit, struct buf *out)
{
    if (table->value.key != NULL) {
        buf_format(out, "\n%s:\n", title);
    }
    for (const struct option *o = table; o->value.key != NULL; o++) {
        const struct config_row *row = &o->value;
        const char letter[] = {'-', o->letter, ',', ' ', '\0'};
        struct buf text = BUF_EMPTY;
        if (strcmp(row->key, omit) == 0) {
            continue;
        }
        buf_format(out, "  %s--%s%s%s", o->letter != '\0' ? letter : "", row->key,
                   o->argument != NULL ? " " : "", o->argument != NULL ? o->argument : "");
        if (row->variable != NULL) {
            buf_format(out, "  ($%s)", row->variable);
        }
        buf_add_str(&text, str_of(row->help));
        if (row->choices != NULL) {
            buf_add_str(&text, STR(": "));
            config_value_expected(row, &text);
        }
        if (row->fallback != NULL) {
            buf_format(&text, " (default: %s)", row->fallback);
        }
        help_write_wrapped(buf_str(&text), out);
        buf_fini(&text);
    }
}

/* Appends the commands of the group `first`, such as "elect". Returns false if there is no such group. */
static bool write_group(const char *first, struct buf *out)
{
    size_t before = out->n;
    for (const struct command *c = commands; c->name != NULL; c++) {
        if (command_is_in_group(c, first)) {
            buf_format(out, "  %s %s", c->name, c->arguments);
            help_write_wrapped(str_of(c->summary), out);
        }
    }
    return out->n > before;
}

static void write_overview(struct buf *out)
{
    buf_add_str(out, STR("Usage: electctl [OPTION...] COMMAND [ARGUMENT...]\n\n"
                         "Manage leader elections, and run commands on one host at a time.\n\nCommands:\n"));
    for (const struct command *c = commands; c->name != NULL; c++) {
        buf_format(out, "  %-20s %s\n", c->name, c->summary);
    }
    buf_add_str(out, STR("\nExamples:\n"
                         "  electctl run worker --restart -- ./worker\n"
                         "  electctl elect leader worker\n"
                         "  electctl help run\n"));
}

static const char statuses[] = "\nExit status:\n"
                               "  0  success\n"
                               "  1  not elected, no leader, or a check failed\n"
                               "  2  usage error or rejected credentials\n"
                               "  3  agent or store unavailable\n";

static const char run_statuses[] = "\nExit status: that of the command, or\n"
                                   "  0    skipped because the job has already succeeded\n"
                                   "  2    usage error\n"
                                   "  69   not started: agent or store unavailable, or store full\n"
                                   "  70   aborted: the supervisor process was killed\n"
                                   "  73   not started: held by another host, or the job is paused\n"
                                   "  75   aborted: lease lost, handover, or failed health check\n"
                                   "  76   not started: --attempts is used up\n"
                                   "  78   not started: credentials or configuration rejected\n"
                                   "  124  aborted: --timeout expired\n"
                                   "  126  command not executable\n"
                                   "  127  command not found\n";

static const char pause_statuses[] =
    "\nExit status: that of the command, 0 without one, or\n"
    "  2    usage error\n"
    "  69   not started: agent or store unavailable\n"
    "  73   not started: the work did not stop in time\n"
    "  75   work may have run during the pause\n"
    "  78   not started: unknown name, empty store, or credentials rejected\n"
    "  126  command not executable\n"
    "  127  command not found\n";

void help_write(const struct command *command, struct buf *out)
{
    bool is_run = command != NULL && command->run == command_run;
    bool is_pause = command != NULL && command->run == command_pause;
    if (command == NULL) {
        write_overview(out);
    } else {
        buf_format(out, "Usage: electctl %s %s\n\n%s.\n\nExample:\n  electctl %s %s\n", command->name,
                   command->arguments, command->summary, command->name, command->example);
        if (command->run == command_jobs) {
            jobs_write_help(out);
        } else if (command->run == command_checkpoints) {
            checkpoints_write_help(out);
        }
        write_options("Options", command->options, "", out);
        write_options("Store options", command_accepts_store(command) ? options_store : options_none, "",
                      out);
    }
    write_options("Global options", options_global, is_run || is_pause ? "output" : "", out);
    buf_format(out, "  --help, --version\n%s", is_run ? run_statuses : is_pause ? pause_statuses : statuses);
}

int command_help(const struct invocation *invocation)
{
    struct buf text = BUF_EMPTY;
    const struct command *command = NULL;
    int used = 0;
    if (invocation->n_args > 0 && (command = command_find(invocation->args, &used)) == NULL) {
        struct error error;
        if (invocation->n_args == 1 && write_group(invocation->args[0], &text)) {
            return command_print(&text, OUTCOME_SUCCESS);
        }
        (void)command_unknown(invocation->args, &error);
        return command_fail(&error);
    }
    help_write(command, &text);
    return command_print(&text, OUTCOME_SUCCESS);
}
