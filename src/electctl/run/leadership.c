#include "electctl/run/leadership.h"

#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/error.h"
#include "base/mem.h"
#include "client/job.h"
#include "core/message_texts.h"
#include "core/names.h"
#include "electctl/command.h"
#include "electctl/destination/settings.h"

/* --- callbacks, called on libelection's threads --- */

static void wake_supervisor(struct leadership *l)
{
    const uint64_t one = 1;
    (void)!write(l->wakeup_fd, &one, sizeof one);
}

static int on_start(void *user, struct election_context *context)
{
    struct leadership *l = user;
    (void)pthread_mutex_lock(&l->lock);
    l->context = l->is_retired ? NULL : context;
    wake_supervisor(l);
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
    wake_supervisor(l);
}

static void on_log(void *user, enum election_level level, const char *message,
                   const struct election_field *fields, size_t n)
{
    const struct leadership *l = user;
    char line[ELECTION_TEXT_BYTES];
    char text[ELECTION_TEXT_BYTES];
    size_t at = (size_t)snprintf(line, sizeof line, "%s", message);
    for (size_t i = 0; i < n && at < sizeof line; i++) {
        at += (size_t)snprintf(line + at, sizeof line - at, "%s%s=%s", i == 0 ? ": " : ", ", fields[i].name,
                               fields[i].value);
    }
    settings_translate(l->run->invocation, text, sizeof text, line);
    /*
     * Show libelection's warnings only with --verbose, because `electctl run` reports their consequences
     * itself. Warnings of split brain and of a disputed lease are always shown.
     */
    bool needs_operator =
        strstr(message, SPLIT_BRAIN_TEXT) != NULL || strstr(message, DISPUTED_LEASE_TEXT) != NULL;
    run_log(l->run, needs_operator ? RUN_ALWAYS : RUN_VERBOSE, "%s", text);
}

/* --- called on the supervisor's main thread --- */

struct election_context *leadership_context(struct leadership *l)
{
    (void)pthread_mutex_lock(&l->lock);
    struct election_context *context = l->context;
    (void)pthread_mutex_unlock(&l->lock);
    return context;
}

void leadership_release(struct leadership *l, bool keeps_lease)
{
    (void)pthread_mutex_lock(&l->lock);
    l->context = NULL;
    l->result = keeps_lease ? 0 : 1;
    (void)pthread_cond_signal(&l->changed);
    (void)pthread_mutex_unlock(&l->lock);
}

void leadership_leader(struct leadership *l, char out[ELECTION_NAME_BYTES])
{
    (void)pthread_mutex_lock(&l->lock);
    memcpy(out, l->leader, sizeof l->leader);
    (void)pthread_mutex_unlock(&l->lock);
}

int leadership_begin(struct leadership *l, const struct run_state *run)
{
    const struct run_options *options = run->options;
    char message[ELECTION_ERROR_BYTES];
    char text[ELECTION_TEXT_BYTES];
    struct election_config config = run->config;
    *l = (struct leadership){.run = run,
                             .wakeup_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                             .lock = PTHREAD_MUTEX_INITIALIZER,
                             .changed = PTHREAD_COND_INITIALIZER};
    config.project = run->election;
    config.node_id = run->candidate;
    config.metadata = options->metadata;
    /*
     * If --wait is shorter than --kill-after, this invocation must not preempt a leader. Its --wait could
     * expire while the leader's command is still stopping. This invocation would then exit, and no host would
     * run the command.
     */
    bool has_short_wait =
        mono_before(run->wait_end, mono_add_ms(clock_mono(&clock_system), run->deadlines.kill_after_ms));
    /*
     * With --priority, a candidate with a better priority can preempt this host. --once, --once-per and
     * --schedule disable preemption, because the successor would have to repeat the work.
     */
    bool can_be_preempted = options->priority > 0 && !has_short_wait && !options->once && !run->is_job;
    config.strategy = can_be_preempted ? ELECTION_PRIORITY : ELECTION_RACE;
    config.fail_back_delay_ms = options->fail_back_delay_us / 1000;
    config.min_tenure_ms = options->min_tenure_us / 1000;
    config.node_priority = has_short_wait ? PRIORITY_MAX : (int32_t)options->priority;
    config.lease_ttl_ms = run->deadlines.term_ms;
    config.max_drift_ms = run->deadlines.max_drift_ms;
    config.tick_interval_ms = run->deadlines.tick_ms;
    config.on_start = on_start;
    config.on_change = on_change;
    config.logger = on_log;
    config.log_level = ELECTION_WARNING;
    config.user = l;
    enum election_error err = election_run(&l->election, &config, message, sizeof message);
    if (err == ELECTION_OK) {
        job_declare_own_backoff(l->election);
        if (options->candidate == NULL) {
            job_declare_unique_name(l->election);
        }
        if (options->once || run->is_job) {
            job_declare_finite_work(l->election);
        }
        return 0;
    }
    settings_translate(run->invocation, text, sizeof text, message);
    run_log(run, RUN_ALWAYS, "%s", text);
    return err == ELECTION_CONFIG ? OUTCOME_USAGE_ERROR : err_exit(EA_IO);
}

void leadership_retire(struct leadership *l)
{
    (void)pthread_mutex_lock(&l->lock);
    l->is_retired = true;
    (void)pthread_mutex_unlock(&l->lock);
    leadership_release(l, true);
    job_retire(l->election);
}

bool leadership_end(struct leadership *l)
{
    struct election_stats *stats = mem_alloc(sizeof *stats);
    bool is_marked_done = false;
    stats->size = sizeof *stats;
    (void)election_close(l->election); /* completes a pending handover */
    size_t n = election_stats(l->election, stats) == ELECTION_OK ? stats->n_entries : 0;
    for (size_t i = 0; i < n; i++) {
        is_marked_done = is_marked_done || (stats->entries[i].act == ELECTION_ACT_HANDED_OVER &&
                                            str_ends(str_of(stats->entries[i].node_id), STR(RUN_DONE)));
    }
    mem_free(stats);
    (void)election_free(l->election);
    return is_marked_done;
}
