/* The list operations of the lease table: OP_LIST and OP_LIST_CHECKPOINTS. */
#include "base/mem.h"
#include "store/embedded/table/internal.h"

struct table_page {
    struct election_list *list;
    struct arena *arena;
    size_t limit;
    struct mono now;
};

static bool page_add(struct table_entry *lease, void *arg)
{
    struct table_page *page = arg;
    if (!mono_before(page->now, lease->expires)) {
        return true; /* skip a lease that has expired but whose timer has not fired yet (L5) */
    }
    if (page->list->n == page->limit) {
        page->list->more = true;
        return false;
    }
    page->list->leaders[page->list->n++] = (struct election_leader){
        .election = arena_str(page->arena, lease_election(lease)),
        .leader = arena_str(page->arena, lease_leader(lease)),
        .token = lease->token,
        .metadata = arena_str(page->arena, lease_metadata(lease)),
    };
    return true;
}

static void list_checkpoints(const struct lease_table *table, struct mono now,
                             struct election_request *request)
{
    checkpoints_list(&table->checkpoints, &table->kept_options, request);
    for (size_t i = 0; i < request->list.n; i++) {
        struct election_leader *row = &request->list.leaders[i];
        const struct table_entry *lease = index_find(table, row->kind, row->election);
        if (lease != NULL && lease->active && mono_before(now, lease->expires)) {
            row->leader = arena_str(request->arena, lease_leader(lease));
        }
    }
}

void lease_table_list(const struct lease_table *table, struct mono now, struct election_request *request)
{
    if (request->op == OP_LIST_CHECKPOINTS) {
        list_checkpoints(table, now, request);
        return;
    }
    const struct table_kind *kind = index_find_kind(table, request->kind);
    if (kind == NULL) {
        return;
    }
    size_t limit = request->page_size < LEASE_TABLE_PAGE_MAX ? request->page_size : LEASE_TABLE_PAGE_MAX;
    if (kind->n_active < limit) {
        limit = kind->n_active;
    }
    struct table_page page = {.list = &request->list, .arena = request->arena, .limit = limit, .now = now};
    request->list.leaders = arena_alloc(request->arena, (limit + 1) * sizeof *request->list.leaders);
    index_walk(kind, request->after, page_add, &page);
}
