/*
 * Implements struct cas_backend, the compare-and-swap interface of store/record, on Lease objects. Each read
 * or write is one request to the API server, and a watch reports changes.
 */
#include "base/log.h"
#include "store/kubernetes/internal.h"
#include "store/kubernetes/lease_record.h"

#define REJECTION_DELAY_US INT64_C(100000)
#define REJECTIONS_MAX     100

/* --- calls --- */

struct store_lease_call {
    struct kube_lease_call request; /* First, so that a pointer to it can be freed. */
    struct kubernetes *store;
};

static enum cas_outcome outcome_of(const struct kube_lease_call *request)
{
    enum kube_method method = request->request.method;
    if (request->err == EA_OK || (method == KUBE_GET && request->err == EA_NOT_FOUND)) {
        return CAS_DONE;
    }
    if (request->maybe_applied) {
        return CAS_UNKNOWN;
    }
    bool conflict = request->err == EA_HELD || (method == KUBE_PUT && request->err == EA_NOT_FOUND);
    return conflict ? CAS_CONFLICT : CAS_FAILED;
}

/*
 * Returns how long the Lease's background work, such as recording its expiry, must wait. The client backs off
 * only from server errors, and an admission webhook can reject every update with 400 or 403. Each consecutive
 * rejection therefore lengthens the wait. Requests from candidates are not delayed.
 */
static int64_t retry_delay_us(struct kubernetes *store, const struct kube_lease_call *request)
{
    bool is_update = request->request.method == KUBE_PUT;
    if (is_update && request->err == EA_OK) {
        store->rejected_updates = 0;
    } else if (is_update && (request->err == EA_DENIED || request->err == EA_INVALID)) {
        store->rejected_updates += store->rejected_updates < REJECTIONS_MAX;
        return store->rejected_updates * REJECTION_DELAY_US;
    }
    return request->retry_after_us;
}

static void on_response(struct kube_lease_call *request)
{
    struct kubernetes *store = CONTAINER_OF(request, struct store_lease_call, request)->store;
    struct cas_record record = {.owned = NULL};
    struct cas_result result = {.outcome = outcome_of(request),
                                .reason = request->error.text,
                                .retry_after_us = retry_delay_us(store, request)};
    if (request->err == EA_OK) {
        lease_to_record(&request->lease, &record);
        result.record = &record;
    }
    status_log_quota(store, request);
    cas_call_done(request->user, &result);
    cas_record_fini(&record);
    mem_free(request);
}

static struct kube_lease_call *new_request(struct kubernetes *store, struct cas_call *call)
{
    struct store_lease_call *wrapper = mem_zalloc(sizeof *wrapper);
    struct kube_lease_call *request = &wrapper->request;
    wrapper->store = store;
    request->deadline = call->deadline;
    /* Each leader gets one attempt without delay, because other Leases may have caused the failures. */
    request->priority = !call->urgent                  ? KUBE_NORMAL
                        : call->follows_failed_renewal ? KUBE_URGENT
                                                       : KUBE_IMMEDIATE;
    request->no_wait = call->delays_renewal;
    request->done = on_response;
    request->user = call;
    call->state = request;
    return request;
}

static void read_lease(struct cas_store *cas, struct cas_call *call)
{
    struct kubernetes *store = kubernetes_of(cas);
    kube_lease_get(store->kube, new_request(store, call), store->ns, call->key);
}

static void write_lease(struct cas_store *cas, struct cas_call *call, const struct cas_record *record)
{
    struct kubernetes *store = kubernetes_of(cas);
    struct kube_lease lease;
    lease_from_record(record, call->id, store->ns, &lease);
    if (record->version[0] != '\0') {
        kube_lease_update(store->kube, new_request(store, call), &lease);
    } else {
        kube_lease_create(store->kube, new_request(store, call), &lease);
    }
    kube_lease_fini(&lease);
}

static void cancel(struct cas_store *cas, struct cas_call *call)
{
    kube_lease_cancel(call->state);
    mem_free(call->state);
}

static void stop_waiting(struct cas_store *cas, struct cas_call *call)
{
    struct kube_lease_call *request = call->state;
    kube_stop_waiting(&request->request);
}

static void write_key(struct str kind, struct str election, struct buf *out)
{
    char name[LEASE_NAME_BYTES_MAX + 1];
    (void)lease_name_write(kind, election, name);
    buf_add_str(out, str_of(name));
}

static void on_failure(struct cas_store *cas)
{
    status_recheck(kubernetes_of(cas));
}

static void on_rollback(struct cas_store *cas)
{
    struct kubernetes *store = kubernetes_of(cas);
    if (!store->rolled_back) {
        store->rolled_back = true;
        log_warning(
            "kubernetes",
            "API server returned an older Lease version, as after an etcd restore; reloading all Leases");
        if (cas->load_began.us == MONO_NEVER.us) {
            kube_lease_watch_relist(store->watch);
        }
    }
}

const struct cas_backend kubernetes_cas_backend = {
    .format = &lease_format,
    .reads_are_durable = true,
    .enforces_deadlines = true,
    .background_calls_max = 4,
    .timeout_text = "the API server did not respond in time",
    .contention_text = "Lease update failed: too many conflicts with other writers; retry later",
    .full_text = "election limit reached: the namespace has 20000 Leases; delete "
                 "unused ones with kubectl delete lease",
    .key = write_key,
    .read = read_lease,
    .write = write_lease,
    .cancel = cancel,
    .stop_waiting = stop_waiting,
    .poll = lease_scan_poll,
    .on_failure = on_failure,
    .on_rollback = on_rollback,
    .share_candidate = candidates_share,
};

/* --- watch events --- */

static void on_lease(struct kubernetes *store, const struct kube_lease *lease)
{
    if (strcmp(lease->name, MESSAGES_LEASE) == 0) {
        messages_on_lease(store, lease, !store->cas.synced || store->cas.load_began.us != MONO_NEVER.us);
    } else if (strcmp(lease->name, STANDBY_STATE_LEASE) == 0) {
        standby_state_on_lease(store, lease);
    } else {
        struct election_id id;
        struct cas_record record;
        bool named = lease_name_read(str_of(lease->name), kube_lease_annotation(lease, LEASE_KIND_ANNOTATION),
                                     kube_lease_annotation(lease, LEASE_ELECTION_ANNOTATION), &id);
        lease_to_record(lease, &record);
        cas_cache_update(&store->cas, lease->name, named ? &id : NULL, &record);
        cas_record_fini(&record);
    }
}

static void set_watch_state(struct kubernetes *store, enum store_state state)
{
    store->watch_state = state;
    status_report(store);
}

static void on_watch(void *user, enum kube_event event, const struct kube_lease *lease)
{
    struct kubernetes *store = user;
    store->probe.last_contact = clock_mono(&clock_system);
    switch (event) {
    case KUBE_LISTING:
        lease_scan_cancel(store);
        cas_cache_load_begin(&store->cas);
        standby_state_on_list(store, true);
        break;
    case KUBE_ADDED:
    case KUBE_MODIFIED:
        on_lease(store, lease);
        break;
    case KUBE_DELETED:
        if (strcmp(lease->name, STANDBY_STATE_LEASE) == 0) {
            standby_state_on_deleted(store, lease);
        } else {
            cas_cache_record_deleted(&store->cas, lease->name, lease->uid);
        }
        break;
    case KUBE_SYNCED:
        store->rolled_back = false;
        cas_cache_load_end(&store->cas);
        standby_state_on_list(store, false);
        set_watch_state(store, STORE_UP);
        break;
    case KUBE_RESUMED:
        set_watch_state(store, STORE_UP);
        break;
    case KUBE_BROKEN:
        set_watch_state(store, STORE_DOWN);
        break;
    }
}

void lease_feed_open(struct kubernetes *store)
{
    store->watch = kube_lease_watch_start(
        store->kube,
        &(struct kube_lease_watch_options){.ns = store->ns, .on_event = on_watch, .user = store});
}
