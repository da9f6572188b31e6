#include "electctl/command.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "config/option.h"
#include "config/suggest.h"
#include "electctl/destination/destination.h"
#include "electctl/destination/variables.h"
#include "electctl/version.h"
#include "election.h"

#define SHOWN_BYTES 80

static const struct config_choice output_choices[] = {{"text", OUTPUT_TEXT, false},
                                                      {"json", OUTPUT_JSON, false},
                                                      {"table", OUTPUT_TEXT, true},
                                                      {NULL, 0, false}};

const struct option options_none[] = {OPTION_END(struct global_options)};

const struct option options_global[] = {
    OPTION(TEXT, struct global_options, host, 'h', "host", "HOST:PORT", "localhost:8080",
           "Agent addresses, separated by commas, or none. Use https://HOST:PORT for TLS",
           .variable = "ELECTCTL_HOST"),
    OPTION(TEXT, struct global_options, kind, 'k', "kind", "KIND", "default",
           "Kind (namespace) of the election"),
    OPTION(ENUM(output), struct global_options, output, 'o', "output", "FORMAT", "text", "Output format",
           .choices = output_choices),
    OPTION(PATH, struct global_options, tls_ca, 0, "tls-ca", "FILE", NULL,
           "CA certificates for agents, Redis and PostgreSQL", .variable = "ELECTCTL_TLS_CA"),
    OPTION(PATH, struct global_options, tls_cert, 0, "tls-cert", "FILE", NULL,
           "Client certificate for mutual TLS", .variable = "ELECTCTL_TLS_CERT"),
    OPTION(PATH, struct global_options, tls_key, 0, "tls-key", "FILE", NULL,
           "Private key of the client certificate", .variable = "ELECTCTL_TLS_KEY"),
    OPTION(TEXT, struct global_options, bearer, 0, "bearer", "TOKEN", NULL,
           "Bearer token. Prefer the variable: other local users can see arguments",
           .variable = "ELECTCTL_BEARER"),
    OPTION_END(struct global_options)};

const struct command commands[] = {
#define C(name, function, options, rule, min_args, max_args, arguments, summary, example) \
    {name,     command_##function, options_##options, RULE_##rule, min_args,              \
     max_args, arguments,          summary,           example},
#include "electctl/commands.def"
#undef C
    {.name = NULL}};

/* --- printing results and errors --- */

int command_fail(const struct error *error)
{
    fprintf(stderr, "electctl: %s\n", error->text);
    switch (error->code) {
    case EA_CONFIG:
        return OUTCOME_USAGE_ERROR;
    case EA_IO:
    case EA_CLOSED:
    case EA_TIMEOUT:
    case EA_PROTOCOL:
        return OUTCOME_UNAVAILABLE;
    default:
        return err_exit(error->code);
    }
}

int command_print(struct buf *text, int code)
{
    if (text->n > 0) {
        (void)fwrite(text->p, 1, text->n, stdout);
    }
    buf_fini(text);
    return code;
}

/* --- command lookup --- */

bool command_accepts_store(const struct command *command)
{
    return command->rule != RULE_NO_DESTINATION && command->rule != RULE_AGENT_ONLY;
}

bool command_prefers_store(const struct command *command)
{
    return command->rule == RULE_STORE_FIRST || command->rule == RULE_STORE_OVER_HOST;
}

bool command_is_in_group(const struct command *command, const char *group)
{
    size_t n = strlen(group);
    return strncmp(command->name, group, n) == 0 && command->name[n] == ' ';
}

const struct command *command_find(char *const *args, int *used)
{
    for (const struct command *command = commands; command->name != NULL; command++) {
        struct str rest = str_of(command->name);
        struct str word;
        for (int i = 0; args[i] != NULL && str_split(&rest, ' ', &word) && str_eq(word, str_of(args[i]));
             i++) {
            if (rest.p == NULL) {
                *used = i + 1;
                return command;
            }
        }
    }
    return NULL;
}

/* Appends the subcommands of a group such as "elect", separated by commas. */
static void list_subcommands(const char *first, struct buf *out)
{
    size_t n = strlen(first);
    for (const struct command *command = commands; command->name != NULL; command++) {
        if (command_is_in_group(command, first)) {
            buf_format(out, "%s%s", out->n > 0 ? ", " : "", command->name + n + 1);
        }
    }
}

enum err command_unknown(char *const *args, struct error *error)
{
    char shown[SHOWN_BYTES];
    struct buf typed = BUF_EMPTY;
    struct buf subcommands = BUF_EMPTY;
    list_subcommands(args[0], &subcommands);
    buf_format(&typed, args[1] != NULL ? "%s %s" : "%s", args[0], args[1]);
    struct suggestion one = {.wanted = str_of(args[0])};
    struct suggestion both = {.wanted = buf_str(&typed)};
    /* a command whose second word is args[0], such as "elect leader" for "leader" */
    const char *full_name = NULL;
    for (const struct command *command = commands; command->name != NULL; command++) {
        const char *space = strchr(command->name, ' ');
        suggestion_consider(space == NULL ? &one : &both, command->name);
        if (full_name == NULL && space != NULL && strcmp(space + 1, args[0]) == 0) {
            full_name = command->name;
        }
    }
    const char *closest = full_name != NULL ? full_name : one.name != NULL ? one.name : both.name;
    option_format_argument(subcommands.n > 0 ? buf_str(&typed) : str_of(args[0]), shown, sizeof shown);
    enum err err;
    if (closest != NULL) {
        err = error_set(error, EA_CONFIG, "%s: no such command; did you mean electctl %s?", shown, closest);
    } else if (subcommands.n > 0) {
        err = error_set(error, EA_CONFIG, "%s: no such command; %s must be followed by one of %.*s", shown,
                        args[0], STR_ARG(buf_str(&subcommands)));
    } else {
        err = error_set(error, EA_CONFIG, "%s: no such command; see electctl --help", shown);
    }
    buf_fini(&typed);
    buf_fini(&subcommands);
    return err;
}

static enum err check_arguments(const struct invocation *invocation, struct error *error)
{
    const struct command *command = invocation->command;
    uint64_t store = invocation->options[OPTIONS_STORE].given;
    if (!command_accepts_store(command) && store != 0) {
        return error_set(error, EA_CONFIG, "--%s: not supported by electctl %s; use --host with an agent",
                         options_store[__builtin_ctzll(store)].value.key, command->name);
    }
    if (invocation->n_args < command->min_args) {
        return error_set(error, EA_CONFIG, "%s: missing argument; usage: electctl %s %s", command->name,
                         command->name, command->arguments);
    }
    /*
     * Reject empty and non-UTF-8 arguments. Commands without an argument limit, such as `run`, are exempt,
     * because their arguments belong to another program.
     */
    for (int i = 0; i < invocation->n_args && command->max_args >= 0; i++) {
        if (invocation->args[i][0] == '\0') {
            return error_set(error, EA_CONFIG, "empty argument; usage: electctl %s %s", command->name,
                             command->arguments);
        }
        if (!str_is_utf8(str_of(invocation->args[i]))) { /* requests are JSON, which requires UTF-8 */
            return error_set_str(error, EA_CONFIG, "expected UTF-8", str_of(invocation->args[i]));
        }
    }
    if (command->max_args >= 0 && invocation->n_args > command->max_args) {
        char shown[SHOWN_BYTES];
        str_escape(str_of(invocation->args[command->max_args]), shown, sizeof shown);
        return error_set(error, EA_CONFIG, "unexpected argument \"%s\"; usage: electctl %s %s", shown,
                         command->name, command->arguments);
    }
    return EA_OK;
}

const char *command_selected_kind(const struct invocation *invocation)
{
    const char *kind = invocation->global->kind;
    bool is_given = option_source(&invocation->options[OPTIONS_GLOBAL], "kind") != OPTION_DEFAULT;
    return is_given && strcmp(kind, "*") != 0 ? kind : NULL;
}

/* --- parsing the command line --- */

enum intent { INTENT_COMMAND, INTENT_HELP, INTENT_VERSION };

/*
 * Whether the argument just parsed is the program that `electctl run` starts. As with sudo and ssh, all later
 * options belong to that program, even without "--".
 */
static bool ends_options(const struct invocation *invocation)
{
    return invocation->n_args == 2 && invocation->command->run == command_run;
}

/*
 * Determines whether args[0] requests help or the version. -h normally means --host, but without a value it
 * is taken as a request for help.
 */
static enum intent intent_of(const struct invocation *invocation, char *const *args)
{
    if (strcmp(args[0], "--help") == 0 ||
        (strcmp(args[0], "-h") == 0 && args[1] == NULL && invocation->n_args == 0)) {
        return INTENT_HELP;
    }
    bool version =
        strcmp(args[0], "--version") == 0 || (strcmp(args[0], "version") == 0 && invocation->command == NULL);
    return version ? INTENT_VERSION : INTENT_COMMAND;
}

/*
 * Parses the command's name, options and arguments, which may come in any order. Nothing after "--" is an
 * option.
 */
static enum err parse_command_line(struct invocation *invocation, char **argv, enum intent *intent,
                                   struct error *error)
{
    struct option_target *command_target = &invocation->options[OPTIONS_COMMAND];
    struct option_target *targets[] = {command_target, &invocation->options[OPTIONS_GLOBAL],
                                       &invocation->options[OPTIONS_STORE]};
    enum err err = EA_OK;
    bool options_ended = false;
    *intent = INTENT_COMMAND;
    for (int i = 1; argv[i] != NULL && err == EA_OK; i++) {
        const char *arg = argv[i];
        *intent = options_ended ? INTENT_COMMAND : intent_of(invocation, &argv[i]);
        if (*intent != INTENT_COMMAND) {
            return EA_OK;
        }
        if (options_ended || arg[0] != '-' || arg[1] == '\0') {
            if (invocation->command != NULL) {
                invocation->args[invocation->n_args++] = argv[i];
                options_ended = options_ended || ends_options(invocation);
                continue;
            }
            int used = 0;
            invocation->command = command_find(&argv[i], &used);
            if (invocation->command == NULL && argv[i + 1] != NULL && strcmp(argv[i + 1], "--help") == 0) {
                /* The word is not a command but may be a group of commands, as in "elect --help". */
                invocation->args[invocation->n_args++] = argv[i];
                *intent = INTENT_HELP;
                return EA_OK;
            }
            if (invocation->command == NULL) {
                return command_unknown(&argv[i], error);
            }
            i += used - 1;
            option_free(command_target);
            *command_target = option_new(invocation->command->options);
        } else if (strcmp(arg, "--") == 0) {
            if (invocation->command != NULL && invocation->command->run == command_run &&
                invocation->n_args == 0) {
                return error_set(error, EA_CONFIG,
                                 "missing election name before \"--\"; usage: electctl run %s",
                                 invocation->command->arguments);
            }
            options_ended = true;
            invocation->after_dashes = &invocation->args[invocation->n_args];
        } else {
            err = option_read(targets, ARRAY_LENGTH(targets), argv, &i, error);
        }
    }
    return err;
}

static int run(struct invocation *invocation, char **argv, char **env)
{
    struct error error = ERROR_NONE;
    struct buf text = BUF_EMPTY;
    enum intent intent;
    enum err err = parse_command_line(invocation, argv, &intent, &error);
    if (err != EA_OK) {
        return command_fail(&error);
    }
    if (intent == INTENT_VERSION) {
        buf_format(&text, "electctl %s (%s)\n", election_version(), ELECTCTL_COMMIT);
        return command_print(&text, OUTCOME_SUCCESS);
    }
    if (intent == INTENT_HELP && invocation->command == NULL && invocation->n_args > 0) {
        return command_help(invocation);
    }
    if (intent == INTENT_HELP || invocation->command == NULL) {
        help_write(invocation->command, &text);
        return command_print(&text, intent == INTENT_HELP ? OUTCOME_SUCCESS : OUTCOME_USAGE_ERROR);
    }
    err = check_arguments(invocation, &error);
    for (unsigned i = 0; i < OPTIONS_COUNT && err == EA_OK; i++) {
        err = option_complete(&invocation->options[i], env, &error);
    }
    invocation->global = invocation->options[OPTIONS_GLOBAL].values;
    invocation->command_options = invocation->options[OPTIONS_COMMAND].values;
    if (err == EA_OK && invocation->command->rule != RULE_NO_DESTINATION) {
        err = destination_resolve(invocation, env, &error);
        variables_warn(invocation, env); /* A misspelled variable can be the cause of the error. */
    }
    return err == EA_OK ? invocation->command->run(invocation) : command_fail(&error);
}

int command_main(int argc, char **argv, char **env)
{
    struct invocation invocation = {
        .options = {option_new(options_none), option_new(options_global), option_new(options_store)},
        .args = mem_zalloc(((size_t)argc + 1) * sizeof(char *))};
    int code = run(&invocation, argv, env);
    for (unsigned i = 0; i < OPTIONS_COUNT; i++) {
        option_free(&invocation.options[i]);
    }
    mem_free(invocation.args);
    int errnum = fflush(stdout) != 0 ? errno : EIO;
    if (ferror(stdout)) {
        fprintf(stderr, "electctl: cannot write to standard output: %s\n", strerror(errnum));
        return err_exit(EA_IO);
    }
    return code;
}
