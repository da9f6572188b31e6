/* Encodes the events of a Hold stream, for gRPC or as server-sent events. */
#include "api/codec/json_encode.h"
#include "api/codec/pb.h"
#include "api/codec/protobuf.h"
#include "api/hold/session.h"
#include "core/lease.h"
#include "http/sse.h"

#define EVENT_BYTES 1024

static void send_event(struct hold_session *session, PB(HoldResponse) * response)
{
    alignas(16) char block[EVENT_BYTES];
    struct arena arena;
    struct api_call *call = session->call;
    response->heartbeat = session->heartbeat;
    arena_init(&arena, block, sizeof block);
    if (call->is_bidi) {
        (void)call_send_event(call, protobuf_pack(&response->base, &arena, NULL, 0), STR(""));
    } else {
        struct json_writer json;
        struct buf event = BUF_EMPTY;
        json_writer_init(&json, &arena, NULL, 0);
        json_encode(&json, NULL, &response->base);
        sse_encode(&event,
                   &(struct sse_event){.name = str_of(response->action), .data = json_writer_str(&json)});
        (void)call_send_event(call, STR(""), buf_str(&event));
        buf_fini(&event);
    }
    arena_fini(&arena);
}

static PB(HoldResponse) lease_event(const struct hold_session *session, const char *action)
{
    PB(HoldResponse) response = GRPC__ELECTION_AGENT__V1__HOLD_RESPONSE__INIT;
    response.action = (char *)action;
    response.leader = (char *)session->waiter.candidacy.candidate.p;
    response.token = session->hold.token;
    response.expires_in = hold_left_ms(&session->hold, loop_refresh(session->call->worker->loop));
    return response;
}

static void send_with_options(struct hold_session *session, PB(HoldResponse) * response,
                              const struct election_options *options)
{
    response->fail_back_delay = options->fail_back_delay_ms;
    response->min_tenure = options->min_tenure_ms;
    response->lock_delay = options->lock_delay_ms;
    send_event(session, response);
}

static void send_with_code(struct hold_session *session, const char *action, enum hold_code code,
                           int64_t left_ms)
{
#define CODE(name, reason) {#name, reason},
    static const char *const texts[][2] = {HOLD_CODES(CODE)};
#undef CODE
    PB(HoldResponse) response = lease_event(session, action);
    response.expires_in = left_ms;
    response.code = (char *)texts[code][0];
    response.reason = (char *)texts[code][1];
    send_event(session, &response);
}

void hold_event_standing(struct hold_session *session, const struct election_lease *leader)
{
    PB(HoldResponse) response = GRPC__ELECTION_AGENT__V1__HOLD_RESPONSE__INIT;
    struct arena arena;
    arena_init_exact(&arena, NULL, 0);
    response.action = (char *)"standing";
    if (leader->leader.n > 0) {
        response.leader = (char *)arena_format(&arena, "%.*s", STR_ARG(leader->leader)).p;
        response.token = leader->token;
        response.expires_in = lease_left_ms(leader->expires, loop_refresh(session->call->worker->loop));
    }
    if (leader->metadata.n > 0) {
        response.metadata = (char *)arena_format(&arena, "%.*s", STR_ARG(leader->metadata)).p;
    }
    send_with_options(session, &response, &leader->options);
    arena_reset(&arena);
}

void hold_event_elected(struct hold_session *session, const struct election_options *options)
{
    PB(HoldResponse) response = lease_event(session, "elected");
    response.metadata = (char *)session->metadata.p;
    send_with_options(session, &response, options);
}

void hold_event_renewed(struct hold_session *session)
{
    PB(HoldResponse) response = lease_event(session, "renewed");
    /*
     * `expires_in` is measured from the client's last heartbeat. It can therefore exceed the term if the
     * lease was renewed after that heartbeat. Never report more than one term.
     */
    if (response.expires_in > session->hold.term_ms) {
        response.expires_in = session->hold.term_ms;
    }
    session->owes_reply = false;
    send_event(session, &response);
}

void hold_event_drain(struct hold_session *session, enum hold_code code, int64_t drain_ms)
{
    send_with_code(session, "drain", code, drain_ms);
}

void hold_event_lost(struct hold_session *session, enum hold_code code)
{
    send_with_code(session, "lost", code, 0);
}
