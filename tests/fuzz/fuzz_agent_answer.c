/*
 * What an election agent, or whatever stands in its place, answers a client: the head and body of an answer, the events in it,
 * and the JSON in those. The first byte says in what pieces the rest arrives; in one piece it must mean the same.
 */
#include <assert.h>
#include <stdint.h>

#include "agent_client/response.h"
#include "http/client/response_parser.h"
#include "http/client/sse_reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_candidate(void *user, struct str candidate, int32_t priority, int64_t age_us)
{
    assert(candidate.n > 0 && candidate.n < AGENT_NAME_BYTES && priority >= 0 && age_us >= 0);
}

static void read_json(struct str json)
{
    (void)!agent_candidates_parse(json, on_candidate, NULL);
    struct agent_response answer;
    if (agent_response_parse(&answer, json)) {
        assert(strlen(answer.leader) < sizeof answer.leader && answer.expires_in_ms >= 0);
    }
}

static bool on_event(void *user, const struct sse_event *event)
{
    unsigned *events = user;
    assert(event->name.n <= SSE_READER_BYTES_MAX && event->data.n <= SSE_READER_BYTES_MAX);
    read_json(event->data);
    ++*events;
    return true;
}

static void on_piece(void *user, struct str piece)
{
    struct buf *body = user;
    buf_add_str(body, piece);
}

struct result {
    enum err err;
    int status;
    size_t body;
    unsigned events;
};

static struct result take(struct str text, size_t step)
{
    struct result result = {.err = EA_OK};
    struct buf body = BUF_EMPTY;
    struct http_response_parser reply;
    struct sse_reader events = {.past_first_line = false};
    http_response_parser_init(&reply, on_piece, &body);
    while (result.err == EA_OK && text.n > 0 && !reply.complete) {
        size_t n = step < text.n ? step : text.n;
        result.err = http_response_parser_read(&reply, str_from(text.p, n));
        text = str_from(text.p + n, text.n - n);
    }
    result.err = result.err == EA_OK ? http_response_parser_finish(&reply) : result.err;
    result.status = reply.status;
    result.body = body.n;
    read_json(buf_str(&body));
    for (size_t at = 0; at < body.n; at += step) {
        struct str piece = str_from(body.p + at, step < body.n - at ? step : body.n - at);
        if (sse_reader_read(&events, piece, on_event, &result.events) != EA_OK) {
            break;
        }
    }
    sse_reader_fini(&events);
    buf_fini(&body);
    return result;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    struct str text = str_from(data + 1, size - 1);
    struct result whole = take(text, text.n + 1);
    struct result pieces = take(text, 1 + data[0] % 64);
    assert(whole.err == pieces.err && whole.status == pieces.status);
    assert(whole.body == pieces.body && whole.events == pieces.events);
    return 0;
}
