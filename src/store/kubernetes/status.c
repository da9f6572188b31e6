/*
 * Derives the store's status from the watch, a permission check and a reachability probe.
 *
 * The permission check creates a Lease as a dry run. A dry run stores nothing, but needs the same permission
 * as a real grant. The check also detects a missing namespace. The watch cannot, because listing the Leases
 * of a missing namespace succeeds. The store is not ready until the check passes. A read-only store
 * reads that Lease instead.
 *
 * The check runs again after any failed call, because a working watch does not prove that other requests
 * work. An open watch survives an expired bearer token and a revoked permission. It also keeps working for up
 * to a minute while its API server shuts down.
 */
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/kubernetes/internal.h"

#define CHECK_TIMEOUT_MS 5000 /* Includes the Kubernetes client's own retries. */
#define CHECK_RETRY_MS   2000
#define CHECK_LEASE      "election-agent-check"

/* How long the watch can be without events before a read probes the API server. */
#define PROBE_AFTER_MS   2000
#define PROBE_TIMEOUT_MS 3000

static void send_check(struct kubernetes *store);

void status_report(struct kubernetes *store)
{
    struct store_status status = {.state = STORE_DOWN};
    const char *reason = "";
    store->cas.is_feed_live = store->watch_state == STORE_UP && store->probe.error.code == EA_OK;
    if (!store->check.passed && store->check.failure[0] != '\0') {
        reason = store->check.failure;
    } else if (store->watch_state == STORE_DOWN) {
        reason = kube_lease_watch_error(store->watch)->text;
    } else if (store->probe.error.code != EA_OK) {
        reason = store->probe.error.text;
    } else if (store->watch_state == STORE_UP && store->check.passed) {
        status.state = STORE_UP;
        if (store->cas.options.read_only && store->standby_state.lease.version[0] == '\0') {
            reason = "no agent has used this namespace; use the same kube.lease_namespace as the application";
        }
    } else {
        return;
    }
    (void)snprintf(status.reason, sizeof status.reason, "%s", reason);
    cas_set_status(&store->cas, &status);
}

/*
 * Returns true if a call was throttled while other requests still succeed. The store then stays ready, because
 * leaders could not renew through an agent that its load balancer has removed.
 */
static bool is_only_throttled(const struct kubernetes *store, const struct kube_lease_call *call)
{
    return call->err == EA_EXHAUSTED && !kube_is_failing(store->kube);
}

/* --- reachability probe: a read that checks whether a watch without events is idle or disconnected --- */

static bool is_silent_for(const struct reachability_probe *probe, int64_t ms)
{
    return mono_before(mono_add_ms(probe->last_contact, ms), clock_mono(&clock_system));
}

static void schedule_probe(struct kubernetes *store)
{
    struct loop *loop = store->cas.loop;
    loop_timer_start(loop, &store->probe.timer, mono_add_ms(loop_now(loop), PROBE_AFTER_MS / 4));
}

static void on_probe_response(struct kube_lease_call *call)
{
    struct kubernetes *store = call->user;
    struct reachability_probe *probe = &store->probe;
    if (call->err == EA_OK || call->err == EA_NOT_FOUND) {
        if (probe->error.code != EA_OK && store->watch_state == STORE_UP) {
            /*
             * The API server is reachable again, but the watch may still be on a dead connection. Restart it
             * with a new list, and report the store as up only when that list is complete.
             */
            store->watch_state = STORE_STARTING;
            kube_lease_watch_relist(store->watch);
        }
        probe->last_contact = clock_mono(&clock_system);
        probe->error = ERROR_NONE;
    } else if (is_only_throttled(store, call) && !is_silent_for(probe, PROBE_AFTER_MS)) {
        probe->error = ERROR_NONE; /* requests succeed and the watch delivers events again */
    } else if (!is_only_throttled(store, call) && is_silent_for(probe, PROBE_AFTER_MS + PROBE_TIMEOUT_MS)) {
        (void)error_set(&probe->error, call->err, "%s", call->error.text);
    }
    status_report(store);
    schedule_probe(store);
}

static void on_probe_timer(struct loop *loop, struct loop_timer *timer)
{
    struct kubernetes *store = CONTAINER_OF(timer, struct kubernetes, probe.timer);
    struct reachability_probe *probe = &store->probe;
    if (probe->error.code == EA_OK &&
        !(atomic_load(&probe->wanted) && is_silent_for(probe, PROBE_AFTER_MS))) {
        schedule_probe(store);
        return;
    }
    probe->call.deadline = mono_add_ms(loop_now(loop), PROBE_TIMEOUT_MS);
    probe->call.done = on_probe_response;
    probe->call.user = store;
    kube_lease_get(store->kube, &probe->call, store->ns, CHECK_LEASE);
}

/* --- permission check --- */

static void on_retry_timer(struct loop *loop, struct loop_timer *timer)
{
    send_check(CONTAINER_OF(timer, struct kubernetes, check.retry_timer));
}

/* Returns true if the result of the dry run counts as permission to create Leases. */
static bool dry_run_passed(const struct kube_lease_call *call)
{
    return call->err == EA_OK || call->err == EA_HELD /* a Lease with this name exists */ ||
           call->err == EA_INVALID /* an admission webhook may not support dry runs */ ||
           call->request.denial == KUBE_DENIAL_QUOTA; /* Existing elections still work. */
}

void status_log_quota(struct kubernetes *store, const struct kube_lease_call *call)
{
    if (call->request.denial == KUBE_DENIAL_QUOTA && !store->is_over_quota) {
        store->is_over_quota = true;
        log_warning("kubernetes", "Lease quota is full; new elections are rejected",
                    LOG_TEXT("namespace", store->ns), LOG_TEXT("why", call->error.text),
                    LOG_TEXT("fix", "delete unused Leases, or raise the ResourceQuota"));
    } else if (call->err == EA_OK && call->request.method == KUBE_POST && store->is_over_quota) {
        store->is_over_quota = false;
        log_info("kubernetes", "Lease quota permits new elections again", LOG_TEXT("namespace", store->ns));
    }
}

static bool needs_operator(enum err err)
{
    return err == EA_NOT_FOUND || err == EA_DENIED || err == EA_UNAUTHENTICATED;
}

static void on_check_response(struct kube_lease_call *call)
{
    struct kubernetes *store = call->user;
    struct permission_check *check = &store->check;
    status_log_quota(store, call);
    if (dry_run_passed(call) || (store->cas.options.read_only && call->err == EA_NOT_FOUND) ||
        (check->is_recheck && !check->was_denied && is_only_throttled(store, call))) {
        check->passed = true;
        check->is_recheck = false;
        check->was_denied = false;
        status_report(store);
        return;
    }
    check->was_denied = check->was_denied || needs_operator(call->err);
    /*
     * Report an error only if it differs from the previous one. During the first check at startup, also skip
     * errors that need no operator action. Those mean that the API server is unreachable, which the watch
     * already reports.
     */
    if ((needs_operator(call->err) || check->is_recheck) && strcmp(check->failure, call->error.text) != 0) {
        memcpy(check->failure, call->error.text, sizeof check->failure);
        if (needs_operator(call->err)) {
            log_error("kubernetes", "elections cannot be kept in this namespace (kube.lease_namespace)",
                      LOG_TEXT("namespace", store->ns), LOG_TEXT("why", check->failure));
        }
        status_report(store);
    }
    loop_timer_start(store->cas.loop, &check->retry_timer,
                     mono_add_ms(loop_now(store->cas.loop), CHECK_RETRY_MS));
}

static void send_check(struct kubernetes *store)
{
    struct kube_lease lease = {.transitions = 0};
    struct kube_lease_call *call = &store->check.call;
    memcpy(lease.name, CHECK_LEASE, sizeof CHECK_LEASE);
    memcpy(lease.ns, store->ns, strlen(store->ns) + 1); /* open_kube() has checked the length. */
    call->deadline = mono_add_ms(loop_now(store->cas.loop), CHECK_TIMEOUT_MS);
    call->dry_run = !store->cas.options.read_only;
    call->done = on_check_response;
    call->user = store;
    if (call->dry_run) {
        kube_lease_create(store->kube, call, &lease);
    } else {
        kube_lease_get(store->kube, call, store->ns, CHECK_LEASE);
    }
}

void status_open(struct kubernetes *store)
{
    store->check.retry_timer.fire = on_retry_timer;
    store->probe.timer.fire = on_probe_timer;
    schedule_probe(store);
    send_check(store);
}

void status_recheck(struct kubernetes *store)
{
    struct permission_check *check = &store->check;
    if (check->passed) {
        check->passed = false;
        check->is_recheck = true;
        check->failure[0] = '\0';
        struct mono now = loop_now(store->cas.loop);
        if (mono_before(now, check->next_recheck_at)) {
            loop_timer_start(store->cas.loop, &check->retry_timer, check->next_recheck_at);
        } else {
            send_check(store);
        }
        check->next_recheck_at = mono_add_ms(mono_max(check->next_recheck_at, now), CHECK_RETRY_MS);
    }
}

void status_close(struct kubernetes *store)
{
    loop_timer_stop(store->cas.loop, &store->check.retry_timer);
    kube_lease_cancel(&store->check.call);
    loop_timer_stop(store->cas.loop, &store->probe.timer);
    if (store->probe.call.kube != NULL) {
        kube_lease_cancel(&store->probe.call);
    }
}
