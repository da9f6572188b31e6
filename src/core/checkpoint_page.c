#include "core/checkpoint_page.h"

#include <stdlib.h>

#include "base/mem.h"

static int compare_rows(const void *a, const void *b)
{
    const struct election_leader *left = a;
    const struct election_leader *right = b;
    int order = str_cmp(left->kind, right->kind);
    return order != 0 ? order : str_cmp(left->election, right->election);
}

void checkpoint_page_init(struct checkpoint_page *page, struct election_request *request)
{
    *page = (struct checkpoint_page){.request = request, .after.election = request->after};
    (void)str_split(&page->after.election, '/', &page->after.kind);
    page->rows = mem_alloc(2 * (size_t)request->page_size * sizeof *page->rows);
}

static void truncate_to_page(struct checkpoint_page *page)
{
    qsort(page->rows, page->n, sizeof *page->rows, compare_rows);
    if (page->n > page->request->page_size) {
        page->n = page->request->page_size;
        page->truncated = true;
    }
}

void checkpoint_page_add(struct checkpoint_page *page, const struct election_leader *row)
{
    size_t page_size = page->request->page_size;
    if (compare_rows(row, &page->after) <= 0 ||
        (page->truncated && compare_rows(row, &page->rows[page_size - 1]) > 0)) {
        return;
    }
    page->rows[page->n++] = *row;
    if (page->n == 2 * page_size) {
        truncate_to_page(page);
    }
}

void checkpoint_page_finish(struct checkpoint_page *page)
{
    struct arena *arena = page->request->arena;
    truncate_to_page(page);
    struct election_leader *rows = arena_alloc(arena, (page->n + 1) * sizeof *rows);
    for (size_t i = 0; i < page->n; i++) {
        rows[i] = (struct election_leader){.kind = arena_str(arena, page->rows[i].kind),
                                           .election = arena_str(arena, page->rows[i].election),
                                           .leader = arena_str(arena, page->rows[i].leader),
                                           .checkpoint = arena_str(arena, page->rows[i].checkpoint)};
    }
    page->request->list = (struct election_list){.leaders = rows, .n = page->n, .more = page->truncated};
    mem_free(page->rows);
}

struct str checkpoint_page_cursor(const struct election_leader *row, struct arena *arena)
{
    return arena_format(arena, "%.*s/%.*s", STR_ARG(row->kind), STR_ARG(row->election));
}
