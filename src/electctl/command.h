/*
 * The commands of electctl, and what each is called with.
 *
 * commands.def has a row for each: from it follow what is looked up, --help and "did you mean". A command's options are a
 * table beside its function, read into a struct of its own; those that all commands have are in struct invocation.
 *
 *     struct campaign { int64_t term_us; };
 *     const struct option options_campaign[] = {
 *         OPTION(DURATION, struct campaign, term_us, 't', "term", "TIME", "10s", "how long it leads", .low = ..., .high = ...),
 *         OPTION_END(struct campaign)};
 *     int command_campaign(const struct invocation *call)
 *     {
 *         const struct campaign *campaign = call->command_options;
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"
#include "config/option.h"

/* Exit codes; `run` ends with that of its command instead. */
enum outcome { OUTCOME_SUCCESS = 0, OUTCOME_NEGATIVE = 1, OUTCOME_USAGE_ERROR = 2, OUTCOME_UNAVAILABLE = 3 };

enum output { OUTPUT_TEXT, OUTPUT_JSON };

/* Options of all commands. */
struct global_options {
    char *host; /* host:port of an agent, which answers HTTP and gRPC there */
    char *kind;
    enum output output;
    char *tls_ca; /* of agents at https:// addresses */
    char *tls_cert;
    char *tls_key;
    char *bearer; /* a token that is shown to agents */
};

enum { OPTIONS_COMMAND, OPTIONS_GLOBAL, OPTIONS_STORE, OPTIONS_COUNT };

struct invocation {
    struct option_target options[OPTIONS_COUNT];
    const struct command *command;
    const struct global_options *global;
    const void *command_options; /* the struct of the command's own options */
    char **args;                 /* behind the command's name, without options; NULL at the end */
    int n_args;
};

struct command {
    const char *name;                                /* also of two words: "elect leader" */
    int (*run)(const struct invocation *invocation); /* returns the exit code */
    const struct option *options;
    bool store;   /* accepts options_store */
    int min_args; /* words behind its name */
    int max_args; /* -1: any number */
    const char *arguments;
    const char *summary;
    const char *example;
};

extern const struct command commands[]; /* ends with .name NULL */
extern const struct option options_shared[];
extern const struct option options_store[];

/* The command that the words begin with, and how many of them are its name; NULL: none. */
const struct command *command_find(char *const *args, int *used);

/* EA_CONFIG: there is none, and which may be meant. */
enum err command_unknown(char *const *args, struct error *error);

/* Reads the command line and does what it asks for; the exit code. */
int command_main(int argc, char **argv, char **env);

/* "electctl: words" on standard error; the exit code that belongs to the error. */
int command_fail(const struct error *error);

/* Writes the text to standard output and frees it. Returns `code`; command_main() reports write errors. */
int command_print(struct buf *text, int code);

#define C(name, function, options, store, min_args, max_args, arguments, summary, example) \
    extern const struct option options_##options[];                                        \
    int command_##function(const struct invocation *invocation);
#include "electctl/commands.def"
#undef C
