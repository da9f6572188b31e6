/*
 * OP_LIST and OP_LIST_CHECKPOINTS over several lanes: each is asked for its own page, and the pages are merged. The first `page_size`
 * names of all lanes are among the first `page_size` of each.
 */
#include <assert.h>

#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "store/embedded/internal.h"

struct list_part {
    struct election_request request;
    struct arena arena;
    struct list_job *job;
    size_t at; /* merged so far */
};

struct list_job {
    struct embedded *store;
    struct election_request *asked;
    unsigned open; /* parts without an answer, and one while they are being sent */
    unsigned n;
    struct list_part parts[];
};

static const struct election_leader *part_head(const struct list_part *part)
{
    return part->at < part->request.list.n ? &part->request.list.leaders[part->at] : NULL;
}

/* The part with the least name left; NULL when all are used up. */
static struct list_part *least_part(struct list_job *job)
{
    struct list_part *least = NULL;
    for (unsigned i = 0; i < job->n; i++) {
        struct list_part *part = &job->parts[i];
        if (part_head(part) != NULL &&
            (least == NULL || str_cmp(part_head(part)->election, part_head(least)->election) < 0)) {
            least = part;
        }
    }
    return least;
}

static void merge(struct list_job *job)
{
    struct election_request *asked = job->asked;
    struct election_list *list = &asked->list;
    size_t most = 0;
    for (unsigned i = 0; i < job->n; i++) {
        most += job->parts[i].request.list.n;
        list->more = list->more || job->parts[i].request.list.more;
    }
    size_t page = job->parts[0].request.page_size;
    most = most < page ? most : page;
    list->leaders = arena_alloc(asked->arena, (most + 1) * sizeof *list->leaders);
    while (list->n < most) {
        struct list_part *part = least_part(job);
        const struct election_leader *leader = part_head(part);
        list->leaders[list->n++] = (struct election_leader){
            .election = arena_str(asked->arena, leader->election),
            .leader = arena_str(asked->arena, leader->leader),
            .token = leader->token,
            .metadata = arena_str(asked->arena, leader->metadata),
        };
        part->at++;
    }
    list->more = list->more || least_part(job) != NULL;
}

static void merge_checkpoints(struct list_job *job)
{
    struct checkpoint_page page;
    bool more = false;
    checkpoint_page_init(&page, job->asked);
    for (unsigned i = 0; i < job->n; i++) {
        const struct election_list *part = &job->parts[i].request.list;
        more = more || part->more;
        for (size_t row = 0; row < part->n; row++) {
            checkpoint_page_add(&page, &part->leaders[row]);
        }
    }
    checkpoint_page_finish(&page);
    job->asked->list.more |= more;
}

static void job_release(struct list_job *job)
{
    if (--job->open > 0) {
        return;
    }
    struct election_request *asked = job->asked;
    struct embedded *store = job->store;
    asked->err = EA_OK;
    for (unsigned i = 0; i < job->n && asked->err == EA_OK; i++) {
        if (job->parts[i].request.err != EA_OK) {
            embedded_refuse(asked, arena_str(asked->arena, job->parts[i].request.reason));
        }
    }
    if (asked->err == EA_OK && asked->op == OP_LIST) {
        merge(job);
    } else if (asked->err == EA_OK) {
        merge_checkpoints(job);
    }
    for (unsigned i = 0; i < job->n; i++) {
        arena_reset(&job->parts[i].arena);
    }
    mem_free(job);
    embedded_answer(store, asked);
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
    job->asked = request;
    job->n = store->n_workers;
    job->open = job->n + 1;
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
            .page_size = request->op == OP_LIST && request->page_size > BOOK_PAGE_MAX ? BOOK_PAGE_MAX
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
            hop_ask(worker, &store->workers[i], &part->request);
        }
    }
    job_release(job);
}
