#include "elector/elector.h"

#include <signal.h>

#include "base/log.h"
#include "base/mem.h"
#include "elector/backend.h"
#include "elector/health.h"
#include "elector/http_api.h"
#include "net/loop.h"

#define RELEASE_TIMEOUT_US INT64_C(3000000) /* How long shutdown waits for the lease to be released. */
#define SIGNALS            2

static const int signals[SIGNALS] = {SIGTERM, SIGINT};

struct elector {
    const struct options *options;
    struct loop *loop;
    const struct backend_ops *ops;
    void *backend;
    /* Notifies the /sse subscribers after get_view() has detected a leader change. */
    struct loop_timer publish_timer;
    struct loop_pause_watcher late;
    struct http_api *api;
    struct health_monitor *health; /* NULL without --health-url and --health-file. */
    uv_signal_t signals[SIGNALS];
    unsigned open_signals;
    struct loop_timer release_timer;
    bool stopping;
    bool closing;
    uint64_t seen_changes; /* The value of backend_view.changes that get_view() last saw. */
    /* The backend's count of leader changes when /sse subscribers were last notified. */
    uint64_t published_changes;
    struct wall changed;
};

/* --- the reported state --- */

static struct http_api_view get_view(void *user)
{
    struct elector *e = user;
    /* Read the clock, because a cached time could make an expired lease look valid. */
    (void)loop_refresh(e->loop);
    struct backend_view view = e->ops->get_view(e->backend);
    if (view.changes != e->seen_changes) {
        /*
         * The leader has changed. Record the time now, and leave notifying the /sse subscribers to
         * publish_timer.
         */
        int64_t now = loop_wall(e->loop).us;
        e->changed.us = now > e->changed.us ? now : e->changed.us + 1;
        e->seen_changes = view.changes;
        loop_timer_start(e->loop, &e->publish_timer, loop_now(e->loop));
    }
    return (struct http_api_view){
        .leader = view.leader,
        .known = view.known,
        .leader_unknown = view.leader_unknown,
        .leads = view.leads,
        .ineligible = view.ineligible,
        .ready = view.ready && !e->stopping,
        .changed = e->changed,
        .won = view.won,
        .lost = view.lost,
        .written = view.written,
    };
}

static void publish(void *user)
{
    struct elector *e = user;
    struct http_api_view view = get_view(e);
    if (e->seen_changes != e->published_changes) {
        e->published_changes = e->seen_changes;
        log_info("election",
                 view.leader[0] == '\0' ? "election has no leader"
                 : view.leads           ? "this pod is the leader"
                                        : "another pod is the leader",
                 LOG_TEXT("leader", view.leader));
        http_api_leader_changed(e->api);
    }
}

static void on_publish_timer(struct loop *loop, struct loop_timer *timer)
{
    struct elector *e = CONTAINER_OF(timer, struct elector, publish_timer);
    e->ops->advance(e->backend);
}

/* --- shutdown --- */

static void close_signals(struct elector *e)
{
    for (unsigned i = 0; i < e->open_signals; i++) {
        uv_close((uv_handle_t *)&e->signals[i], NULL);
    }
}

static void on_api_closed(void *user)
{
    struct elector *e = user;
    e->api = NULL;
    /* Keep the signal handlers until now, so that a second signal cannot kill the process during shutdown. */
    close_signals(e);
    loop_stop(e->loop);
}

static void close_all(void *user)
{
    struct elector *e = user;
    e->closing = true;
    loop_timer_stop(e->loop, &e->publish_timer);
    loop_timer_stop(e->loop, &e->release_timer);
    e->ops->close(e->backend);
    if (e->health != NULL) {
        health_close(e->health);
    }
    http_api_close(e->api, on_api_closed);
}

/* --- events --- */

/*
 * Called after a pause of the process, before the loop reads any input. A lease may have expired during the
 * pause. This function updates the election's state, so that such a lease is not reported as valid.
 */
static void on_late(struct loop *loop, struct loop_pause_watcher *self, int64_t late_us)
{
    log_warning("election", "process was paused; the lease may have expired",
                LOG_INT("late_ms", late_us / 1000));
    struct elector *e = CONTAINER_OF(self, struct elector, late);
    e->ops->advance(e->backend);
}

static void on_health(void *user, bool healthy)
{
    struct elector *e = user;
    e->ops->set_health(e->backend, healthy);
}

static void on_release_timeout(struct loop *loop, struct loop_timer *timer)
{
    struct elector *e = CONTAINER_OF(timer, struct elector, release_timer);
    log_warning("election", "could not release the lease; failover waits until it expires");
    close_all(e);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct elector *e = handle->data;
    loop_enter(e->loop);
    if (e->closing) {
        return;
    }
    log_info("elector", "shutting down", LOG_INT("signal", number));
    e->stopping = true;
    loop_timer_start(e->loop, &e->release_timer, mono_add_us(loop_now(e->loop), RELEASE_TIMEOUT_US));
    e->ops->stop(e->backend);
}

/* --- opening and closing --- */

static enum err watch_signals(struct elector *e, struct error *error)
{
    signal(SIGPIPE, SIG_IGN);
    for (unsigned i = 0; i < SIGNALS; i++) {
        int rc = uv_signal_init(loop_uv(e->loop), &e->signals[i]);
        if (rc == 0) {
            e->open_signals++;
            e->signals[i].data = e;
            rc = uv_signal_start(&e->signals[i], on_signal, signals[i]);
        }
        if (rc != 0) {
            return error_set(error, EA_IO, "cannot set up signal handling: %s", uv_strerror(rc));
        }
    }
    return EA_OK;
}

static enum err open_health(struct elector *e, struct error *error)
{
    if (e->options->health_url[0] == '\0' && e->options->health_file[0] == '\0') {
        return EA_OK;
    }
    e->ops->set_health(e->backend, false); /* The application is unhealthy until a check succeeds. */
    return health_open(&e->health,
                       &(struct health_options){.loop = e->loop,
                                                .url = e->options->health_url,
                                                .file = e->options->health_file,
                                                .file_age_us = e->options->lease_duration,
                                                .changed = on_health,
                                                .user = e},
                       error);
}

static enum err open_parts(struct elector *e, struct error *error)
{
    const struct options *o = e->options;
    enum err err = watch_signals(e, error);
    if (err != EA_OK) {
        return err;
    }
    err =
        e->ops->open(&e->backend,
                     &(struct backend_options){
                         .loop = e->loop, .options = o, .changed = publish, .finished = close_all, .user = e},
                     error);
    if (err != EA_OK) {
        return err;
    }
    err = open_health(e, error);
    if (err != EA_OK) {
        return err;
    }
    return http_api_open(
        &e->api, &(struct http_api_options){.loop = e->loop, .options = o, .get_view = get_view, .user = e},
        error);
}

enum err elector_new(struct elector **out, const struct options *options, struct error *error)
{
    struct elector *e = mem_zalloc(sizeof *e);
    e->options = options;
    enum err err = loop_new(&e->loop, &(struct loop_options){.index = 0}, error);
    if (err != EA_OK) {
        mem_free(e);
        return err;
    }
    e->ops = options->backend == BACKEND_AGENT ? &agent_backend_ops : &kubernetes_backend_ops;
    e->publish_timer.fire = on_publish_timer;
    e->release_timer.fire = on_release_timeout;
    e->late.late = on_late;
    err = open_parts(e, error);
    if (err != EA_OK) {
        elector_free(e);
        return err;
    }
    loop_watch_pauses(e->loop, &e->late);
    *out = e;
    return EA_OK;
}

void elector_run(struct elector *e)
{
    e->ops->start(e->backend);
    loop_run(e->loop);
}

void elector_free(struct elector *e)
{
    if (!e->closing) { /* elector_run() was never called. */
        close_signals(e);
        if (e->health != NULL) {
            health_close(e->health);
        }
    }
    if (e->backend != NULL) {
        e->ops->free(e->backend);
    }
    loop_free(e->loop);
    mem_free(e);
}
