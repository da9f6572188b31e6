/* The Beat method: records a candidate's heartbeat in the store and returns the candidates that are alive. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "api/call/overload.h"
#include "api/call/readiness.h"
#include "api/codec/pb.h"
#include "api/service/handlers.h"
#include "base/mem.h"
#include "core/heartbeats.h"
#include "core/names.h"

#define LIVE_MAX_MS 60000

/* How long to wait for a slow store server before responding with the candidates found so far. */
#define RESPONSE_TIMEOUT_MS 250
/* The same while no server has confirmed the caller's own heartbeat. Clients wait for 3 s. */
#define CONFIRM_TIMEOUT_MS 2000

struct heartbeat_row {
    char name[NAME_BYTES_MAX + 1];
    int32_t priority;
    int64_t age_us;
};

/*
 * Collects the live candidates from all of the store's servers. It is on the heap, because a slow server may
 * respond after the API call has ended.
 */
struct heartbeat_call {
    struct api_call *call; /* NULL once the response is sent. */
    struct api_worker *worker;
    struct election_heartbeat request; /* Its strings belong to the call. */
    struct admission_ticket ticket;
    bool is_in_window;
    bool is_done; /* Every server has responded or failed. */
    struct mono sent;
    struct loop_timer timer;
    struct heartbeat_row *live;
    size_t n;
    size_t capacity;
};

/* The first server's reply frees the slot, so that a silent one does not delay other requests. */
static void leave_window(struct heartbeat_call *heartbeat, bool has_failed)
{
    if (heartbeat->is_in_window) {
        heartbeat->is_in_window = false;
        admission_leave(heartbeat->worker, &heartbeat->ticket, has_failed);
    }
}

/* A server that records a candidate's heartbeat also lists it, unless it is already older than `live`. */
static bool is_unconfirmed(const struct heartbeat_call *heartbeat)
{
    const struct election_heartbeat *request = &heartbeat->request;
    return request->is_candidate && heartbeat->n == 0 &&
           (!heartbeat->is_done ||
            mono_sub(loop_refresh(heartbeat->worker->loop), heartbeat->sent) < request->max_age_us);
}

/* The store reports no error for a heartbeat, so an outage would look like an election without candidates. */
static enum err check_result(const struct heartbeat_call *heartbeat, char reason[API_REASON_BYTES])
{
    const struct api_worker *worker = heartbeat->worker;
    const struct election_heartbeat *request = &heartbeat->request;
    if (!store_shard_is_up(worker->store, worker->index, request->kind, request->election) &&
        readiness_check_store(worker->api, reason) != EA_OK) {
        return EA_UNAVAILABLE;
    }
    snprintf(reason, API_REASON_BYTES, "store unavailable: the heartbeat was not confirmed; retry later");
    return is_unconfirmed(heartbeat) ? EA_UNAVAILABLE : EA_OK;
}

static void respond_candidates(struct api_call *call, const struct heartbeat_call *heartbeat)
{
    PB(LiveCandidates) out = GRPC__ELECTION_AGENT__V1__LIVE_CANDIDATES__INIT;
    PB(LiveCandidate) *rows = arena_alloc(call->arena, heartbeat->n * sizeof *rows + 1);
    out.candidates = arena_alloc(call->arena, heartbeat->n * sizeof(void *) + 1);
    out.n_candidates = heartbeat->n;
    for (size_t i = 0; i < heartbeat->n; i++) {
        rows[i] = (PB(LiveCandidate))GRPC__ELECTION_AGENT__V1__LIVE_CANDIDATE__INIT;
        rows[i].name = heartbeat->live[i].name;
        rows[i].priority = heartbeat->live[i].priority;
        rows[i].age = heartbeat->live[i].age_us / 1000;
        out.candidates[i] = &rows[i];
    }
    call_respond(call, &out.base);
}

static void respond(struct heartbeat_call *heartbeat)
{
    struct api_call *call = heartbeat->call;
    char reason[API_REASON_BYTES];
    if (call == NULL) {
        return;
    }
    heartbeat->call = NULL;
    loop_timer_stop(call->worker->loop, &heartbeat->timer);
    if (check_result(heartbeat, reason) == EA_OK) {
        respond_candidates(call, heartbeat);
    } else {
        call_fail(call, EA_UNAVAILABLE, str_of(reason));
    }
    leave_window(heartbeat, heartbeat->n == 0);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct heartbeat_call *heartbeat = CONTAINER_OF(timer, struct heartbeat_call, timer);
    if (is_unconfirmed(heartbeat) &&
        mono_before(loop_now(loop), mono_add_ms(heartbeat->sent, CONFIRM_TIMEOUT_MS))) {
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), RESPONSE_TIMEOUT_MS));
    } else {
        respond(heartbeat);
    }
}

/*
 * Adds a live candidate to the result. If several store servers report the same candidate, its most recent
 * heartbeat is kept.
 */
static void on_candidate(void *user, struct str candidate, int32_t priority, int64_t age_us)
{
    struct heartbeat_call *heartbeat = user;
    size_t i = 0;
    while (i < heartbeat->n && !str_eq(str_of(heartbeat->live[i].name), candidate)) {
        i++;
    }
    if (heartbeat->call == NULL || (i == heartbeat->n && i == HEARTBEAT_CANDIDATES_MAX) ||
        (i < heartbeat->n && heartbeat->live[i].age_us <= age_us)) {
        return;
    }
    if (i == heartbeat->capacity) {
        heartbeat->capacity = heartbeat->capacity == 0 ? 4 : heartbeat->capacity * 2;
        heartbeat->live = mem_realloc(heartbeat->live, heartbeat->capacity * sizeof heartbeat->live[0]);
    }
    assert(heartbeat->live != NULL);
    heartbeat->n += i == heartbeat->n;
    memcpy(heartbeat->live[i].name, candidate.p, candidate.n);
    heartbeat->live[i].name[candidate.n] = '\0';
    heartbeat->live[i].priority = priority;
    heartbeat->live[i].age_us = age_us;
    leave_window(heartbeat, false);
}

static void on_done(void *user)
{
    struct heartbeat_call *heartbeat = user;
    heartbeat->is_done = true;
    respond(heartbeat);
    mem_free(heartbeat->live);
    mem_free(heartbeat);
}

static void on_admitted(struct admission_ticket *ticket)
{
    struct heartbeat_call *heartbeat = CONTAINER_OF(ticket, struct heartbeat_call, ticket);
    struct api_worker *worker = heartbeat->worker;
    heartbeat->is_in_window = true;
    heartbeat->sent = loop_now(worker->loop);
    loop_timer_start(worker->loop, &heartbeat->timer,
                     mono_add_ms(loop_now(worker->loop), RESPONSE_TIMEOUT_MS));
    store_heartbeat(worker->store, worker->index, &heartbeat->request);
}

static void on_rejected(struct admission_ticket *ticket)
{
    struct heartbeat_call *heartbeat = CONTAINER_OF(ticket, struct heartbeat_call, ticket);
    call_fail(heartbeat->call, EA_UNAVAILABLE, STR(OVERLOAD_STORE_TEXT));
    mem_free(heartbeat);
}

static enum err validate(struct election_heartbeat *request, const PB(BeatRequest) * in, struct error *error)
{
    request->kind = call_kind(in->kind);
    request->election = str_of(in->election);
    request->candidate = str_of(in->candidate);
    request->priority =
        in->priority_given_case == GRPC__ELECTION_AGENT__V1__BEAT_REQUEST__PRIORITY_GIVEN_PRIORITY
            ? in->priority
            : PRIORITY_DEFAULT;
    request->is_candidate = !in->absent;
    request->max_age_us = (int64_t)in->live * 1000;
    if (name_check_kind(request->kind, error) != EA_OK ||
        name_check("election", request->election, error) != EA_OK ||
        name_check_holder("candidate", request->candidate, error) != EA_OK ||
        range_check("priority", request->priority, 0, PRIORITY_MAX, error) != EA_OK) {
        return error->code;
    }
    return range_check_ms("live", in->live, 1, LIVE_MAX_MS, error);
}

void heartbeat_election(struct api_call *call)
{
    struct election_heartbeat request = {.seen = on_candidate, .done = on_done};
    struct error error = ERROR_NONE;
    enum err err = validate(&request, (const PB(BeatRequest) *)(const void *)call->request, &error);
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    struct api_worker *worker = call->worker;
    struct heartbeat_call *heartbeat = mem_zalloc(sizeof *heartbeat);
    request.user = heartbeat;
    heartbeat->call = call;
    heartbeat->worker = worker;
    heartbeat->request = request;
    heartbeat->timer.fire = on_timer;
    heartbeat->ticket = (struct admission_ticket){
        .expires = mono_add_ms(loop_now(worker->loop), worker->api->options.operation_timeout_ms / 2),
        .cost = 1,
        .start = on_admitted,
        .reject = on_rejected,
    };
    admission_enter(worker, ADMISSION_LONG_LIVED, &heartbeat->ticket);
}
