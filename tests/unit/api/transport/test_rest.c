/* REST: which request goes where, and how answers look. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "support.h"

static void an_unknown_path_is_404(void **state)
{
    struct fixture *fx = *state;
    static const char *const paths[] = {"/web/x",          "/election",        "/election/",
                                        "/election/a/b/c", "/elections/a/b/c", "/nope",
                                        "/kube/n/d",       "/metrics/",        "/livez/x"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        assert_answer(rest_call(fx, HTTP_METHOD_GET, paths[i], NULL), 404,
                      "{\"code\":\"UNKNOWN_METHOD\",\"message\":\"no such path\"}");
    }
}

static void a_wrong_method_is_405_and_says_which_are_right(void **state)
{
    struct fixture *fx = *state;
    static const struct {
        enum http_method method;
        const char *path;
        const char *allow[6];
    } rows[] = {
        {HTTP_METHOD_POST, "/elections", {"GET", "HEAD", "OPTIONS"}},
        {HTTP_METHOD_DELETE, "/elections/k", {"GET", "HEAD", "OPTIONS"}},
        {HTTP_METHOD_POST, "/livez", {"GET", "HEAD", "OPTIONS"}},
        {HTTP_METHOD_PUT, "/metrics", {"GET", "HEAD", "OPTIONS"}},
        {HTTP_METHOD_OTHER, "/election/k/e", {"GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fake_exchange *answer = rest_call(fx, rows[i].method, rows[i].path, NULL);
        assert_answer(answer, 405,
                      "{\"code\":\"BAD_METHOD\",\"message\":\"method not allowed; the Allow header lists "
                      "those that are\"}");
        for (size_t j = 0; j < 6 && rows[i].allow[j] != NULL; j++) {
            assert_non_null(strstr(field_of(answer, "allow"), rows[i].allow[j]));
        }
    }
    assert_null(strstr(field_of(rest_call(fx, HTTP_METHOD_POST, "/livez", NULL), "allow"), "POST"));
}

static void options_tells_the_methods_without_a_body(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_OPTIONS, "/election/k/e", NULL);
    assert_answer(answer, 204, "");
    assert_non_null(strstr(field_of(answer, "allow"), "PATCH"));
    answer = rest_call(fx, HTTP_METHOD_OPTIONS, "*", NULL);
    assert_answer(answer, 204, "");
    assert_non_null(strstr(field_of(answer, "allow"), "DELETE"));
    assert_answer(rest_call(fx, HTTP_METHOD_OPTIONS, "/nope", NULL), 404,
                  "{\"code\":\"UNKNOWN_METHOD\",\"message\":\"no such path\"}");
}

static void head_is_answered_as_get_is(void **state)
{
    struct fixture *fx = *state;
    assert_int_equal(rest_call(fx, HTTP_METHOD_HEAD, "/livez", NULL)->status, 200);
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_HEAD, "/election/e", NULL);
    fixture_decide(fixture_take(fx), EA_NOT_FOUND);
    assert_int_equal(answer->status, 404);
}

static void segments_are_decoded_after_they_were_told_apart(void **state)
{
    struct fixture *fx = *state;
    rest_call(fx, HTTP_METHOD_GET, "/election/k/a%2Fb%20%C3%BC+", NULL);
    struct election_request *request = fixture_take(fx);
    assert_true(str_eq(request->kind, STR("k")));
    assert_true(str_eq(request->election, STR("a/b ü+")));
    fixture_decide(request, EA_NOT_FOUND);
    assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/election/k/a%2", NULL)->status, 400);
    assert_int_equal(fx->store.n, 0);
}

static void body_and_query_must_agree_with_the_path(void **state)
{
    struct fixture *fx = *state;
    static const char agrees[] =
        "{\"candidate\":\"a\",\"term\":1000,\"kind\":\"default\",\"election\":\"e\"}";
    rest_call(fx, HTTP_METHOD_POST, "/election/e?kind=default", agrees);
    struct election_request *request = fixture_take(fx);
    assert_true(str_eq(request->kind, STR("default")));
    assert_true(str_eq(request->election, STR("e")));
    fixture_decide(request, EA_UNAVAILABLE);
    assert_int_equal(rest_call(fx, HTTP_METHOD_POST, "/election/k/e", agrees)->status, 400);
    assert_int_equal(rest_call(fx, HTTP_METHOD_POST, "/election/f", agrees)->status, 400);
    assert_int_equal(rest_call(fx, HTTP_METHOD_POST, "/election/e?kind=k", agrees)->status, 400);
    assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/elections?kind=k", NULL)->status, 400);
    assert_int_equal(fx->store.n, 0);
}

static void a_delete_may_have_its_fields_in_the_query(void **state)
{
    struct fixture *fx = *state;
    rest_call(fx, HTTP_METHOD_DELETE, "/election/e?leader=a+b&token=7", NULL);
    struct election_request *request = fixture_take(fx);
    assert_true(str_eq(request->candidate, STR("a b")));
    assert_int_equal(request->token, 7);
    fixture_decide(request, EA_NOT_FOUND);
    assert_int_equal(
        rest_call(fx, HTTP_METHOD_DELETE, "/election/e?token=7", "{\"leader\":\"a\",\"token\":8}")->status,
        400);
}

static void a_list_is_paged_through_whatever_the_names_are(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_GET, "/elections?page_size=1", NULL);
    struct election_request *request = fixture_take(fx);
    struct election_leader leader = {.election = STR("a b&c+d/ü"), .leader = STR("x"), .token = 1};
    request->list = (struct election_list){.leaders = &leader, .n = 1, .more = true};
    fixture_decide(request, EA_OK);
    static const char key[] = "\"next_page_token\":\"";
    const char *token = strstr(arena_str(&answer->ex.arena, buf_str(&answer->body)).p, key);
    assert_non_null(token);
    token += strlen(key);
    size_t n = strspn(token, "abcdefghijklmnopqrstuvwxyz0123456789");
    assert_int_equal(token[n], '"');
    char target[200];
    snprintf(target, sizeof target, "/elections?pageToken=%.*s", (int)n, token);
    rest_call(fx, HTTP_METHOD_GET, target, NULL);
    request = fixture_take(fx);
    assert_true(str_eq(request->after, STR("a b&c+d/ü")));
    fixture_decide(request, EA_UNAVAILABLE);
}

static void what_is_asked_in_another_coding_or_protocol_is_415(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *answer =
        rest_call(fx, HTTP_METHOD_POST, "/grpc.election_agent.v1.Election/Campaign", "{}");
    assert_int_equal(answer->status, 415);
    assert_int_equal(rest_call(fx, HTTP_METHOD_POST, "/grpc.election_agent.v1.Election/Nope", "{}")->status,
                     404);
    assert_int_equal(
        rest_call(fx, HTTP_METHOD_GET, "/grpc.election_agent.v1.Election/Campaign", NULL)->status, 404);
}

static void a_bad_body_is_400_and_reaches_no_store(void **state)
{
    struct fixture *fx = *state;
    assert_answer(
        rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"a\",\"term\":1.5}"), 400,
        "{\"code\":\"INVALID\",\"message\":\"body: term: must be an integer of milliseconds, got 1.5\"}");
    assert_answer(rest_call(fx, HTTP_METHOD_DELETE, "/election/e", NULL), 400,
                  "{\"code\":\"INVALID\",\"message\":\"body: must be a JSON object, got an empty body\"}");
    assert_answer(rest_call(fx, HTTP_METHOD_PATCH, "/election/e", "{\"leader\":\"\\u0001\x01\"}"), 400,
                  "{\"code\":\"INVALID\",\"message\":\"body: invalid JSON: line 1, column 17: control "
                  "character 0x1 near "
                  "'\\\\\\\"\\\\\\\\u0001'\"}");
    assert_int_equal(fx->store.n, 0);
}

static void pods_are_not_enabled(void **state)
{
    struct fixture *fx = *state;
    assert_answer(rest_call(fx, HTTP_METHOD_GET, "/kube/n/d/pods", NULL), 501,
                  "{\"code\":\"NOT_ENABLED\",\"message\":\"Kubernetes is not enabled in this agent; set "
                  "kube.enable to true\"}");
}

static void an_answer_too_long_for_the_stack_is_whole(void **state)
{
    struct fixture *fx = *state;
    char name[254];
    memset(name, '"', 253);
    name[253] = '\0';
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    struct election_request *request = fixture_take(fx);
    request->lease = (struct election_lease){
        .leader = str_of(name), .token = 1, .expires = mono_add_ms(loop_now(fx->loop), 1)};
    fixture_decide(request, EA_OK);
    assert_int_equal(answer->status, 200);
    size_t quotes = 0;
    for (size_t i = 0; i + 1 < answer->body.n; i++) {
        quotes += answer->body.p[i] == '\\' && answer->body.p[i + 1] == '"' ? 1 : 0;
    }
    assert_int_equal(quotes, 253);
    assert_true(str_ends(buf_str(&answer->body), STR("}\n")));
}

static void an_election_called_events_is_told_in_full_as_json(void **state)
{
    struct fixture *fx = *state;
    rest_call_on(fx, &api_handler, HTTP_METHOD_GET, "/elections/k/events", "application/json");
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, OP_INFO);
    assert_true(str_eq(request->kind, STR("k")));
    assert_true(str_eq(request->election, STR("events")));
    fixture_decide(request, EA_NOT_FOUND);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_unknown_path_is_404),
        TEST(a_wrong_method_is_405_and_says_which_are_right),
        TEST(options_tells_the_methods_without_a_body),
        TEST(head_is_answered_as_get_is),
        TEST(segments_are_decoded_after_they_were_told_apart),
        TEST(body_and_query_must_agree_with_the_path),
        TEST(a_delete_may_have_its_fields_in_the_query),
        TEST(a_list_is_paged_through_whatever_the_names_are),
        TEST(what_is_asked_in_another_coding_or_protocol_is_415),
        TEST(a_bad_body_is_400_and_reaches_no_store),
        TEST(an_election_called_events_is_told_in_full_as_json),
        TEST(pods_are_not_enabled),
        TEST(an_answer_too_long_for_the_stack_is_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
