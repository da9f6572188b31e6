/*
 * Holds a list request until the cache has every write from before a given time (R18). That takes a poll that
 * began after that time, and then the reads of the entries that the poll has shown to be stale.
 */
#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "store/record/internal.h"

/* Returns the time before which the cache has every write. */
static struct mono current_until(const struct cas_store *store)
{
    if (list_is_empty(&store->stale)) {
        return store->polled_at;
    }
    return CONTAINER_OF(store->stale.next, const struct cas_entry, stale_link)->current_until;
}

/* The jobs continue from their timers, because the caller can be in the middle of a change to the cache. */
static void wake_jobs(struct cas_store *store)
{
    for (struct list *at = store->catching_up.next; at != &store->catching_up; at = at->next) {
        struct cas_job *job = CONTAINER_OF(at, struct cas_job, catch_up_link);
        loop_timer_start(store->loop, &job->deadline, loop_now(store->loop));
    }
}

void cas_catch_up_polled(struct cas_store *store, struct mono began)
{
    store->polled_at = began;
    wake_jobs(store);
}

void cas_catch_up_update(struct cas_entry *entry)
{
    struct cas_store *store = entry->store;
    bool was_stale = !list_is_empty(&entry->stale_link);
    if (entry->needs_read && !was_stale) {
        entry->current_until = store->polled_at;
        list_insert(&store->stale, &entry->stale_link);
    } else if (!entry->needs_read && was_stale) {
        list_remove(&entry->stale_link);
        wake_jobs(store);
    }
}

static void resume(struct loop *loop, struct loop_timer *timer)
{
    struct cas_job *job = CONTAINER_OF(timer, struct cas_job, deadline);
    struct cas_store *store = job->store;
    list_remove(&job->catch_up_link);
    if (mono_before(loop_now(loop), job->request->deadline)) {
        cas_list(store, job);
    } else if (!mono_before(store->polled_at, job->request->start)) { /* The store responds. */
        cas_reject(job, EA_UNAVAILABLE,
                   STR("still " CHECKPOINT_SCAN_TEXT " the changed elections; retry in a few seconds"));
    } else {
        cas_reject(job, EA_UNAVAILABLE, str_of(store->backend->poll(store)));
    }
}

bool cas_catch_up(struct cas_job *job, struct mono since)
{
    struct cas_store *store = job->store;
    if (store->backend->poll == NULL || !mono_before(current_until(store), since)) {
        return true;
    }
    if (mono_before(store->polled_at, since)) {
        (void)store->backend->poll(store);
    }
    list_insert(&store->catching_up, &job->catch_up_link);
    job->deadline.fire = resume;
    loop_timer_start(store->loop, &job->deadline, job->request->deadline);
    return false;
}

void cas_catch_up_close(struct cas_store *store)
{
    while (!list_is_empty(&store->catching_up)) {
        struct cas_job *job = CONTAINER_OF(store->catching_up.next, struct cas_job, catch_up_link);
        list_remove(&job->catch_up_link);
        loop_timer_stop(store->loop, &job->deadline);
        cas_reject(job, EA_UNAVAILABLE, STR(CAS_CLOSING_TEXT));
    }
}
