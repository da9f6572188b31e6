/* The Beat method: records a candidate's heartbeat in the store and returns the candidates that are alive. */
#include <assert.h>
#include <string.h>

#include "api/codec/pb.h"
#include "api/service/handlers.h"
#include "base/mem.h"
#include "core/heartbeats.h"
#include "core/names.h"

#define LIVE_MAX_MS 60000

/* A server that does not answer keeps nobody waiting for longer. */
#define PATIENCE_MS 250

struct live {
    char name[NAME_BYTES_MAX + 1];
    int32_t priority;
    int64_t age_us;
};

/* A call, until the last server has told: longer than the call itself, perhaps. */
struct beat {
    struct call *call; /* NULL: it was answered */
    struct loop_timer timer;
    struct live *live;
    size_t n;
    size_t room;
};

static void answer(struct beat *beat)
{
    struct call *call = beat->call;
    if (call == NULL) {
        return;
    }
    beat->call = NULL;
    loop_timer_stop(call->lane->loop, &beat->timer);
    PB(LiveCandidates) out = GRPC__ELECTION_AGENT__V1__LIVE_CANDIDATES__INIT;
    PB(LiveCandidate) *rows = arena_alloc(call->arena, beat->n * sizeof *rows + 1);
    out.candidates = arena_alloc(call->arena, beat->n * sizeof(void *) + 1);
    out.n_candidates = beat->n;
    for (size_t i = 0; i < beat->n; i++) {
        rows[i] = (PB(LiveCandidate))GRPC__ELECTION_AGENT__V1__LIVE_CANDIDATE__INIT;
        rows[i].name = beat->live[i].name;
        rows[i].priority = beat->live[i].priority;
        rows[i].age = beat->live[i].age_us / 1000;
        out.candidates[i] = &rows[i];
    }
    call_answer(call, &out.base);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    answer(CONTAINER_OF(timer, struct beat, timer));
}

/* Several servers tell of the same one: who heard of it last is right. */
static void seen(void *user, struct str candidate, int32_t priority, int64_t age_us)
{
    struct beat *beat = user;
    size_t i = 0;
    while (i < beat->n && !str_eq(str_of(beat->live[i].name), candidate)) {
        i++;
    }
    if (beat->call == NULL || (i == beat->n && i == ALIVE_CANDIDATES_MAX) ||
        (i < beat->n && beat->live[i].age_us <= age_us)) {
        return;
    }
    if (i == beat->room) {
        beat->room = beat->room == 0 ? 4 : beat->room * 2;
        beat->live = mem_realloc(beat->live, beat->room * sizeof beat->live[0]);
    }
    assert(beat->live != NULL);
    beat->n += i == beat->n;
    memcpy(beat->live[i].name, candidate.p, candidate.n);
    beat->live[i].name[candidate.n] = '\0';
    beat->live[i].priority = priority;
    beat->live[i].age_us = age_us;
}

static void done(void *user)
{
    struct beat *beat = user;
    answer(beat);
    mem_free(beat->live);
    mem_free(beat);
}

static enum err check(struct election_beat *sign, const PB(BeatRequest) * in, struct error *error)
{
    sign->kind = in->kind[0] != '\0' ? str_of(in->kind) : STR(KIND_DEFAULT);
    sign->election = str_of(in->election);
    sign->candidate = str_of(in->candidate);
    sign->priority =
        in->priority_given_case == GRPC__ELECTION_AGENT__V1__BEAT_REQUEST__PRIORITY_GIVEN_PRIORITY
            ? in->priority
            : PRIORITY_DEFAULT;
    sign->stands = !in->absent;
    sign->live_us = (int64_t)in->live * 1000;
    enum err err = name_check_kind(sign->kind, error);
    err = err == EA_OK ? name_check("election", sign->election, error) : err;
    err = err == EA_OK ? name_check("candidate", sign->candidate, error) : err;
    err = err == EA_OK ? range_check("priority", sign->priority, 0, PRIORITY_MAX, error) : err;
    return err == EA_OK ? range_check_ms("live", in->live, 1, LIVE_MAX_MS, error) : err;
}

void beat_election(struct call *call)
{
    struct election_beat sign = {.seen = seen, .done = done};
    struct error error = ERROR_NONE;
    enum err err = check(&sign, (const PB(BeatRequest) *)(const void *)call->request, &error);
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    struct api_lane *lane = call->lane;
    struct beat *beat = mem_zalloc(sizeof *beat);
    struct mono now = loop_now(lane->loop);
    beat->call = call;
    beat->timer.fire = on_timer;
    sign.user = beat;
    loop_timer_start(lane->loop, &beat->timer, mono_add_ms(now, PATIENCE_MS));
    store_beat(lane->store, lane->index, &sign);
}
