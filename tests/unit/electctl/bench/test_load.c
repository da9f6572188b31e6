/* What a server answers under load is counted as it was meant, in whatever pieces it arrives. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "base/random.h"
#include "electctl/bench/load_private.h"

#define CLIENTS 3
#define ANSWERS 30

/* --- a server that has said everything beforehand --- */

struct rig {
    struct load_generator *load;
    struct load_conn *conn;
    struct load_request request;
    struct error error;
    unsigned on_response;
    unsigned failed;
    unsigned elected;
};

static const struct load_request *next(void *user, unsigned client)
{
    struct rig *rig = user;
    return &rig->request;
}

static void answered(void *user, unsigned client, const struct load_response *response)
{
    struct rig *rig = user;
    rig->on_response++;
    rig->failed += !response->is_ok;
    rig->elected += response->is_elected;
}

static void begin(struct rig *rig, bool grpc)
{
    *rig = (struct rig){.on_response = 0};
    if (grpc) {
        load_grpc(&rig->request, "/s/M", STR(""), NULL);
    } else {
        load_http(&rig->request, "h", "GET", STR("/"), STR(""), NULL);
    }
    rig->load = load_new(&(struct load_options){.grpc = grpc,
                                                .host = "h",
                                                .port = 1,
                                                .clients = CLIENTS,
                                                .shared = CLIENTS,
                                                .next = next,
                                                .on_response = answered,
                                                .user = rig},
                         &rig->error);
    rig->conn = load_conn_of(rig->load, 0);
    load_send_idle(rig->load);
}

static void end(struct rig *rig)
{
    load_close(rig->load);
    buf_fini(&rig->request.bytes);
}

static void read_pieces(struct rig *rig, struct str text, struct rng *rng)
{
    for (size_t at = 0; at < text.n;) {
        size_t n = 1 + (size_t)rng_below(rng, rng_below(rng, 2) == 0 ? 4 : 400);
        n = n < text.n - at ? n : text.n - at;
        assert_int_equal(load_read(rig->conn, str_from(text.p + at, n)), EA_OK);
        at += n;
    }
}

/* The text is freed. */
static void expect_of_pieces(bool grpc, struct buf *text, struct rng *rng, unsigned elected, unsigned failed)
{
    struct rig rig;
    begin(&rig, grpc);
    read_pieces(&rig, buf_str(text), rng);
    assert_int_equal(rig.on_response, ANSWERS);
    assert_int_equal(rig.elected, elected);
    assert_int_equal(rig.failed, failed);
    end(&rig);
    buf_fini(text);
}

/* --- HTTP/1.1 --- */

static void add_http(struct buf *out, int status, const char *field, const char *body)
{
    buf_format(out, "HTTP/1.1 %d Word\r\n%scontent-length:%zu\r\n\r\n%s", status, field, strlen(body), body);
}

static void answers_over_http_may_be_cut_anywhere(void **state)
{
    struct rng rng;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct buf text = BUF_EMPTY;
        unsigned elected = 0;
        unsigned failed = 0;
        rng_seed(&rng, seed);
        for (unsigned i = 0; i < ANSWERS; i++) {
            uint64_t dice = rng_below(&rng, 4);
            elected += dice == 0;
            failed += dice == 1;
            add_http(&text, dice == 1 ? 412 : 200, i % 2 == 0 ? "Connection: keep-alive\r\n" : "",
                     dice == 0   ? "{\"elected\":true,\"leader\":\"a\"}"
                     : dice == 1 ? "{\"elected\":true}" /* and yet it has failed */
                     : dice == 2 ? "{\"elected\":false,\"leader\":\"a\"}"
                                 : "");
        }
        expect_of_pieces(false, &text, &rng, elected, failed);
    }
}

static void behind_the_last_answer_there_is_none(void **state)
{
    struct buf text = BUF_EMPTY;
    struct rig rig;
    add_http(&text, 200, "", "{}");
    add_http(&text, 200, "Connection: upgrade, Close\r\n", "{}");
    add_http(&text, 200, "", "{}");
    begin(&rig, false);
    assert_int_equal(load_read(rig.conn, buf_str(&text)), EA_OK);
    assert_int_equal(rig.on_response, 2);
    assert_true(rig.conn->is_closing);
    end(&rig);
    buf_fini(&text);
}

/* --- HTTP/2 --- */

static void add_frame(struct buf *out, uint8_t type, uint8_t flags, uint32_t stream, struct str payload)
{
    uint8_t head[] = {
        0, (uint8_t)(payload.n >> 8), (uint8_t)payload.n, type, flags, 0, 0, 0, (uint8_t)stream};
    buf_add(out, head, sizeof head);
    buf_add_str(out, payload);
}

static void answers_over_grpc_may_be_cut_anywhere(void **state)
{
    static const char yes[] = "\0\0\0\0\4\x08\1\x18\1";
    static const char no[] = "\0\0\0\0\3\x12\1a";
    struct rng rng;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct buf text = BUF_EMPTY;
        unsigned elected = 0;
        unsigned failed = 0;
        rng_seed(&rng, seed);
        add_frame(&text, 4, 0, 0, STR(""));
        for (uint32_t i = 0; i < ANSWERS; i++) {
            uint64_t dice = rng_below(&rng, 3);
            struct str message = dice == 0 ? str_from(yes, sizeof yes - 1) : str_from(no, sizeof no - 1);
            size_t cut = (size_t)rng_below(&rng, message.n); /* proxies make frames of their own */
            elected += dice == 0;
            failed += dice == 2;
            add_frame(&text, 1, 4, 2 * i + 1, STR("head"));
            if (dice != 2) {
                add_frame(&text, 0, 0, 2 * i + 1, str_from(message.p, cut));
                add_frame(&text, 6, 0, 0, STR("a ping !"));
                add_frame(&text, 0, 0, 2 * i + 1, str_from(message.p + cut, message.n - cut));
            }
            add_frame(&text, 1, 5, 2 * i + 1, STR("trailers"));
        }
        expect_of_pieces(true, &text, &rng, elected, failed);
    }
}

/* Else it would be asked again and again, or waited for. */
static void what_is_no_agent_ends_the_run_with_words(void **state)
{
    static const struct {
        bool grpc;
        const char *text;
        const char *words;
    } rows[] = {
        {false, "SSH-2.0-OpenSSH_9.2p1\r\n", "h:1: the server does not support HTTP/1.1"},
        {false, "-ERR unknown command\r\n", "h:1: the server does not support HTTP/1.1"},
        {false, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
         "h:1: response has no Content-Length; connect to the agent without a proxy"},
        {true, "HTTP/1.1 400 Bad Request\r\n\r\n",
         "h:1: the server does not support gRPC; for TLS, use an https:// address"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct rig rig;
        begin(&rig, rows[i].grpc);
        assert_int_equal(load_read(rig.conn, str_of(rows[i].text)), EA_PROTOCOL);
        assert_string_equal(rig.error.text, rows[i].words);
        assert_int_equal(rig.on_response, 0);
        end(&rig);
    }
}

static void a_head_without_end_is_not_kept(void **state)
{
    struct rig rig;
    unsigned n = 0;
    begin(&rig, false);
    assert_int_equal(load_read(rig.conn, STR("HTTP/1.1 200 OK\r\n")), EA_OK);
    while (load_read(rig.conn, STR("X-Field: and another one\r\n")) == EA_OK) {
        n++;
    }
    assert_in_range(n, 600, 700); /* 16 KiB */
    end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(answers_over_http_may_be_cut_anywhere),
        cmocka_unit_test(behind_the_last_answer_there_is_none),
        cmocka_unit_test(answers_over_grpc_may_be_cut_anywhere),
        cmocka_unit_test(what_is_no_agent_ends_the_run_with_words),
        cmocka_unit_test(a_head_without_end_is_not_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
