#include "store/kubernetes/messages.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/kubernetes/internal.h"

#define NOTE "election-agent/words"

/* More are not worth waiting for. */
#define WORDS_MAX 64
#define TRIES_MAX 4
#define CALL_MS   1000

struct word {
    struct loop_message message;
    struct kubernetes *store;
    struct word *next;
    size_t n;
    char text[];
};

static void go_on(struct kubernetes *store);

static void drop_first(struct words *words)
{
    struct word *word = words->first;
    words->first = word->next;
    words->end = words->first == NULL ? &words->first : words->end;
    words->n--;
    words->tries = 0;
    mem_free(word);
}

static void on_called(struct kube_lease_call *call)
{
    struct kubernetes *store = call->user;
    struct words *words = &store->words;
    bool looked = words->looks;
    words->busy = false;
    words->looks = false;
    if (call->err == EA_OK) {
        words->lease.version[0] = looked ? '\0' : words->lease.version[0]; /* it may be an older one's copy */
        words_see(store, &call->lease, looked);                            /* what it says is old, or ours */
    }
    if (call->err == EA_OK && !looked) {
        drop_first(words);
    } else if (call->err == EA_HELD) {
        words->looks = true;
    } else if (call->err == EA_NOT_FOUND) {
        words->lease.version[0] = '\0';
    }
    if (words->tries >= TRIES_MAX) {
        drop_first(words);
    }
    go_on(store);
}

void words_write(struct kubernetes *store, struct kube_lease_call *call, const struct kube_lease *known,
                 const char *name, const char *note, struct str value)
{
    struct kube_lease lease = {.meta = NULL};
    kube_lease_copy(&lease, known);
    (void)snprintf(lease.ns, sizeof lease.ns, "%s", store->ns);
    (void)snprintf(lease.name, sizeof lease.name, "%s", name);
    lease.duration_s = 1;
    lease.renewed = loop_wall(store->cas.loop); /* the same words again are a change, too */
    kube_lease_annotate(&lease, note, value);
    if (lease.version[0] != '\0') {
        kube_lease_update(store->kube, call, &lease);
    } else {
        kube_lease_create(store->kube, call, &lease);
    }
    kube_lease_fini(&lease);
}

static void go_on(struct kubernetes *store)
{
    struct words *words = &store->words;
    if (words->busy || words->first == NULL || store->cas.closing) {
        return;
    }
    words->busy = true;
    words->tries++;
    words->call.done = on_called;
    words->call.user = store;
    words->call.deadline = mono_add_ms(loop_now(store->cas.loop), CALL_MS);
    if (words->looks) {
        kube_lease_get(store->kube, &words->call, store->ns, WORDS_LEASE);
        return;
    }
    words_write(store, &words->call, &words->lease, WORDS_LEASE, NOTE,
                str_from(words->first->text, words->first->n));
}

void words_see(struct kubernetes *store, const struct kube_lease *lease, bool first)
{
    struct words *words = &store->words;
    if (cas_version_is_older(lease->version, words->lease.version) ||
        strcmp(lease->version, words->lease.version) == 0) {
        return;
    }
    kube_lease_copy(&words->lease, lease);
    struct str text = kube_lease_annotation(&words->lease, NOTE);
    if (!first && text.n > 0 && !candidates_receive(store, text) && store->cas.options.on_message != NULL) {
        store->cas.options.on_message(store->cas.options.user, text);
    }
}

static void take(struct loop *loop, struct loop_message *message)
{
    struct word *word = CONTAINER_OF(message, struct word, message);
    struct kubernetes *store = word->store;
    struct words *words = &store->words;
    if (store->cas.closing || !store->cas.synced || words->n == WORDS_MAX) {
        mem_free(word);
    } else {
        *words->end = word;
        words->end = &word->next;
        words->n++;
        go_on(store);
    }
    atomic_fetch_sub_explicit(&store->cas.open, 1, memory_order_release);
}

void words_say(struct kubernetes *store, unsigned worker, struct str text)
{
    struct word *word = mem_zalloc(sizeof *word + text.n);
    word->store = store;
    word->n = text.n;
    memcpy(word->text, text.p, text.n);
    word->message.deliver = take;
    atomic_fetch_add_explicit(&store->cas.open, 1, memory_order_relaxed);
    loop_post(store->cas.loop, &word->message);
}

void words_open(struct kubernetes *store)
{
    store->words.end = &store->words.first;
}

void words_close(struct kubernetes *store)
{
    struct words *words = &store->words;
    if (words->busy) {
        kube_lease_cancel(&words->call);
        words->busy = false;
    }
    while (words->first != NULL) {
        drop_first(words);
    }
    kube_lease_fini(&words->lease);
}
