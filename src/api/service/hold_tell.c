#include "api/codec/json_encode.h"
#include "api/codec/protobuf.h"
#include "api/service/hold_session.h"
#include "core/names.h"
#include "http/sse.h"

#define ANSWER_BYTES 1024

static void tell(struct session *session, PB(HoldResponse) * response)
{
    char block[ANSWER_BYTES] __attribute__((aligned(16)));
    struct arena arena;
    struct call *call = session->call;
    response->heartbeat = session->heartbeat;
    arena_init(&arena, block, sizeof block);
    if (call->dialog) {
        (void)call_tell(call, message_pack(&response->base, &arena, NULL, 0), STR(""));
    } else {
        struct jwriter json;
        struct buf event = BUF_EMPTY;
        jwriter_init(&json, &arena, NULL, 0);
        message_json(&json, NULL, &response->base);
        sse_encode(&event, &(struct sse_event){.name = str_of(response->action), .data = jwriter_str(&json)});
        (void)call_tell(call, STR(""), buf_str(&event));
        buf_fini(&event);
    }
    arena_reset(&arena);
}

void session_tell_tenure(struct session *session, const char *action, const char *reason, int64_t left_ms)
{
    PB(HoldResponse) response = GRPC__ELECTION_AGENT__V1__HOLD_RESPONSE__INIT;
    response.action = (char *)action;
    response.leader = (char *)session->stand.bid.candidate.p;
    response.token = session->hold.token;
    response.expires_in = left_ms;
    response.reason = (char *)reason;
    tell(session, &response);
}

void session_tell_leading(struct session *session, const char *action)
{
    session_tell_tenure(session, action, "", hold_left_ms(&session->hold, loop_refresh(session->lane->loop)));
}

void session_tell_standing(struct session *session, const struct election_tenure *leader)
{
    PB(HoldResponse) response = GRPC__ELECTION_AGENT__V1__HOLD_RESPONSE__INIT;
    char name[NAME_BYTES_MAX + 1] = "";
    if (leader != NULL && leader->leader.n > 0 && leader->leader.n <= NAME_BYTES_MAX) {
        memcpy(name, leader->leader.p, leader->leader.n);
        name[leader->leader.n] = '\0';
        response.token = leader->token;
        int64_t left_us =
            leader->expires.us != 0 ? mono_sub(leader->expires, loop_refresh(session->lane->loop)) : 0;
        response.expires_in = left_us > 0 ? left_us / 1000 : 0;
    }
    response.action = (char *)"standing";
    response.leader = name;
    tell(session, &response);
}
