/*
 * Serves the list operations from the cache. Every Assign call lists its group, on the thread that also renews
 * all leases, so a page must cost only as much as its own rows. Each list therefore has an ordered index of the
 * entries that it can return. Vacant records, which are kept for days, are not in the way of OP_LIST.
 */
#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "store/record/internal.h"

/* --- the indexes --- */

static struct election_name name_of(const struct cas_entry *entry)
{
    return (struct election_name){view_kind(&entry->view), view_election(&entry->view)};
}

static const struct cas_entry *entry_of(const struct tree_node *node)
{
    return CONTAINER_OF(node, const struct cas_index_node, node)->entry;
}

static int compare_name(const void *name, const struct tree_node *node)
{
    return election_name_cmp(*(const struct election_name *)name, name_of(entry_of(node)));
}

static void set_indexed(struct tree_node **index, struct cas_index_node *member,
                        const struct cas_entry *entry, bool is_indexed)
{
    const struct election_name name = name_of(entry);
    if (is_indexed && member->entry == NULL) {
        member->entry = entry;
        tree_insert(index, &member->node, &name, compare_name);
    } else if (!is_indexed && member->entry != NULL) {
        tree_remove(index, &member->node, &name, compare_name);
        member->entry = NULL;
    }
}

void cas_list_update(struct cas_entry *entry)
{
    struct cas_store *store = entry->store;
    set_indexed(&store->leaders, &entry->in_leaders, entry, entry->view.has_leader);
    set_indexed(&store->checkpoints, &entry->in_checkpoints, entry,
                entry->view.record.checkpoint.n > 0 || entry->view.record.keeps_options);
    set_indexed(&store->tokens, &entry->in_tokens, entry, entry->view.token_max > 0);
}

void cas_list_forget(struct cas_entry *entry)
{
    set_indexed(&entry->store->leaders, &entry->in_leaders, entry, false);
    set_indexed(&entry->store->checkpoints, &entry->in_checkpoints, entry, false);
    set_indexed(&entry->store->tokens, &entry->in_tokens, entry, false);
}

/* --- pages --- */

/* A write-back (H4) stores the rest of the hold-off in the lease, so this process need not know its length. */
static bool is_held_off(const struct cas_view *view, struct mono now)
{
    bool survived_loss = view->record.inherited || (view->epoch.follows_loss && !view->record.settled);
    return survived_loss && view_lease(view, now).is_overdue;
}

static void list_leaders(const struct cas_store *store, struct election_request *request)
{
    struct election_list *list = &request->list;
    size_t limit = request->page_size < store->entries.nodes ? request->page_size : store->entries.nodes;
    list->leaders = arena_alloc(request->arena, (limit + 1) * sizeof *list->leaders);
    struct mono now = loop_now(store->loop);
    struct tree_cursor cursor;
    tree_seek(&cursor, store->leaders, &(struct election_name){request->kind, request->after}, compare_name);
    for (const struct tree_node *node; (node = tree_next(&cursor)) != NULL;) {
        const struct cas_view *view = &entry_of(node)->view;
        if (!str_eq(view_kind(view), request->kind)) {
            break;
        }
        if (!view_has_active_lease(view, now)) {
            continue;
        }
        if (list->n == limit) {
            list->more = true;
            break;
        }
        list->leaders[list->n++] = (struct election_leader){
            .election = arena_str(request->arena, view_election(view)),
            .leader = arena_str(request->arena, view_leader(view)),
            .token = view->token,
            .metadata = arena_str(request->arena, view->record.metadata),
            .is_held_off = is_held_off(view, now),
        };
    }
}

static void list_checkpoints(const struct cas_store *store, struct election_request *request)
{
    const struct election_name after = checkpoint_page_begin(request);
    struct tree_cursor cursor;
    tree_seek(&cursor, store->checkpoints, &after, compare_name);
    for (const struct tree_node *node; (node = tree_next(&cursor)) != NULL;) {
        const struct cas_view *view = &entry_of(node)->view;
        bool has_leader = view_has_active_lease(view, loop_now(store->loop));
        struct election_leader row = {.kind = view_kind(view),
                                      .election = view_election(view),
                                      .leader = has_leader ? view_leader(view) : STR(""),
                                      .checkpoint = view->record.checkpoint};
        if (request->is_complete && view->record.keeps_options) {
            row.options = view->record.options;
        }
        if (checkpoint_page_row_has_data(&row) && (has_leader || view_exists(view)) &&
            !checkpoint_page_add(request, &row)) {
            break;
        }
    }
}

static void list_tokens(const struct cas_store *store, struct election_request *request)
{
    const struct election_name after = checkpoint_page_begin(request);
    struct tree_cursor cursor;
    tree_seek(&cursor, store->tokens, &after, compare_name);
    for (const struct tree_node *node; (node = tree_next(&cursor)) != NULL;) {
        const struct cas_view *view = &entry_of(node)->view;
        struct election_leader row = {
            .kind = view_kind(view), .election = view_election(view), .token = (uint64_t)view->token_max};
        row.leader = view->token == row.token ? view_leader(view) : STR("");
        election_history_describe_lease(&view->history, &row);
        if (!checkpoint_page_add(request, &row)) {
            break;
        }
    }
}

void cas_list(struct cas_store *store, struct cas_job *job)
{
    struct election_request *request = job->request;
    if (!mono_before(loop_now(store->loop), request->deadline)) {
        cas_reject(job, EA_UNAVAILABLE, STR(DEADLINE_TEXT));
        return;
    }
    if (!store->is_feed_live || store->load_began.us != MONO_NEVER.us) {
        struct store_status status;
        store_status(&store->store, &status);
        cas_reject(job, EA_UNAVAILABLE,
                   status.reason[0] != '\0' ? str_of(status.reason)
                                            : STR("elections are being reloaded; retry later"));
        return;
    }
    /*
     * An export must have every acknowledged value, and an import skips the values that it finds here. A pause
     * concludes from unchanged tokens that no work has run.
     */
    if ((request->is_complete || request->op == OP_LIST_TOKENS) &&
        !cas_catch_up(job, request->export_began.us != 0 ? request->export_began : request->start)) {
        return;
    }
    election_request_clear(request, EA_OK, STR(""));
    if (request->op == OP_LIST_CHECKPOINTS) {
        list_checkpoints(store, request);
    } else if (request->op == OP_LIST_TOKENS) {
        list_tokens(store, request);
    } else {
        list_leaders(store, request);
    }
    cas_complete(job);
}
