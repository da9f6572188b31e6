/*
 * elector: a sidecar that campaigns for its pod and reports the leader over HTTP.
 *
 * Exit codes: 0 after a normal shutdown, 74 for an I/O error, 75 if a port is in use, and 78 if the
 * configuration is invalid or no cluster configuration was found.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/log.h"
#include "base/secret.h"
#include "elector/elector.h"
#include "elector/version.h"

extern char **environ;

static int print_error(const struct error *error)
{
    fprintf(stderr, "elector: %s\n", error->text);
    return err_exit(error->code == EA_NOT_ENABLED ? EA_CONFIG : error->code);
}

static int print_output(struct buf *text)
{
    size_t written = fwrite(text->p, 1, text->n, stdout);
    bool failed = written != text->n || fflush(stdout) != 0;
    buf_fini(text);
    return failed ? err_exit(EA_IO) : 0;
}

int main(int argc, char **argv)
{
    (void)fd_hold_standard();
    argv = secret_hide_arguments(argc, argv);
    static struct options options;
    struct error error = ERROR_NONE;
    struct buf text = BUF_EMPTY;
    enum options_action action;
    if (options_read(&options, argc, argv, environ, &action, &error) != EA_OK) {
        fputs(options.warnings, stderr); /* A warning about a misspelled variable may explain the error. */
        return print_error(&error);
    }
    if (action == OPTIONS_HELP) {
        options_help(&text);
        return print_output(&text);
    }
    if (action == OPTIONS_VERSION) {
        buf_format(&text, "elector %s (%s)\n", ELECTOR_VERSION, ELECTOR_COMMIT);
        return print_output(&text);
    }
    log_set_sink(&(struct log_sink){.format = options.log_format, .fd = STDERR_FILENO});
    log_set_level(options.log_level);
    for (char *line = options.warnings, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        *end = '\0';
        log_warning("elector", "possible configuration mistake", LOG_TEXT("what", line));
    }
    struct elector *elector;
    if (elector_new(&elector, &options, &error) != EA_OK) {
        return print_error(&error);
    }
    elector_run(elector);
    elector_free(elector);
    return 0;
}
