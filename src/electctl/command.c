#include "electctl/command.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "config/suggest.h"
#include "electctl/help.h"
#include "election.h"

#define SHOWN_BYTES 80

static const struct config_word output_words[] = {{"text", OUTPUT_TEXT, false},
                                                  {"json", OUTPUT_JSON, false},
                                                  {"table", OUTPUT_TEXT, true},
                                                  {NULL, 0, false}};

const struct option options_none[] = {OPTION_END(struct shared)};

const struct option options_shared[] = {
    OPTION(TEXT, struct shared, host, 'h', "host", "HOST:PORT", "localhost:8080",
           "Agent addresses, separated by commas. Use https://HOST:PORT for TLS",
           .variable = "ELECTCTL_HOST"),
    OPTION(TEXT, struct shared, kind, 'k', "kind", "KIND", "default", "Kind (namespace) of the election"),
    OPTION(ENUM(output), struct shared, output, 'o', "output", "FORMAT", "text", "Output format",
           .words = output_words),
    OPTION(PATH, struct shared, tls_ca, 0, "tls-ca", "FILE", NULL,
           "CA certificates for https:// and rediss://, instead of the system's",
           .variable = "ELECTCTL_TLS_CA"),
    OPTION(PATH, struct shared, tls_cert, 0, "tls-cert", "FILE", NULL, "Client certificate for mutual TLS",
           .variable = "ELECTCTL_TLS_CERT"),
    OPTION(PATH, struct shared, tls_key, 0, "tls-key", "FILE", NULL, "Private key of the client certificate",
           .variable = "ELECTCTL_TLS_KEY"),
    OPTION(TEXT, struct shared, bearer, 0, "bearer", "TOKEN", NULL,
           "Bearer token. Prefer the variable: other local users can see arguments",
           .variable = "ELECTCTL_BEARER"),
    OPTION_END(struct shared)};

const struct command commands[] = {
#define C(name, function, options, store, least, most, arguments, summary, example) \
    {name, command_##function, options_##options, store, least, most, arguments, summary, example},
#include "electctl/commands.def"
#undef C
    {.name = NULL}};

/* --- what commands say --- */

int command_fail(const struct error *error)
{
    fprintf(stderr, "electctl: %s\n", error->text);
    switch (error->code) {
    case EA_CONFIG:
        return OUTCOME_WRONG_USE;
    case EA_IO:
    case EA_CLOSED:
    case EA_TIMEOUT:
    case EA_PROTOCOL:
        return OUTCOME_UNREACHABLE;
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

/* --- which command --- */

const struct command *command_find(char *const *words, int *used)
{
    for (const struct command *command = commands; command->name != NULL; command++) {
        struct str rest = str_of(command->name);
        struct str word;
        for (int i = 0; words[i] != NULL && str_split(&rest, ' ', &word) && str_eq(word, str_of(words[i]));
             i++) {
            if (rest.p == NULL) {
                *used = i + 1;
                return command;
            }
        }
    }
    return NULL;
}

/* "campaign, extend, ...": what may stand behind the first word of commands of two. */
static void add_second_words(const char *first, struct buf *out)
{
    size_t n = strlen(first);
    for (const struct command *command = commands; command->name != NULL; command++) {
        if (strncmp(command->name, first, n) == 0 && command->name[n] == ' ') {
            buf_format(out, "%s%s", out->n > 0 ? ", " : "", command->name + n + 1);
        }
    }
}

enum err command_unknown(char *const *words, struct error *error)
{
    char shown[SHOWN_BYTES];
    struct buf typed = BUF_EMPTY;
    struct buf second = BUF_EMPTY;
    add_second_words(words[0], &second);
    buf_format(&typed, words[1] != NULL ? "%s %s" : "%s", words[0], words[1]);
    struct near one = {.wanted = str_of(words[0])};
    struct near both = {.wanted = buf_str(&typed)};
    const char *whole = NULL; /* "elect leader" to who types "leader" */
    for (const struct command *command = commands; command->name != NULL; command++) {
        const char *space = strchr(command->name, ' ');
        near_try(space == NULL ? &one : &both, command->name);
        if (whole == NULL && space != NULL && strcmp(space + 1, words[0]) == 0) {
            whole = command->name;
        }
    }
    const char *near = whole != NULL ? whole : one.word != NULL ? one.word : both.word;
    str_escape(second.n > 0 ? buf_str(&typed) : str_of(words[0]), shown, sizeof shown);
    enum err err;
    if (near != NULL) {
        err = error_set(error, EA_CONFIG, "%s: no such command; did you mean electctl %s?", shown, near);
    } else if (second.n > 0) {
        err = error_set(error, EA_CONFIG, "%s: no such command; %s must be followed by one of %.*s", shown,
                        words[0], STR_ARG(buf_str(&second)));
    } else {
        err = error_set(error, EA_CONFIG, "%s: no such command; see electctl --help", shown);
    }
    buf_fini(&typed);
    buf_fini(&second);
    return err;
}

static enum err check_words(const struct call *call, struct error *error)
{
    const struct command *command = call->command;
    uint64_t store = call->options[OPTIONS_STORE].given;
    if (!command->store && store != 0) {
        return error_set(error, EA_CONFIG, "--%s: not supported by electctl %s; use --host with an agent",
                         options_store[__builtin_ctzll(store)].value.key, command->name);
    }
    if (call->n_words < command->least) {
        return error_set(error, EA_CONFIG, "%s: missing argument; usage: electctl %s %s", command->name,
                         command->name, command->arguments);
    }
    for (int i = 0; i < call->n_words && command->most >= 0; i++) { /* else they are somebody else's */
        if (call->words[i][0] == '\0') {
            return error_set(error, EA_CONFIG, "empty argument; usage: electctl %s %s", command->name,
                             command->arguments);
        }
        if (!str_is_utf8(str_of(call->words[i]))) { /* JSON has no other text */
            return error_set_str(error, EA_CONFIG, "expected UTF-8", str_of(call->words[i]));
        }
    }
    if (command->most >= 0 && call->n_words > command->most) {
        char shown[SHOWN_BYTES];
        str_escape(str_of(call->words[command->most]), shown, sizeof shown);
        return error_set(error, EA_CONFIG, "unexpected argument \"%s\"; usage: electctl %s %s", shown,
                         command->name, command->arguments);
    }
    return EA_OK;
}

/* --- the command line --- */

enum asked { ASKED_COMMAND, ASKED_HELP, ASKED_VERSION };

/* What behind it looks like an option belongs to the command that `run` starts, with or without "--", as with sudo and ssh. */
static bool ends_options(const struct call *call)
{
    return call->n_words == 2 && strstr(call->command->arguments, "-- ") != NULL;
}

/* -h means --host, but without a value it can only be a request for help. */
static enum asked asked_by(const struct call *call, char *const *words)
{
    if (strcmp(words[0], "--help") == 0 ||
        (strcmp(words[0], "-h") == 0 && words[1] == NULL && call->n_words == 0)) {
        return ASKED_HELP;
    }
    bool version =
        strcmp(words[0], "--version") == 0 || (strcmp(words[0], "version") == 0 && call->command == NULL);
    return version ? ASKED_VERSION : ASKED_COMMAND;
}

/* Everything that is there, in any order; what stands behind "--" is no option. */
static enum err read_words(struct call *call, char **argv, enum asked *asked, struct error *error)
{
    struct option_target *own = &call->options[OPTIONS_OWN];
    struct option_target *targets[] = {own, &call->options[OPTIONS_SHARED], &call->options[OPTIONS_STORE]};
    enum err err = EA_OK;
    bool only_words = false;
    *asked = ASKED_COMMAND;
    for (int i = 1; argv[i] != NULL && err == EA_OK; i++) {
        const char *word = argv[i];
        *asked = only_words ? ASKED_COMMAND : asked_by(call, &argv[i]);
        if (*asked != ASKED_COMMAND) {
            return EA_OK;
        }
        if (only_words || word[0] != '-' || word[1] == '\0') {
            if (call->command != NULL) {
                call->words[call->n_words++] = argv[i];
                only_words = only_words || ends_options(call);
                continue;
            }
            int used = 0;
            call->command = command_find(&argv[i], &used);
            if (call->command == NULL && argv[i + 1] != NULL && strcmp(argv[i + 1], "--help") == 0) {
                call->words[call->n_words++] = argv[i]; /* perhaps the first of two */
                *asked = ASKED_HELP;
                return EA_OK;
            }
            if (call->command == NULL) {
                return command_unknown(&argv[i], error);
            }
            i += used - 1;
            option_free(own);
            *own = option_new(call->command->options);
        } else if (strcmp(word, "--") == 0) {
            if (call->command != NULL && call->command->run == command_run && call->n_words == 0) {
                return error_set(error, EA_CONFIG,
                                 "missing election name before \"--\"; usage: electctl run %s",
                                 call->command->arguments);
            }
            only_words = true;
        } else {
            err = option_read(targets, ARRAY_LENGTH(targets), argv, &i, error);
        }
    }
    return err;
}

static int run(struct call *call, char **argv, char **env)
{
    struct error error = ERROR_NONE;
    struct buf text = BUF_EMPTY;
    enum asked asked;
    enum err err = read_words(call, argv, &asked, &error);
    if (err != EA_OK) {
        return command_fail(&error);
    }
    if (asked == ASKED_VERSION) {
        buf_format(&text, "electctl %s\n", election_version());
        return command_print(&text, OUTCOME_YES);
    }
    if (asked == ASKED_HELP && call->command == NULL && call->n_words > 0) {
        return command_help(call);
    }
    if (asked == ASKED_HELP || call->command == NULL) {
        help_write(call->command, &text);
        return command_print(&text, asked == ASKED_HELP ? OUTCOME_YES : OUTCOME_WRONG_USE);
    }
    err = check_words(call, &error);
    for (unsigned i = 0; i < OPTIONS_COUNT && err == EA_OK; i++) {
        err = option_complete(&call->options[i], env, &error);
    }
    call->shared = call->options[OPTIONS_SHARED].values;
    call->own = call->options[OPTIONS_OWN].values;
    return err == EA_OK ? call->command->run(call) : command_fail(&error);
}

int command_main(int argc, char **argv, char **env)
{
    struct call call = {
        .options = {option_new(options_none), option_new(options_shared), option_new(options_store)},
        .words = mem_zalloc(((size_t)argc + 1) * sizeof(char *))};
    int code = run(&call, argv, env);
    for (unsigned i = 0; i < OPTIONS_COUNT; i++) {
        option_free(&call.options[i]);
    }
    mem_free(call.words);
    int errnum = fflush(stdout) != 0 ? errno : EIO;
    if (ferror(stdout)) {
        fprintf(stderr, "electctl: cannot write to standard output: %s\n", strerror(errnum));
        return err_exit(EA_IO);
    }
    return code;
}
