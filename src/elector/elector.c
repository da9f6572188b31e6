#include "elector/elector.h"

#include <signal.h>

#include "base/log.h"
#include "base/mem.h"
#include "elector/backend.h"
#include "elector/health.h"
#include "elector/http_api.h"
#include "net/loop.h"

#define RELEASE_US INT64_C(3000000) /* all of a release, at the end */
#define SIGNALS    2

static const int signals[SIGNALS] = {SIGTERM, SIGINT};

struct elector {
    const struct options *options;
    struct loop *loop;
    const struct contender_ops *ops;
    struct contender *contender;
    struct loop_timer tell; /* subscribers, soon */
    struct loop_late late;
    struct pages *pages;
    struct health *health; /* NULL: not asked for */
    uv_signal_t signals[SIGNALS];
    unsigned open_signals;
    struct loop_timer release_over;
    bool stopping;
    bool closing;
    uint64_t shown; /* changes of the leader that have their time, */
    uint64_t told;  /* and that subscribers were told */
    struct wall changed;
};

/* --- what is shown --- */

static struct pages_view look(void *user)
{
    struct elector *e = user;
    (void)loop_refresh(e->loop); /* a moment ago is not now */
    struct contender_view view = e->ops->look(e->contender);
    if (view.changes != e->shown) {
        /* Told to subscribers at the end of the turn; its time begins here. */
        int64_t now = loop_wall(e->loop).us;
        e->changed.us = now > e->changed.us ? now : e->changed.us + 1;
        e->shown = view.changes;
        loop_timer_start(e->loop, &e->tell, loop_now(e->loop));
    }
    return (struct pages_view){
        .leader = view.leader,
        .known = view.known,
        .unsure = view.unsure,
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
    struct pages_view view = look(e);
    if (e->shown != e->told) {
        e->told = e->shown;
        log_info("election",
                 view.leader[0] == '\0' ? "election has no leader"
                 : view.leads           ? "this pod is the leader"
                                        : "another pod is the leader",
                 LOG_TEXT("leader", view.leader));
        pages_changed(e->pages);
    }
}

static void on_tell(struct loop *loop, struct loop_timer *timer)
{
    struct elector *e = CONTAINER_OF(timer, struct elector, tell);
    e->ops->go_on(e->contender);
}

/* --- the end --- */

static void close_signals(struct elector *e)
{
    for (unsigned i = 0; i < e->open_signals; i++) {
        uv_close((uv_handle_t *)&e->signals[i], NULL);
    }
}

static void pages_are_closed(void *user)
{
    struct elector *e = user;
    e->pages = NULL;
    close_signals(e); /* not before: a second one must not end the process half-way */
    loop_stop(e->loop);
}

static void close_all(void *user)
{
    struct elector *e = user;
    e->closing = true;
    loop_timer_stop(e->loop, &e->tell);
    loop_timer_stop(e->loop, &e->release_over);
    e->ops->close(e->contender);
    if (e->health != NULL) {
        health_close(e->health);
    }
    pages_close(e->pages, pages_are_closed);
}

/* --- news --- */

/* The process was stopped for a while. Before anything else is read: what was true may be so no more. */
static void on_late(struct loop *loop, struct loop_late *self, int64_t late_us)
{
    log_warning("election", "process was paused; the lease may have expired",
                LOG_INT("late_ms", late_us / 1000));
    struct elector *e = CONTAINER_OF(self, struct elector, late);
    e->ops->go_on(e->contender);
}

static void on_health(void *user, bool healthy)
{
    struct elector *e = user;
    e->ops->see_health(e->contender, healthy);
}

static void on_release_over(struct loop *loop, struct loop_timer *timer)
{
    struct elector *e = CONTAINER_OF(timer, struct elector, release_over);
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
    loop_timer_start(e->loop, &e->release_over, mono_add_us(loop_now(e->loop), RELEASE_US));
    e->ops->stop(e->contender);
}

/* --- life --- */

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
    e->ops->see_health(e->contender, false); /* until it is known better */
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
    err = e->ops->open(&e->contender,
                       &(struct contender_options){
                           .loop = e->loop, .options = o, .changed = publish, .over = close_all, .user = e},
                       error);
    if (err != EA_OK) {
        return err;
    }
    err = open_health(e, error);
    if (err != EA_OK) {
        return err;
    }
    return pages_open(&e->pages,
                      &(struct pages_options){.loop = e->loop, .options = o, .look = look, .user = e}, error);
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
    e->ops = options->backend == BACKEND_AGENT ? &contender_by_agent : &contender_by_lease;
    e->tell.fire = on_tell;
    e->release_over.fire = on_release_over;
    e->late.late = on_late;
    err = open_parts(e, error);
    if (err != EA_OK) {
        elector_free(e);
        return err;
    }
    loop_on_late(e->loop, &e->late);
    *out = e;
    return EA_OK;
}

void elector_run(struct elector *e)
{
    e->ops->start(e->contender);
    loop_run(e->loop);
}

void elector_free(struct elector *e)
{
    if (!e->closing) { /* it never ran */
        close_signals(e);
        if (e->health != NULL) {
            health_close(e->health);
        }
    }
    if (e->contender != NULL) {
        e->ops->free(e->contender);
    }
    loop_free(e->loop);
    mem_free(e);
}
