/*
 * The commands of electctl and the arguments that they receive. Commands run on the main thread.
 * command_main() owns the invocation and all parsed options.
 *
 * commands.def has one row per command, which drives lookup, --help and suggestions. Each command defines a
 * table of its options next to its handler. The parser fills the command's own struct from that table:
 *
 *     struct campaign_options { int64_t term_us; };
 *     const struct option options_campaign[] = {
 *         OPTION(DURATION, struct campaign_options, term_us, 't', "term", "TIME", "10s", "Lease duration"),
 *         OPTION_END(struct campaign_options)};
 *     int command_campaign(const struct invocation *invocation)
 *     {
 *         const struct campaign_options *options = invocation->command_options;
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"
#include "config/option.h"

/*
 * Exit statuses of all commands except `run` and `pause`. OUTCOME_NEGATIVE means not elected, no leader, or a failed
 * check.
 */
enum outcome {
    OUTCOME_SUCCESS = 0,
    OUTCOME_NEGATIVE = 1,
    OUTCOME_USAGE_ERROR = 2,
    OUTCOME_UNAVAILABLE = 3,
    OUTCOME_WORK_MAY_RUN = 75
};

enum output { OUTPUT_TEXT, OUTPUT_JSON };

/* The options that all commands accept. */
struct global_options {
    char *host; /* agent addresses, separated by commas */
    char *kind;
    enum output output;
    char *tls_ca; /* CA file for TLS connections */
    char *tls_cert;
    char *tls_key;
    char *bearer;
};

/* How a command treats a store in a variable. Under every rule, an option overrides a variable. */
enum destination_rule {
    RULE_NO_DESTINATION, /* needs neither an agent nor a store */
    RULE_AGENT_ONLY,     /* cannot use a store */
    /* Prefers the default agent even while it is down, because health checks must then fail. */
    RULE_AGENT_FIRST,
    RULE_STORE_FIRST, /* prefers the store to the default agent */
    /* Prefers ELECTCTL_STORE even to ELECTCTL_HOST, so that setting the latter cannot move a job to another store. */
    RULE_STORE_OVER_HOST
};

/* Where a command sends its requests. destination_resolve() decides that once, before the command runs. */
enum destination {
    DESTINATION_UNUSED,        /* the command needs none */
    DESTINATION_MISSING,       /* the host is "none", and there is no store that the command can use */
    DESTINATION_DEFAULT_AGENT, /* localhost:8080 */
    DESTINATION_AGENTS,        /* the agents that the user has specified */
    DESTINATION_STORE,         /* the store that the user has specified */
    DESTINATION_REPLICA_STORE, /* the store in the agent's variables (destination/replica_shell.h) */
    DESTINATION_CONFLICT       /* options specify both agents and a store, which only `doctor` accepts */
};

enum { OPTIONS_COMMAND, OPTIONS_GLOBAL, OPTIONS_STORE, OPTIONS_COUNT };

struct invocation {
    struct option_target options[OPTIONS_COUNT];
    const struct command *command;
    const struct global_options *global;
    const void *command_options; /* the struct that the command's option table fills */
    char **args;                 /* positional arguments after the command's name; ends with NULL */
    int n_args;
    char **after_dashes; /* the part of `args` that followed "--", or NULL */
    enum destination destination;
};

struct command {
    const char *name;                                /* one word, or two as in "elect leader" */
    int (*run)(const struct invocation *invocation); /* returns the exit status */
    const struct option *options;
    enum destination_rule rule;
    int min_args;
    int max_args; /* maximum number of positional arguments; -1 if unlimited */
    const char *arguments;
    const char *summary;
    const char *example;
};

extern const struct command commands[]; /* ends with an entry whose name is NULL */
extern const struct option options_global[];
extern const struct option options_store[];

/* Whether the command accepts the store options. */
bool command_accepts_store(const struct command *command);

/* Whether a store in a variable takes precedence over the default agent. */
bool command_prefers_store(const struct command *command);

/* Whether the command has a two-word name that starts with `group`, such as "elect". */
bool command_is_in_group(const struct command *command, const char *group);

/* Returns the command that `args` begins with, or NULL. *used receives the number of words in its name. */
const struct command *command_find(char *const *args, int *used);

/* Sets an EA_CONFIG error for an unknown command, with a suggestion if one is similar. */
enum err command_unknown(char *const *args, struct error *error);

/* For a command that lists all kinds by default: returns the value of --kind, or NULL for all kinds. */
const char *command_selected_kind(const struct invocation *invocation);

/* Parses the command line, runs the command and returns the exit status. */
int command_main(int argc, char **argv, char **env);

/* Prints the error to standard error, and returns the exit status for it. */
int command_fail(const struct error *error);

/*
 * Writes `text` to standard output, frees it, and returns `code` unchanged. command_main() checks for write
 * errors later.
 */
int command_print(struct buf *text, int code);

/* Appends the help for `command`, or the overview of all commands if it is NULL. */
void help_write(const struct command *command, struct buf *out);
/* Ends the current line, and appends an indented paragraph. */
void help_write_wrapped(struct str text, struct buf *out);

#define C(name, function, options, rule, min_args, max_args, arguments, summary, example) \
    extern const struct option options_##options[];                                       \
    int command_##function(const struct invocation *invocation);
#include "electctl/commands.def"
#undef C
