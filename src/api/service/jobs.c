/*
 * The ListJobs method. A job's record is stored as the checkpoint of the job's election. The handler reads
 * checkpoints from the store until the response page is full. It skips elections that the caller has no
 * permission to observe.
 */
#include <assert.h>

#include "api/access/authorize.h"
#include "api/codec/page_token.h"
#include "api/codec/pb.h"
#include "api/codec/protobuf.h"
#include "api/service/election.h"
#include "api/service/handlers.h"
#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "jobs/view.h"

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

/* Copies the members of a job's view into a new message, by their names. */
static void *new_message(const struct api_call *call, const ProtobufCMessageDescriptor *type,
                         const json_t *view)
{
    char *message = (char *)protobuf_new(type, call->arena);
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const json_t *value = json_object_get(view, field->name);
        void *member = message + field->offset;
        if (field->type == PROTOBUF_C_TYPE_STRING) {
            *(char **)member = call_text(call, str_of(json_string_value(value)));
        } else if (field->type == PROTOBUF_C_TYPE_INT64) {
            *(int64_t *)member = json_integer_value(value);
        } else if (field->type == PROTOBUF_C_TYPE_INT32) {
            *(int32_t *)member = (int32_t)json_integer_value(value);
        } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
            *(protobuf_c_boolean *)member = json_is_true(value);
        } else {
            assert(field->type == PROTOBUF_C_TYPE_MESSAGE);
            *(void **)member = new_message(call, field->descriptor, value);
        }
    }
    return message;
}

static PB(Job) *
    new_job(const struct api_call *call, const struct election_leader *row, const struct job_record *record)
{
    json_t *view = job_view(row->kind, row->election, row->leader, record, loop_wall(call->worker->loop));
    PB(Job) *job = new_message(call, &grpc__election_agent__v1__job__descriptor, view);
    json_decref(view);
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
    admission_submit(worker, ADMISSION_UNARY, listing->call, request);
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
