/*
 * Runs OP_LIST and OP_LIST_CHECKPOINTS across several workers. Each worker returns one sorted page of its own
 * elections, and the pages are merged into one. A single page per worker is enough, because no worker can
 * contribute more than `page_size` rows to the merged page.
 */
#include <assert.h>

#include "base/mem.h"
#include "core/names.h"
#include "store/embedded/internal.h"

struct list_part {
    struct election_request request;
    struct arena arena;
    struct list_job *job;
    size_t n_merged; /* how many of this part's rows are in the result so far */
};

struct list_job {
    struct embedded *store;
    struct election_request *request;
    /*
     * A reference count. Each unfinished part holds one reference. list_submit() holds another, so that the
     * job is not freed while parts are still being sent.
     */
    unsigned n_pending;
    unsigned n;
    struct list_part parts[];
};

static const struct election_leader *part_head(const struct list_part *part)
{
    return part->n_merged < part->request.list.n ? &part->request.list.leaders[part->n_merged] : NULL;
}

static struct election_name head_name(const struct list_part *part)
{
    return (struct election_name){part_head(part)->kind, part_head(part)->election};
}

/* Returns the part whose next row sorts first, or NULL if all rows are merged. */
static struct list_part *smallest_part(struct list_job *job)
{
    struct list_part *smallest = NULL;
    for (unsigned i = 0; i < job->n; i++) {
        struct list_part *part = &job->parts[i];
        if (part_head(part) != NULL &&
            (smallest == NULL || election_name_cmp(head_name(part), head_name(smallest)) < 0)) {
            smallest = part;
        }
    }
    return smallest;
}

static void merge_parts(struct list_job *job)
{
    struct election_request *request = job->request;
    struct election_list *list = &request->list;
    size_t limit = 0;
    for (unsigned i = 0; i < job->n; i++) {
        limit += job->parts[i].request.list.n;
        list->more = list->more || job->parts[i].request.list.more;
    }
    size_t page = job->parts[0].request.page_size;
    if (limit > page) {
        limit = page;
    }
    list->leaders = arena_alloc(request->arena, (limit + 1) * sizeof *list->leaders);
    while (list->n < limit) {
        struct list_part *part = smallest_part(job);
        const struct election_leader *leader = part_head(part);
        list->leaders[list->n++] = (struct election_leader){
            .election = arena_str(request->arena, leader->election),
            .leader = arena_str(request->arena, leader->leader),
            .token = leader->token,
            .metadata = arena_str(request->arena, leader->metadata),
            .kind = arena_str(request->arena, leader->kind),
            .checkpoint = arena_str(request->arena, leader->checkpoint),
            .options = leader->options,
        };
        part->n_merged++;
    }
    list->more = list->more || smallest_part(job) != NULL;
}

static void job_release(struct list_job *job)
{
    if (--job->n_pending > 0) {
        return;
    }
    struct election_request *request = job->request;
    struct embedded *store = job->store;
    request->err = EA_OK;
    for (unsigned i = 0; i < job->n && request->err == EA_OK; i++) {
        if (job->parts[i].request.err != EA_OK) {
            embedded_reject(request, arena_str(request->arena, job->parts[i].request.reason));
        }
    }
    if (request->err == EA_OK) {
        merge_parts(job);
    }
    for (unsigned i = 0; i < job->n; i++) {
        arena_reset(&job->parts[i].arena);
    }
    mem_free(job);
    embedded_complete(store, request);
}

static void part_done(struct election_request *request)
{
    struct list_part *part = request->user;
    if (request->err != EA_OK) {
        request->reason = arena_str(&part->arena, request->reason);
    }
    job_release(part->job);
}

void list_submit(struct embedded_worker *worker, struct election_request *request)
{
    struct embedded *store = worker->store;
    struct list_job *job = mem_zalloc(sizeof *job + store->n_workers * sizeof job->parts[0]);
    job->store = store;
    job->request = request;
    job->n = store->n_workers;
    job->n_pending = job->n + 1;
    request->decided = request->start;
    election_request_clear(request, EA_OK, STR(""));
    for (unsigned i = 0; i < job->n; i++) {
        struct list_part *part = &job->parts[i];
        arena_init(&part->arena, NULL, 0);
        part->job = job;
        part->request = (struct election_request){
            .op = request->op,
            .kind = request->kind,
            .after = request->after,
            .prefix = request->prefix,
            .is_complete = request->is_complete,
            .page_size = request->op == OP_LIST && request->page_size > LEASE_TABLE_PAGE_MAX
                             ? LEASE_TABLE_PAGE_MAX
                             : request->page_size,
            .start = request->start,
            .deadline = request->deadline,
            .arena = &part->arena,
            .done = part_done,
            .user = part,
            .worker = worker->index,
        };
        if (i == worker->index) {
            embedded_worker_decide(worker, &part->request);
        } else {
            forward_request(worker, &store->workers[i], &part->request);
        }
    }
    job_release(job);
}
