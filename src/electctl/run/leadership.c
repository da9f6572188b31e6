#include "electctl/run/leadership.h"

#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/error.h"
#include "base/mem.h"
#include "electctl/command.h"

/* --- on libelection's threads --- */

static void tell(struct leadership *l)
{
    const uint64_t one = 1;
    (void)!write(l->news, &one, sizeof one);
}

static int on_start(void *user, struct election_context *context)
{
    struct leadership *l = user;
    (void)pthread_mutex_lock(&l->lock);
    l->context = l->over ? NULL : context;
    tell(l);
    while (l->context != NULL) {
        (void)pthread_cond_wait(&l->changed, &l->lock);
    }
    int result = l->result;
    (void)pthread_mutex_unlock(&l->lock);
    return result;
}

static void on_change(void *user, const struct election_change *change)
{
    struct leadership *l = user;
    (void)pthread_mutex_lock(&l->lock);
    (void)snprintf(l->leader, sizeof l->leader, "%s", change->leader);
    (void)pthread_mutex_unlock(&l->lock);
    tell(l);
}

static void on_log(void *user, enum election_level level, const char *message,
                   const struct election_field *fields, size_t n)
{
    const struct leadership *l = user;
    char line[512];
    size_t at = (size_t)snprintf(line, sizeof line, "%s", message);
    for (size_t i = 0; i < n && at < sizeof line; i++) {
        at += (size_t)snprintf(line + at, sizeof line - at, "%s%s=%s", i == 0 ? ": " : ", ", fields[i].name,
                               fields[i].value);
    }
    run_say(l->run, RUN_VERBOSE, "%s", line);
}

/* --- on the main thread --- */

struct election_context *leadership_context(struct leadership *l)
{
    (void)pthread_mutex_lock(&l->lock);
    struct election_context *context = l->context;
    (void)pthread_mutex_unlock(&l->lock);
    return context;
}

void leadership_release(struct leadership *l, bool stays)
{
    (void)pthread_mutex_lock(&l->lock);
    l->context = NULL;
    l->result = stays ? 0 : 1;
    (void)pthread_cond_signal(&l->changed);
    (void)pthread_mutex_unlock(&l->lock);
}

void leadership_leader(struct leadership *l, char out[ELECTION_NAME_BYTES])
{
    (void)pthread_mutex_lock(&l->lock);
    memcpy(out, l->leader, sizeof l->leader);
    (void)pthread_mutex_unlock(&l->lock);
}

/* libelection begins with the field of its configuration that is wrong: people have given an option. */
static void complain(const struct run *run, const char *words)
{
    static const struct {
        const char *field;
        const char *option;
    } names[] = {{"redis_urls", "--redis"},  {"redis_prefix", "--redis-prefix"}, {"agent", "--agent"},
                 {"node_id", "--candidate"}, {"project", "the election"},        {"kind", "--kind"},
                 {"strategy", "--priority"}};
    size_t field = strcspn(words, ":");
    for (size_t i = 0; i < ARRAY_LENGTH(names); i++) {
        if (str_eq(str_from(words, field), str_of(names[i].field))) {
            run_say(run, RUN_ALWAYS, "%s%s", names[i].option, words + field);
            return;
        }
    }
    run_say(run, RUN_ALWAYS, "%s", words);
}

int leadership_begin(struct leadership *l, const struct run *run)
{
    const struct run_options *options = run->options;
    char words[ELECTION_WORDS_BYTES];
    struct election_config config;
    *l = (struct leadership){.run = run,
                             .news = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                             .lock = PTHREAD_MUTEX_INITIALIZER,
                             .changed = PTHREAD_COND_INITIALIZER};
    election_config_init(&config);
    config.project = run->election;
    config.kind = run->shared->kind;
    config.node_id = run->candidate;
    config.agent = run->agent;
    config.agent_token = run->shared->bearer;
    config.agent_tls_ca = run->shared->tls_ca;
    config.agent_tls_cert = run->shared->tls_cert;
    config.agent_tls_key = run->shared->tls_key;
    config.redis_urls = options->redis;
    config.redis_tls_ca = run->shared->tls_ca;
    config.redis_tls_cert = run->shared->tls_cert;
    config.redis_tls_key = run->shared->tls_key;
    config.redis_prefix = options->redis_prefix;
    config.redis_layout = (enum election_redis_layout)options->redis_layout;
    config.strategy = options->priority > 0 ? ELECTION_PRIORITY : ELECTION_RACE;
    config.node_priority = (int32_t)options->priority;
    config.lease_ttl_ms = run->times.term_ms;
    config.max_drift_ms = run->times.proof_ms;
    config.tick_interval_ms = run->times.tick_ms;
    config.on_start = on_start;
    config.on_change = on_change;
    config.logger = on_log;
    config.log_level = ELECTION_WARNING;
    config.user = l;
    enum election_error err = election_run(&l->election, &config, words, sizeof words);
    if (err == ELECTION_OK) {
        return 0;
    }
    complain(run, words);
    return err == ELECTION_CONFIG ? OUTCOME_WRONG_USE : err_exit(EA_IO);
}

void leadership_end(struct leadership *l)
{
    (void)pthread_mutex_lock(&l->lock);
    l->over = true;
    (void)pthread_mutex_unlock(&l->lock);
    leadership_release(l, true);
    (void)election_free(l->election);
}
