/*
 * The methods that read and write an election's options and its checkpoint. The options and the checkpoint
 * are kept when the leader changes.
 */
#include <inttypes.h>

#include "api/codec/pb.h"
#include "api/observe/change_log.h"
#include "api/service/control.h"
#include "api/service/election.h"
#include "api/service/handlers.h"
#include "api/service/keeper.h"
#include "base/hlc.h"
#include "core/write_order.h"

static struct str failure_text(const struct election_request *request)
{
    if (request->err == EA_HELD && request->op == OP_DELETE_CHECKPOINT) {
        return request->reason;
    }
    if (request->err == EA_NOT_FOUND && request->op != OP_SET_CHECKPOINT) {
        return STR("the election has no checkpoint");
    }
    if (request->err == EA_NOT_FOUND) {
        return STR("checkpoint rejected: the election has no leader");
    }
    if (request->err == EA_HELD) {
        return STR("checkpoint rejected: leader or token does not match the current lease");
    }
    return election_store_error(request->user, request);
}

static void on_done(struct election_request *request)
{
    struct api_call *call = request->user;
    struct change_log *log = call->worker->api->options.change_log;
    if (request->op != OP_SET_OPTIONS && log != NULL) {
        change_log_checkpoint(log, request);
    }
    if (request->op == OP_SET_CHECKPOINT && request->err == EA_OK && !request->is_overtaken) {
        keeper_note_checkpoint(call->worker, request);
    }
    if (request->err != EA_OK) {
        call_fail(call, request->err == EA_FULL ? EA_EXHAUSTED : request->err, failure_text(request));
    } else if (request->op == OP_GET_CHECKPOINT || request->op == OP_DELETE_CHECKPOINT) {
        PB(Checkpoint) checkpoint = GRPC__ELECTION_AGENT__V1__CHECKPOINT__INIT;
        checkpoint.value = call_text(call, request->info.checkpoint);
        call_respond(call, &checkpoint.base);
    } else {
        PB(Empty) empty = GRPC__ELECTION_AGENT__V1__EMPTY__INIT;
        call_respond(call, &empty.base);
    }
}

static struct election_request *request_new(struct api_call *call, enum election_op op, const char *kind,
                                            const char *election)
{
    struct election_request *request = arena_alloc(call->arena, sizeof *request);
    int64_t timeout_ms = call->worker->api->options.operation_timeout_ms;
    *request = (struct election_request){
        .op = op,
        .kind = call_kind(kind),
        .election = str_of(election),
        .start = call->arrived,
        .deadline = mono_min(call->deadline, mono_add_ms(call->arrived, timeout_ms)),
        .arena = call->arena,
        .done = on_done,
        .user = call,
    };
    return request;
}

static enum err check_lease(const struct election_request *request, struct error *error)
{
    if (request->token >= HLC_LIMIT) {
        return error_set(error, EA_INVALID, "token: must be below 2^53");
    }
    return name_check_holder("leader", request->candidate, error);
}

static enum err check_deletion(const struct election_request *request, struct error *error)
{
    return request->candidate.n == 0 && request->token == 0 ? EA_OK : check_lease(request, error);
}

static enum err check_checkpoint(const struct election_request *request, struct error *error)
{
    if (request->checkpoint.n == 0) {
        return error_set(error, EA_INVALID, "value: required field is missing or empty");
    }
    if (request->checkpoint.n > CHECKPOINT_BYTES_MAX) {
        return error_set(error, EA_INVALID, "value: must be at most %d bytes, got %zu", CHECKPOINT_BYTES_MAX,
                         request->checkpoint.n);
    }
    if (request->sequence >= WRITE_SEQUENCE_LIMIT) {
        return error_set(error, EA_INVALID, "sequence: must be below 2^52, got %" PRIu64, request->sequence);
    }
    return check_lease(request, error);
}

static void submit(struct election_request *request)
{
    struct api_call *call = request->user;
    struct error error = ERROR_NONE;
    bool by_leader = request->op == OP_SET_CHECKPOINT || request->op == OP_DELETE_CHECKPOINT;
    if (name_check_kind(request->kind, &error) != EA_OK ||
        name_check("election", request->election, &error) != EA_OK ||
        (request->op == OP_SET_CHECKPOINT && check_checkpoint(request, &error) != EA_OK) ||
        (request->op == OP_DELETE_CHECKPOINT && check_deletion(request, &error) != EA_OK)) {
        call_fail(call, error.code, str_of(error.text));
    } else if (!by_leader || !control_reject_if_inactive(call)) {
        admission_submit(call->worker, ADMISSION_UNARY, call, request);
    }
}

void attributes_set_options(struct api_call *call)
{
    const PB(SetElectionOptionsRequest) *in = (const void *)call->request;
    struct election_request *request = request_new(call, OP_SET_OPTIONS, in->kind, in->election);
    struct error error = ERROR_NONE;
    if (validate_options(in->fail_back_delay, in->min_tenure, in->lock_delay, &request->options, &error) !=
        EA_OK) {
        call_fail(call, error.code, str_of(error.text));
        return;
    }
    submit(request);
}

void attributes_set_checkpoint(struct api_call *call)
{
    const PB(SetCheckpointRequest) *in = (const void *)call->request;
    struct election_request *request = request_new(call, OP_SET_CHECKPOINT, in->kind, in->election);
    request->candidate = str_of(in->leader);
    request->token = in->token;
    request->checkpoint = str_of(in->value);
    request->sequence = in->sequence;
    submit(request);
}

void attributes_get_checkpoint(struct api_call *call)
{
    const PB(GetCheckpointRequest) *in = (const void *)call->request;
    submit(request_new(call, OP_GET_CHECKPOINT, in->kind, in->election));
}

void attributes_delete_checkpoint(struct api_call *call)
{
    const PB(DeleteCheckpointRequest) *in = (const void *)call->request;
    struct election_request *request = request_new(call, OP_DELETE_CHECKPOINT, in->kind, in->election);
    request->candidate = str_of(in->leader);
    request->token = in->token;
    submit(request);
}
