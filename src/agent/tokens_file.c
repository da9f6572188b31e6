/*
 * Loads the access rules from auth.tokens_file, reloads them when the file changes, and implements
 * --new-token.
 */
#include "agent/internal.h"

#include <stdio.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "config/file.h"

/*
 * The tokens file is checked every POLL_MS. A changed file may still be half written, for example by `command
 * >file`. The agent therefore waits until the file is nonempty and has not changed between two polls. After
 * SETTLE_POLLS polls, the agent loads the file anyway.
 */
#define POLL_MS      500
#define SETTLE_POLLS 10

#define WARNINGS_MAX 20

static void warn_about_rule(void *arg, unsigned line, const char *problem)
{
    unsigned *warnings = arg;
    if (++*warnings <= WARNINGS_MAX) {
        log_warning("auth", "rule in auth.tokens_file does not work as written", LOG_UINT("line", line),
                    LOG_TEXT("why", problem));
    }
}

static enum err read_rules(struct auth **out, const struct agent *agent, struct error *error)
{
    const struct config *config = agent->config;
    const char *file = config->auth_tokens_file;
    unsigned warnings = 0;
    char shown[CONFIG_SHOWN_PATH_BYTES];
    struct buf text = BUF_EMPTY;
    *out = NULL;
    config_file_format_path(file, shown);
    enum err err = config_file_read_utf8(file, &text, error);
    if (err == EA_OK && agent->private_port != NULL) {
        buf_format(&text, "\n%.*s", STR_ARG(agent->private_port->rule));
    }
    if (err == EA_OK) {
        err = auth_new(out, buf_str(&text), shown, error);
    }
    buf_fini(&text);
    if (err != EA_OK) {
        (void)error_wrap(error, "auth.tokens_file");
        error->code = EA_CONFIG;
        return EA_CONFIG;
    }
    auth_lint(*out, config->auth_bind_candidate, warn_about_rule, &warnings);
    if (warnings > WARNINGS_MAX) {
        log_warning("auth", "more rules in auth.tokens_file do not work as written",
                    LOG_UINT("omitted", warnings - WARNINGS_MAX));
    }
    return EA_OK;
}

enum err agent_open_auth(struct agent *agent, struct error *error)
{
    const char *file = agent->config->auth_tokens_file;
    agent->auth_stamp = stamp_of(file);
    if (file != NULL) {
        return read_rules(&agent->auth, agent, error);
    }
    return agent->private_port != NULL ? auth_new(&agent->auth, agent->private_port->rule, "exec", error)
                                       : EA_OK;
}

void agent_reload_auth(struct agent *agent)
{
    const char *file = agent->config->auth_tokens_file;
    struct error error = ERROR_NONE;
    struct auth *auth;
    if (file == NULL) {
        return;
    }
    agent->auth_stamp = stamp_of(file);
    agent->auth_polls = 0;
    if (read_rules(&auth, agent, &error) != EA_OK) {
        log_error("auth", "cannot reload tokens file; the previous rules remain in use",
                  LOG_TEXT("why", error.text));
        return;
    }
    log_info("auth", "tokens file reloaded");
    api_set_auth(agent->api, auth, agent->config->auth_bind_candidate);
}

static void poll_file(struct loop *loop, struct loop_timer *timer)
{
    struct agent *agent = CONTAINER_OF(timer, struct agent, auth_timer);
    struct stamp now = stamp_of(agent->config->auth_tokens_file);
    bool stable = now.bytes > 0 && stamp_equal(&now, &agent->auth_polled);
    agent->auth_polled = now;
    if (!stamp_equal(&now, &agent->auth_stamp) && (stable || ++agent->auth_polls >= SETTLE_POLLS)) {
        agent_reload_auth(agent);
    }
    loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), POLL_MS));
}

void agent_watch_auth(struct agent *agent)
{
    if (agent->config->auth_tokens_file != NULL) {
        agent->auth_timer.fire = poll_file;
        poll_file(agent->workers[0].loop, &agent->auth_timer);
    }
}

static void reject_rule(void *error, unsigned line, const char *problem)
{
    (void)error_set(error, EA_CONFIG, "the rule: %s", problem);
}

int agent_new_token(int argc, char **argv)
{
    char token[AUTH_TOKEN_BYTES];
    struct buf rule = BUF_EMPTY;
    struct buf line = BUF_EMPTY;
    struct error error = ERROR_NONE;
    struct auth *auth = NULL;
    for (int i = 0; i < argc; i++) {
        buf_format(&rule, "%s%s", i > 0 ? " " : "", argv[i]);
    }
    enum err err = auth_make_token(token, &line, buf_str(&rule), &error);
    if (err == EA_OK) {
        err = auth_new(&auth, buf_str(&line), "the rule", &error);
    }
    if (err == EA_OK) {
        auth_lint(auth, true, reject_rule, &error);
        err = error.code;
    }
    if (err == EA_OK && isatty(STDOUT_FILENO)) {
        printf("A line for auth.tokens_file:\n%.*s\nThe token, which is kept nowhere:\n%s\n",
               STR_ARG(buf_str(&line)), token);
    } else if (err == EA_OK) {
        printf("%.*s", STR_ARG(buf_str(&line)));
        fprintf(stderr, "%s\n", token);
    } else {
        fprintf(stderr,
                "election-agent: %s\nUsage: election-agent --new-token ROLE KIND [ELECTION] [as=CANDIDATE] "
                "[label=LABEL] >>TOKENS_FILE\n",
                error.text);
    }
    auth_release(auth);
    buf_fini(&rule);
    buf_fini(&line);
    return err == EA_OK && fflush(stdout) != 0 ? err_exit(EA_IO) : err_exit(err);
}
