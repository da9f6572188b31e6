#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "h2_peer.h"

static void input_times_out_only_after_the_server_has_read_it(void **state)
{
    (void)state;
    static const struct {
        enum { TEXT, PREFACE, HEADERS, BODY } start;
        const char *text;
        const char *response; /* NULL if the connection is aborted */
    } rows[] = {
        {TEXT, "PRI", NULL},
        {TEXT, "GET /echo HTTP/1.1\r\nHo", "408"},
        {TEXT, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{", "408"},
        {PREFACE, NGHTTP2_CLIENT_MAGIC, "timed out waiting for SETTINGS"},
        {HEADERS, NULL, "timed out waiting for headers"},
        {BODY, NULL, "408"},
    };
    struct http_limits limits = http_limits_default;
    limits.ping_idle_us = 0;
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct peer peer;
        peer_init(&peer, &(struct peer_options){.limits = &limits, .mute = rows[i].text != NULL});
        peer.text = rows[i].start == TEXT;
        peer.silent = true;
        if (rows[i].text != NULL) {
            peer_raw(&peer, rows[i].text, strlen(rows[i].text));
        } else if (rows[i].start == HEADERS) {
            peer_frame(&peer, NGHTTP2_HEADERS, 0, 1, "\x83\x84", 2);
        } else {
            peer_post(&peer, 1, "/echo");
        }
        peer_run(&peer);
        memstream_set_queued(peer.stream, true);
        peer_wait_us(&peer, 2 * limits.body_us);
        assert_string_equal(peer_log(&peer), "");
        assert_non_null(peer.stream);
        memstream_set_queued(peer.stream, false);
        peer_wait_us(&peer, 2 * (int64_t)HTTP_QUEUED_INPUT_US);
        assert_true(rows[i].response != NULL ? strstr(peer_log(&peer), rows[i].response) != NULL
                                             : peer.stream == NULL);
        peer_fini(&peer);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(input_times_out_only_after_the_server_has_read_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
