/* Replacing a leader: by priority, by handover, and after a disconnect. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "holders.h"
#include "model_store.h"
#include "store/driver.h"

static struct fake_exchange *hold_with(struct fixture *fx, const char *candidate, int32_t priority)
{
    PB(HoldRequest) first = opening(candidate);
    first.priority_given_case = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__PRIORITY_GIVEN_PRIORITY;
    first.priority = priority;
    struct fake_exchange *fake = hold_grpc(fx, &first);
    fixture_advance_ms(fx, 0);
    return fake;
}

static void pass_ms(struct fixture *fx, struct store *store, int64_t ms)
{
    for (; ms > 0; ms -= 10) {
        fixture_advance_ms(fx, 10);
        model_store_sweep(store);
        fixture_advance_ms(fx, 0);
    }
}

static uint64_t last_token(struct fake_exchange *fake)
{
    const PB(HoldResponse) *last = grpc_message_at(fake, grpc_message_count(fake) - 1, EA_PB(hold_response));
    return last->token;
}

static struct fake_exchange *hand_over(struct fixture *fx, const char *to, const char *rest)
{
    char body[200];
    snprintf(body, sizeof body, "{\"leader\":\"%s\",\"term\":3000%s}", to, rest);
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_PUT, "/election/e", body);
    fixture_advance_ms(fx, 0);
    return answer;
}

static void assert_leader(struct fixture *fx, const char *leader)
{
    char body[100];
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    snprintf(body, sizeof body, "{\"leader\":\"%s\"", leader);
    buf_add(&answer->body, "", 1);
    assert_true(strncmp(answer->body.p, body, strlen(body)) == 0);
    answer->body.n--;
}

static void end_all(struct fixture *fx, struct store *store, struct fake_exchange **all, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        leave(all[i]);
        fixture_advance_ms(fx, 0);
        pass_ms(fx, store, 1000);
        assert_true(all[i]->finished);
    }
    leave_memory(fx, store);
}
#define END(fx, store, ...)                                     \
    do {                                                        \
        struct fake_exchange *all_[] = {__VA_ARGS__};           \
        end_all(fx, store, all_, sizeof all_ / sizeof all_[0]); \
    } while (0)

static void a_leader_makes_place_for_a_preferred_candidate(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *b = hold_with(fx, "b", 5);
    struct fake_exchange *c = hold_with(fx, "c", 3);
    struct fake_exchange *a = hold_with(fx, "a", 0);
    assert_string_equal(actions(b), "elected; drain: a preferred candidate is waiting");
    assert_string_equal(actions(a), "standing");
    heartbeat(b, 1, true);
    fixture_advance_ms(fx, 0);
    assert_string_equal(actions(b),
                        "elected; drain: a preferred candidate is waiting; lost: resigned; standing");
    assert_string_equal(actions(a), "standing; elected"); /* and not c, who came before */
    assert_string_equal(actions(c), "standing; standing");
    assert_true(last_token(a) == last_token(b)); /* b was told who leads */
    pass_ms(fx, store, 1000);
    assert_string_equal(actions(a), "standing; elected");
    END(fx, store, c, b, a);
}

static void who_stands_is_shown(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *a = hold_with(fx, "a", 1);
    struct fake_exchange *b = hold_with(fx, "b", 3);
    struct fake_exchange *c = hold_with(fx, "c", 2);
    struct fake_exchange *info = rest_call(fx, HTTP_METHOD_GET, "/elections/default/e", NULL);
    buf_add(&info->body, "", 1);
    assert_non_null(strstr(info->body.p, "{\"name\":\"b\",\"priority\":3,"));
    assert_non_null(strstr(info->body.p, "{\"name\":\"c\",\"priority\":2,"));
    info->body.n--;
    END(fx, store, a, b, c);
}

static void equal_ones_move_nothing(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *a = hold_with(fx, "a", 1);
    struct fake_exchange *b = hold_with(fx, "b", 1);
    struct fake_exchange *c = hold_with(fx, "c", 2);
    for (uint64_t i = 1; i < 10; i++) {
        pass_ms(fx, store, 1000);
        heartbeat(a, i, false);
        heartbeat(b, i, false);
        heartbeat(c, i, false);
    }
    assert_null(strstr(actions(a), "drain"));
    assert_null(strstr(actions(a), "lost"));
    assert_string_equal(actions(b), "standing");
    END(fx, store, c, b, a);
}

static void who_does_not_answer_is_replaced_when_its_validity_is_over(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *b = hold_with(fx, "b", 5);
    pass_ms(fx, store, 1500);
    heartbeat(b, 1, false);
    struct fake_exchange *a = hold_with(fx, "a", 0);
    pass_ms(fx, store, 1000);
    heartbeat(a, 1, false);
    heartbeat(b, 2, false); /* it lives, and hears that it has less and less */
    const PB(HoldResponse) *renewed = grpc_message_at(b, grpc_message_count(b) - 1, EA_PB(hold_response));
    assert_string_equal(renewed->action, "renewed");
    assert_in_range(renewed->expires_in, 1900, 2000);
    pass_ms(fx, store, 1900);
    heartbeat(a, 2, false);
    assert_string_equal(actions(a), "standing");
    pass_ms(fx, store, 200);
    assert_string_equal(actions(a), "standing; elected");
    assert_non_null(strstr(actions(b), "lost: the drain timed out"));
    END(fx, store, b, a);
}

/* Its old session hears no answer, and leaves alone what the new one goes on with. */
static void who_goes_on_with_another_stream_is_not_replaced_by_the_old_one(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *b = hold_with(fx, "b", 5);
    PB(HoldRequest) first = opening("b");
    first.priority_given_case = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__PRIORITY_GIVEN_PRIORITY;
    first.priority = 5;
    first.token = last_token(b);
    struct fake_exchange *a = hold_with(fx, "a", 0);
    pass_ms(fx, store, 2900);
    heartbeat(a, 1, false);
    struct fake_exchange *again = hold_grpc(fx, &first);
    pass_ms(fx, store, 1000);
    assert_non_null(strstr(actions(b), "lost: the drain timed out"));
    assert_string_equal(actions(again), "renewed; drain: a preferred candidate is waiting");
    assert_string_equal(actions(a), "standing");
    heartbeat(again, 1, true);
    fixture_advance_ms(fx, 0);
    assert_string_equal(actions(a), "standing; elected");
    END(fx, store, again, b, a);
}

static void a_handover_lets_the_leader_finish(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *a = hold_with(fx, "a", 1);
    struct fake_exchange *b = hold_with(fx, "b", 1);
    struct fake_exchange *c = hold_with(fx, "c", 7);
    struct fake_exchange *wrong = hand_over(fx, "c", ",\"from\":\"b\",\"drain\":2000");
    assert_int_equal(wrong->status, 409);
    struct fake_exchange *answer = hand_over(fx, "c", ",\"from\":\"a\",\"drain\":2000");
    assert_string_equal(actions(a), "elected; drain: a handover was requested");
    assert_false(answer->finished);
    heartbeat(a, 1, true);
    fixture_advance_ms(fx, 0);
    assert_string_equal(actions(c), "standing; elected");
    assert_int_equal(answer->status, 200);
    char token[40];
    snprintf(token, sizeof token, "{\"token\":\"%llu\"", (unsigned long long)last_token(c));
    assert_memory_equal(answer->body.p, token, strlen(token));
    /* Nobody who stood then asks for it back, though preferred. */
    pass_ms(fx, store, 1000);
    assert_string_equal(actions(b), "standing; standing");
    assert_string_equal(actions(c), "standing; elected");
    struct fake_exchange *d = hold_with(fx, "d", 1);
    assert_non_null(strstr(actions(c), "drain: a preferred candidate is waiting"));
    END(fx, store, d, b, a, c);
}

static void who_has_made_place_does_not_ask_for_it_back(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *a = hold_with(fx, "a", 1);
    struct fake_exchange *b = hold_with(fx, "b", 2);
    heartbeat(a, 1, true); /* it wants to */
    pass_ms(fx, store, 2000);
    heartbeat(b, 1, false);
    heartbeat(a, 2, false);
    pass_ms(fx, store, 2000);
    assert_string_equal(actions(a), "elected; lost: resigned; standing");
    assert_null(strstr(actions(b), "drain"));
    struct fake_exchange *again = hold_with(fx, "a2", 1); /* who begins anew does */
    assert_non_null(strstr(actions(b), "drain: a preferred candidate is waiting"));
    END(fx, store, again, a, b);
}

static void a_candidate_that_does_not_stand_is_named_all_the_same(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *a = hold_with(fx, "a", 1);
    struct fake_exchange *b = hold_with(fx, "b", 1);
    struct fake_exchange *answer = hand_over(fx, "x", ",\"drain\":500");
    heartbeat(a, 1, true);
    fixture_advance_ms(fx, 0);
    assert_int_equal(answer->status, 200);
    assert_leader(fx, "x");
    assert_string_equal(actions(b), "standing; standing");
    END(fx, store, b, a);
}

static void a_leader_without_a_stream_learns_it_at_its_next_extension(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"x\",\"term\":3000}");
    struct fake_exchange *b = hold_with(fx, "b", 1);
    struct fake_exchange *answer = hand_over(fx, "c", ",\"from\":\"x\",\"drain\":1000");
    struct fake_exchange *extension =
        rest_call(fx, HTTP_METHOD_PATCH, "/election/e", "{\"leader\":\"x\",\"term\":3000}");
    assert_answer(extension, 409,
                  "{\"code\":\"HELD\",\"message\":\"handover in progress; stop leading, then resign\"}");
    struct fake_exchange *campaign =
        rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"x\",\"term\":3000}");
    assert_int_equal(campaign->status, 200);
    assert_leader(fx, "x");
    pass_ms(fx, store, 2900);
    assert_false(answer->finished); /* it may believe in itself until then */
    pass_ms(fx, store, 200);
    assert_int_equal(answer->status, 200);
    assert_leader(fx, "c");
    assert_string_equal(actions(b), "standing");
    END(fx, store, b);
}

static void an_override_tells_its_candidate_too(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *a = hold_with(fx, "a", 1);
    struct fake_exchange *b = hold_with(fx, "b", 2);
    struct fake_exchange *answer = hand_over(fx, "b", "");
    assert_int_equal(answer->status, 200);
    assert_string_equal(actions(b), "standing; elected");
    assert_string_equal(actions(a), "elected; lost: another candidate leads; standing");
    pass_ms(fx, store, 1000);
    assert_string_equal(actions(b), "standing; elected"); /* a does not ask for it back */
    END(fx, store, a, b);
}

static void a_preferred_candidate_waits_as_the_election_says(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    PB(HoldRequest) first = opening("b");
    first.fail_back_delay = 2000;
    first.min_tenure = 5000;
    struct fake_exchange *b = hold_grpc(fx, &first); /* priority 1 */
    uint64_t heartbeats = 0;
    for (int i = 0; i < 3; i++) { /* one that comes and goes moves nothing */
        struct fake_exchange *flaps = hold_with(fx, "a", 0);
        pass_ms(fx, store, 1500);
        heartbeat(b, ++heartbeats, false);
        leave(flaps);
        pass_ms(fx, store, 100);
    }
    assert_null(strstr(actions(b), "drain")); /* 4800 ms */
    struct fake_exchange *a = hold_with(fx, "a", 0);
    pass_ms(fx, store, 1900);
    heartbeat(a, 1, false);
    heartbeat(b, ++heartbeats, false);
    assert_null(strstr(actions(b), "drain"));
    pass_ms(fx, store, 200);
    assert_non_null(strstr(actions(b), "drain: a preferred candidate is waiting"));
    struct fake_exchange *info = rest_call(fx, HTTP_METHOD_GET, "/elections/default/e", NULL);
    buf_add(&info->body, "", 1);
    assert_non_null(strstr(info->body.p, "\"fail_back_delay\":2000,\"min_tenure\":5000,\"lock_delay\":0"));
    info->body.n--;
    END(fx, store, b, a);
}

static void assert_options(struct fixture *fx, const char *options)
{
    struct fake_exchange *info = rest_call(fx, HTTP_METHOD_GET, "/elections/default/e", NULL);
    buf_add(&info->body, "", 1);
    assert_non_null(strstr(info->body.p, options));
    info->body.n--;
}

static void who_only_waits_sets_the_options_too(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"x\",\"term\":60000}");
    struct fake_exchange *a = hold_with(fx, "a", 1); /* names none */
    assert_options(fx, "\"fail_back_delay\":0,\"min_tenure\":0");
    PB(HoldRequest) first = opening("b");
    first.min_tenure = 5000;
    struct fake_exchange *b = hold_grpc(fx, &first);
    fixture_advance_ms(fx, 0);
    assert_options(fx, "\"fail_back_delay\":0,\"min_tenure\":5000");
    struct fake_exchange *late =
        rest_call(fx, HTTP_METHOD_POST, "/election/e",
                  "{\"candidate\":\"c\",\"term\":3000,\"wait\":10,\"fail_back_delay\":7}");
    pass_ms(fx, store, 20);
    assert_int_equal(late->status, 200);
    assert_options(fx, "\"fail_back_delay\":0,\"min_tenure\":5000"); /* b was first */
    assert_leader(fx, "x");
    END(fx, store, b, a);
}

static void who_waits_in_a_campaign_sets_the_options_too(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"x\",\"term\":60000}");
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"a\",\"term\":3000,\"wait\":50}");
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e",
                    "{\"candidate\":\"b\",\"term\":3000,\"wait\":50,\"fail_back_delay\":7}");
    fixture_advance_ms(fx, 0);
    assert_options(fx, "\"fail_back_delay\":7,");
    pass_ms(fx, store, 100);
    leave_memory(fx, store);
}

/* --- a browser: it hears, and can't speak --- */

static const char *last_event(struct fake_exchange *fake)
{
    static char name[20];
    buf_add(&fake->body, "", 1);
    for (const char *at = fake->body.p; (at = strstr(at, "event: ")) != NULL; at++) {
        snprintf(name, sizeof name, "%.*s", (int)strcspn(at + 7, "\n"), at + 7);
    }
    fake->body.n--;
    return name;
}

static void who_cannot_answer_leads_until_the_deadline(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *shell = hold_rest(fx, "shell"); /* priority 1 */
    fixture_advance_ms(fx, 0);
    pass_ms(fx, store, 1500);
    struct fake_exchange *a = hold_with(fx, "a", 0);
    assert_string_equal(last_event(shell), "drain");
    pass_ms(fx, store, TERM / 2);
    heartbeat(a, 1, false);
    pass_ms(fx, store, TERM / 2 - 10);
    assert_leader(fx, "shell");
    assert_string_equal(last_event(shell), "renewed"); /* for less and less */
    assert_string_equal(actions(a), "standing");
    pass_ms(fx, store, 20);
    assert_string_equal(last_event(shell), "standing"); /* it has lost, and hears who leads */
    assert_string_equal(actions(a), "standing; elected");
    for (uint64_t i = 2; i < 5; i++) { /* it does not ask for it back */
        pass_ms(fx, store, 1000);
        heartbeat(a, i, false);
    }
    assert_string_equal(last_event(shell), "standing");
    shell->ex.closed_by_client = true;
    exchange_leave(shell);
    END(fx, store, a);
}

/* --- agents that share a store --- */

static struct buf said;

static void keep_words(struct store *store, unsigned worker, struct str kind, struct str election,
                       struct str text)
{
    buf_add_str(&said, text);
    buf_add(&said, "\n", 1);
}

static struct store *use_shared(struct fixture *fx)
{
    static struct store_ops ops;
    struct store *store = use_memory(fx);
    ops = *store->ops;
    ops.sharing = STORE_SHARED;
    ops.peers.publish = keep_words;
    store->ops = &ops;
    return store;
}

static bool was_said(const char *words)
{
    buf_add(&said, "", 1);
    bool is_there = strstr(said.p, words) != NULL;
    said.n = 0;
    return is_there;
}

static unsigned long long present_token(struct fixture *fx)
{
    unsigned long long token = 0;
    struct fake_exchange *answer = rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL);
    buf_add(&answer->body, "", 1);
    assert_int_equal(sscanf(strstr(answer->body.p, "\"token\""), "\"token\":\"%llu", &token), 1);
    answer->body.n--;
    return token;
}

/* Another agent says it of the present tenure. */
static void hear(struct fixture *fx, const char *word, unsigned long long token, const char *rest)
{
    char text[200];
    snprintf(text, sizeof text, "plea\t%s\t%llu\tdefault\te\t%s", word, token, rest);
    api_peer_message(fx->api, str_of(text));
    fixture_advance_ms(fx, 0);
}

static int extend(struct fixture *fx)
{
    return rest_call(fx, HTTP_METHOD_PATCH, "/election/e", "{\"leader\":\"x\",\"term\":3000}")->status;
}

static void a_handover_at_another_agent_is_heeded_here(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_shared(fx);
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"x\",\"term\":3000}");
    struct fake_exchange *b = hold_with(fx, "b", 1);
    unsigned long long token = present_token(fx);
    assert_int_equal(extend(fx), 200);
    hear(fx, "move", token, "c\t1\t1\t0\t500");
    assert_int_equal(extend(fx), 409);
    hear(fx, "done", 1, "c\t1\t0\t0\t0"); /* it was given up */
    assert_int_equal(extend(fx), 200);
    hear(fx, "move", token, "c\t1\t1\t0\t500");
    pass_ms(fx, store, 2600); /* its agent has died */
    heartbeat(b, 1, false);
    assert_int_equal(extend(fx), 200);
    for (uint64_t i = 2; i < 6; i++) {
        hear(fx, "move", token, "c\t1\t1\t0\t500");
        assert_true(extend(fx) >= 404);
        heartbeat(b, i, false);
        pass_ms(fx, store, 1000);
    }
    assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL)->status, 404);
    assert_string_equal(actions(b), "standing"); /* nobody comes in between */
    hear(fx, "done", 1, "c\t1\t0\t0\t0");
    assert_string_equal(actions(b), "standing; elected");
    END(fx, store, b);
    buf_fini(&said);
}

static void who_missed_that_it_was_named_is_told_when_it_asks(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_shared(fx);
    char words[100];
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"x\",\"term\":60000}");
    assert_int_equal(hand_over(fx, "b", "")->status, 200);
    unsigned long long token = present_token(fx);
    snprintf(words, sizeof words, "plea\ttake\t%llu\tdefault\te\tb\t", token);
    assert_true(was_said(words));
    pass_ms(fx, store, 300);
    hear(fx, "move", token, "b\t1\t0\t100\t0"); /* it has stood for too short a time: a namesake */
    assert_false(was_said(words));
    hear(fx, "move", token, "b\t1\t0\t400\t0");
    assert_true(was_said(words));
    /* And so does who stands here ask. */
    struct fake_exchange *a = hold_with(fx, "a", 5);
    struct fake_exchange *b = hold_with(fx, "b", 7);
    snprintf(words, sizeof words, "plea\tmove\t%llu\tdefault\te\tb\t", token);
    assert_true(was_said(words));
    hear(fx, "take", token, "b\t1\t1\t0\t0");
    assert_string_equal(actions(b), "standing; elected");
    END(fx, store, b, a);
    buf_fini(&said);
}

static void note_answer(struct election_request *request)
{
    request->user = NULL;
}

/* What the agent that lets it make place does not hear of. */
static void extend_at_another_agent(struct fixture *fx, struct store *store, const char *leader)
{
    struct election_request extension = {
        .op = OP_RENEW,
        .kind = STR("default"),
        .election = STR("e"),
        .candidate = str_of(leader),
        .term_ms = TERM,
        .start = loop_now(fx->loop),
        .deadline = mono_add_ms(loop_now(fx->loop), 1000),
        .done = note_answer,
        .user = fx,
    };
    store_submit(store, 0, &extension);
    fixture_advance_ms(fx, 0);
    assert_null(extension.user);
    assert_int_equal(extension.err, EA_OK);
}

static void what_a_leader_extends_at_another_agent_is_waited_for(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_shared(fx);
    struct fake_exchange *shell = hold_rest(fx, "shell");
    fixture_advance_ms(fx, 0);
    struct fake_exchange *a = hold_with(fx, "a", 0);
    assert_string_equal(last_event(shell), "drain");
    pass_ms(fx, store, TERM - 100);
    heartbeat(a, 1, false);
    extend_at_another_agent(fx, store, "shell");
    pass_ms(fx, store, 200);
    assert_string_equal(last_event(shell), "lost");
    pass_ms(fx, store, TERM - 250);
    heartbeat(a, 2, false);
    assert_leader(fx, "shell"); /* it may believe in itself until then */
    assert_string_equal(actions(a), "standing");
    pass_ms(fx, store, 100);
    assert_string_equal(actions(a), "standing; elected");
    shell->ex.closed_by_client = true;
    exchange_leave(shell);
    END(fx, store, a);
    buf_fini(&said);
}

static void who_extends_nowhere_is_replaced_in_one_step(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_shared(fx);
    struct fake_exchange *shell = hold_rest(fx, "shell");
    fixture_advance_ms(fx, 0);
    struct fake_exchange *a = hold_with(fx, "a", 0);
    unsigned long long token = present_token(fx);
    pass_ms(fx, store, TERM - 10);
    heartbeat(a, 1, false);
    assert_true(present_token(fx) == token);
    pass_ms(fx, store, 20);
    assert_string_equal(actions(a), "standing; elected");
    struct fake_exchange *info = rest_call(fx, HTTP_METHOD_GET, "/elections/default/e", NULL);
    buf_add(&info->body, "", 1);
    assert_non_null(strstr(info->body.p, "handed_over"));
    assert_null(strstr(info->body.p, "expired"));
    info->body.n--;
    shell->ex.closed_by_client = true;
    exchange_leave(shell);
    END(fx, store, a);
    buf_fini(&said);
}

static bool body_has(const struct fake_exchange *fake, const char *text)
{
    return fake->body.n > 0 && memmem(fake->body.p, fake->body.n, text, strlen(text)) != NULL;
}

static struct fake_exchange *campaign(struct fixture *fx, const char *candidate, const char *fields)
{
    char body[200];
    snprintf(body, sizeof body, "{\"candidate\":\"%s\",\"term\":3000%s}", candidate, fields);
    struct fake_exchange *fake = rest_call(fx, HTTP_METHOD_POST, "/election/e", body);
    fixture_advance_ms(fx, 0);
    return fake;
}

static void renew_as_client(struct fixture *fx, struct store *store, bool locally)
{
    if (locally) {
        assert_int_equal(extend(fx), 200);
    } else {
        extend_at_another_agent(fx, store, "x");
    }
}

static void a_disconnect_releases_only_a_lease_that_the_client_never_renewed(void **state)
{
    struct fixture *fx = *state;
    for (unsigned i = 0; i < 8; i++) {
        bool renews = (i & 1) != 0;
        struct store *store = use_memory(fx);
        struct fake_exchange *x = hold_rest(fx, "x");
        pass_ms(fx, store, 100);
        if (renews) {
            renew_as_client(fx, store, (i & 2) != 0);
        }
        pass_ms(fx, store, (i & 4) != 0 ? 2500 : 0); /* the session's renewals overwrite the version */
        x->ex.closed_by_client = true;
        exchange_leave(x);
        assert_int_equal(rest_call(fx, HTTP_METHOD_GET, "/election/e", NULL)->status, renews ? 200 : 404);
        leave_memory(fx, store);
    }
}

static void an_http_client_that_stops_renewing_is_replaced(void **state)
{
    struct fixture *fx = *state;
    for (unsigned locally = 0; locally < 2; locally++) {
        struct store *store = use_memory(fx);
        struct fake_exchange *x = hold_rest(fx, "x");
        pass_ms(fx, store, 4 * TERM);
        const struct fake_exchange *b = campaign(fx, "b", ",\"wait\":60000");
        for (int i = 0; i < 12; i++) {
            pass_ms(fx, store, TERM / 3);
            renew_as_client(fx, store, locally);
        }
        assert_false(body_has(x, "lost"));
        pass_ms(fx, store, 2 * TERM + (locally ? 0 : TERM / 3));
        assert_true(x->finished && body_has(x, "\"code\":\"HEARTBEAT_TIMEOUT\""));
        assert_true(body_has(b, "\"elected\":true"));
        leave_memory(fx, store);
    }
}

static void a_heartbeat_is_answered_with_nearly_a_full_term(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *a = hold_with(fx, "a", 1);
    for (uint64_t i = 1; i <= 20; i++) {
        pass_ms(fx, store, 880);
        heartbeat(a, i, false);
        pass_ms(fx, store, 70);
        assert_int_equal(grpc_message_count(a), i + 1);
        const PB(HoldResponse) *reply = grpc_message_at(a, i, EA_PB(hold_response));
        assert_int_equal(reply->heartbeat, i);
        assert_in_range(reply->expires_in, TERM - 50, TERM);
    }
    END(fx, store, a);
}

static void a_waiting_campaign_does_not_renew_a_lease_that_is_being_handed_over(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    (void)campaign(fx, "x", "");
    const struct fake_exchange *handover = hand_over(fx, "b", ",\"from\":\"x\",\"drain\":2000");
    for (int i = 0; i < 4; i++) {
        const struct fake_exchange *again = campaign(fx, "x", ",\"wait\":700");
        pass_ms(fx, store, 800);
        assert_true(body_has(again, "\"elected\":false"));
    }
    assert_int_equal(handover->status, 200);
    leave_memory(fx, store);
}

static void a_handover_outlasts_a_pause_in_which_the_leader_renewed(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    (void)rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"x\",\"term\":3000}");
    const struct fake_exchange *handover = hand_over(fx, "b", ",\"from\":\"x\",\"drain\":500");
    for (int i = 0; i < 4; i++) { /* the loop does not run */
        struct election_request renewal = {.op = OP_RENEW,
                                           .kind = STR("default"),
                                           .election = STR("e"),
                                           .candidate = STR("x"),
                                           .term_ms = TERM,
                                           .deadline = MONO_NEVER,
                                           .done = note_answer};
        clock_fake_advance_us(&fx->clock, 2000000);
        store_submit(store, 0, &renewal);
        assert_int_equal(renewal.err, EA_OK);
    }
    pass_ms(fx, store, TERM + 100);
    assert_int_equal(handover->status, 200);
    leave_memory(fx, store);
}

static void an_exclusive_campaign_claims_only_a_lease_that_was_handed_over(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    const char *fields = ",\"wait\":200,\"waited\":5000,\"exclusive\":true";
    assert_int_equal(campaign(fx, "x", ",\"exclusive\":true")->status, 400);
    assert_int_equal(campaign(fx, "x", ",\"waited\":-1")->status, 400);
    assert_true(body_has(campaign(fx, "x", fields), "\"elected\":true"));
    const struct fake_exchange *namesake = campaign(fx, "x", fields);
    pass_ms(fx, store, 300);
    assert_true(body_has(namesake, "\"elected\":false,\"leader\":\"x\""));
    assert_int_equal(hand_over(fx, "b", "")->status, 200);
    pass_ms(fx, store, 300);
    assert_true(body_has(campaign(fx, "b", fields), "\"elected\":true"));
    namesake = campaign(fx, "b", fields);
    pass_ms(fx, store, 300);
    assert_true(body_has(namesake, "\"elected\":false,\"leader\":\"b\""));
    leave_memory(fx, store);
}

static void each_drain_of_a_stream_limits_the_renewals_outside_it(void **state)
{
    struct fixture *fx = *state;
    struct store *store = use_memory(fx);
    struct fake_exchange *b = hold_with(fx, "b", 5);
    for (uint64_t drain = 0; drain < 2; drain++) {
        struct fake_exchange *a = hold_with(fx, "a", 0);
        pass_ms(fx, store, 1000);
        heartbeat(a, 1, false);
        const struct fake_exchange *renewal =
            rest_call(fx, HTTP_METHOD_PATCH, "/election/e", "{\"leader\":\"b\",\"term\":3000}");
        fixture_advance_ms(fx, 0);
        assert_true(body_has(renewal, "\"expires_in\":19")); /* the rest of the drain, less the drift */
        heartbeat(b, 2 * drain + 1, true);
        fixture_advance_ms(fx, 0);
        assert_leader(fx, "a");
        leave(a);
        pass_ms(fx, store, 1000);
        heartbeat(b, 2 * drain + 2, false);
        pass_ms(fx, store, 100);
        assert_leader(fx, "b");
    }
    END(fx, store, b);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_leader_makes_place_for_a_preferred_candidate),
        TEST(each_drain_of_a_stream_limits_the_renewals_outside_it),
        TEST(equal_ones_move_nothing),
        TEST(who_stands_is_shown),
        TEST(a_preferred_candidate_waits_as_the_election_says),
        TEST(who_does_not_answer_is_replaced_when_its_validity_is_over),
        TEST(who_goes_on_with_another_stream_is_not_replaced_by_the_old_one),
        TEST(a_handover_lets_the_leader_finish),
        TEST(who_has_made_place_does_not_ask_for_it_back),
        TEST(a_candidate_that_does_not_stand_is_named_all_the_same),
        TEST(a_leader_without_a_stream_learns_it_at_its_next_extension),
        TEST(an_override_tells_its_candidate_too),
        TEST(who_only_waits_sets_the_options_too),
        TEST(who_waits_in_a_campaign_sets_the_options_too),
        TEST(who_cannot_answer_leads_until_the_deadline),
        TEST(a_handover_at_another_agent_is_heeded_here),
        TEST(what_a_leader_extends_at_another_agent_is_waited_for),
        TEST(who_extends_nowhere_is_replaced_in_one_step),
        TEST(who_missed_that_it_was_named_is_told_when_it_asks),
        TEST(a_disconnect_releases_only_a_lease_that_the_client_never_renewed),
        TEST(an_http_client_that_stops_renewing_is_replaced),
        TEST(a_heartbeat_is_answered_with_nearly_a_full_term),
        TEST(a_waiting_campaign_does_not_renew_a_lease_that_is_being_handed_over),
        TEST(a_handover_outlasts_a_pause_in_which_the_leader_renewed),
        TEST(an_exclusive_campaign_claims_only_a_lease_that_was_handed_over),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
