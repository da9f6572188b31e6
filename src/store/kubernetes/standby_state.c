/*
 * Stores whether agents are active or in standby (store_ops.standby_state). The state is an annotation on a
 * reserved Lease, with one line "NAME TEXT" per agent name. Every agent already watches all Leases, so a read
 * needs no request and a write reaches the other agents immediately.
 *
 * The store ID is derived from the UID of this Lease, so the Lease is created even if no state is written.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/kubernetes/internal.h"

#define STATE_ANNOTATION "election-agent/status"
/* How soon the caller should read the state again, because other agents can change it. */
#define POLL_MS         1000
#define CALL_TIMEOUT_MS 3000
#define CREATE_RETRY_MS 10000

static void send_next(struct kubernetes *store);

/* Returns true, and sets *text, if the line has the form "NAME TEXT" with this name and no space in TEXT. */
static bool read_line(struct str line, struct str name, struct str *text)
{
    bool matches = line.n > name.n && str_starts(line, name) && line.p[name.n] == ' ';
    *text = matches ? str_trim(str_from(line.p + name.n, line.n - name.n)) : str_from(NULL, 0);
    return matches && text->n > 0 && memchr(text->p, ' ', text->n) == NULL;
}

static void read_text(const struct standby_lease *standby_state, const char *name,
                      char out[STORE_STANDBY_STATE_BYTES])
{
    struct str rest = kube_lease_annotation(&standby_state->lease, STATE_ANNOTATION);
    struct str text;
    out[0] = '\0';
    for (struct str line; str_split(&rest, '\n', &line);) {
        if (read_line(line, str_of(name), &text) && text.n < STORE_STANDBY_STATE_BYTES) {
            (void)snprintf(out, STORE_STANDBY_STATE_BYTES, "%.*s", STR_ARG(text));
        }
    }
}

/*
 * Builds the new annotation. Copies the lines of all other agent names, and appends a new line for the name
 * in the request.
 */
static void add_lines(const struct standby_lease *standby_state, struct buf *out)
{
    struct str rest = kube_lease_annotation(&standby_state->lease, STATE_ANNOTATION);
    struct str ignored;
    for (struct str line; str_split(&rest, '\n', &line);) {
        if (line.n > 0 && !read_line(line, str_of(standby_state->request->name), &ignored)) {
            buf_format(out, "%.*s\n", STR_ARG(line));
        }
    }
    buf_format(out, "%s %s\n", standby_state->request->name, standby_state->request->text);
}

static void complete_request(struct kubernetes *store, enum err err, const char *reason)
{
    struct standby_state_request *request = store->standby_state.request;
    store->standby_state.request = NULL;
    request->poll_ms = POLL_MS;
    request->err = err;
    (void)snprintf(request->reason, sizeof request->reason, "%s", reason);
    if (err == EA_OK) {
        read_text(&store->standby_state, request->name, request->text);
    }
    request->done(request);
}

/* --- the Lease --- */

static void cache_lease(struct kubernetes *store, const struct kube_lease *lease)
{
    char id[STORE_ID_BYTES];
    kube_lease_copy(&store->standby_state.lease, lease);
    store->standby_state.listed = true;
    store_id_format(str_hash(str_of(lease->uid), 0), id);
    cas_set_id(&store->cas, id);
}

void standby_state_on_lease(struct kubernetes *store, const struct kube_lease *lease)
{
    if (!cas_version_is_older(lease->version, store->standby_state.lease.version)) {
        cache_lease(store, lease);
    }
}

void standby_state_on_deleted(struct kubernetes *store, const struct kube_lease *lease)
{
    if (!cas_version_is_older(lease->version, store->standby_state.lease.version)) {
        kube_lease_fini(&store->standby_state.lease);
    }
}

void standby_state_on_list(struct kubernetes *store, bool begins)
{
    struct standby_lease *standby_state = &store->standby_state;
    if (begins) {
        standby_state->listed = false;
    } else if (!standby_state->listed && standby_state->lease.version[0] != '\0') {
        /*
         * The list omitted the cached Lease. Either the Lease was deleted, or the list is older than the
         * cached copy. Read the Lease to find out which.
         */
        standby_state->needs_read = true;
        send_next(store);
    }
}

static void on_response(struct kube_lease_call *call)
{
    struct kubernetes *store = call->user;
    struct standby_lease *standby_state = &store->standby_state;
    bool was_read = call->request.method == KUBE_GET;
    standby_state->busy = false;
    /*
     * Only a completed read clears needs_read. standby_state_on_list() can set the flag while a write is in
     * flight, and the read is still needed after that write.
     */
    standby_state->needs_read = standby_state->needs_read && !was_read;
    /* A failed create is ignored. If another agent created the Lease first, the watch reports it. */
    if (standby_state->creating) {
        standby_state->creating = false;
        if (call->err == EA_OK) {
            standby_state_on_lease(store, &call->lease);
        }
    } else if (call->err == EA_OK) {
        cache_lease(store, &call->lease);
        if (!was_read) {
            complete_request(store, EA_OK, "");
        }
    } else if (call->err == EA_NOT_FOUND && (was_read || standby_state->lease.version[0] != '\0')) {
        /*
         * A read or update found no Lease, so drop the cached copy. A 404 for a create means a missing
         * namespace, and is handled as an error below.
         */
        kube_lease_fini(&standby_state->lease);
    } else if (call->err == EA_HELD) {
        standby_state->needs_read = true; /* Another agent wrote first. Read its version, then retry. */
    } else {
        standby_state->needs_read =
            standby_state->needs_read || was_read; /* The next request retries a failed read. */
        if (standby_state->request != NULL) {
            complete_request(store, EA_UNAVAILABLE, call->error.text);
        }
        return;
    }
    send_next(store);
}

static void send_next(struct kubernetes *store)
{
    struct standby_lease *standby_state = &store->standby_state;
    struct mono now = loop_now(store->cas.loop);
    bool idle = !standby_state->needs_read && standby_state->request == NULL;
    bool missing = standby_state->lease.version[0] == '\0' && store->cas.synced &&
                   !store->cas.options.read_only && !mono_before(now, standby_state->next_create_at);
    if (standby_state->busy || store->cas.closing || (idle && !missing)) {
        return;
    }
    standby_state->busy = true;
    standby_state->call.done = on_response;
    standby_state->call.user = store;
    standby_state->call.deadline = standby_state->request != NULL
                                       ? standby_state->deadline
                                       : mono_add_ms(loop_now(store->cas.loop), CALL_TIMEOUT_MS);
    if (standby_state->needs_read) {
        kube_lease_get(store->kube, &standby_state->call, store->ns, STANDBY_STATE_LEASE);
        return;
    }
    struct buf lines = BUF_EMPTY;
    if (idle) {
        standby_state->creating = true;
        standby_state->next_create_at = mono_add_ms(now, CREATE_RETRY_MS);
    } else {
        add_lines(standby_state, &lines);
    }
    write_annotation(store, &standby_state->call, &standby_state->lease, STANDBY_STATE_LEASE,
                     STATE_ANNOTATION, buf_str(&lines));
    buf_fini(&lines);
}

/* --- the store's operation --- */

void standby_state_submit(struct kubernetes *store, struct standby_state_request *request)
{
    struct standby_lease *standby_state = &store->standby_state;
    struct store_status status;
    standby_state->request = request;
    if (store->cas.closing) {
        complete_request(store, EA_UNAVAILABLE, CAS_CLOSING_TEXT);
    } else if (!store->cas.synced) {
        store_status(&store->cas.store, &status);
        complete_request(store, EA_UNAVAILABLE, status.reason);
    } else {
        standby_state->deadline = mono_add_ms(loop_now(store->cas.loop), CALL_TIMEOUT_MS);
        if (!request->write) {
            complete_request(store, EA_OK, "");
        }
        send_next(store);
    }
}

void standby_state_close(struct kubernetes *store)
{
    struct standby_lease *standby_state = &store->standby_state;
    if (standby_state->busy) {
        kube_lease_cancel(&standby_state->call);
        standby_state->busy = false;
    }
    if (standby_state->request != NULL) {
        complete_request(store, EA_UNAVAILABLE, CAS_CLOSING_TEXT);
    }
    kube_lease_fini(&standby_state->lease);
}
