/*
 * The states of a watch:
 *
 *  LISTING    The watch reads all pages of the collection, and then moves to STREAMING.
 *  STREAMING  The watch reads one event per line, and reconnects when the stream ends. A 410 Gone leads
 *             back to LISTING.
 *  PAUSING    The watch waits after a failure. It then moves to STREAMING if it can resume from its last
 *             resourceVersion, and otherwise to LISTING.
 *
 * libcurl's callback only buffers data. Events are delivered at the end of the loop iteration, outside
 * libcurl, so that on_event can call any kube_*() function.
 */
#include "kube/watch.h"

#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/sm.h"
#include "kube/client/internal.h"

/* The timeoutSeconds parameter of a watch request. Each request randomly adds or subtracts up to 20%. */
#define STREAM_S 300
/* How long after timeoutSeconds the client still waits for the server to end the stream. */
#define STREAM_GRACE_S 20
#define LIST_MS        60000
/*
 * How long a stream must last to count as successful. After a shorter one the watch backs off, which prevents
 * a tight reconnect loop.
 */
#define STREAM_MIN_MS 1000
#define STATUS_GONE   410
/*
 * An overloaded server causes timeouts, which end a working stream, and then delays or throttles its
 * replacement. For this long, that is retried without a report, which would make an agent unready.
 */
#define REOPEN_MS 15000
/*
 * If the watch has been failing for this long, it lists the collection again instead of resuming. etcd may
 * have been restored from a backup in that time, which would invalidate the last resourceVersion.
 */
#define RELIST_AFTER_MS 30000

enum { LISTING, STREAMING, PAUSING, STOPPED, WATCH_STATES };

static const struct sm_state states[WATCH_STATES] = {
    [LISTING] = {"listing", SM_TO(LISTING) | SM_TO(STREAMING) | SM_TO(PAUSING) | SM_TO(STOPPED), false},
    [STREAMING] = {"streaming", SM_TO(STREAMING) | SM_TO(LISTING) | SM_TO(PAUSING) | SM_TO(STOPPED), false},
    [PAUSING] = {"pausing", SM_TO(LISTING) | SM_TO(STREAMING) | SM_TO(STOPPED), false},
    [STOPPED] = {"stopped", 0, true},
};

struct kube_watch {
    struct kube *kube;
    struct kube_watch_options options; /* The watch owns its copies of the path and selectors. */
    struct sm sm;
    struct kube_list list;
    struct kube_request request;
    struct buf bytes; /* Stream data that has not been delivered yet. */
    json_t *added;    /* Listed objects that have not been delivered yet, or NULL. */
    struct loop_task deliver_task;
    struct loop_task free_task;
    struct loop_timer pause;
    struct mono opened;    /* When the current stream's headers arrived, or 0. */
    struct mono reopen_by; /* REOPEN_MS after the client ended a silent stream, or 0. */
    /* Set when the stream's response headers arrive. deliver_stream() clears it on its next call. */
    bool open_pending;
    bool synced;
    bool broken; /* True if KUBE_BROKEN was reported and the watch has not recovered. */
    struct mono broken_since;
    bool needs_relist; /* Set by a 410 Gone or by kube_watch_relist(). */
    unsigned failures; /* Consecutive failures, for the backoff. */
    char version[KUBE_VERSION_BYTES];
    struct error error;
};

static void start_list(struct kube_watch *w);
static void start_stream(struct kube_watch *w);

static bool is_stopped(const struct kube_watch *w)
{
    return sm_now(&w->sm) == STOPPED;
}

static void emit(struct kube_watch *w, enum kube_event event, json_t *object)
{
    if (!is_stopped(w)) {
        w->options.on_event(w->options.user, event, object);
    }
}

/* --- failures --- */

static void on_retry_timer(struct loop *loop, struct loop_timer *timer)
{
    struct kube_watch *w = CONTAINER_OF(timer, struct kube_watch, pause);
    bool long_outage =
        w->broken && mono_sub(loop_now(loop), w->broken_since) >= RELIST_AFTER_MS * INT64_C(1000);
    if (w->synced && !w->needs_relist && !long_outage) {
        start_stream(w);
    } else {
        start_list(w);
    }
}

static void schedule_retry(struct kube_watch *w, int64_t retry_after_us)
{
    struct loop *loop = kube_loop(w->kube);
    w->failures++;
    sm_move(&w->sm, PAUSING);
    loop_timer_start(
        loop, &w->pause,
        mono_add_us(loop_now(loop), kube_backoff_us(w->failures, retry_after_us, loop_rng(loop))));
}

static void fail(struct kube_watch *w, const struct error *error, int64_t retry_after_us)
{
    w->error = *error;
    schedule_retry(w, retry_after_us);
    if (!w->broken) {
        w->broken = true;
        w->broken_since = loop_now(kube_loop(w->kube));
        log_warning("kube", "Kubernetes watch failed; changes are not detected until it is restored",
                    LOG_TEXT("watch", w->options.path), LOG_TEXT("why", error->text));
        emit(w, KUBE_BROKEN, NULL);
    }
}

static void mark_restored(struct kube_watch *w)
{
    w->error = ERROR_NONE;
    if (w->broken) {
        w->broken = false;
        log_info("kube", "Kubernetes watch restored", LOG_TEXT("watch", w->options.path));
    }
}

/* --- the list --- */

/* Runs inside libcurl, so it only buffers the object for delivery at the end of the loop iteration. */
static bool on_listed(struct kube_list *l, json_t *object)
{
    struct kube_watch *w = l->user;
    if (w->added == NULL) {
        w->added = json_array();
    }
    if (json_array_append(w->added, object) != 0) {
        (void)error_set(&l->error, EA_NOMEM, "%s: out of memory", l->what);
        return false;
    }
    loop_at_end(kube_loop(w->kube), LOOP_STAGE_STORE, &w->deliver_task);
    return true;
}

static void deliver_listed(struct kube_watch *w)
{
    json_t *added = w->added;
    w->added = NULL;
    for (size_t i = 0; i < json_array_size(added); i++) {
        emit(w, KUBE_ADDED, json_array_get(added, i));
    }
    json_decref(added);
}

static void on_list_done(struct kube_list *l)
{
    struct kube_watch *w = l->user;
    deliver_listed(w);
    if (is_stopped(w)) {
        return;
    }
    /*
     * 410 Gone means that the `continue` token expired between two pages. If this is the first failure in a
     * row, list again without a backoff.
     */
    if (l->status == STATUS_GONE && w->failures == 0) {
        w->failures = 1;
        start_list(w);
        return;
    }
    if (l->err != EA_OK) {
        fail(w, &l->error, l->request.retry_after_us);
        return;
    }
    memcpy(w->version, l->version, sizeof w->version);
    w->synced = true;
    /*
     * After a forced relist (needs_relist), keep the failure count until a stream works. Otherwise, if the
     * server rejected every stream with 410 Gone, the watch would relist in a tight loop without backoff.
     */
    if (!w->needs_relist) {
        w->failures = 0;
    }
    w->needs_relist = false;
    mark_restored(w);
    start_stream(w);
    emit(w, KUBE_SYNCED, NULL);
}

static void start_list(struct kube_watch *w)
{
    struct loop *loop = kube_loop(w->kube);
    sm_move(&w->sm, LISTING);
    w->synced = false;
    w->list = (struct kube_list){
        .what = w->options.what,
        .path = w->options.path,
        .selector = w->options.selector,
        .field = w->options.field,
        .deadline = mono_add_ms(loop_now(loop), LIST_MS),
        .no_retry = true, /* The watch does its own retries, so that it can report failures. */
        .item = on_listed,
        .done = on_list_done,
        .user = w,
    };
    kube_list_start(w->kube, &w->list);
    emit(w, KUBE_LISTING, NULL);
}

/* --- the stream --- */

static bool set_version(struct kube_watch *w, const json_t *object)
{
    const char *version =
        json_string_value(json_object_get(json_object_get(object, "metadata"), "resourceVersion"));
    if (version == NULL || strlen(version) >= sizeof w->version) {
        return false;
    }
    memcpy(w->version, version, strlen(version) + 1);
    return true;
}

/* Converts the Status object of an ERROR watch event to *error. Such an event ends the stream. */
static enum err read_error_event(struct kube_watch *w, const json_t *status, struct error *error)
{
    const char *message = json_string_value(json_object_get(status, "message"));
    w->needs_relist = json_integer_value(json_object_get(status, "code")) == STATUS_GONE;
    return error_set_str(error, EA_UNAVAILABLE, w->options.what,
                         str_of(message != NULL ? message : "no reason given"));
}

static enum err deliver_line(struct kube_watch *w, struct str line, struct error *error)
{
    static const struct {
        const char *type;
        enum kube_event event;
    } events[] = {{"ADDED", KUBE_ADDED}, {"MODIFIED", KUBE_MODIFIED}, {"DELETED", KUBE_DELETED}};
    json_t *doc;
    enum err err = kube_json_parse(line, &doc, error);
    if (err != EA_OK) {
        return err;
    }
    const char *type = json_string_value(json_object_get(doc, "type"));
    json_t *object = json_object_get(doc, "object");
    if (type == NULL || !json_is_object(object)) {
        err = error_set(error, EA_PROTOCOL, "%s: an event without type or object", w->options.what);
    } else if (strcmp(type, "ERROR") == 0) {
        err = read_error_event(w, object, error);
    } else if (!set_version(w, object)) {
        err = error_set(error, EA_PROTOCOL, "%s: an event without resourceVersion", w->options.what);
    } else {
        w->failures = 0;
        /*
         * BOOKMARK events and unknown event types are not passed to on_event. They only update the
         * resourceVersion.
         */
        for (size_t i = 0; i < ARRAY_LENGTH(events); i++) {
            if (strcmp(type, events[i].type) == 0) {
                emit(w, events[i].event, object);
            }
        }
    }
    json_decref(doc);
    return err;
}

static enum err deliver_stream(struct kube_watch *w, struct error *error)
{
    struct buf bytes = w->bytes;
    const char *at = bytes.p;
    /* bytes.p may be NULL, which must not be used in arithmetic. */
    const char *end = bytes.n > 0 ? bytes.p + bytes.n : bytes.p;
    enum err err = EA_OK;
    w->bytes = BUF_EMPTY;
    if (w->open_pending) {
        w->open_pending = false;
        bool was_broken = w->broken;
        mark_restored(w);
        if (was_broken) {
            emit(w, KUBE_RESUMED, NULL);
        }
    }
    while (err == EA_OK && !is_stopped(w) && at < end) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        if (newline == NULL) {
            break;
        }
        if (newline > at) {
            err = deliver_line(w, str_from(at, (size_t)(newline - at)), error);
        }
        at = newline + 1;
    }
    /*
     * If the last line is incomplete, save it in w->bytes for the next call. The order of the bytes is
     * preserved, because libcurl cannot have appended to w->bytes while this function ran.
     */
    if (err == EA_OK && !is_stopped(w) && at < end) {
        buf_add(&w->bytes, at, (size_t)(end - at));
    }
    buf_fini(&bytes);
    return err;
}

static bool on_bytes(struct kube_request *request, struct str bytes)
{
    struct kube_watch *w = CONTAINER_OF(request, struct kube_watch, request);
    /* A lease is counted from the time at which its renewal was seen, so that time must not be early. */
    struct mono now = loop_refresh(kube_loop(w->kube));
    if (w->opened.us == 0) {
        w->opened = now;
        w->open_pending = true;
        w->reopen_by = (struct mono){0};
    }
    /*
     * Limit the size of w->bytes. Every loop iteration removes the complete lines, so the buffer normally
     * holds at most one partial event plus one iteration's input.
     */
    if (bytes.n > 2 * KUBE_ITEM_BYTES_MAX - w->bytes.n) {
        request->err = error_set(&request->error, EA_TOO_LARGE, "%s: an event has more than %zu bytes",
                                 request->what, 2 * KUBE_ITEM_BYTES_MAX);
        return false;
    }
    buf_add_str(&w->bytes, bytes);
    loop_at_end(kube_loop(w->kube), LOOP_STAGE_STORE, &w->deliver_task);
    return true;
}

static void restart(struct kube_watch *w)
{
    if (w->needs_relist) {
        start_list(w);
    } else {
        start_stream(w);
    }
}

static bool is_reopening_delayed(const struct kube_watch *w, struct mono now)
{
    const struct kube_request *request = &w->request;
    return (request->err == EA_TIMEOUT || request->status == KUBE_STATUS_THROTTLED) &&
           mono_before(mono_add_us(now, request->retry_after_us), w->reopen_by);
}

static void on_stream_done(struct kube_request *request)
{
    struct kube_watch *w = CONTAINER_OF(request, struct kube_watch, request);
    struct error error = ERROR_NONE;
    struct mono opened = w->opened;
    enum err err = deliver_stream(w, &error);
    w->opened = (struct mono){0};
    if (is_stopped(w)) {
        return;
    }
    /* The client ends a silent stream as a precaution, at a limited rate. That is not a failure. */
    bool was_silent = opened.us != 0 && request->err == EA_TIMEOUT;
    struct mono now = loop_now(kube_loop(w->kube));
    if (was_silent) {
        w->reopen_by = mono_add_ms(now, REOPEN_MS);
    }
    bool was_stable =
        was_silent || (opened.us != 0 && mono_sub(now, opened) >= STREAM_MIN_MS * INT64_C(1000));
    if (was_stable) {
        w->failures = 0;
    }
    if (request->status == STATUS_GONE && err == EA_OK) {
        w->needs_relist = true;
    }
    if (w->needs_relist && w->failures == 0) {
        w->failures = 1; /* List immediately, but back off if the next stream fails too. */
        start_list(w);
    } else if (err != EA_OK || (request->err != EA_OK && !was_stable && !is_reopening_delayed(w, now))) {
        fail(w, err != EA_OK ? &error : &request->error, request->retry_after_us);
    } else if (was_stable) {
        restart(w);
    } else {
        schedule_retry(w, request->retry_after_us);
    }
}

static void start_stream(struct kube_watch *w)
{
    struct loop *loop = kube_loop(w->kube);
    int64_t seconds = rng_range(loop_rng(loop), STREAM_S * 4 / 5, STREAM_S * 6 / 5);
    struct buf path = BUF_EMPTY;
    sm_move(&w->sm, STREAMING);
    buf_format(&path,
               "%s?watch=1&allowWatchBookmarks=true&timeoutSeconds=%d&resourceVersion=", w->options.path,
               (int)seconds);
    buf_add_url_component(&path, str_of(w->version));
    kube_add_selectors(&path, w->options.selector, w->options.field);
    w->opened = (struct mono){0};
    w->open_pending = false;
    buf_clear(&w->bytes); /* Discard a truncated event. The new stream repeats it. */
    w->request = (struct kube_request){
        .method = KUBE_GET,
        .what = w->options.what,
        .path = buf_str(&path),
        .deadline = mono_add_ms(loop_now(loop), (seconds + STREAM_GRACE_S) * 1000),
        .no_retry = true,           /* The watch does its own retries. */
        .priority = KUBE_IMMEDIATE, /* A delayed stream would leave the cache stale without any report. */
        .is_stream = true,
        .on_body = on_bytes,
        .done = on_stream_done,
    };
    kube_send(w->kube, &w->request);
    buf_fini(&path);
}

/* --- delivery at the end of the loop iteration --- */

static void run_deliver(struct loop *loop, struct loop_task *task)
{
    struct kube_watch *w = CONTAINER_OF(task, struct kube_watch, deliver_task);
    struct error error = ERROR_NONE;
    deliver_listed(w);
    if (is_stopped(w) || sm_now(&w->sm) != STREAMING) {
        return;
    }
    enum err err = deliver_stream(w, &error);
    if (is_stopped(w) || (err == EA_OK && !w->needs_relist)) {
        return;
    }
    kube_cancel(w->kube, &w->request);
    w->opened = (struct mono){0};
    if (w->needs_relist && w->failures == 0) {
        w->failures = 1;
        start_list(w);
    } else if (err == EA_OK) {
        schedule_retry(w, 0);
    } else {
        fail(w, &error, 0);
    }
}

/* --- starting and stopping --- */

static const char *copy_optional(const char *text)
{
    return text != NULL ? mem_text(str_of(text)) : NULL;
}

struct kube_watch *kube_watch_start(struct kube *kube, const struct kube_watch_options *options)
{
    struct kube_watch *w = mem_zalloc(sizeof *w);
    struct loop *loop = kube_loop(kube);
    w->kube = kube;
    w->options = *options;
    w->options.path = copy_optional(options->path);
    w->options.selector = copy_optional(options->selector);
    w->options.field = copy_optional(options->field);
    w->deliver_task.run = run_deliver;
    w->pause.fire = on_retry_timer;
    sm_init(&w->sm, states, WATCH_STATES, PAUSING);
    /* Start from a timer, so that no event is delivered inside this call. */
    loop_timer_start(loop, &w->pause, loop_now(loop));
    return w;
}

static void run_free(struct loop *loop, struct loop_task *task)
{
    struct kube_watch *w = CONTAINER_OF(task, struct kube_watch, free_task);
    if (w->deliver_task.queued) { /* The queued task still refers to the watch, so free it later. */
        loop_at_end(loop, LOOP_STAGE_FREE, &w->free_task);
        return;
    }
    mem_free((char *)w->options.path);
    mem_free((char *)w->options.selector);
    mem_free((char *)w->options.field);
    buf_fini(&w->bytes);
    json_decref(w->added);
    mem_free(w);
}

void kube_watch_stop(struct kube_watch *w)
{
    struct loop *loop = kube_loop(w->kube);
    kube_list_cancel(&w->list);
    kube_cancel(w->kube, &w->request);
    loop_timer_stop(loop, &w->pause);
    sm_move(&w->sm, STOPPED);
    w->free_task.run = run_free;
    loop_at_end(loop, LOOP_STAGE_FREE, &w->free_task);
}

struct loop *kube_watch_loop(const struct kube_watch *w)
{
    return kube_loop(w->kube);
}

void kube_watch_relist(struct kube_watch *w)
{
    w->needs_relist = true;
    loop_at_end(kube_loop(w->kube), LOOP_STAGE_STORE, &w->deliver_task);
}

const struct error *kube_watch_error(const struct kube_watch *w)
{
    return &w->error;
}
