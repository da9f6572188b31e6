#include "api/observe/change_log.h"

#include <pthread.h>

#include "api/access/authorize.h"
#include "api/observe/change.h"
#include "api/observe/own_changes.h"
#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "core/election_map.h"
#include "jobs/record.h"
#include "net/stream.h"

#define DELAY_MS           500
#define CAUSE_RETENTION_MS 5000
#define CAUSES_MAX         1000
/* The delay from the first log line that the rate limit drops until the count of dropped lines is logged. */
#define SUMMARY_MS 5000
/* The time for a new job to write its record. Hundreds of jobs that start together need several seconds. */
#define NEW_JOB_MS 15000

/* Rate limits for log lines. The limit per election keeps a single election from using up the total. */
#define TOTAL_BURST          500
#define TOTAL_INTERVAL_US    INT64_C(100000)
#define ELECTION_BURST       50
#define ELECTION_INTERVAL_US INT64_C(1000000)
#define ELECTION_SLOTS       1024 /* Rate limit buckets. Elections that hash to the same one share it. */

struct change_log_cause {
    struct list link;
    uint64_t key;
    struct mono expires;
    const struct api_method *method;
    char caller[AUTH_SHOWN_BYTES];
    char client[64];
    bool may_be_new_job;
};

struct change_log_line {
    struct list link;
    uint64_t key;
    struct mono due;
    struct election_event event;
    struct change_log_cause
        cause; /* A copy, which select_line() makes. Its method is NULL if it is unknown. */
    enum election_action previous_end; /* Also set by select_line(). */
    char bytes[];
};

struct change_log {
    struct loop *loop;
    struct loop_message message;
    struct loop_timer timer;
    uint64_t seed;
    bool only_own;

    pthread_mutex_t lock; /* Protects the remaining fields. */
    bool closed;
    bool posted;
    struct list lines;    /* Log lines that are not written yet, oldest first. */
    struct list deferred; /* Grants that are logged only if no job record follows, oldest first. */
    struct list causes;
    size_t n_causes;
    struct election_map elections; /* The state of own_changes.h. */
    uint64_t omitted;
    struct mono summary_due;
    struct mono total_refilled_at; /* When the token bucket of the total rate limit will be full again. */
    struct mono election_refilled_at[ELECTION_SLOTS];
};

/*
 * Returns a hash that identifies a leader change. A log line and the call that caused the change get the same
 * hash, which find_cause() uses to pair them. `token` is the new lease's fencing token, or 0 for a
 * resignation.
 */
static uint64_t change_key(uint64_t election, struct str candidate, uint64_t token)
{
    return str_hash(candidate, election + token);
}

static bool starts_lease(enum election_action action)
{
    return action == ACTION_ELECTED || action == ACTION_HANDED_OVER;
}

static bool has_budget(struct mono refilled_at, struct mono now, int64_t burst, int64_t interval_us)
{
    return mono_sub(refilled_at, now) <= (burst - 1) * interval_us;
}

/* Applies the rate limits to one line, and counts it if it is dropped. Requires the lock. */
static bool admit(struct change_log *log, const struct election_event *event, struct mono now)
{
    uint64_t election = election_hash(event->kind, event->election, log->seed);
    struct mono *election_refilled_at = &log->election_refilled_at[election % ELECTION_SLOTS];
    if (has_budget(log->total_refilled_at, now, TOTAL_BURST, TOTAL_INTERVAL_US) &&
        has_budget(*election_refilled_at, now, ELECTION_BURST, ELECTION_INTERVAL_US)) {
        log->total_refilled_at = mono_add_us(mono_max(log->total_refilled_at, now), TOTAL_INTERVAL_US);
        *election_refilled_at = mono_add_us(mono_max(*election_refilled_at, now), ELECTION_INTERVAL_US);
        return true;
    }
    if (log->omitted++ == 0) {
        log->summary_due = mono_add_ms(now, SUMMARY_MS);
    }
    return false;
}

/* --- Causes: the calls that changed a leader. These functions require the lock. --- */

static void drop_cause(struct change_log *log, struct change_log_cause *cause)
{
    list_remove(&cause->link);
    log->n_causes--;
    mem_free(cause);
}

static void trim_causes(struct change_log *log, struct mono now, size_t max_causes)
{
    for (struct list *at = log->causes.next; at != &log->causes;) {
        struct change_log_cause *cause = CONTAINER_OF(at, struct change_log_cause, link);
        if (log->n_causes <= max_causes && mono_before(now, cause->expires)) {
            return;
        }
        at = at->next;
        drop_cause(log, cause);
    }
}

/*
 * Returns the record of the call that caused this leader change, or NULL. A handover and the new leader's
 * campaign can both be recorded for the same change. In that case, returns the handover.
 */
static struct change_log_cause *find_cause(const struct change_log *log, const struct change_log_line *line)
{
    struct change_log_cause *found = NULL;
    for (struct list *at = log->causes.next; at != &log->causes; at = at->next) {
        struct change_log_cause *cause = CONTAINER_OF(at, struct change_log_cause, link);
        if (cause->key == line->key && (found == NULL || cause->method->id == METHOD_HANDOVER)) {
            found = cause;
        }
    }
    return line->event.action != ACTION_EXPIRED ? found : NULL;
}

static bool is_pending(const struct change_log *log, uint64_t key)
{
    for (const struct list *at = log->lines.prev; at != &log->lines; at = at->prev) {
        if (CONTAINER_OF(at, struct change_log_line, link)->key == key) {
            return true;
        }
    }
    return false;
}

/* --- Writing --- */

static void write_line(const struct election_event *event, const struct change_log_cause *cause,
                       enum election_action previous_end)
{
    bool starts = starts_lease(event->action);
    struct log_field fields[10] = {
        LOG_STR("kind", event->kind),
        LOG_STR("election", event->election),
        LOG_TEXT("reason", election_action_name(event->action)),
        LOG_STR("leader", starts ? event->leader : STR("")),
        LOG_STR("previous", starts ? event->previous : event->leader),
        LOG_UINT("token", event->token),
    };
    size_t n = 6;
    if (previous_end != ACTION_COUNT) {
        fields[n++] = LOG_TEXT("previous_reason", election_action_name(previous_end));
    }
    if (cause->method != NULL) {
        fields[n++] = LOG_STR("method", cause->method->name);
        fields[n++] = LOG_TEXT("caller", cause->caller);
        fields[n++] = LOG_TEXT("client", cause->client);
    }
    log_write(LOG_INFO, "election", "leader changed", fields, n);
}

/* Frees a line that is in no list, and first writes it if `is_wanted`. Releases the lock around the write. */
static void finish_line(struct change_log *log, struct change_log_line *line, bool is_wanted)
{
    if (is_wanted && (!log->only_own || admit(log, &line->event, loop_now(log->loop)))) {
        pthread_mutex_unlock(&log->lock);
        write_line(&line->event, &line->cause, line->previous_end);
        pthread_mutex_lock(&log->lock);
    }
    mem_free(line);
}

/*
 * Finishes the deferred lines that are due, and any that must precede the event `later`, which can be NULL.
 * Returns when the next one is due. Requires the lock.
 */
static struct mono finish_deferred(struct change_log *log, struct mono now,
                                   const struct election_event *later)
{
    struct mono next = MONO_NEVER;
    for (struct list *at = log->deferred.next; at != &log->deferred;) {
        struct change_log_line *line = CONTAINER_OF(at, struct change_log_line, link);
        const struct election_event *event = &line->event;
        at = at->next;
        if (!mono_before(now, line->due) ||
            (later != NULL && str_eq(later->election, event->election) && str_eq(later->kind, event->kind))) {
            list_remove(&line->link);
            finish_line(log, line, !own_changes_is_job(&log->elections, event->kind, event->election));
        } else {
            next = mono_min(next, line->due);
        }
    }
    return next;
}

/* Adds the cause to a line, and returns whether to log it. Requires the lock. */
static bool select_line(struct change_log *log, struct change_log_line *line)
{
    struct change_log_cause *found = find_cause(log, line);
    line->cause = (struct change_log_cause){.method = NULL};
    line->previous_end = ACTION_COUNT;
    if (found != NULL) {
        line->cause = *found;
        drop_cause(log, found);
    }
    return !log->only_own || own_changes_select(&log->elections, &line->event, line->cause.method != NULL,
                                                line->due, &line->previous_end);
}

/*
 * Writes the lines that are due at `now`, and returns when the next one is due. The lock is released around
 * each write.
 */
static struct mono write_due(struct change_log *log, struct mono now)
{
    struct mono next = MONO_NEVER;
    uint64_t omitted = 0;
    pthread_mutex_lock(&log->lock);
    while (!list_is_empty(&log->lines)) {
        struct change_log_line *line = CONTAINER_OF(log->lines.next, struct change_log_line, link);
        if (mono_before(now, line->due)) {
            next = line->due;
            break;
        }
        list_remove(&line->link);
        bool is_selected = select_line(log, line);
        if (is_selected && line->cause.may_be_new_job && line->previous_end != ACTION_EXPIRED) {
            line->due = mono_add_ms(line->due, NEW_JOB_MS);
            list_insert(&log->deferred, &line->link);
            continue;
        }
        if (is_selected) {
            (void)finish_deferred(log, now, &line->event);
        }
        finish_line(log, line, is_selected);
    }
    next = mono_min(next, finish_deferred(log, now, NULL));
    if (log->omitted > 0 && mono_before(now, log->summary_due)) {
        next = mono_min(next, log->summary_due);
    } else {
        omitted = log->omitted;
        log->omitted = 0;
    }
    pthread_mutex_unlock(&log->lock);
    if (omitted > 0) {
        log_write(LOG_INFO, "election", "too many leader changes; some were not logged",
                  &LOG_UINT("omitted", omitted), 1);
    }
    return next;
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct mono next = write_due(CONTAINER_OF(timer, struct change_log, timer), loop_now(loop));
    if (next.us != MONO_NEVER.us) {
        loop_timer_start(loop, timer, next);
    }
}

static void on_message(struct loop *loop, struct loop_message *message)
{
    struct change_log *log = CONTAINER_OF(message, struct change_log, message);
    pthread_mutex_lock(&log->lock);
    log->posted = false;
    pthread_mutex_unlock(&log->lock);
    on_timer(loop, &log->timer);
}

/* --- Input --- */

static struct change_log_line *line_new(const struct election_event *event, uint64_t election,
                                        struct mono now)
{
    struct change_log_line *line =
        mem_alloc(sizeof *line + event->kind.n + event->election.n + event->leader.n + event->previous.n);
    char *at = line->bytes;
    line->key = change_key(election, event->leader, starts_lease(event->action) ? event->token : 0);
    line->due = mono_add_ms(now, DELAY_MS);
    line->event = (struct election_event){.action = event->action, .token = event->token};
    line->event.kind = change_copy_str(&at, event->kind);
    line->event.election = change_copy_str(&at, event->election);
    line->event.leader = change_copy_str(&at, event->leader);
    line->event.previous = change_copy_str(&at, event->previous);
    return line;
}

void change_log_event(struct change_log *log, const struct election_event *event, struct mono now)
{
    if (!log->only_own && !log_enabled(LOG_INFO)) {
        return;
    }
    uint64_t election = election_hash(event->kind, event->election, log->seed);
    bool must_wake = false;
    pthread_mutex_lock(&log->lock);
    if (log->closed) {
        pthread_mutex_unlock(&log->lock);
        return;
    }
    /* With only_own, most events are discarded later, so they must not count against the rate limits. */
    if (log->only_own || admit(log, event, now)) {
        must_wake = list_is_empty(&log->lines);
        list_insert(&log->lines, &line_new(event, election, now)->link);
    } else {
        must_wake = log->omitted == 1;
    }
    if (must_wake && !log->posted) {
        log->posted = true;
        loop_post(log->loop, &log->message);
    }
    pthread_mutex_unlock(&log->lock);
}

void change_log_checkpoint(struct change_log *log, const struct election_request *request)
{
    struct str text = request->op == OP_SET_CHECKPOINT ? request->checkpoint : request->info.checkpoint;
    struct job_record record;
    if (log->only_own && request->err == EA_OK && job_record_parse(text, &record)) {
        pthread_mutex_lock(&log->lock);
        own_changes_mark_job(&log->elections, request->kind, request->election);
        pthread_mutex_unlock(&log->lock);
    } else if (log->only_own && request->op == OP_GET_CHECKPOINT && request->err == EA_NOT_FOUND) {
        pthread_mutex_lock(&log->lock);
        own_changes_note_empty_read(&log->elections, request->kind, request->election);
        pthread_mutex_unlock(&log->lock);
    }
}

void change_log_cause(struct change_log *log, const struct api_call *call,
                      const struct election_request *request)
{
    /* A campaign that renews causes no change, but the target of a handover claims its lease that way. */
    bool is_renewal = request->op == OP_CAMPAIGN && request->renewed;
    if (!log->only_own && (is_renewal || !log_enabled(LOG_INFO))) {
        return;
    }
    struct mono now = loop_now(call->worker->loop);
    uint64_t key = change_key(election_hash(request->kind, request->election, log->seed), request->candidate,
                              request->op == OP_RESIGN ? 0 : request->lease.token);
    pthread_mutex_lock(&log->lock);
    bool may_be_logged =
        has_budget(log->total_refilled_at, now, TOTAL_BURST, TOTAL_INTERVAL_US) || is_pending(log, key);
    pthread_mutex_unlock(&log->lock);
    if (!may_be_logged) {
        return;
    }
    const struct exchange *ex = call->ex;
    struct change_log_cause *cause = mem_zalloc(sizeof *cause);
    cause->key = key;
    cause->expires = mono_add_ms(now, CAUSE_RETENTION_MS);
    cause->method = call->method;
    authorize_identity(call, cause->caller);
    if (ex->stream != NULL) {
        cause->client[stream_peer(ex->stream, cause->client, sizeof cause->client - 1)] = '\0';
    }
    pthread_mutex_lock(&log->lock);
    cause->may_be_new_job = log->only_own && request->op == OP_CAMPAIGN &&
                            own_changes_note_grant(&log->elections, request->kind, request->election);
    trim_causes(log, now, CAUSES_MAX - 1);
    list_insert(&log->causes, &cause->link);
    log->n_causes++;
    pthread_mutex_unlock(&log->lock);
}

/* --- Lifecycle --- */

struct change_log *change_log_new(struct loop *loop, bool only_own)
{
    struct change_log *log = mem_zalloc(sizeof *log);
    log->loop = loop;
    log->message.deliver = on_message;
    log->timer.fire = on_timer;
    log->seed = rng_next(loop_rng(loop));
    log->only_own = only_own;
    election_map_init(&log->elections, log->seed);
    pthread_mutex_init(&log->lock, NULL);
    list_init(&log->lines);
    list_init(&log->deferred);
    list_init(&log->causes);
    return log;
}

void change_log_close(struct change_log *log)
{
    pthread_mutex_lock(&log->lock);
    log->closed = true;
    pthread_mutex_unlock(&log->lock);
    (void)write_due(log, MONO_NEVER);
    loop_timer_stop(log->loop, &log->timer);
}

void change_log_free(struct change_log *log)
{
    if (log != NULL) {
        trim_causes(log, MONO_NEVER, 0);
        own_changes_clear(&log->elections);
        election_map_fini(&log->elections);
        pthread_mutex_destroy(&log->lock);
        mem_free(log);
    }
}
