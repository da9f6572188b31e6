/*
 * The ListJobs method. A job's record is stored as the checkpoint of the job's election. The handler reads
 * checkpoints from the store until the response page is full. It skips elections that the caller has no
 * permission to observe.
 */
#include "api/access/authorize.h"
#include "api/codec/page_token.h"
#include "api/codec/pb.h"
#include "api/service/election.h"
#include "api/service/handlers.h"
#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "jobs/record.h"

#define READ_SIZE 500

/* The state of a ListJobs call. It lives in the call's arena. */
struct job_listing {
    struct api_call *call;
    struct election_request request;
    struct arena scratch; /* Holds one page of checkpoints from the store. Reset after each read. */
    struct loop_task next;
    size_t page_size;
    struct str last; /* The page cursor of the last job in `jobs`. */
    PB(Jobs) jobs;
};

static char *time_text(const struct api_call *call, struct wall at)
{
    char text[WALL_TEXT_BYTES] = "";
    if (at.us != 0) {
        wall_format(at, text);
    }
    return call_text(call, str_of(text));
}

static PB(Job) *
    new_job(const struct api_call *call, const struct election_leader *row, const struct job_record *record)
{
    struct wall now = loop_wall(call->worker->loop);
    PB(Job) *job = arena_alloc(call->arena, sizeof *job);
    PB(JobSuccess) *success = arena_alloc(call->arena, sizeof *success);
    PB(JobAttempt) *attempt = arena_alloc(call->arena, sizeof *attempt);
    *success = (PB(JobSuccess))GRPC__ELECTION_AGENT__V1__JOB_SUCCESS__INIT;
    success->at = time_text(call, record->success.finished);
    success->host = call_text(call, str_of(record->success.host));
    *attempt = (PB(JobAttempt))GRPC__ELECTION_AGENT__V1__JOB_ATTEMPT__INIT;
    attempt->at = time_text(call, record->attempt.started);
    attempt->result =
        call_text(call, str_of(job_result_name(job_attempt_result(record, row->leader.n > 0, now))));
    attempt->host = call_text(call, str_of(record->attempt.host));
    attempt->duration = record->attempt.duration_ms;
    attempt->attempts = (int32_t)record->attempt.number;
    attempt->status = record->attempt.status;
    *job = (PB(Job))GRPC__ELECTION_AGENT__V1__JOB__INIT;
    job->kind = call_text(call, row->kind);
    job->election = call_text(call, row->election);
    job->state = call_text(call, str_of(job_state_name(job_state(record, row->leader.n > 0, now))));
    job->leader = call_text(call, row->leader);
    job->schedule = call_text(call, str_of(record->schedule));
    job->due_at = time_text(call, record->due);
    job->last_success = success;
    job->last_attempt = attempt;
    return job;
}

/*
 * Adds the jobs in `list` to the response. Returns true if the response is ready to send, or false if more
 * checkpoints must be read.
 *
 * The next page token contains an election's name. It is built from the last job in the response, so it
 * reveals only an election that the caller has permission to observe.
 */
static bool add_jobs(struct job_listing *listing, const struct election_list *list)
{
    struct api_call *call = listing->call;
    struct job_record record;
    for (size_t i = 0; i < list->n; i++) {
        const struct election_leader *row = &list->leaders[i];
        if (!authorize_view(call, row->kind, row->election) || !job_record_parse(row->checkpoint, &record) ||
            record.forgotten) {
            continue;
        }
        if (listing->jobs.n_jobs == listing->page_size) {
            listing->jobs.next_page_token = (char *)page_token_of(listing->last, call->arena).p;
            return true;
        }
        listing->jobs.jobs[listing->jobs.n_jobs++] = new_job(call, row, &record);
        listing->last = checkpoint_page_cursor(row, call->arena);
    }
    return !list->more;
}

static void read_page(struct job_listing *listing)
{
    struct api_worker *worker = listing->call->worker;
    struct election_request *request = &listing->request;
    request->start = loop_now(worker->loop);
    request->deadline = mono_min(listing->call->deadline,
                                 mono_add_ms(request->start, worker->api->options.operation_timeout_ms));
    store_submit(worker->store, worker->index, request);
}

static void take_page(struct loop *loop, struct loop_task *task)
{
    struct job_listing *listing = CONTAINER_OF(task, struct job_listing, next);
    struct api_call *call = listing->call;
    struct election_request *request = &listing->request;
    if (request->err != EA_OK) {
        struct str message = election_store_error(call, request);
        arena_reset(&listing->scratch);
        call_fail(call, request->err, message);
    } else if (add_jobs(listing, &request->list) || call->gone) {
        arena_reset(&listing->scratch);
        call_respond(call, &listing->jobs.base);
    } else {
        request->after = checkpoint_page_cursor(&request->list.leaders[request->list.n - 1], call->arena);
        arena_reset(&listing->scratch);
        read_page(listing);
    }
}

/* Defers the processing of a page to the next loop iteration, so that a long list does not delay renewals. */
static void on_page(struct election_request *request)
{
    struct job_listing *listing = request->user;
    request->reason = arena_str(&listing->scratch, request->reason);
    loop_at_start(listing->call->worker->loop, &listing->next);
}

void jobs_list(struct api_call *call)
{
    const PB(ListJobsRequest) *in = (const void *)call->request;
    struct error error = ERROR_NONE;
    struct str after = page_token_name(str_of(in->page_token), call->arena);
    if (range_check("page_size", in->page_size, 0, PAGE_SIZE_MAX, &error) != EA_OK) {
        call_fail(call, error.code, str_of(error.text));
        return;
    }
    if (after.n > 0 && memchr(after.p, '/', after.n) == NULL) {
        call_fail(call, EA_INVALID, STR("page_token: must be the next_page_token of a previous response"));
        return;
    }
    struct job_listing *listing = arena_zalloc(call->arena, sizeof *listing);
    listing->call = call;
    listing->next.run = take_page;
    listing->page_size = in->page_size > 0 ? (size_t)in->page_size : PAGE_SIZE_DEFAULT;
    listing->jobs = (PB(Jobs))GRPC__ELECTION_AGENT__V1__JOBS__INIT;
    listing->jobs.jobs = arena_alloc(call->arena, listing->page_size * sizeof(PB(Job) *));
    arena_init(&listing->scratch, NULL, 0);
    listing->request = (struct election_request){.op = OP_LIST_CHECKPOINTS,
                                                 .after = after,
                                                 .page_size = READ_SIZE,
                                                 .arena = &listing->scratch,
                                                 .done = on_page,
                                                 .user = listing};
    read_page(listing);
}
