/* Builds the responses of GetElection and ListLeaders. */
#include "api/codec/page_token.h"
#include "api/codec/pb.h"
#include "api/service/election.h"
#include "core/lease.h"

static char *time_text(const struct api_call *call, struct wall t)
{
    char *text = arena_alloc(call->arena, WALL_TEXT_BYTES);
    wall_format(t, text);
    return text;
}

/*
 * Allocates `n` messages of `bytes` each, and the array of pointers to them that protobuf-c needs for a
 * repeated field.
 */
static void *alloc_repeated(const struct api_call *call, size_t n, size_t bytes, void ***pointers)
{
    *pointers = arena_alloc(call->arena, n * sizeof **pointers);
    char *messages = arena_alloc(call->arena, n * bytes);
    for (size_t i = 0; i < n; i++) {
        (*pointers)[i] = messages + i * bytes;
    }
    return messages;
}

static void add_candidates(const struct api_call *call, PB(ElectionInfo) * out,
                           const struct election_info *info)
{
    PB(Candidate) *candidates =
        alloc_repeated(call, info->n_candidates, sizeof *candidates, (void ***)(void *)&out->candidates);
    out->n_candidates = info->n_candidates;
    for (size_t i = 0; i < info->n_candidates; i++) {
        const struct election_candidate *from = &info->candidates[i];
        candidates[i] = (PB(Candidate))GRPC__ELECTION_AGENT__V1__CANDIDATE__INIT;
        candidates[i].name = call_text(call, from->name);
        candidates[i].priority = from->priority;
        candidates[i].last_seen = time_text(call, from->last_seen);
        candidates[i].leading = from->leading && out->leader[0] != '\0';
    }
}

static void add_events(const struct api_call *call, PB(ElectionInfo) * out, const struct election_info *info)
{
    PB(ElectionEvent) *events =
        alloc_repeated(call, info->n_events, sizeof *events, (void ***)(void *)&out->events);
    out->n_events = info->n_events;
    for (size_t i = 0; i < info->n_events; i++) {
        const struct election_event *from = &info->events[i];
        events[i] = (PB(ElectionEvent))GRPC__ELECTION_AGENT__V1__ELECTION_EVENT__INIT;
        events[i].at = time_text(call, from->at);
        events[i].action = call_text(call, str_of(election_action_name(from->action)));
        events[i].kind = out->kind;
        events[i].election = out->election;
        events[i].leader = call_text(call, from->leader);
        events[i].previous = call_text(call, from->previous);
        events[i].token = from->token;
    }
}

void info_respond_election(struct election_call *state, int64_t left_ms)
{
    const struct api_call *call = state->call;
    const struct election_request *request = &state->request;
    const struct election_lease *lease = &request->lease;
    PB(ElectionInfo) out = GRPC__ELECTION_AGENT__V1__ELECTION_INFO__INIT;
    out.kind = call_text(call, request->kind);
    out.election = call_text(call, request->election);
    if (lease->leader.n > 0 && left_ms > 0) { /* Never report a leader whose lease has expired. */
        out.leader = call_text(call, lease->leader);
        out.token = lease->token;
        out.metadata = call_text(call, lease->metadata);
        out.expires_in = left_ms;
        out.term = lease->term_ms;
        out.elected_at = time_text(call, lease->elected_at);
        out.renewed_at = time_text(call, lease->renewed_at);
    }
    out.fail_back_delay = request->info.options.fail_back_delay_ms;
    out.min_tenure = request->info.options.min_tenure_ms;
    out.lock_delay = request->info.options.lock_delay_ms;
    out.blocked = (char *)election_block_name(request->blocked);
    out.blocked_for = lease_left_ms(request->blocked_until, loop_now(call->worker->loop));
    add_candidates(call, &out, &request->info);
    add_events(call, &out, &request->info);
    call_respond(state->call, &out.base);
}

void info_respond_list(struct election_call *state)
{
    const struct api_call *call = state->call;
    const struct election_list *list = &state->request.list;
    PB(Leaders) out = GRPC__ELECTION_AGENT__V1__LEADERS__INIT;
    PB(Leader) *leaders = alloc_repeated(call, list->n, sizeof *leaders, (void ***)(void *)&out.leaders);
    /* The page starts at the prefix, so the first name without it ends the listing. */
    while (out.n_leaders < list->n && str_starts(list->leaders[out.n_leaders].election, state->prefix)) {
        out.n_leaders++;
    }
    for (size_t i = 0; i < out.n_leaders; i++) {
        leaders[i] = (PB(Leader))GRPC__ELECTION_AGENT__V1__LEADER__INIT;
        leaders[i].election = call_text(call, list->leaders[i].election);
        leaders[i].name = call_text(call, list->leaders[i].leader);
        leaders[i].token = list->leaders[i].token;
        leaders[i].metadata = call_text(call, list->leaders[i].metadata);
        if (list->leaders[i].is_held_off) {
            leaders[i].blocked = (char *)election_block_name(BLOCK_HOLD_OFF);
        }
    }
    if (list->more && list->n > 0 && out.n_leaders == list->n) {
        out.next_page_token = (char *)page_token_of(list->leaders[list->n - 1].election, call->arena).p;
    }
    call_respond(state->call, &out.base);
}
