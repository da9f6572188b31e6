#include "api/service/checkpoint_listing.h"

#include "api/access/authorize.h"
#include "api/codec/page_token.h"
#include "api/codec/pb.h"
#include "api/service/election.h"
#include "api/service/handlers.h"
#include "base/mem.h"
#include "core/checkpoint_page.h"

#define READ_SIZE 500
/* No read begins after this time. With the 3 s that one can take, it is below the status page's timeout. */
#define PAGE_MS 4000

struct checkpoint_listing {
    struct api_call *call;
    struct listing_query query;
    struct checkpoint_filter filter;
    struct election_request request;
    struct arena scratch; /* Holds one page of checkpoints from the store. Reset after each read. */
    struct loop_task next;
    size_t page_size;
    struct str last; /* The page cursor of the last row that was used and that the caller may observe. */
    struct listing_page page;
};

static bool may_observe(const struct checkpoint_filter *filter, struct election_name name)
{
    const struct checkpoint_listing *listing = CONTAINER_OF(filter, const struct checkpoint_listing, filter);
    return authorize_view(listing->call, name.kind, name.election);
}

/* Any number of deleted checkpoints, or of checkpoints that are not jobs, can precede the next entry. */
static bool must_end_early(const struct api_call *call)
{
    int64_t took_us = mono_sub(loop_now(call->worker->loop), call->arrived);
    return took_us >= PAGE_MS * INT64_C(1000) ||
           !mono_before(mono_add_us(call->arrived, 2 * took_us), call->deadline);
}

/*
 * Adds the rows in `list` to the response. Returns true if the response is ready to send, or false if more
 * checkpoints must be read.
 *
 * The next page token contains an election's name. It reveals only an election that the caller has permission
 * to observe.
 */
static bool add_rows(struct checkpoint_listing *listing, const struct election_list *list)
{
    struct api_call *call = listing->call;
    struct listing_page *page = &listing->page;
    const struct election_leader *last = NULL;
    bool is_full = false;
    for (size_t i = 0; i < list->n; i++) {
        const struct election_leader *row = &list->leaders[i];
        if (!authorize_view(call, row->kind, row->election)) {
            continue;
        }
        void *entry = listing->query.new_entry(call, row);
        if (entry != NULL && page->n == listing->page_size) {
            is_full = true;
            break;
        }
        if (entry != NULL) {
            page->entries[page->n++] = entry;
        }
        last = row;
    }
    if (last != NULL) {
        listing->last = checkpoint_page_cursor(last, call->arena);
    }
    if (is_full || (list->more && listing->last.n > 0 && must_end_early(call))) {
        page->next_token = page_token_of(listing->last, call->arena);
        return true;
    }
    return !list->more;
}

static void read_page(struct checkpoint_listing *listing)
{
    struct api_worker *worker = listing->call->worker;
    struct election_request *request = &listing->request;
    request->start = loop_now(worker->loop);
    request->deadline = mono_min(listing->call->deadline,
                                 mono_add_ms(request->start, worker->api->options.operation_timeout_ms));
    admission_submit(worker, ADMISSION_UNARY, listing->call, request);
}

static void take_page(struct loop *loop, struct loop_task *task)
{
    struct checkpoint_listing *listing = CONTAINER_OF(task, struct checkpoint_listing, next);
    struct api_call *call = listing->call;
    struct election_request *request = &listing->request;
    if (request->err != EA_OK) {
        struct str message = election_store_error(call, request);
        arena_reset(&listing->scratch);
        call_fail(call, request->err, message);
    } else if (add_rows(listing, &request->list) || call->gone) {
        arena_reset(&listing->scratch);
        listing->query.respond(call, &listing->page);
    } else {
        request->after = checkpoint_page_cursor(&request->list.leaders[request->list.n - 1], call->arena);
        arena_reset(&listing->scratch);
        read_page(listing);
    }
}

/* Defers the processing of a page to the next loop iteration, so that a long list does not delay renewals. */
static void on_page(struct election_request *request)
{
    struct checkpoint_listing *listing = request->user;
    request->reason = arena_str(&listing->scratch, request->reason);
    loop_at_start(listing->call->worker->loop, &listing->next);
}

static enum err check_query(const struct listing_query *query, struct str after, struct error *error)
{
    if (after.n > 0 && memchr(after.p, '/', after.n) == NULL) {
        return error_set(error, EA_INVALID, "page_token: must be the next_page_token of a previous response");
    }
    if (query->prefix.n > NAME_BYTES_MAX) {
        return error_set(error, EA_INVALID, "prefix: must be at most %d bytes, got %zu", NAME_BYTES_MAX,
                         query->prefix.n);
    }
    enum err err = range_check("page_size", query->page_size, 0, PAGE_SIZE_MAX, error);
    if (err == EA_OK) {
        err = range_check("waited", query->waited_ms, 0, INT32_MAX, error);
    }
    return err == EA_OK && query->kind.n > 0 ? name_check_kind(query->kind, error) : err;
}

void checkpoint_listing_start(struct api_call *call, const struct listing_query *query)
{
    struct error error = ERROR_NONE;
    struct str after = page_token_name(query->page_token, call->arena);
    if (check_query(query, after, &error) != EA_OK) {
        call_fail(call, error.code, str_of(error.text));
        return;
    }
    struct checkpoint_listing *listing = arena_zalloc(call->arena, sizeof *listing);
    listing->call = call;
    listing->query = *query;
    listing->filter = (struct checkpoint_filter){.uses_name = may_observe, .uses_value = query->uses_value};
    listing->next.run = take_page;
    listing->page_size = query->page_size > 0 ? (size_t)query->page_size : PAGE_SIZE_DEFAULT;
    listing->page.entries = arena_alloc(call->arena, listing->page_size * sizeof *listing->page.entries);
    listing->page.next_token = STR("");
    arena_init(&listing->scratch, NULL, 0);
    listing->request =
        (struct election_request){.op = query->op,
                                  .kind = query->kind,
                                  .prefix = query->prefix,
                                  .is_complete = query->is_complete,
                                  .export_began = mono_add_ms(call->arrived, -query->waited_ms),
                                  .filter = &listing->filter,
                                  .after = after,
                                  .page_size = READ_SIZE,
                                  .arena = &listing->scratch,
                                  .done = on_page,
                                  .user = listing};
    read_page(listing);
}

/* --- ListCheckpoints --- */

static void *new_checkpoint(const struct api_call *call, const struct election_leader *row)
{
    if (!checkpoint_page_row_has_data(row)) {
        return NULL;
    }
    PB(ListedCheckpoint) *out = arena_alloc(call->arena, sizeof *out);
    *out = (PB(ListedCheckpoint))GRPC__ELECTION_AGENT__V1__LISTED_CHECKPOINT__INIT;
    out->kind = call_text(call, row->kind);
    out->election = call_text(call, row->election);
    out->leader = call_text(call, row->leader);
    out->value = call_text(call, row->checkpoint);
    out->fail_back_delay = row->options.fail_back_delay_ms;
    out->min_tenure = row->options.min_tenure_ms;
    out->lock_delay = row->options.lock_delay_ms;
    return out;
}

static void respond(struct api_call *call, const struct listing_page *page)
{
    PB(Checkpoints) checkpoints = GRPC__ELECTION_AGENT__V1__CHECKPOINTS__INIT;
    checkpoints.checkpoints = (PB(ListedCheckpoint) **)page->entries;
    checkpoints.n_checkpoints = page->n;
    checkpoints.next_page_token = call_text(call, page->next_token);
    /* This depends only on the caller's rules. Reporting an omitted row would reveal its name through `prefix`. */
    const PB(ListCheckpointsRequest) *in = (const void *)call->request;
    checkpoints.partial = !authorize_view(call, in->kind[0] != '\0' ? str_of(in->kind) : STR("*"),
                                          arena_format(call->arena, "%s*", in->prefix));
    call_respond(call, &checkpoints.base);
}

void checkpoint_listing_get(struct api_call *call)
{
    const PB(ListCheckpointsRequest) *in = (const void *)call->request;
    checkpoint_listing_start(call, &(struct listing_query){.op = OP_LIST_CHECKPOINTS,
                                                           .page_size = in->page_size,
                                                           .page_token = str_of(in->page_token),
                                                           .kind = str_of(in->kind),
                                                           .prefix = str_of(in->prefix),
                                                           .is_complete = in->complete,
                                                           .waited_ms = in->waited,
                                                           .new_entry = new_checkpoint,
                                                           .respond = respond});
}
