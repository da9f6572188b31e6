#include "agent/program.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/exec.h"
#include "agent/internal.h"
#include "agent/preset.h"
#include "agent/version.h"
#include "base/fd.h"
#include "base/flight.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/secret.h"

extern char **environ;

static const char *const drivers[] = {
#define STORE(name) #name,
#include "store/stores.def"
#undef STORE
    NULL,
};

struct program_state {
    struct config_io io;
    struct agent_test_hooks hooks;
    struct buf warnings; /* Configuration warnings, one per line, buffered until logging is set up. */
    bool has_log;
    bool is_monitor;
};

/* Logs a configuration warning, or buffers it if the log is not set up yet. */
static void warn(void *arg, const char *text)
{
    struct program_state *startup = arg;
    if (startup->has_log) {
        log_warning("config", text);
    } else {
        buf_format(&startup->warnings, "%s\n", text);
    }
}

static void flush_warnings(struct program_state *startup)
{
    struct str rest = buf_str(&startup->warnings);
    for (struct str line; str_split(&rest, '\n', &line) && line.n > 0;) {
        if (startup->has_log) {
            ((char *)startup->warnings.p)[line.p + line.n - startup->warnings.p] = '\0';
            log_warning("config", line.p);
        } else {
            fprintf(stderr, "election-agent: warning: %.*s\n", STR_ARG(line));
        }
    }
    buf_fini(&startup->warnings);
}

/* Prints an error as plain text on stderr, and returns the exit code. */
static int print_error(const struct error *error)
{
    fprintf(stderr, "election-agent: %s\n", error->text);
    return err_exit(error->code);
}

static int print_output(struct buf *text)
{
    size_t written = fwrite(text->p, 1, text->n, stdout);
    bool failed = written != text->n || fflush(stdout) != 0;
    buf_fini(text);
    return failed ? err_exit(EA_IO) : 0;
}

/* Like config_load(), with the defaults of `monitor`. The caller frees *out, even after a failure. */
static enum err load(struct config **out, const struct program_state *startup, enum config_action *action,
                     struct error *error)
{
    enum err err = config_load(out, &startup->io, action, error);
    if (err == EA_OK && startup->is_monitor && *action != CONFIG_HELP && *action != CONFIG_VERSION) {
        err = preset_apply_monitor(*out, &startup->io, error);
    }
    return err;
}

static struct config *reload(void *user, struct error *error)
{
    struct program_state *startup = user;
    struct config *config = NULL;
    enum config_action action;
    if (load(&config, startup, &action, error) != EA_OK) {
        config_free(config);
        return NULL;
    }
    return config;
}

static void set_up_log(struct program_state *startup, const struct config *config, enum log_level level)
{
    log_set_sink(&(struct log_sink){.format = config->log_format, .fd = STDERR_FILENO});
    log_set_level(level);
    startup->has_log = true;
    flush_warnings(startup);
}

/* Implements --check-config. Frees `config`, and returns the exit code. */
static int check_config(struct config *config, bool is_exec)
{
    struct error error = ERROR_NONE;
    enum err err = agent_check(config, &error);
    /* Under exec, `bind` applies only to the admin port. */
    bool is_local = config_binds_localhost(config) && (!is_exec || config->admin_port != CONFIG_NO_PORT);
    config_free(config);
    if (err != EA_OK) {
        return print_error(&error);
    }
    struct buf text = BUF_EMPTY;
    buf_format(&text, "the configuration is valid\n%s", is_local ? "note: " LOCALHOST_NOTICE "\n" : "");
    return print_output(&text);
}

static int serve(struct config *config, struct program_state *startup)
{
    struct agent *agent;
    struct error error = ERROR_NONE;
    flight_install();
    agent_before_start();
    log_info("agent", "starting", LOG_TEXT("version", AGENT_VERSION), LOG_TEXT("commit", AGENT_COMMIT),
             LOG_TEXT("driver", config->driver), LOG_UINT("threads", config->threads));
    struct agent_options options = {.config = config,
                                    .reload = reload,
                                    .user = startup,
                                    .hooks = startup->hooks,
                                    .is_monitor = startup->is_monitor};
    enum err err = agent_new(&agent, &options, &error);
    if (err != EA_OK) {
        log_error("agent", "cannot start", LOG_TEXT("why", error.text));
        return err_exit(err);
    }
    agent_run(agent);
    agent_free(agent);
    return 0;
}

/*
 * Restricts `io` to the flags between "exec" and "--". Returns the command after them, or NULL if there is
 * none.
 */
static char **split_command(struct config_io *io)
{
    int argc = io->argc;
    for (int i = 1; i < argc; i++) {
        if (strcmp(io->argv[i], "--") == 0) {
            io->argc = i;
            return i + 1 < argc ? io->argv + i + 1 : NULL;
        }
    }
    return NULL;
}

int agent_program(int argc, char **argv, const struct agent_test_hooks *hooks)
{
    (void)fd_hold_standard();
    argv = secret_hide_arguments(argc, argv);
    if (argc > 1 && strcmp(argv[1], "--new-token") == 0) {
        return agent_new_token(argc - 2, argv + 2);
    }
    struct error error = ERROR_NONE;
    struct config *config = NULL;
    enum config_action action = CONFIG_RUN;
    struct buf text = BUF_EMPTY;
    struct program_state startup = {
        .io = {.env = environ, .argc = argc, .argv = argv, .dotenv = ".env", .drivers = drivers},
        .hooks = *hooks,
        .warnings = BUF_EMPTY,
    };
    startup.io.warn = warn;
    startup.io.arg = &startup;
    bool is_exec = argc > 1 && strcmp(argv[1], "exec") == 0;
    startup.is_monitor = argc > 1 && strcmp(argv[1], "monitor") == 0;
    if (is_exec || startup.is_monitor) {
        startup.io.argc--;
        startup.io.argv++;
        startup.io.dotenv = NULL; /* The file in the working directory belongs to the application. */
    }
    char **command = is_exec ? split_command(&startup.io) : NULL;
    enum err err = load(&config, &startup, &action, &error);
    if (is_exec && command == NULL && action == CONFIG_RUN) {
        err = error_set(
            &error, EA_CONFIG,
            "exec requires -- and a command: election-agent exec --store=URL -- COMMAND [ARGUMENT ...]");
    } else if (is_exec && err == EA_OK && action == CONFIG_PROBE && config->admin_port == CONFIG_NO_PORT) {
        err = error_set(&error, EA_CONFIG, "exec --probe requires admin.port");
    } else if (is_exec && err == EA_OK && action != CONFIG_HELP && action != CONFIG_VERSION) {
        err = exec_configure(config, &startup.io, &error);
    }
    if (err != EA_OK) {
        int code = print_error(&error);
        config_free(config);
        buf_fini(&startup.warnings);
        return action == CONFIG_PROBE ? 1 : code;
    }
    switch (action) {
    case CONFIG_HELP:
        config_help("election-agent", &text);
        return print_output(&text);
    case CONFIG_VERSION:
        buf_format(&text, "election-agent %s (%s)\n", AGENT_VERSION, AGENT_COMMIT);
        return print_output(&text);
    case CONFIG_PRINT:
        config_print(config, &text);
        config_free(config);
        flush_warnings(&startup);
        return print_output(&text);
    case CONFIG_PROBE: { /* Omit configuration warnings, which the agent has already logged. */
        int code = agent_probe(config);
        config_free(config);
        buf_fini(&startup.warnings);
        return code;
    }
    case CONFIG_CHECK:
    case CONFIG_RUN:
        break;
    }
    set_up_log(&startup, config, action == CONFIG_CHECK ? LOG_WARNING : config->log_level);
    if (action == CONFIG_CHECK) {
        return check_config(config, is_exec);
    }
    if (is_exec) {
        int code = exec_command((struct agent_options){.config = config, .hooks = *hooks}, command, &error);
        (void)print_error(&error);
        config_free(config);
        return code;
    }
    return serve(config, &startup);
}
