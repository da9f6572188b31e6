#include "elector/application.h"

#include <assert.h>

#include "base/log.h"
#include "base/mem.h"
#include "elector/holder.h"

#define CALL_TIMEOUT_US INT64_C(5000000)
#define POLL_US         INT64_C(5000000)
#define UNREADABLE_US   INT64_C(60000000) /* The poll interval while the pod is missing or cannot be read. */
/*
 * How long a leader tolerates a failing container or a pod that is not ready. The kubelet restarts a
 * container immediately after its first crash, so a brief failure needs no failover.
 */
#define GRACE_US INT64_C(10000000)

/* The other half is a margin for slow reads, and for the application to notice. */
static_assert(POLL_US + GRACE_US <= HOLDER_STALLED_US / 2,
              "a leader whose pod appears stalled must step down before a follower takes over");

static bool is_down(const struct application *a)
{
    return a->state != APPLICATION_WORKING;
}

/*
 * Treats the application as working if the pod is missing or cannot be read. --strategy=renew must also work
 * without access to the pod.
 */
static void observe_unreadable(struct application *a, const struct kube_pod_call *call)
{
    a->state = APPLICATION_WORKING;
    a->reported_failure = false;
    a->failing_since = MONO_NEVER;
    if (a->unreadable == call->err) {
        a->check_at = mono_add_us(loop_now(a->options.loop), UNREADABLE_US);
    } else {
        a->unreadable = call->err;
        log_warning("health", "cannot read this pod; a failing application will not cause a failover",
                    LOG_TEXT("why", call->error.text),
                    LOG_TEXT("fix", call->err == EA_DENIED ? "grant the service account get on pods"
                                                           : "set POD_NAME to the name of the pod"));
    }
}

static void log_state(struct application *a, const struct kube_pod_call *call, bool was_down, bool holds)
{
    const struct kube_application *state = &call->application;
    if (!is_down(a)) {
        if (a->reported_failure) {
            log_info("health", "application container has recovered");
        } else if (was_down) {
            log_info("health", "pod is ready");
        }
        a->reported_failure = false;
    } else if (state->failing && !a->reported_failure) {
        a->reported_failure = true;
        log_warning("health", "application container is failing; this pod will not lead until it recovers",
                    LOG_TEXT("container", state->container), LOG_TEXT("reason", state->reason));
    } else if (!was_down && holds && call->stalled) {
        log_warning("health", "pod status shows no running container; releasing the lease");
    } else if (!was_down && holds) {
        log_warning("health", "pod is not ready; releasing the lease",
                    LOG_TEXT("why", state->unready_reason));
    } else if (!was_down) {
        /* Every pod starts this way, so this is not a warning. */
        log_info("health", "pod is not ready; not campaigning until it is",
                 LOG_TEXT("why", state->unready_reason));
    }
}

static void observe_status(struct application *a, const struct kube_pod_call *call, bool holds)
{
    const struct kube_application *state = &call->application;
    struct mono now = loop_now(a->options.loop);
    bool was_down = is_down(a);
    /*
     * The status can be out of date while this sidecar runs. Followers take over from a pod that appears stalled,
     * so its leadership must end first. Every new pod briefly appears stalled, and may still campaign.
     */
    bool stalled = a->options.is_owner && call->stalled && (holds || was_down);
    bool failing = stalled || state->failing || (a->options.needs_ready && !state->ready);
    if (failing) {
        a->failing_since = mono_min(a->failing_since, now);
    } else if (state->restarts == a->restarts) {
        /*
         * Count the application as recovered only if it has not restarted since the last poll. A container in
         * a crash loop also runs briefly between restarts.
         */
        a->failing_since = MONO_NEVER;
    }
    a->restarts = state->restarts;
    a->has_working_container = state->has_working_container;
    bool is_tolerated = failing && holds && !was_down && mono_sub(now, a->failing_since) < GRACE_US;
    if (!failing || is_tolerated) {
        a->state = APPLICATION_WORKING;
    } else if (a->options.is_owner && state->has_working_container && !a->options.needs_ready) {
        a->state = APPLICATION_IN_DOUBT;
    } else {
        a->state = APPLICATION_DOWN;
    }
    log_state(a, call, was_down, holds);
}

void application_observe(struct application *a, const struct kube_pod_call *call, bool holds)
{
    a->check_at = mono_add_us(loop_now(a->options.loop), POLL_US);
    /* A starting API server briefly returns 403 to authorized clients, so the first one counts as an outage. */
    bool is_denied = call->err == EA_DENIED && !a->was_readable;
    a->was_readable = call->err == EA_OK || (a->was_readable && call->err != EA_DENIED);
    if (is_denied || call->err == EA_NOT_FOUND) {
        observe_unreadable(a, call);
        return;
    }
    if (call->err != EA_OK) {
        /*
         * An API server outage is left to the leader's deadline, and the failing Lease requests log it. A follower
         * that must be ready waits for a successful read, because its application may still be starting.
         */
        if (a->options.needs_ready && !holds && !is_down(a)) {
            a->state = APPLICATION_DOWN;
            log_warning("health", "cannot check whether this pod is ready; not campaigning until it is",
                        LOG_TEXT("why", call->error.text));
        }
        return;
    }
    if (a->unreadable != EA_OK) {
        a->unreadable = EA_OK;
        log_info("health", "this pod can be read again");
    }
    if (call->application.unknown_container && !a->warned_of_container) {
        a->warned_of_container = true;
        log_warning("health", "--container is not a regular container of this pod; checking all containers",
                    LOG_TEXT("container", a->options.container));
    }
    /*
     * Ignore failures while the pod is terminating. Its containers exit one by one, and the sidecar must keep
     * the Lease while any of them may still be working.
     */
    if (!call->terminating) {
        observe_status(a, call, holds);
    }
}

static void on_pod(struct kube_pod_call *call)
{
    struct application *a = call->user;
    a->polling = false;
    application_observe(a, call, a->holds_lease);
    a->options.checked(a->options.user, call);
}

void application_read_pod(const struct application *a, struct kube_pod_call *call,
                          void (*done)(struct kube_pod_call *call), void *user)
{
    *call = (struct kube_pod_call){.deadline = mono_add_us(loop_now(a->options.loop), CALL_TIMEOUT_US),
                                   .container = a->options.container,
                                   .done = done,
                                   .user = user};
    kube_pod_get(a->options.kube, call, a->options.ns, a->options.pod);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct application *a = CONTAINER_OF(timer, struct application, timer);
    a->polling = true;
    application_read_pod(a, &a->call, on_pod, a);
}

void application_follow(struct application *a, bool holds)
{
    a->holds_lease = holds;
    if (!holds && !is_down(a)) {
        a->failing_since = MONO_NEVER;
        loop_timer_stop(a->options.loop, &a->timer);
    } else if (!a->polling) {
        loop_timer_start(a->options.loop, &a->timer, a->check_at);
    }
}

void application_init(struct application *a, const struct application_options *options)
{
    *a = (struct application){.options = *options, .timer = {.fire = on_timer}, .failing_since = MONO_NEVER};
}

void application_fini(struct application *a)
{
    loop_timer_stop(a->options.loop, &a->timer);
    kube_pod_cancel(&a->call);
}
