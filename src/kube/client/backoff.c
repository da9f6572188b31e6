/*
 * Backs off from the API server across all requests of a client (kube_options.shares_backoff). A delay per
 * request does not reduce the load, because the next request starts immediately. Two rules hold an attempt
 * back:
 *
 *  - After a 429, requests of normal priority wait until Retry-After has passed. Other requests continue
 *    during that pause, so their 429s count only after several failures in a row. Otherwise a few rejected
 *    renewals would sustain the pause while the server handles most requests.
 *  - After several failures in a row, one attempt is sent per second. The first success releases the others.
 *
 * Reads and writes are counted separately, because a server can reject all writes and still serve reads.
 */
#include "base/log.h"
#include "base/mem.h"
#include "kube/client/internal.h"

#define FAILURES_MAX      3
#define INTERVAL_FIRST_MS 125
#define INTERVAL_MAX_MS   1000
#define PAUSE_DEFAULT_US  INT64_C(1000000) /* for a 429 without Retry-After */
/*
 * Rejected renewals extend a pause, but only to this length. Otherwise a lasting overload would keep a failed
 * leader from ever being replaced.
 */
#define PAUSE_MAX_MS 60000

/* A dry run counts as a read, because it can succeed while the server is unable to store anything. */
static enum kube_direction direction_of(const struct kube_transfer *t)
{
    return t->request->method == KUBE_GET || t->request->is_dry_run ? KUBE_READS : KUBE_WRITES;
}

static bool is_failing(const struct kube_backoff *backoff, enum kube_direction direction)
{
    return backoff->failures[direction] >= FAILURES_MAX;
}

bool kube_is_failing(const struct kube *kube)
{
    return is_failing(&kube->backoff, KUBE_READS) || is_failing(&kube->backoff, KUBE_WRITES);
}

static bool is_paused(const struct kube_transfer *t)
{
    return t->request->priority == KUBE_NORMAL &&
           mono_before(loop_now(t->kube->loop), t->kube->backoff.paused_until);
}

const char *kube_backoff_cause(const struct kube_transfer *t)
{
    const struct kube_backoff *backoff = &t->kube->backoff;
    if (is_paused(t)) {
        return backoff->pause_cause.text;
    }
    return backoff->failures[direction_of(t)] > 0 ? backoff->causes[direction_of(t)].text : NULL;
}

/* --- admitting attempts --- */

static void start_interval(struct kube *kube)
{
    struct kube_backoff *backoff = &kube->backoff;
    backoff->next_attempt_at = mono_add_ms(loop_now(kube->loop), backoff->interval_ms);
    backoff->interval_ms =
        backoff->interval_ms < INTERVAL_MAX_MS / 2 ? 2 * backoff->interval_ms : INTERVAL_MAX_MS;
}

static void on_timer(struct loop *loop, struct loop_timer *timer);

static void wake_by(struct kube *kube, struct mono at)
{
    struct kube_backoff *backoff = &kube->backoff;
    if (backoff->timer_at.us == 0 || mono_before(at, backoff->timer_at)) {
        backoff->timer_at = at;
        backoff->timer.fire = on_timer;
        loop_timer_start(kube->loop, &backoff->timer, at);
    }
}

enum kube_admission kube_backoff_admit(struct kube_transfer *t)
{
    struct kube *kube = t->kube;
    struct kube_backoff *backoff = &kube->backoff;
    const struct kube_request *request = t->request;
    bool was_chosen = t->is_chosen;
    t->is_chosen = false;
    if (is_paused(t)) {
        if (request->no_wait || !mono_before(backoff->paused_until, request->deadline)) {
            return KUBE_REJECT;
        }
        wake_by(kube, backoff->paused_until);
        return KUBE_HOLD;
    }
    if (was_chosen || !is_failing(backoff, direction_of(t)) ||
        (request->priority == KUBE_IMMEDIATE && t->attempts == 0)) {
        return KUBE_SEND;
    }
    if (request->no_wait) {
        return KUBE_REJECT;
    }
    wake_by(kube, backoff->next_attempt_at);
    return KUBE_HOLD;
}

/*
 * Ranks the transfers that compete for the next attempt. Reads and writes alternate, so that either can
 * recover alone. A first attempt precedes a retry, so that one failing object cannot starve the others.
 */
static int rank(const struct kube_transfer *t)
{
    return (direction_of(t) != t->kube->backoff.last_chosen ? 4 : 0) + (t->attempts == 0 ? 2 : 0) +
           (t->request->priority != KUBE_NORMAL ? 1 : 0);
}

/* Releases the transfers that no rule holds any longer, and the best of the others if an attempt is due. */
static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct kube *kube = CONTAINER_OF(timer, struct kube, backoff.timer);
    struct kube_backoff *backoff = &kube->backoff;
    struct kube_transfer *best = NULL; /* among equals the newest, which has the most time left */
    backoff->timer_at = (struct mono){0};
    for (struct kube_transfer *t = kube->transfers; t != NULL; t = t->next) {
        if (sm_now(&t->sm) != KUBE_HELD) {
            continue;
        }
        if (is_paused(t) || !is_failing(backoff, direction_of(t))) {
            kube_transfer_release(t); /* kube_backoff_admit() decides again */
        } else if (best == NULL || rank(t) > rank(best)) {
            best = t;
        }
    }
    if (best == NULL) {
        return;
    }
    if (!mono_before(loop_now(loop), backoff->next_attempt_at)) {
        start_interval(kube);
        backoff->last_chosen = direction_of(best);
        best->is_chosen = true;
        kube_transfer_release(best);
    }
    wake_by(kube, backoff->next_attempt_at);
}

/* --- recording results --- */

static void start_pause(struct kube *kube, const struct kube_request *request)
{
    struct kube_backoff *backoff = &kube->backoff;
    struct mono now = loop_now(kube->loop);
    int64_t us = request->retry_after_us > 0 ? request->retry_after_us : PAUSE_DEFAULT_US;
    if (!mono_before(now, backoff->paused_until)) {
        backoff->pause_limit = mono_add_ms(now, PAUSE_MAX_MS);
    }
    backoff->paused_until =
        mono_min(mono_max(backoff->paused_until, mono_add_us(now, us)), backoff->pause_limit);
    backoff->pause_cause = request->error;
    if (!backoff->throttling_logged) {
        backoff->throttling_logged = true;
        log_warning("kube", "API server is throttling requests; sending only renewals",
                    LOG_INT("retry_after_ms", us / 1000), LOG_TEXT("why", request->error.text));
    }
}

void kube_backoff_record_failure(struct kube_transfer *t)
{
    struct kube *kube = t->kube;
    struct kube_backoff *backoff = &kube->backoff;
    enum kube_direction direction = direction_of(t);
    if (!backoff->enabled) {
        return;
    }
    bool was_failing = kube_is_failing(kube);
    backoff->causes[direction] = t->request->error;
    backoff->failures[direction] += is_failing(backoff, direction) ? 0 : 1;
    if (t->request->status == KUBE_STATUS_THROTTLED &&
        (t->request->priority == KUBE_NORMAL || kube_is_failing(kube))) {
        start_pause(kube, t->request);
    }
    if (!was_failing && kube_is_failing(kube)) {
        backoff->interval_ms = INTERVAL_FIRST_MS;
        start_interval(kube);
    }
}

void kube_backoff_record_success(struct kube_transfer *t)
{
    struct kube *kube = t->kube;
    struct kube_backoff *backoff = &kube->backoff;
    struct mono now = loop_now(kube->loop);
    /*
     * Reset both directions at the end of an outage. Also reset them during a pause, in which no read may be
     * sent that could do so.
     */
    if (is_failing(backoff, direction_of(t)) ||
        (kube_is_failing(kube) && mono_before(now, backoff->paused_until))) {
        backoff->failures[KUBE_READS] = backoff->failures[KUBE_WRITES] = 0;
        wake_by(kube, now);
    }
    backoff->failures[direction_of(t)] = 0;
    if (backoff->throttling_logged && !mono_before(now, backoff->paused_until)) {
        backoff->throttling_logged = false;
        log_info("kube", "API server accepts requests again");
    }
}
