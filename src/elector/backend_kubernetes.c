/* By a Lease in Kubernetes: what the contest decides is done here, and what the API server says becomes its news. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "elector/application.h"
#include "elector/backend.h"
#include "elector/routing.h"
#include "kube/lease.h"

#define CALL_US   INT64_C(5000000) /* one question to the API server */
#define DENIED_US INT64_C(5000000)
#define SECOND_US INT64_C(1000000)

struct contender {
    struct contender_options to;
    const struct options *options;
    struct loop *loop;
    struct contest contest;
    struct kube *kube;
    struct kube_lease_watch *watch;
    struct kube_lease lease; /* the contest's, with what others wrote into it */
    bool listing;            /* the watch lists, */
    bool listed;             /* and has named the Lease */
    struct kube_lease_call call;
    struct kube_pod_call pod_call; /* ours, or the holder's */
    enum contest_want want;        /* under way */
    const char *pod_namespace;
    struct application application;
    struct routing *routing; /* NULL without --service */
    bool unhealthy;          /* by --health-url or --health-file */
    struct loop_timer timer;
    bool stopping;
    bool closed;
    uint64_t written;
    struct error trouble;     /* the last that was logged */
    struct error pod_trouble; /* of looking at other pods */
    uint64_t relisted;        /* contest.turned_back that the watch knows of */
};

/* --- between the Lease object and the contest's --- */

static struct contest_lease view_of(const struct kube_lease *lease)
{
    struct contest_lease view = {
        .duration_us = lease->duration_s * SECOND_US,
        .transitions = lease->transitions,
        .acquired = lease->acquired,
        .renewed = lease->renewed,
    };
    static_assert(sizeof view.uid >= KUBE_UID_BYTES && sizeof view.version >= KUBE_VERSION_BYTES &&
                      sizeof view.holder >= sizeof lease->holder,
                  "what the client lets through fits");
    struct str owner = kube_lease_owner(lease);
    snprintf(view.uid, sizeof view.uid, "%s", lease->uid);
    snprintf(view.version, sizeof view.version, "%s", lease->version);
    snprintf(view.holder, sizeof view.holder, "%s", lease->holder);
    if (owner.n > 0 && owner.n < sizeof view.owner) {
        memcpy(view.owner, owner.p, owner.n);
    }
    return view;
}

/* Keeps the whole object if the contest took it as the newest. */
static void keep(struct contender *e, const struct kube_lease *lease)
{
    if (strcmp(e->contest.lease.uid, lease->uid) == 0 &&
        strcmp(e->contest.lease.version, lease->version) == 0) {
        kube_lease_fini(&e->lease);
        e->lease = (struct kube_lease){.meta = NULL};
        kube_lease_copy(&e->lease, lease);
    }
}

/* --- trouble is told once, not at every try --- */

static void tell_trouble(struct contender *e, const struct error *error)
{
    if (strcmp(e->trouble.text, error->text) != 0) {
        log_warning("election", "request to API server failed; retrying", LOG_TEXT("why", error->text));
        e->trouble = *error;
    }
}

static void tell_recovery(struct contender *e)
{
    if (e->trouble.text[0] != '\0') {
        log_info("election", "API server is available again");
        e->trouble = ERROR_NONE;
    }
}

/* --- acts --- */

static void go_on(struct contender *e);

static enum contest_outcome outcome_of(const struct contender *e, enum err err, bool maybe_done)
{
    switch (err) {
    case EA_OK:
        return CONTEST_DONE;
    case EA_HELD:
        return maybe_done ? CONTEST_UNKNOWN : CONTEST_CONFLICT;
    case EA_NOT_FOUND:
        /* Of a create: there is no such namespace. */
        return e->want == CONTEST_CREATE ? CONTEST_FAILED : CONTEST_MISSING;
    default:
        return maybe_done ? CONTEST_UNKNOWN : CONTEST_FAILED;
    }
}

/* A right that is missing is not there a moment later. */
static void wait_as_told(struct contender *e, enum err err, int64_t retry_after_us)
{
    int64_t us = err == EA_DENIED && retry_after_us == 0 ? DENIED_US : retry_after_us;
    if (us > 0 && !e->stopping) {
        contest_wait(&e->contest, us, loop_now(e->loop));
    }
}

static void lease_answered(struct kube_lease_call *call)
{
    struct contender *e = call->user;
    enum contest_outcome outcome = outcome_of(e, call->err, call->maybe_done);
    bool wrote = e->want != CONTEST_READ && outcome == CONTEST_DONE;
    e->written += wrote;
    if (outcome == CONTEST_FAILED || outcome == CONTEST_UNKNOWN) {
        tell_trouble(e, &call->error);
    } else {
        tell_recovery(e);
    }
    e->want = CONTEST_NOTHING;
    struct contest_lease view =
        call->err == EA_OK ? view_of(&call->lease) : (struct contest_lease){.uid = ""};
    contest_answer(&e->contest, outcome, &view, loop_refresh(e->loop));
    if (call->err == EA_OK) {
        keep(e, &call->lease);
    }
    wait_as_told(e, call->err, call->retry_after_us);
    if (e->relisted != e->contest.turned_back) {
        e->relisted = e->contest.turned_back;
        log_warning("election",
                    "API server returned an older resource version; assuming it was restored from a backup");
        kube_lease_watch_relist(e->watch);
    }
    go_on(e);
}

static void update_eligibility(struct contender *e)
{
    contest_see_health(&e->contest, !e->unhealthy && !e->application.down, loop_now(e->loop));
}

static void application_checked(void *user)
{
    update_eligibility(user);
    go_on(user);
}

static void pod_answered(struct kube_pod_call *call)
{
    struct contender *e = call->user;
    enum contest_outcome outcome = outcome_of(e, call->err, false);
    bool required = e->options->strategy == CONTEST_OWNER;
    e->want = CONTEST_NOTHING;
    if (outcome != CONTEST_FAILED) {
        tell_recovery(e);
    } else if (required) {
        tell_trouble(e, &call->error);
    }
    if (outcome == CONTEST_DONE || !required) {
        /* A restarted owner learns from this response that the Lease is its own. */
        bool holds = outcome == CONTEST_DONE && strcmp(e->contest.lease.owner, call->uid) == 0;
        application_see(&e->application, call, holds);
        update_eligibility(e);
    }
    if ((outcome == CONTEST_MISSING && required) || call->terminating) {
        log_info("election", "this pod is terminating or was not found; not campaigning",
                 LOG_TEXT("pod", e->options->pod_name));
    }
    contest_answer_pod(&e->contest, outcome, outcome == CONTEST_DONE && !call->terminating ? call->uid : NULL,
                       loop_refresh(e->loop));
    wait_as_told(e, required ? call->err : EA_OK, call->retry_after_us);
    go_on(e);
}

static void holder_answered(struct kube_pod_call *call)
{
    struct contender *e = call->user;
    enum contest_outcome outcome = outcome_of(e, call->err, false);
    struct holder_pod pod = {
        .uid = call->uid, .over = call->over, .terminating = call->terminating, .grace_us = call->grace_us};
    bool was_over = holder_is_over(&e->contest.holder, loop_refresh(e->loop));
    e->want = CONTEST_NOTHING;
    if (outcome == CONTEST_FAILED && strcmp(e->pod_trouble.text, call->error.text) != 0) {
        e->pod_trouble = call->error;
        log_warning("election", "cannot check whether the leader's pod is alive",
                    LOG_TEXT("why", call->error.text));
    }
    contest_answer_holder(&e->contest, outcome, &pod, loop_now(e->loop));
    if (!was_over && holder_is_over(&e->contest.holder, loop_now(e->loop))) {
        log_info("election", "the leader's pod has terminated; its lease is available",
                 LOG_TEXT("pod", e->contest.asked));
    }
    go_on(e);
}

static void fill(struct contender *e, struct kube_lease *lease, const struct contest_write *write)
{
    bool renew = e->options->strategy == CONTEST_RENEW;
    snprintf(lease->holder, sizeof lease->holder, "%s", write->holder);
    lease->acquired = write->acquired;
    lease->renewed = write->renewed;
    lease->transitions = write->transitions;
    lease->duration_s = renew ? (int32_t)(e->options->lease_duration / SECOND_US) : 0;
}

static void create(struct contender *e, const struct contest_write *write)
{
    struct kube_lease lease = {.meta = NULL};
    snprintf(lease.ns, sizeof lease.ns, "%s", e->options->election_namespace);
    snprintf(lease.name, sizeof lease.name, "%s", e->options->election);
    fill(e, &lease, write);
    if (e->options->strategy == CONTEST_OWNER) {
        kube_lease_own(&lease, e->options->pod_name, e->contest.pod);
    }
    kube_lease_create(e->kube, &e->call, &lease);
    kube_lease_fini(&lease);
}

static void update(struct contender *e, const struct contest_write *write)
{
    assert(strcmp(e->lease.version, e->contest.lease.version) == 0);
    struct kube_lease lease = {.meta = NULL};
    kube_lease_copy(&lease, &e->lease);
    fill(e, &lease, write);
    bool owner = e->options->strategy == CONTEST_OWNER && write->holder[0] != '\0';
    kube_lease_own(&lease, owner ? e->options->pod_name : NULL, owner ? e->contest.pod : NULL);
    kube_lease_update(e->kube, &e->call, &lease);
    kube_lease_fini(&lease);
}

/* One attempt each: when to try again the contest knows better than the client. */
static void act(struct contender *e)
{
    struct contest_write write;
    enum contest_want want = contest_next(&e->contest, &write, loop_now(e->loop), loop_wall(e->loop));
    if (want == CONTEST_NOTHING) {
        return;
    }
    struct mono deadline = mono_add_us(loop_now(e->loop), CALL_US);
    const char *ns = e->options->election_namespace;
    e->want = want;
    e->call = (struct kube_lease_call){.deadline = deadline, .once = true, .done = lease_answered, .user = e};
    switch (want) {
    case CONTEST_ASK_POD:
        e->pod_call = (struct kube_pod_call){
            .deadline = deadline, .container = e->options->container, .done = pod_answered, .user = e};
        kube_pod_get(e->kube, &e->pod_call, e->pod_namespace, e->options->pod_name);
        break;
    case CONTEST_ASK_HOLDER:
        e->pod_call = (struct kube_pod_call){.deadline = deadline, .done = holder_answered, .user = e};
        kube_pod_get(e->kube, &e->pod_call, ns, e->contest.asked);
        break;
    case CONTEST_READ:
        kube_lease_get(e->kube, &e->call, ns, e->options->election);
        break;
    case CONTEST_CREATE:
        create(e, &write);
        break;
    case CONTEST_UPDATE:
        update(e, &write);
        break;
    case CONTEST_NOTHING:
        break;
    }
}

/* After every piece of news: shows it, does what is to be done next, and arms the timer. */
static void go_on(struct contender *e)
{
    if (e->closed) {
        return;
    }
    e->to.changed(e->to.user);
    act(e);
    application_follow(&e->application, contest_holds(&e->contest));
    if (e->routing != NULL) {
        routing_follow(e->routing, contest_leads(&e->contest));
    }
    if (contest_is_over(&e->contest)) {
        e->to.over(e->to.user);
        return;
    }
    loop_timer_start(e->loop, &e->timer, contest_wake(&e->contest, loop_now(e->loop)));
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    go_on(CONTAINER_OF(timer, struct contender, timer));
}

/* --- news --- */

static void lease_seen(struct contender *e, const struct kube_lease *lease)
{
    struct contest_lease view = view_of(lease);
    e->listed = true;
    if (contest_see(&e->contest, &view, loop_now(e->loop))) {
        keep(e, lease);
    } else if (e->listing) { /* the list knows less than we do, or the API server has forgotten */
        contest_doubt(&e->contest, loop_now(e->loop));
    }
}

static void on_lease(void *user, enum kube_event event, const struct kube_lease *lease)
{
    struct contender *e = user;
    switch (event) {
    case KUBE_LISTING:
        e->listed = false;
        e->listing = true;
        break;
    case KUBE_ADDED:
    case KUBE_MODIFIED:
        lease_seen(e, lease);
        break;
    case KUBE_DELETED:
        contest_see_gone(&e->contest, lease->uid, loop_now(e->loop));
        break;
    case KUBE_SYNCED:
        tell_recovery(e);
        e->listing = false;
        if (!e->listed && e->contest.lease.uid[0] != '\0') {
            contest_doubt(&e->contest, loop_now(e->loop));
        }
        break;
    case KUBE_BROKEN:
        tell_trouble(e, kube_lease_watch_error(e->watch));
        break;
    case KUBE_RESUMED:
        tell_recovery(e);
        break;
    }
    go_on(e);
}

static void see_health(struct contender *e, bool healthy)
{
    e->unhealthy = !healthy;
    update_eligibility(e);
    if (e->watch != NULL) {
        go_on(e);
    }
}

/* --- life --- */

static struct contender_view look(struct contender *e)
{
    const struct contest *c = &e->contest;
    contest_tick(&e->contest, loop_now(e->loop));
    return (struct contender_view){
        .leader = c->leader,
        .known = c->known,
        .leads = contest_leads(c),
        .ineligible = c->sick,
        .ready = c->known && contest_knows_pod(c),
        .changes = c->changes,
        .won = c->won,
        .lost = c->lost,
        .written = e->written,
    };
}

static enum err open_lease(struct contender **out, const struct contender_options *to, struct error *error)
{
    struct contender *e = mem_zalloc(sizeof *e);
    const struct options *o = to->options;
    e->to = *to;
    e->options = o;
    e->loop = to->loop;
    e->timer.fire = on_timer;
    contest_init(&e->contest, &(struct contest_settings){.strategy = o->strategy,
                                                         .candidate = o->pod_name,
                                                         .duration_us = o->lease_duration,
                                                         .interval_us = o->lease_duration / 3,
                                                         .seed = rng_next(loop_rng(e->loop))});
    struct kube_options kube = {
        .loop = e->loop,
        .from = o->kubeconfig[0] == '\0' ? KUBE_FROM_POD_OR_FILE : KUBE_FROM_FILE,
        .kubeconfig = o->kubeconfig[0] != '\0' ? o->kubeconfig : NULL,
        .user_agent = "elector",
    };
    enum err err = kube_open(&e->kube, &kube, error);
    if (err != EA_OK) {
        mem_free(e);
        return err;
    }
    /* With renew, the Lease can be in another namespace than the pod and its service account. */
    bool own = o->strategy == CONTEST_RENEW && o->kubeconfig[0] == '\0' && kube_namespace(e->kube) != NULL;
    e->pod_namespace = own ? kube_namespace(e->kube) : o->election_namespace;
    application_init(&e->application, &(struct application_options){.loop = e->loop,
                                                                    .kube = e->kube,
                                                                    .ns = e->pod_namespace,
                                                                    .pod = o->pod_name,
                                                                    .container = o->container,
                                                                    .checked = application_checked,
                                                                    .user = e});
    *out = e;
    return EA_OK;
}

static bool leads_now(void *user)
{
    struct contender *e = user;
    contest_tick(&e->contest, loop_refresh(e->loop));
    return contest_leads(&e->contest);
}

static void start(struct contender *e)
{
    log_info("elector", "campaigning", LOG_TEXT("election", e->options->election),
             LOG_TEXT("namespace", e->options->election_namespace), LOG_TEXT("pod", e->options->pod_name),
             LOG_TEXT("server", kube_server(e->kube)));
    e->watch = kube_lease_watch_start(e->kube,
                                      &(struct kube_lease_watch_options){.ns = e->options->election_namespace,
                                                                         .name = e->options->election,
                                                                         .on_event = on_lease,
                                                                         .user = e});
    if (e->options->service[0] != '\0') {
        e->routing = routing_new(&(struct routing_options){.kube = e->kube,
                                                           .ns = e->pod_namespace,
                                                           .pod = e->options->pod_name,
                                                           .service = e->options->service,
                                                           .leads = leads_now,
                                                           .user = e});
    }
    loop_timer_start(e->loop, &e->timer, loop_now(e->loop)); /* the first question */
}

static void stop(struct contender *e)
{
    e->stopping = true;
    contest_stop(&e->contest, loop_now(e->loop));
    go_on(e);
}

static void close_lease(struct contender *e)
{
    e->closed = true;
    loop_timer_stop(e->loop, &e->timer);
    kube_lease_watch_stop(e->watch);
    kube_lease_cancel(&e->call);
    kube_pod_cancel(&e->pod_call);
    application_fini(&e->application);
    routing_free(e->routing);
    e->routing = NULL;
}

static void free_lease(struct contender *e)
{
    kube_close(e->kube);
    kube_lease_fini(&e->lease);
    mem_free(e);
}

const struct contender_ops contender_by_lease = {
    .open = open_lease,
    .start = start,
    .look = look,
    .see_health = see_health,
    .go_on = go_on,
    .stop = stop,
    .close = close_lease,
    .free = free_lease,
};
