/* Enumerates elections: OP_LIST, OP_LIST_CHECKPOINTS and book_each(). */
#include "base/mem.h"
#include "store/embedded/table/internal.h"

struct page {
    struct election_list *list;
    struct arena *arena;
    size_t most;
    struct mono now;
};

static bool page_add(struct book_lease *lease, void *arg)
{
    struct page *page = arg;
    if (!mono_before(page->now, lease->expires)) {
        return true; /* L5: over, though nobody has noticed yet */
    }
    if (page->list->n == page->most) {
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

static void list_checkpoints(const struct book *book, struct mono now, struct election_request *request)
{
    checkpoints_list(&book->checkpoints, request);
    for (size_t i = 0; i < request->list.n; i++) {
        struct election_leader *row = &request->list.leaders[i];
        const struct book_lease *lease = table_find(book, row->kind, row->election);
        if (lease != NULL && lease->led && mono_before(now, lease->expires)) {
            row->leader = arena_str(request->arena, lease_leader(lease));
        }
    }
}

void book_list(const struct book *book, struct mono now, struct election_request *request)
{
    if (request->op == OP_LIST_CHECKPOINTS) {
        list_checkpoints(book, now, request);
        return;
    }
    const struct book_kind *kind = table_kind(book, request->kind);
    if (kind == NULL) {
        return;
    }
    size_t most = request->page_size < BOOK_PAGE_MAX ? request->page_size : BOOK_PAGE_MAX;
    most = kind->led < most ? kind->led : most;
    struct page page = {.list = &request->list, .arena = request->arena, .most = most, .now = now};
    request->list.leaders = arena_alloc(request->arena, (most + 1) * sizeof *request->list.leaders);
    table_walk(kind, request->after, page_add, &page);
}

struct each {
    void (*visit)(void *arg, const struct book_record *record);
    void *arg;
};

static void each_lease(struct map_node *node, void *arg)
{
    const struct each *each = arg;
    const struct book_lease *lease = CONTAINER_OF(node, struct book_lease, node);
    if (lease->led) {
        struct book_record record = lease_record(lease);
        each->visit(each->arg, &record);
    }
}

void book_each(const struct book *book, void (*visit)(void *arg, const struct book_record *record), void *arg)
{
    struct each each = {visit, arg};
    for (uint64_t cursor = 0; (cursor = map_scan(&book->leases, cursor, each_lease, &each)) != 0;) {
    }
}
