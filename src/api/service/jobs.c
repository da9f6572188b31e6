/* The ListJobs method. A job's record is stored as the checkpoint of the job's election. */
#include <assert.h>

#include "api/codec/pb.h"
#include "api/codec/protobuf.h"
#include "api/service/checkpoint_listing.h"
#include "api/service/handlers.h"
#include "jobs/view.h"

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

static void *new_job(const struct api_call *call, const struct election_leader *row)
{
    struct job_record record;
    if (!job_record_parse(row->checkpoint, &record) || record.forgotten) {
        return NULL;
    }
    json_t *view = job_view(row->kind, row->election, row->leader, &record, loop_wall(call->worker->loop));
    PB(Job) *job = new_message(call, &grpc__election_agent__v1__job__descriptor, view);
    json_decref(view);
    return job;
}

static void respond(struct api_call *call, const struct listing_page *page)
{
    PB(Jobs) jobs = GRPC__ELECTION_AGENT__V1__JOBS__INIT;
    jobs.jobs = (PB(Job) **)page->entries;
    jobs.n_jobs = page->n;
    jobs.next_page_token = call_text(call, page->next_token);
    call_respond(call, &jobs.base);
}

void jobs_list(struct api_call *call)
{
    const PB(ListJobsRequest) *in = (const void *)call->request;
    checkpoint_listing_start(call, &(struct listing_query){.op = OP_LIST_CHECKPOINTS,
                                                           .page_size = in->page_size,
                                                           .page_token = str_of(in->page_token),
                                                           .uses_value = job_is_listed,
                                                           .new_entry = new_job,
                                                           .respond = respond});
}
