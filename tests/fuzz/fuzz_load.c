/*
 * What a server answers under load (electctl bench, test latency): the first byte chooses the protocol and in what pieces the
 * rest arrives, the second how many clients share the connection. The same must come of it in one piece.
 */
#include <assert.h>
#include <stdint.h>

#include "electctl/bench/load_private.h"

#define ASKED_MAX  200
#define KEPT_BYTES ((size_t)17 * 1024)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct outcome {
    struct load_request request;
    unsigned asked;
    unsigned on_response;
    uint64_t sum; /* of who was told what */
    enum err err;
};

static const struct load_request *next(void *user, unsigned client)
{
    struct outcome *outcome = user;
    if (outcome->asked == ASKED_MAX) {
        return NULL;
    }
    outcome->asked++;
    return &outcome->request;
}

static void answered(void *user, unsigned client, const struct load_response *answer)
{
    struct outcome *outcome = user;
    assert(answer->is_ok || !answer->is_elected);
    outcome->on_response++;
    outcome->sum =
        outcome->sum * 31 + client * UINT64_C(4) + (answer->is_ok ? 2 : 0) + (answer->is_elected ? 1 : 0);
}

static struct outcome take(struct str text, size_t piece, bool grpc, unsigned clients)
{
    struct outcome outcome = {.err = EA_OK};
    struct error error = ERROR_NONE;
    if (grpc) {
        load_grpc(&outcome.request, "/s/M", STR("\x08\x01"), NULL);
    } else {
        load_http(&outcome.request, "h", "GET", STR("/"), STR(""), NULL);
    }
    struct load_options options = {.grpc = grpc,
                                   .host = "h",
                                   .clients = clients,
                                   .shared = clients,
                                   .next = next,
                                   .on_response = answered,
                                   .user = &outcome};
    struct load_generator *load = load_new(&options, &error);
    struct load_conn *conn = load_conn_of(load, 0);
    load_send_idle(load);
    /* Over HTTP/1.1 nothing is read behind the answer that ends the connection. */
    for (size_t at = 0; at < text.n && outcome.err == EA_OK && (grpc || !conn->is_closing); at += piece) {
        size_t n = text.n - at < piece ? text.n - at : piece;
        outcome.err = load_read(conn, str_from(text.p + at, n));
        buf_clear(&conn->out); /* it is sent */
        assert(load_in_flight(load) == outcome.asked - outcome.on_response);
        assert(conn->written <= load_in_flight(load) && conn->partial.n <= KEPT_BYTES + n);
    }
    load_close(load);
    buf_fini(&outcome.request.bytes);
    return outcome;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    bool grpc = data[0] % 2 == 1;
    unsigned clients = 1 + data[1] % 8;
    struct str text = str_from(data + 2, size - 2);
    struct outcome whole = take(text, text.n + 1, grpc, clients);
    struct outcome pieces = take(text, 1 + data[0] / 2, grpc, clients);
    assert(whole.err == pieces.err && whole.on_response == pieces.on_response && whole.sum == pieces.sum);
    return 0;
}
