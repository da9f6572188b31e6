#include "api/service/election.h"
#include "api/service/hold_session.h"
#include "api/services.h"
#include "base/hlc.h"
#include "core/names.h"

#define PRIORITY_DEFAULT 1
#define PRIORITY_MAX     1000000

/* An agent that shuts down gives its leaders so long to finish, or to go on elsewhere. */
#define DRAIN_MS 2000

/* --- the client --- */

static void on_gone(struct call *call)
{
    struct session *session = call->state;
    /* A stream over gRPC that was cancelled may be the doing of a proxy that has lost the client. */
    bool closed = !call->dialog && call->ex->left;
    session_close(session, closed || session->fast_release ? RESIGNS : BREAKS);
}

/* That alone may be a proxy's word for a client that it has lost. */
static void on_end(struct call *call)
{
    struct session *session = call->state;
    session_close(session, session->fast_release ? RESIGNS : BREAKS);
}

/* What is said of an earlier tenure came late. */
static bool has_stopped(const struct session *session, const PB(HoldRequest) * in)
{
    bool leads = session->place == LEADING || session->place == MOVING;
    return leads && in->drained && (in->drained_token == 0 || in->drained_token == session->hold.token);
}

static void on_message(struct call *call, const ProtobufCMessage *message)
{
    struct session *session = call->state;
    const PB(HoldRequest) *in = (const PB(HoldRequest) *)(const void *)message;
    if (session->ending != GOES_ON) {
        return;
    }
    session->heartbeat = in->heartbeat;
    hold_heard(&session->hold, loop_now(session->lane->loop));
    if (in->leaving) {
        session_close(session, RESIGNS);
    } else if (has_stopped(session, in)) {
        session->ending = STANDS_AGAIN;
        if (!session->asks) {
            session_resign(session, "resigned");
        }
    } else if (session->place == LEADING) {
        session_tell_leading(session, "renewed");
        session_arm(session);
    } else if (session->place == SILENT) {
        session_begin_standing(session);
    }
}

/* --- beginning --- */

static enum err check(const struct api *api, const PB(HoldRequest) * in, struct stand_bid *bid,
                      struct error *error)
{
    const struct api_options *options = &api->options;
    bid->kind = in->kind[0] != '\0' ? str_of(in->kind) : STR(KIND_DEFAULT);
    bid->election = str_of(in->election);
    bid->candidate = str_of(in->candidate);
    bid->priority = in->priority_given_case == GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__PRIORITY_GIVEN_PRIORITY
                        ? in->priority
                        : PRIORITY_DEFAULT;
    enum err err = name_check_kind(bid->kind, error);
    err = err == EA_OK ? name_check("election", bid->election, error) : err;
    err = err == EA_OK ? name_check("candidate", bid->candidate, error) : err;
    err =
        err == EA_OK ? range_check("term", in->term, options->min_term_ms, options->max_term_ms, error) : err;
    err = err == EA_OK ? range_check("priority", bid->priority, 0, PRIORITY_MAX, error) : err;
    if (err == EA_OK) {
        err =
            election_check_options(in->fail_back_delay, in->min_tenure, in->lock_delay, &bid->options, error);
    }
    if (err == EA_OK && in->token >= HLC_LIMIT) {
        err = error_set(error, EA_INVALID, "token: must be below 2^53");
    }
    if (err == EA_OK && atomic_load(&api->draining)) {
        err = error_set(error, EA_LEAVING, "the agent shuts down");
    }
    return err;
}

/* Copies *text to `to`, terminated; returns what is behind the copy. */
static char *keep(struct str *text, char *to)
{
    memcpy(to, text->p, text->n);
    to[text->n] = '\0';
    text->p = to;
    return to + text->n + 1;
}

static struct session *session_new(struct call *call, struct stand_bid bid)
{
    size_t n = sizeof(struct session) + bid.kind.n + bid.election.n + bid.candidate.n + 3;
    struct session *session = arena_zalloc(call->arena, n);
    session->call = call;
    session->lane = call->lane;
    char *at = keep(&bid.kind, session->texts);
    at = keep(&bid.election, at);
    (void)keep(&bid.candidate, at);
    session_init_stand(session, &bid);
    return session;
}

void hold_election(struct call *call)
{
    const PB(HoldRequest) *in = (const PB(HoldRequest) *)(const void *)call->request;
    struct error error = ERROR_NONE;
    struct stand_bid bid = {.priority = 0};
    enum err err = check(call->lane->api, in, &bid, &error);
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    struct session *session = session_new(call, bid);
    hold_init(&session->hold, in->term, call->dialog, loop_now(call->lane->loop));
    session->drain = MONO_NEVER;
    session->consider = MONO_NEVER;
    session->timer.fire = session_fire;
    session->heartbeat = in->heartbeat;
    session->fast_release = in->fast_release;
    call->state = session;
    call->on_gone = on_gone;
    call->on_message = on_message;
    call->on_end = on_end;
    call->ex->lasts = true;
    if (!call->dialog) { /* no heartbeats: that events arrive has to do */
        exchange_patience(call->ex, in->term < CALL_PATIENCE_MS ? in->term : CALL_PATIENCE_MS);
    }
    list_insert(&call->lane->holds, &session->of_lane);
    uint64_t token = in->token;
    call_forget_request(call, &session->stand.bid);
    if (token != 0 && !session->fast_release) {
        session->place = MOVING;
        stand_take_along(&session->stand, token);
        hold_elected(&session->hold, token, loop_now(call->lane->loop));
        session_renew(session);
        return;
    }
    session->past = token; /* its old agent may be resigning it at this moment */
    session_begin_standing(session);
}

void hold_drain(struct api_lane *lane)
{
    for (struct list *at = lane->holds.next; at != &lane->holds;) {
        struct session *session = CONTAINER_OF(at, struct session, of_lane);
        at = at->next;
        bool drains = session->drain.us != MONO_NEVER.us && !session->moves;
        if (session->place == LEADING && session->ending == GOES_ON && !drains) {
            session->moves = false;
            session->drain = mono_add_ms(loop_now(lane->loop), DRAIN_MS);
            session_tell_tenure(session, "drain", "the agent shuts down", DRAIN_MS);
            stand_make_room(&session->stand);
            session_arm(session);
        } else if (session->place != LEADING && session->place != PASSING && session->ending == GOES_ON) {
            session_close(session, BREAKS);
        }
    }
}
