/* The client of HTTP/1.1. Its connections and its clock are the test's. */
#include <string.h>

#include "../dial.h"
#include "http/client/client.h"
#include "http/client/endpoint.h"

#define SECOND_US INT64_C(1000000)

static struct {
    struct http_client *client;
    struct buf told; /* events, and how it ended */
    struct http_request request;
    bool cancel_at_event;
} scene;

static void say(const char *text)
{
    stream_write(dial.peer, text, strlen(text));
    dial_turn();
}

static void on_event(struct http_request *request, const struct sse_event *event)
{
    buf_format(&scene.told, "<%.*s>", STR_ARG(event->data));
    if (scene.cancel_at_event) {
        http_cancel(request);
    }
}

static void on_done(struct http_request *request)
{
    buf_format(&scene.told, "%s %d %.*s", err_name(request->err), request->status, STR_ARG(request->body));
    assert_null(request->transfer);
}

static void send_it(bool events)
{
    buf_clear(&scene.told);
    scene.request = (struct http_request){.method = "POST",
                                          .path = STR("/a%2Fb"),
                                          .json = events ? STR("") : STR("{\"x\":1}"),
                                          .deadline = mono_add_us(dial.clock.mono, 3 * SECOND_US),
                                          .event = events ? on_event : NULL,
                                          .silence_ms = 20000,
                                          .done = on_done};
    http_send(scene.client, &scene.request);
}

static void told(const char *text)
{
    if (!str_eq(buf_str(&scene.told), str_of(text))) {
        fail_msg("told \"%.*s\", want \"%s\"", STR_ARG(buf_str(&scene.told)), text);
    }
}

static void open_client(const char *servers)
{
    struct error error = ERROR_NONE;
    const struct http_client_options options = {
        .loop = dial.loop, .servers = str_of(servers), .port = 80, .name = "test"};
    if (http_client_open(&scene.client, &options, &error) != EA_OK) {
        fail_msg("%s", error.text);
    }
}

static void close_client(void)
{
    http_cancel(&scene.request);
    http_client_close(scene.client);
    dial_turn();
    assert_null(dial.peer);
    assert_false(dial.connecting);
}

#define ANSWER "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
#define EVENTS "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream; charset=utf-8\r\n\r\n"

static void a_question_gets_its_answer(void **state)
{
    for (size_t fragment = 0; fragment < 3; fragment++) {
        open_client("[::1]:8080");
        send_it(false);
        dial_accept(fragment);
        assert_true(str_eq(buf_str(&dial.asked),
                           STR("POST /a%2Fb HTTP/1.1\r\nHost: [::1]:8080\r\nUser-Agent: test\r\nAccept: "
                               "application/json\r\nContent-Type: application/json\r\nContent-Length: 7\r\n"
                               "Connection: close\r\n\r\n{\"x\":1}")));
        say(ANSWER);
        told("OK 200 {}");
        assert_true(scene.request.sent);
        assert_null(dial.peer);
        close_client();
    }
}

static void a_server_that_takes_no_connection_is_passed_over(void **state)
{
    open_client("a:1, b ,c:3");
    send_it(false);
    assert_string_equal(dial.host, "a");
    assert_int_equal(mono_sub(dial.options.deadline, dial.clock.mono), 3 * SECOND_US);
    dial_refuse();
    assert_string_equal(dial.host, "b");
    assert_int_equal(dial.options.port, 80);
    dial_accept(0);
    say(ANSWER);
    told("OK 200 {}");
    send_it(false); /* it stays */
    assert_string_equal(dial.host, "b");
    dial_refuse();
    dial_refuse();
    dial_refuse();
    told("IO 0 ");
    assert_false(scene.request.sent);
    close_client();
}

static void what_was_sent_is_not_sent_again(void **state)
{
    open_client("a,b");
    send_it(false);
    dial_accept(0);
    stream_close(dial.peer);
    dial_turn();
    told("CLOSED 0 ");
    assert_true(scene.request.sent);
    assert_false(dial.connecting);
    assert_non_null(strstr(scene.request.error.text, "a:80: "));
    send_it(false); /* but the next one asks another */
    assert_string_equal(dial.host, "b");
    dial_accept(0);
    dial_wait_us(3 * SECOND_US - 1000);
    told("");
    dial_wait_us(2000);
    told("TIMEOUT 0 ");
    send_it(false);
    assert_string_equal(dial.host, "a");
    dial_accept(0);
    say("HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n");
    http_client_avoid(scene.client, &scene.request);
    http_client_avoid(scene.client, &scene.request); /* said twice, it is still the next one */
    send_it(false);
    assert_string_equal(dial.host, "b");
    close_client();
}

static void events_are_told_until_they_end(void **state)
{
    open_client("a");
    send_it(true);
    dial_accept(0);
    assert_non_null(memmem(dial.asked.p, dial.asked.n, "Accept: text/event-stream\r\n", 27));
    say(EVENTS "data: 1\n\nda");
    dial_wait_us(10 * SECOND_US); /* the deadline was for the head */
    say("ta: 2\n\n");
    told("<1><2>");
    dial_wait_us(19 * SECOND_US);
    say(":\n");
    dial_wait_us(19 * SECOND_US);
    told("<1><2>");
    dial_wait_us(2 * SECOND_US);
    told("<1><2>TIMEOUT 200 ");
    send_it(true);
    dial_accept(0);
    say(EVENTS "data: 1\n\n");
    stream_close(dial.peer);
    dial_turn();
    told("<1>CLOSED 200 ");
    close_client();
}

static void a_stream_that_is_refused_says_reason(void **state)
{
    open_client("a");
    send_it(true);
    dial_accept(0);
    say("HTTP/1.1 429 Slow\r\nContent-Length: 2\r\n\r\nno");
    told("OK 429 no");
    send_it(true);
    dial_accept(0);
    say(ANSWER);
    told("PROTOCOL 200 {}");
    close_client();
}

static void it_may_be_cancelled_at_any_moment(void **state)
{
    open_client("a");
    send_it(false);
    http_cancel(&scene.request); /* connecting */
    http_cancel(&scene.request);
    send_it(false);
    dial_accept(0);
    http_cancel(&scene.request); /* waiting */
    dial_turn();
    assert_null(dial.peer);
    scene.cancel_at_event = true;
    send_it(true);
    dial_accept(0);
    say(EVENTS "data: 1\n\ndata: 2\n\n");
    told("<1>");
    scene.cancel_at_event = false;
    close_client();
}

static void an_answer_has_a_limit(void **state)
{
    open_client("a");
    send_it(false);
    dial_accept(0);
    say("HTTP/1.1 200 OK\r\n\r\n");
    static char piece[16 * 1024 + 1];
    memset(piece, 'x', sizeof piece - 1);
    for (size_t n = 0; n <= HTTP_CLIENT_BODY_MAX && dial.peer != NULL; n += sizeof piece - 1) {
        say(piece);
    }
    assert_int_equal(scene.request.err, EA_TOO_LARGE);
    close_client();
}

static bool was_asked(const char *text)
{
    return memmem(dial.asked.p, dial.asked.n, text, strlen(text)) != NULL;
}

/* Sends what may be carried out twice. */
static void send_again(void)
{
    buf_clear(&scene.told);
    buf_clear(&dial.asked);
    scene.request = (struct http_request){.method = "GET",
                                          .path = STR("/"),
                                          .deadline = mono_add_us(dial.clock.mono, 3 * SECOND_US),
                                          .idempotent = true,
                                          .done = on_done};
    http_send(scene.client, &scene.request);
    dial_turn();
}

static void a_connection_is_used_again_by_what_may_be_asked_twice(void **state)
{
    open_client("a:1");
    send_again();
    dial_accept(0);
    assert_false(was_asked("Connection: close"));
    say("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\none");
    told("OK 200 one");
    send_again();
    assert_false(dial.connecting);
    assert_true(was_asked("GET / HTTP/1.1"));
    say("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 3\r\n\r\ntwo");
    told("OK 200 two");
    send_again(); /* the server did not want to go on */
    dial_accept(0);
    say("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
    dial_wait_us(15 * SECOND_US);
    assert_null(dial.peer); /* it was not needed for long */
    send_again();
    dial_accept(0);
    say("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n12");
    told("OK 200 1");
    assert_null(dial.peer); /* who says more than it was asked for is not trusted again */
    close_client();
}

static void what_meets_a_closed_connection_is_sent_anew(void **state)
{
    open_client("a:1,b:1");
    for (int i = 0; i < 2; i++) {
        send_again();
        dial_accept(0);
        say("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\none");
        send_again();
        if (i == 0) {
            stream_close(dial.peer);
        } else {
            stream_abort(dial.peer);
        }
        dial_turn();
        assert_string_equal(dial.host, "a");
        dial_accept(0);
        say("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\ntwo");
        told("OK 200 two");
    }
    send_again();
    dial_accept(0);
    say("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\none");
    send_again();
    say("HTTP/1.1 2");
    stream_abort(dial.peer); /* it was carried out, perhaps: the caller decides */
    dial_turn();
    assert_false(dial.connecting);
    assert_int_equal(scene.request.err, EA_CLOSED);
    assert_true(scene.request.sent);
    close_client();
}

static void a_token_is_shown_to_servers_and_in_no_message(void **state)
{
    struct error error = ERROR_NONE;
    struct http_client_options options = {
        .loop = dial.loop, .servers = STR("a:1"), .name = "test", .token = STR("s3cret")};
    assert_int_equal(http_client_open(&scene.client, &options, &error), EA_OK);
    send_it(false);
    dial_accept(0);
    assert_true(was_asked("\r\nAuthorization: Bearer s3cret\r\n"));
    close_client();
    options.token = STR("s3cret\r\nX: y");
    assert_int_equal(http_client_open(&scene.client, &options, &error), EA_CONFIG);
    assert_null(strstr(error.text, "s3cret"));
    options.servers = STR("http://user:s3cret@a:1");
    assert_int_equal(http_client_open(&scene.client, &options, &error), EA_CONFIG);
    assert_null(strstr(error.text, "s3cret"));
}

static void a_list_of_servers_is_checked(void **state)
{
    static const char *const rows[] = {"",          ",",         "a,",
                                       "a:0",       "a:b",       "a:70000",
                                       "ftp://a:1", ":1",        "[::1]x:1",
                                       "a b:1",     "a,,b:1",    "1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17",
                                       "http://",   "https:///", "http://a/b",
                                       "unix:",     "unix:a",    "unix:/"};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct http_client *client = NULL;
        struct error error = ERROR_NONE;
        const struct http_client_options options = {
            .loop = dial.loop, .servers = str_of(rows[i]), .port = 80};
        if (http_client_open(&client, &options, &error) != EA_CONFIG || error.text[0] == '\0') {
            fail_msg("%s", rows[i]);
        }
    }
}

static void a_path_in_an_address_is_reported(void **state)
{
    static const struct {
        const char *servers;
        const char *problem;
    } rows[] = {
        {"http://a:8080/b", "a path is not supported"},
        {"https://a/b/", "a path is not supported"},
        {"http://[::1]:1/b", "a path is not supported"},
        {"a:1,a:2/b", "a path is not supported"},
        {"a:1/", "a path is not supported"},
        {"http://a:b/", "the port must be"},
        {"redis://a:1/0", "expected host:port"},
        {"/run/agent.sock", "expected host:port"},
        {"http://user:secret@a/b", "expected host:port without a user name"},
        {"http://a:8080/,https://a/,unix:/run/agent.sock", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct http_endpoint endpoints[HTTP_ENDPOINTS_MAX];
        struct error error = ERROR_NONE;
        unsigned n;
        enum err err = http_endpoints_parse(endpoints, &n, str_of(rows[i].servers), 80, &error);
        if (err != (rows[i].problem[0] != '\0' ? EA_CONFIG : EA_OK) ||
            !str_starts(str_of(error.text), str_of(rows[i].problem))) {
            fail_msg("%s: %s", rows[i].servers, error.text);
        }
    }
}

static int tear_down(void **state)
{
    buf_fini(&scene.told);
    return dial_tear_down(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_question_gets_its_answer),
        cmocka_unit_test(a_server_that_takes_no_connection_is_passed_over),
        cmocka_unit_test(what_was_sent_is_not_sent_again),
        cmocka_unit_test(events_are_told_until_they_end),
        cmocka_unit_test(a_stream_that_is_refused_says_reason),
        cmocka_unit_test(it_may_be_cancelled_at_any_moment),
        cmocka_unit_test(an_answer_has_a_limit),
        cmocka_unit_test(a_connection_is_used_again_by_what_may_be_asked_twice),
        cmocka_unit_test(what_meets_a_closed_connection_is_sent_anew),
        cmocka_unit_test(a_token_is_shown_to_servers_and_in_no_message),
        cmocka_unit_test(a_list_of_servers_is_checked),
        cmocka_unit_test(a_path_in_an_address_is_reported),
    };
    return cmocka_run_group_tests(tests, dial_set_up, tear_down);
}
