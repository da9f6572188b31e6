#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/buf.h"
#include "http/client/response_parser.h"

static struct buf body;

static void on_piece(void *user, struct str piece)
{
    buf_add_str(&body, piece);
}

/* Reads it in pieces of `step` bytes, and then the server ends its side. */
static enum err read_reply(struct http_response_parser *reply, const char *text, size_t step)
{
    struct str rest = str_of(text);
    enum err err = EA_OK;
    buf_clear(&body);
    http_response_parser_init(reply, on_piece, NULL);
    while (err == EA_OK && rest.n > 0 && !reply->complete) {
        size_t n = step < rest.n ? step : rest.n;
        err = http_response_parser_read(reply, str_from(rest.p, n));
        rest = str_from(rest.p + n, rest.n - n);
    }
    return err == EA_OK ? http_response_parser_finish(reply) : err;
}

static void an_answer_is_read_however_it_arrives(void **state)
{
    static const struct {
        const char *text;
        int status;
        const char *type;
        const char *body;
    } rows[] = {
        {"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}", 200,
         "application/json", "{}"},
        {"HTTP/1.1 409 Conflict\r\ncontent-length: 0\r\n\r\n", 409, "", ""},
        {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1;x=y\r\nc\r\n0\r\n\r\n", 200, "",
         "abc"},
        {"HTTP/1.0 200 OK\r\nX: y\r\nContent-Type: a\r\nY: z\r\n\r\nuntil the end", 200, "a",
         "until the end"},
        {"HTTP/1.1 204 No Content\r\n\r\n", 204, "", ""},
        {"HTTP/1.1 103 Early Hints\r\nContent-Type: no\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\na",
         200, "", "a"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (size_t step = 1; step < 200; step += step < 8 ? 1 : 190) {
            struct http_response_parser reply;
            assert_int_equal(read_reply(&reply, rows[i].text, step), EA_OK);
            assert_int_equal(reply.status, rows[i].status);
            assert_string_equal(reply.type, rows[i].type);
            assert_true(str_eq(buf_str(&body), str_of(rows[i].body)));
        }
    }
}

static void what_is_none_or_incomplete_is_said(void **state)
{
    static const struct {
        const char *text;
        enum err err;
    } rows[] = {
        {"", EA_CLOSED},
        {"HTTP/1.1 200", EA_CLOSED},
        {"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab", EA_CLOSED},
        {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n", EA_CLOSED},
        {"HTTP/1.1 103 Early Hints\r\n\r\n", EA_CLOSED},
        {"SSH-2.0-OpenSSH_9.2\r\n", EA_PROTOCOL},
        {"GET / HTTP/1.1\r\n\r\n", EA_PROTOCOL},
        {"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\na", EA_PROTOCOL},
        {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", EA_PROTOCOL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct http_response_parser reply;
        enum err err = read_reply(&reply, rows[i].text, 1000);
        if (err != rows[i].err) {
            fail_msg("%s: %s", rows[i].text, err_name(err));
        }
    }
}

static void a_long_field_is_cut_and_hurts_nobody(void **state)
{
    struct buf text = BUF_EMPTY;
    struct http_response_parser reply;
    buf_format(&text, "HTTP/1.1 200 OK\r\n%0500d: 1\r\nContent-Type: %0500d\r\nContent-Length: 0\r\n\r\n", 0,
               1);
    buf_add(&text, "", 1);
    assert_int_equal(read_reply(&reply, text.p, 7), EA_OK);
    assert_int_equal(strlen(reply.type), HTTP_RESPONSE_TEXT_BYTES - 1);
    buf_fini(&text);
}

static int tear_down(void **state)
{
    buf_fini(&body);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_answer_is_read_however_it_arrives),
        cmocka_unit_test(what_is_none_or_incomplete_is_said),
        cmocka_unit_test(a_long_field_is_cut_and_hurts_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, tear_down);
}
