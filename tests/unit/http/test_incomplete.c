#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "h2_peer.h"
#include "http/incomplete.h"

/* Starts a server that has room for `capacity` small requests. */
static void start(struct peer *peer, size_t capacity)
{
    struct http_limits limits = http_limits_default;
    limits.incomplete_bytes = (capacity + 1) * HTTP_INCOMPLETE_BASE_BYTES;
    peer_init(peer, &(struct peer_options){.limits = &limits});
}

static void bulk_requests_are_refused_first_unless_another_has_stalled(void **state)
{
    (void)state;
    static const struct {
        int32_t capacity;
        int64_t age_us;
        const char *frames;
    } rows[] = {
        {HTTP_INCOMPLETE_BULK - 1, 0, "RST_STREAM 1 7\n"},
        {HTTP_INCOMPLETE_BULK, 0, "RST_STREAM 9 7\n"},
        {8, HTTP_INCOMPLETE_GRACE_US - 1, "RST_STREAM 9 7\n"},
        {8, HTTP_INCOMPLETE_GRACE_US, "RST_STREAM 1 7\n"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct peer peer;
        start(&peer, (size_t)rows[i].capacity);
        for (int32_t n = 0; n < rows[i].capacity; n++) {
            peer_post(&peer, 2 * n + 1, "/echo");
        }
        peer_wait_us(&peer, rows[i].age_us);
        assert_string_equal(peer_log(&peer), "");
        peer_post(&peer, 2 * rows[i].capacity + 1, "/echo");
        peer_run(&peer);
        assert_string_equal(peer_log(&peer), rows[i].frames);
        assert_int_equal(peer.refused, 1);
        peer_fini(&peer);
    }
}

static void the_body_counts_until_it_is_complete(void **state)
{
    (void)state;
    static const char body[2 * HTTP_INCOMPLETE_BASE_BYTES];
    for (int complete = 0; complete <= 1; complete++) {
        struct peer peer;
        start(&peer, 2);
        peer_post(&peer, 1, "/echo");
        peer_data(&peer, 1, body, sizeof body, complete);
        peer_run(&peer);
        assert_int_equal(peer.refused, !complete);
        assert_int_equal(http_server_incomplete(peer.server)->bytes, 0);
        peer_fini(&peer);
    }
}

static void a_request_can_be_refused_inside_its_headers(void **state)
{
    (void)state;
    struct peer peer;
    start(&peer, 0);
    peer_frame(&peer, NGHTTP2_HEADERS, 0, 1, "\x83\x84", 2);
    peer_run(&peer);
    assert_string_equal(peer_log(&peer), "RST_STREAM 1 7\n");
    peer_frame(&peer, NGHTTP2_CONTINUATION, NGHTTP2_FLAG_END_HEADERS, 1, "\x86", 1);
    peer_wait_us(&peer, 2 * http_limits_default.header_us);
    assert_string_equal(peer_log(&peer), "");
    peer_fini(&peer);
}

static void only_a_client_that_does_not_read_loses_its_connection(void **state)
{
    (void)state;
    for (int reads = 0; reads <= 1; reads++) {
        struct peer peer;
        struct http_limits limits = http_limits_default;
        limits.incomplete_bytes = 10 * HTTP_INCOMPLETE_BASE_BYTES;
        peer_init(&peer, &(struct peer_options){.limits = &limits,
                                                .stream = &(struct memstream_options){.capacity = 1024}});
        if (!reads) {
            stream_pause(peer.stream);
        }
        for (int32_t id = 1; id < 12000 && peer.stream != NULL; id += 2) {
            peer_post(&peer, id, "/echo");
            peer_run(&peer);
        }
        assert_int_equal(http_server_counts(peer.server)->connections[1][0], reads);
        peer_fini(&peer);
    }
}

static void complete_requests_count_only_while_their_responses_are_blocked(void **state)
{
    (void)state;
    static const struct {
        const char *path;
        uint32_t window;
        int32_t requests;
        size_t capacity;
        const char *reset; /* Code 7, REFUSED_STREAM, guarantees that the request was not executed. */
    } rows[] = {
        {"/bytes?1", 1, 200, 0, NULL},
        {"/bytes?1", 0, HTTP_INCOMPLETE_BULK, 0, NULL},
        {"/bytes?1", 0, HTTP_INCOMPLETE_BULK + 1, 0, "RST_STREAM 1 11\n"},
        {"/bytes?1", 0, 200, 220, NULL},
        {"/bytes?1", 0, 200, 10, "RST_STREAM 301 7\n"},
        {"/bytes?8000", 0, 10, 20, "RST_STREAM 9 11\n"},
        {"/bytes?100000", 0, 10, 70, NULL},
        {"/bytes?8000", 0, 120, 500, NULL},
        {"/bytes?2000000", 0, 1, 0, NULL},
        {"/bytes?2000000", 0, 2, 0, "RST_STREAM 3 7\n"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct peer peer;
        start(&peer, rows[i].capacity);
        peer_settings(&peer, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, rows[i].window);
        for (int32_t n = 0; n < rows[i].requests; n++) {
            peer_get(&peer, 2 * n + 1, rows[i].path);
        }
        peer_run(&peer);
        if (rows[i].reset != NULL) {
            assert_non_null(strstr(peer_log(&peer), rows[i].reset));
        } else {
            assert_null(strstr(peer_log(&peer), "RST_STREAM"));
        }
        peer_fini(&peer);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bulk_requests_are_refused_first_unless_another_has_stalled),
        cmocka_unit_test(the_body_counts_until_it_is_complete),
        cmocka_unit_test(a_request_can_be_refused_inside_its_headers),
        cmocka_unit_test(only_a_client_that_does_not_read_loses_its_connection),
        cmocka_unit_test(complete_requests_count_only_while_their_responses_are_blocked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
