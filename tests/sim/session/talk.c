/* A connection with one question on it: what both sides say arrives late, in order, or not at all. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/codec/protobuf.h"
#include "base/mem.h"
#include "http/conn.h"
#include "http/grpc/grpc.h"
#include "ssim.h"

#define SERVICE      "/grpc.election_agent.v1.Election/"
#define PREFIX_BYTES 5 /* of a message in gRPC */
#define PING_MS      3000

static const char *const paths[] = {SERVICE "Hold",     NULL,
                                    SERVICE "Campaign", SERVICE "ExtendElectedTerm",
                                    SERVICE "Resign",   SERVICE "Handover"};
static const char *const tellings[] = {"standing", "elected", "renewed", "drain", "lost"};

/* --- to the client --- */

struct told {
    struct talk *stream;
    struct news news;
};

static void arrive_at_client(struct world *world, void *what, uint64_t number)
{
    struct told *told = what;
    struct client *client = told->stream->client;
    if (told->stream->broken) {
        return;
    }
    if (world->now < client->hung_until) {
        world_at(world, client->hung_until, arrive_at_client, what, number);
        return;
    }
    client_hear(told->stream, &told->news);
}

static void tell(struct talk *stream, const struct news *news)
{
    struct world *world = stream->world;
    if (stream->broken || stream->reset) {
        return;
    }
    struct told *told = arena_alloc(&world->arena, sizeof *told);
    *told = (struct told){stream, *news};
    world_at(world, world_arrival(world, &stream->last_to_client), arrive_at_client, told, 0);
}

/* What the checks know of it follows what it is told. */
static void tell_session(struct talk *stream, struct news *news)
{
    struct world *world = stream->world;
    NOTE(world, "agent %u tells %s: %s t=%" PRIu64 " %" PRId64 " ms %s", stream->agent->index,
         stream->client->name, tellings[news->what], news->token, news->expires_in, news->code);
    switch (news->what) {
    case TOLD_STANDING:
        stream->stands = stream->stands != 0 ? stream->stands : world->now;
        break;
    case TOLD_ELECTED:
        check_turn(stream, news);
        stream->leads = world->now;
        stream->stands = 0;
        break;
    case TOLD_RENEWED:
        stream->leads = stream->leads != 0 ? stream->leads : world->now;
        break;
    case TOLD_DRAIN:
        check_drain(stream, news);
        if (strcmp(news->code, "HANDOVER") == 0) {
            world->facts[stream->client->election].step_down.agent = stream->agent;
        }
        break;
    case TOLD_LOST:
        stream->leads = 0;
        stream->earliest = world->now;
        stream->made_place = stream->made_place || strcmp(news->code, "RESIGNED") == 0 ||
                             strcmp(news->code, "DRAIN_TIMEOUT") == 0;
        if (world->mutation == MUTATION_LOST_UNTOLD) {
            return;
        }
        break;
    case TOLD_ANSWER:
    case TOLD_END:
        break;
    }
    tell(stream, news);
}

static enum telling telling_of(const char *action)
{
    for (unsigned i = 0; i < ARRAY_LENGTH(tellings); i++) {
        if (strcmp(action, tellings[i]) == 0) {
            return (enum telling)i;
        }
    }
    (void)fprintf(stderr, "ssim: an agent says %s\n", action);
    abort();
}

/* --- from the agent: gRPC --- */

static const void *unpack(struct talk *stream, const ProtobufCMessageDescriptor *type, struct str bytes)
{
    struct error error = ERROR_NONE;
    ProtobufCMessage *message = NULL;
    if (protobuf_unpack(type, bytes, &stream->world->arena, &message, &error) != EA_OK) {
        (void)fprintf(stderr, "ssim: an agent's answer: %s\n", error.text);
        abort();
    }
    return message;
}

static void take_message(struct talk *stream, struct str bytes)
{
    struct news news = {.what = TOLD_ANSWER};
    if (stream->ask == ASK_HOLD) {
        const PB(HoldResponse) *response = unpack(stream, EA_PB(hold_response), bytes);
        news = (struct news){.what = telling_of(response->action),
                             .token = response->token,
                             .expires_in = response->expires_in,
                             .heartbeat = response->heartbeat};
        (void)snprintf(news.code, sizeof news.code, "%s", response->code);
        tell_session(stream, &news);
        return;
    }
    if (stream->ask == ASK_CAMPAIGN) {
        const PB(CampaignResult) *result = unpack(stream, EA_PB(campaign_result), bytes);
        news.elected = result->elected;
        news.token = result->token;
        news.expires_in = result->expires_in;
        if (news.elected) {
            check_turn(stream, &news);
        }
    } else if (stream->ask != ASK_RESIGN) {
        const PB(BoolValue) *value = unpack(stream, EA_PB(bool_value), bytes);
        news.token = value->token;
        news.expires_in = value->expires_in;
        (void)snprintf(news.successor, sizeof news.successor, "%s", value->successor);
    }
    tell(stream, &news);
}

static void take_messages(struct talk *stream)
{
    struct str rest = buf_str(&stream->in);
    while (rest.n >= PREFIX_BYTES) {
        const unsigned char *p = (const unsigned char *)rest.p;
        size_t n = (size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4];
        if (rest.n - PREFIX_BYTES < n) {
            break;
        }
        take_message(stream, str_from(rest.p + PREFIX_BYTES, n));
        rest = str_from(rest.p + PREFIX_BYTES + n, rest.n - PREFIX_BYTES - n);
    }
    memmove(stream->in.p, rest.p, rest.n);
    stream->in.n = rest.n;
}

/* --- from the agent: server-sent events --- */

static void take_event(struct talk *stream, const char *data)
{
    char action[16];
    struct news news = {0};
    const char *token = strstr(data, "\"token\"");
    const char *code = strstr(data, "\"code\"");
    if (sscanf(data, "data: {\"action\":\"%15[a-z]\"", action) != 1 || token == NULL ||
        sscanf(token, "\"token\":\"%" SCNu64 "\",\"expires_in\":%" SCNd64, &news.token, &news.expires_in) !=
            2) {
        (void)fprintf(stderr, "ssim: an agent's event: %s\n", data);
        abort();
    }
    if (strcmp(action, "error") == 0) {
        return; /* the end of the stream follows */
    }
    if (code != NULL) {
        (void)sscanf(code, "\"code\":\"%23[^\"]", news.code);
    }
    news.what = telling_of(action);
    tell_session(stream, &news);
}

static void take_events(struct talk *stream)
{
    buf_add(&stream->in, "", 1);
    for (const char *at = stream->in.p; (at = strstr(at, "data: {")) != NULL; at++) {
        take_event(stream, at);
    }
    buf_clear(&stream->in);
}

/* --- the exchange --- */

static struct talk *talk_of(struct exchange *ex)
{
    return CONTAINER_OF(ex, struct talk, ex);
}

static void read_status(struct talk *stream, const struct http_field *fields, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        uint64_t status = 0;
        if (str_eq(fields[i].name, STR("grpc-status")) && str_to_u64(fields[i].value, &status)) {
            stream->status = (unsigned)status;
        }
    }
}

static void ex_start(struct exchange *ex, int status, const struct http_field *fields, size_t n)
{
    read_status(talk_of(ex), fields, n);
}

static size_t ex_write(struct exchange *ex, struct str bytes)
{
    struct talk *stream = talk_of(ex);
    buf_add_str(&stream->in, bytes);
    if (bytes.n > 0 && stream->ask == ASK_HOLD_HTTP) {
        take_events(stream);
    } else if (bytes.n > 0) {
        take_messages(stream);
    }
    return 0;
}

static void end(struct talk *stream)
{
    stream->over = true;
    stream->over_at = stream->world->now;
}

static void ex_finish(struct exchange *ex, const struct http_field *trailers, size_t n)
{
    struct talk *stream = talk_of(ex);
    read_status(stream, trailers, n);
    end(stream);
    tell(stream, &(struct news){.what = TOLD_END, .status = stream->status});
}

static void ex_answer(struct exchange *ex, int status, const struct http_field *fields, size_t n,
                      struct str body)
{
    struct talk *stream = talk_of(ex);
    stream->status = status == 200 ? GRPC_OK : GRPC_UNAVAILABLE;
    read_status(stream, fields, n);
    end(stream);
    tell(stream, &(struct news){.what = TOLD_END, .status = stream->status});
}

static void ex_consumed(struct exchange *ex, size_t n) {}

static void ex_patience(struct exchange *ex, int64_t ms)
{
    talk_of(ex)->patience_ms = ms;
}

static void ex_released(struct exchange *ex)
{
    (void)fputs("ssim: an exchange was released once too often\n", stderr);
    abort();
}

static const struct exchange_ops ops = {.start = ex_start,
                                        .respond = ex_answer,
                                        .write = ex_write,
                                        .finish = ex_finish,
                                        .consumed = ex_consumed,
                                        .set_ack_timeout = ex_patience,
                                        .released = ex_released};

/* --- to the agent --- */

struct said {
    struct talk *stream;
    struct str bytes;
    bool last;
};

static bool is_there(const struct talk *stream)
{
    return stream->agent->up && stream->agent->boot == stream->boot;
}

static void accept_stream(struct talk *stream, const struct said *said)
{
    struct exchange *ex = &stream->ex;
    struct agent *agent = stream->agent;
    bool is_http = stream->ask == ASK_HOLD_HTTP;
    stream->accepted = true;
    stream->next = agent->streams;
    agent->streams = stream;
    arena_init(&ex->arena, NULL, 0);
    ex->ops = &ops;
    ex->header = stream->header;
    ex->server = agent->servers[stream->worker];
    ex->loop = agent->loops[stream->worker];
    ex->method = HTTP_METHOD_POST;
    ex->version = 2;
    ex->stable = true;
    ex->arrived = loop_now(ex->loop);
    ex->path = is_http ? arena_format(&stream->world->arena, "/election/e%u/hold", stream->client->election)
                       : str_of(paths[stream->ask]);
    exchange_hold(ex); /* the connection's */
    if (is_http) {
        ex->body = said->bytes;
        if (api_handler.on_head(ex, api_worker(agent->api, stream->worker)) == HTTP_BUFFER) {
            api_handler.on_request(ex, api_worker(agent->api, stream->worker));
        }
        return;
    }
    ex->header[HTTP_CONTENT_TYPE] = STR("application/grpc");
    ex->header[HTTP_TE] = STR("trailers");
    if (api_handler.on_head(ex, api_worker(agent->api, stream->worker)) == HTTP_DONE) {
        ex->on_data = NULL;
    }
}

static void arrive_at_agent(struct world *world, void *what, uint64_t number)
{
    const struct said *said = what;
    struct talk *stream = said->stream;
    struct agent *agent = stream->agent;
    if (stream->broken) {
        return;
    }
    if (!is_there(stream)) { /* the connection is refused, or reset */
        tell(stream, &(struct news){.what = TOLD_END, .status = GRPC_UNAVAILABLE});
        return;
    }
    if (!agent_listens(agent, arrive_at_agent, what, number)) {
        return;
    }
    loop_enter(agent->loops[stream->worker]);
    bool is_first = !stream->accepted;
    if (is_first) {
        stream->opened = world->now;
        stream->earliest = world->now;
        stream->heard = world->now;
        stream->stands = stream->wait_ms > 0 ? world->now : 0;
        accept_stream(stream, said);
    }
    if (world->now - stream->heard > stream->client->term_ms * (US_PER_MS * 9 / 10)) {
        stream->stands = 0; /* it was silent, and may have left the line */
    }
    stream->heard = world->now;
    if (stream->ask != ASK_HOLD_HTTP && stream->ex.on_data != NULL && !stream->over) {
        stream->ex.on_data(&stream->ex, said->bytes, said->last);
    }
    agent_wake(agent);
}

static void send_bytes(struct talk *stream, struct str bytes, bool last)
{
    struct world *world = stream->world;
    struct said *said = arena_alloc(&world->arena, sizeof *said);
    *said = (struct said){stream, bytes, last};
    world_at(world, world_arrival(world, &stream->last_to_agent), arrive_at_agent, said, 0);
}

static void send_message(struct talk *stream, const ProtobufCMessage *message, bool last)
{
    struct arena *arena = &stream->world->arena;
    struct str packed = protobuf_pack(message, arena, NULL, 0);
    char *framed = arena_alloc(arena, PREFIX_BYTES + packed.n);
    assert(packed.n < 256);
    memcpy(framed, (char[PREFIX_BYTES]){0, 0, 0, 0, (char)packed.n}, PREFIX_BYTES);
    memcpy(framed + PREFIX_BYTES, packed.p, packed.n);
    send_bytes(stream, str_from(framed, PREFIX_BYTES + packed.n), last);
}

void talk_say(struct talk *stream, const ProtobufCMessage *message)
{
    send_message(stream, message, false);
}

static void send_http(struct talk *stream, const PB(HoldRequest) * first)
{
    struct str body = arena_format(&stream->world->arena,
                                   "{\"candidate\":\"%s\",\"term\":%d,\"priority\":%d,\"fail_back_delay\":%d,"
                                   "\"min_tenure\":%d,\"lock_delay\":%d,\"token\":\"%" PRIu64 "\"}",
                                   first->candidate, first->term, first->priority, first->fail_back_delay,
                                   first->min_tenure, first->lock_delay, first->token);
    send_bytes(stream, body, true);
}

struct talk *talk_open(struct client *client, unsigned agent, enum ask ask, const ProtobufCMessage *first)
{
    struct world *world = client_world(client);
    struct talk *stream = arena_zalloc(&world->arena, sizeof *stream);
    stream->world = world;
    stream->client = client;
    stream->agent = &world->agents[agent];
    stream->boot = stream->agent->boot;
    stream->worker = (unsigned)rng_below(&world->rng, stream->agent->n_workers);
    stream->ask = ask;
    if (ask == ASK_HOLD_HTTP) {
        send_http(stream, (const PB(HoldRequest) *)(const void *)first);
    } else {
        send_message(stream, first, ask != ASK_HOLD);
    }
    return stream;
}

/* --- the end --- */

static void leave(struct talk *stream, bool left)
{
    if (!stream->over && is_there(stream) && stream->accepted) {
        end(stream);
        stream->ex.closed_by_client = left;
        http_exchange_gone(&stream->ex);
        agent_wake(stream->agent);
    }
}

static void notice(struct world *world, void *what, uint64_t left)
{
    struct talk *stream = what;
    if (is_there(stream) && agent_listens(stream->agent, notice, what, left)) {
        leave(stream, left != 0);
    }
}

void talk_close(struct talk *stream)
{
    struct world *world = stream->world;
    world_at(world, world_arrival(world, &stream->last_to_agent), notice, stream, 1);
}

void talk_break(struct talk *stream, int64_t after_us)
{
    stream->broken = true;
    if (after_us == NEVER &&
        stream->ask != ASK_HOLD) { /* what is sent is not confirmed, or a PING is not answered */
        int64_t patience_ms = stream->patience_ms > 0 ? stream->patience_ms : PING_MS;
        after_us = (patience_ms + stream->client->term_ms) * US_PER_MS;
    }
    if (after_us == 0) {
        leave(stream, false);
    } else if (after_us != NEVER) {
        world_at(stream->world, stream->world->now + after_us, notice, stream, 0);
    }
}

void talk_reset(struct talk *stream)
{
    tell(stream, &(struct news){.what = TOLD_END, .status = GRPC_UNAVAILABLE});
    stream->reset = true;
    leave(stream, false);
}

void talk_free(struct talk *stream)
{
    struct exchange *ex = &stream->ex;
    assert(ex->holds == 1); /* the agent has let it go */
    ex->finished = false;
    ex->gone = false;
    exchange_release(ex);
    arena_reset(&ex->arena);
    buf_fini(&stream->in);
}
