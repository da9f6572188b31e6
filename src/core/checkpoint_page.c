#include "core/checkpoint_page.h"

struct election_name checkpoint_page_begin(struct election_request *request)
{
    struct election_name after = {.election = request->after};
    (void)str_split(&after.election, '/', &after.kind);
    if (request->kind.n > 0) {
        /* The page begins after the returned name, and the prefix itself can be a name. */
        const struct election_name before = {
            request->kind, str_from(request->prefix.p, request->prefix.n > 0 ? request->prefix.n - 1 : 0)};
        after = election_name_cmp(after, before) < 0 ? before : after;
    }
    request->list = (struct election_list){
        .leaders = arena_alloc(request->arena, request->page_size * sizeof *request->list.leaders)};
    return after;
}

bool checkpoint_page_add(struct election_request *request, const struct election_leader *row)
{
    struct election_list *list = &request->list;
    if (request->kind.n > 0 && !str_eq(row->kind, request->kind)) {
        return false;
    }
    if (request->prefix.n > 0 && !str_starts(row->election, request->prefix)) {
        return request->kind.n == 0 || str_cmp(row->election, request->prefix) < 0;
    }
    if (list->n == request->page_size) {
        list->more = true;
        return false;
    }
    list->leaders[list->n++] =
        (struct election_leader){.kind = arena_str(request->arena, row->kind),
                                 .election = arena_str(request->arena, row->election),
                                 .leader = arena_str(request->arena, row->leader),
                                 .token = row->token,
                                 .previous_token = row->previous_token,
                                 .checkpoint = arena_str(request->arena, row->checkpoint),
                                 .options = row->options};
    return true;
}

void checkpoint_page_from_names(struct election_request *request, const struct election_name *names, size_t n)
{
    const struct election_name after = checkpoint_page_begin(request);
    size_t first = 0;
    for (size_t end = n; first < end;) {
        size_t middle = first + (end - first) / 2;
        if (election_name_cmp(names[middle], after) <= 0) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    for (size_t i = first; i < n; i++) {
        const struct election_leader row = {.kind = names[i].kind, .election = names[i].election};
        if (!checkpoint_page_add(request, &row)) {
            break;
        }
    }
}

struct str checkpoint_page_cursor(const struct election_leader *row, struct arena *arena)
{
    return arena_format(arena, "%.*s/%.*s", STR_ARG(row->kind), STR_ARG(row->election));
}
