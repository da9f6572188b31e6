/*
 * Messages between agents (store_ops.peers). Each message overwrites an annotation on a reserved Lease, and
 * the other agents receive it through their watch. An election's Lease cannot carry messages, because other
 * candidates would take the change for a renewal.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/kubernetes/internal.h"

#define MESSAGE_ANNOTATION "election-agent/words"

/*
 * The maximum number of queued messages. Further ones are dropped, because they would be stale by the time
 * they are written.
 */
#define QUEUE_MAX       64
#define TRIES_MAX       4
#define CALL_TIMEOUT_MS 1000

struct queued_message {
    struct loop_message message;
    struct kubernetes *store;
    struct queued_message *next;
    size_t n;
    char text[];
};

static void send_next(struct kubernetes *store);

static void drop_first(struct message_channel *channel)
{
    struct queued_message *queued = channel->queue.head;
    QUEUE_REMOVE_HEAD(&channel->queue, next);
    channel->n--;
    channel->tries = 0;
    mem_free(queued);
}

static void on_response(struct kube_lease_call *call)
{
    struct kubernetes *store = call->user;
    struct message_channel *channel = &store->messages;
    bool was_read = channel->needs_read;
    channel->busy = false;
    channel->needs_read = false;
    if (call->err == EA_OK) {
        /*
         * Clear the cached version, so that the result of a read is accepted even if it is older, as after an
         * etcd restore.
         */
        if (was_read) {
            channel->lease.version[0] = '\0';
        }
        /* Do not deliver a message that was found by a read, because it may be old. */
        messages_on_lease(store, &call->lease, was_read);
    }
    if (call->err == EA_OK && !was_read) {
        drop_first(channel);
    } else if (call->err == EA_HELD) {
        channel->needs_read = true;
    } else if (call->err == EA_NOT_FOUND) {
        channel->lease.version[0] = '\0';
    }
    /* Another try would only add load if the API server has refused the request or the client backs off. */
    bool refused = call->err == EA_EXHAUSTED || call->err == EA_DENIED || call->err == EA_UNAUTHENTICATED;
    if (refused || channel->tries >= TRIES_MAX) {
        drop_first(channel);
    }
    send_next(store);
}

void write_annotation(struct kubernetes *store, struct kube_lease_call *call, const struct kube_lease *known,
                      const char *name, const char *annotation, struct str value)
{
    struct kube_lease lease = {.meta = NULL};
    kube_lease_copy(&lease, known);
    (void)snprintf(lease.ns, sizeof lease.ns, "%s", store->ns);
    (void)snprintf(lease.name, sizeof lease.name, "%s", name);
    lease.duration_s = 1;
    /* Update renewTime, so that watchers receive an event even if the annotation's value is unchanged. */
    lease.renewed = loop_wall(store->cas.loop);
    kube_lease_annotate(&lease, annotation, value);
    if (lease.version[0] != '\0') {
        kube_lease_update(store->kube, call, &lease);
    } else {
        kube_lease_create(store->kube, call, &lease);
    }
    kube_lease_fini(&lease);
}

static void send_next(struct kubernetes *store)
{
    struct message_channel *channel = &store->messages;
    if (channel->busy || channel->queue.head == NULL || store->cas.closing) {
        return;
    }
    channel->busy = true;
    channel->tries++;
    channel->call.done = on_response;
    channel->call.user = store;
    channel->call.deadline = mono_add_ms(loop_now(store->cas.loop), CALL_TIMEOUT_MS);
    if (channel->needs_read) {
        kube_lease_get(store->kube, &channel->call, store->ns, MESSAGES_LEASE);
        return;
    }
    write_annotation(store, &channel->call, &channel->lease, MESSAGES_LEASE, MESSAGE_ANNOTATION,
                     str_from(channel->queue.head->text, channel->queue.head->n));
}

void messages_on_lease(struct kubernetes *store, const struct kube_lease *lease, bool skip_message)
{
    struct message_channel *channel = &store->messages;
    if (cas_version_is_older(lease->version, channel->lease.version) ||
        strcmp(lease->version, channel->lease.version) == 0) {
        return;
    }
    kube_lease_copy(&channel->lease, lease);
    struct str text = kube_lease_annotation(&channel->lease, MESSAGE_ANNOTATION);
    if (!skip_message && text.n > 0 && !candidates_receive(store, text) &&
        store->cas.options.on_message != NULL) {
        store->cas.options.on_message(store->cas.options.user, text);
    }
}

static void enqueue(struct loop *loop, struct loop_message *message)
{
    struct queued_message *queued = CONTAINER_OF(message, struct queued_message, message);
    struct kubernetes *store = queued->store;
    struct message_channel *channel = &store->messages;
    if (store->cas.closing || !store->cas.synced || channel->n == QUEUE_MAX) {
        mem_free(queued);
    } else {
        QUEUE_PUSH(&channel->queue, queued, next);
        channel->n++;
        send_next(store);
    }
    atomic_fetch_sub_explicit(&store->cas.n_in_progress, 1, memory_order_release);
}

void messages_publish(struct kubernetes *store, unsigned worker, struct str text)
{
    struct queued_message *queued = mem_zalloc(sizeof *queued + text.n);
    queued->store = store;
    queued->n = text.n;
    memcpy(queued->text, text.p, text.n);
    queued->message.deliver = enqueue;
    atomic_fetch_add_explicit(&store->cas.n_in_progress, 1, memory_order_relaxed);
    loop_post(store->cas.loop, &queued->message);
}

void messages_close(struct kubernetes *store)
{
    struct message_channel *channel = &store->messages;
    if (channel->busy) {
        kube_lease_cancel(&channel->call);
        channel->busy = false;
    }
    while (channel->queue.head != NULL) {
        drop_first(channel);
    }
    kube_lease_fini(&channel->lease);
}
