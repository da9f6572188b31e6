/*
 * Tracks the shortest lease that another process can renew. Such a lease is timed from the poll that shows its
 * last renewal, so a back end that polls derives its interval from it (R10).
 */
#include "base/mem.h"
#include "store/record/internal.h"

struct foreign_lease_key {
    int64_t ms;
    uintptr_t entry; /* makes the key unique */
};

static const struct cas_entry *entry_of(const struct tree_node *node)
{
    return CONTAINER_OF(node, const struct cas_entry, in_foreign_leases);
}

static struct foreign_lease_key key_of(const struct cas_entry *entry)
{
    return (struct foreign_lease_key){entry->foreign_lease_ms, (uintptr_t)entry};
}

static int compare(const void *key, const struct tree_node *node)
{
    const struct foreign_lease_key *a = key;
    const struct foreign_lease_key b = key_of(entry_of(node));
    return a->ms != b.ms ? (a->ms > b.ms) - (a->ms < b.ms) : (a->entry > b.entry) - (a->entry < b.entry);
}

static void set_duration(struct cas_entry *entry, int64_t ms)
{
    struct tree_node **index = &entry->store->foreign_leases;
    struct foreign_lease_key key = key_of(entry);
    if (ms == key.ms) {
        return;
    }
    if (key.ms > 0) {
        tree_remove(index, &entry->in_foreign_leases, &key, compare);
    }
    entry->foreign_lease_ms = key.ms = ms;
    if (ms > 0) {
        tree_insert(index, &entry->in_foreign_leases, &key, compare);
    }
}

void foreign_leases_update(struct cas_entry *entry)
{
    const struct cas_view *view = &entry->view;
    /* The client of a shared agent can send its next renewal to another agent, and no notification shows that. */
    bool is_own = view->confirmed_here && entry->store->options.is_private;
    set_duration(entry, view->has_leader && !is_own ? view->record.duration_ms : 0);
}

void foreign_leases_forget(struct cas_entry *entry)
{
    set_duration(entry, 0);
}

int64_t cas_shortest_foreign_lease_ms(const struct cas_store *store)
{
    struct tree_cursor cursor;
    tree_seek(&cursor, store->foreign_leases, &(struct foreign_lease_key){0, 0}, compare);
    const struct tree_node *first = tree_next(&cursor);
    return first != NULL ? entry_of(first)->foreign_lease_ms : 0;
}
