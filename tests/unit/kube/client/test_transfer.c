/* Requests against the test API server: answers, errors in its words, retries, deadlines. */
#include "../rig.h"

#include <string.h>

#include "../../base/sm_table.h"
#include "kube/client/internal.h"

#define LEASES "/apis/coordination.k8s.io/v1/namespaces/default/leases"
#define LEASE                                \
    "{\"apiVersion\":\"coordination.k8s.io/" \
    "v1\",\"kind\":\"Lease\",\"metadata\":{\"name\":\"x\"},\"spec\":{}}"

static void the_table_of_states_makes_sense(void **state)
{
    assert_true(sm_table_is_sound(kube_transfer_states, KUBE_TRANSFER_STATES, KUBE_WAITING));
}

static void an_object_that_is_created_can_be_read(void **state)
{
    struct rig *rig = *state;
    struct rig_answer answer = rig_ask(rig, KUBE_POST, LEASES, LEASE);
    assert_int_equal(answer.err, EA_OK);
    assert_int_equal(answer.status, 201);
    answer = rig_ask(rig, KUBE_GET, LEASES "/x", NULL);
    assert_int_equal(answer.err, EA_OK);
    assert_non_null(strstr(answer.body, "\"resourceVersion\""));
}

static void an_error_has_the_servers_own_words(void **state)
{
    struct rig *rig = *state;
    struct rig_answer answer = rig_ask(rig, KUBE_GET, LEASES "/none", NULL);
    assert_int_equal(answer.err, EA_NOT_FOUND);
    assert_int_equal(answer.status, 404);
    assert_string_equal(answer.reason, "NotFound");
    assert_string_equal(answer.error, "get things: leases.coordination.k8s.io \"none\" not found");
    assert_false(answer.maybe_applied);
}

static void what_exists_already_is_held(void **state)
{
    struct rig *rig = *state;
    assert_int_equal(rig_ask(rig, KUBE_POST, LEASES, LEASE).err, EA_OK);
    struct rig_answer answer = rig_ask(rig, KUBE_POST, LEASES, LEASE);
    assert_int_equal(answer.err, EA_HELD);
    assert_string_equal(answer.reason, "AlreadyExists");
}

static void a_busy_server_is_asked_again(void **state)
{
    struct rig *rig = *state;
    rig_order(rig, "{'what': 'fault', 'resource': 'leases', 'status': 503, 'times': 2}");
    struct rig_answer answer = rig_ask(rig, KUBE_GET, LEASES, NULL);
    assert_int_equal(answer.err, EA_OK);
    assert_int_equal(rig_asked(rig, "list", "leases"), 3);
}

static void retry_after_is_waited_for(void **state)
{
    struct rig *rig = *state;
    rig_order(rig, "{'what': 'fault', 'resource': 'leases', 'status': 429, 'retry_after': 1, 'times': 1}");
    struct mono before = clock_mono(&rig->clock);
    assert_int_equal(rig_ask(rig, KUBE_GET, LEASES, NULL).err, EA_OK);
    assert_true(mono_sub(clock_mono(&rig->clock), before) >= 1000000);
}

static void no_time_for_another_try_ends_with_the_servers_words(void **state)
{
    struct rig *rig = *state;
    rig_order(rig, "{'what': 'fault', 'resource': 'leases', 'status': 429, 'retry_after': 30}");
    rig->deadline_ms = 5000;
    struct rig_answer answer = rig_ask(rig, KUBE_GET, LEASES, NULL);
    assert_int_equal(answer.err, EA_EXHAUSTED);
    assert_string_equal(answer.error, "get things: Too many requests, please try again later.");
}

static void a_lost_connection_is_tried_again_for_a_read(void **state)
{
    struct rig *rig = *state;
    rig_order(rig, "{'what': 'fault', 'resource': 'leases', 'close': true, 'times': 2}");
    assert_int_equal(rig_ask(rig, KUBE_GET, LEASES, NULL).err, EA_OK);
}

static void a_write_whose_answer_is_lost_may_have_been_done(void **state)
{
    struct rig *rig = *state;
    rig_order(rig, "{'what': 'fault', 'resource': 'leases', 'verb': 'create', 'lose_answer': true}");
    struct rig_answer answer = rig_ask(rig, KUBE_POST, LEASES, LEASE);
    /* curl itself may have sent it anew, over a kept connection that it took for dead. */
    assert_true(answer.err == EA_IO || answer.err == EA_HELD);
    assert_true(answer.maybe_applied);
    assert_int_equal(rig_ask(rig, KUBE_GET, LEASES "/x", NULL).err, EA_OK);
}

static void a_server_that_is_not_there_is_no_connection(void **state)
{
    struct rig *rig = *state;
    rig_reopen(rig, "current-context: c\ncontexts: [{name: c, context: {cluster: k}}]\n"
                    "clusters: [{name: k, cluster: {server: 'http://127.0.0.1:1'}}]\n");
    rig->no_retry = true;
    struct rig_answer answer = rig_ask(rig, KUBE_GET, LEASES, NULL);
    assert_int_equal(answer.err, EA_IO);
    assert_non_null(strstr(answer.error, "get things: http://127.0.0.1:1: "));
    rig_reopen(rig, NULL);
}

static void a_name_is_resolved_without_curl(void **state)
{
    struct rig *rig = *state;
    char text[512];
    (void)snprintf(text, sizeof text,
                   "current-context: c\ncontexts: [{name: c, context: {cluster: k}}]\n"
                   "clusters: [{name: k, cluster: {server: 'http://localhost:%u/'}}]\n",
                   rig->port);
    rig_reopen(rig, text);
    assert_int_equal(rig_ask(rig, KUBE_GET, LEASES, NULL).err, EA_OK);
    rig_reopen(rig, NULL);
}

static void a_name_that_does_not_exist_is_told(void **state)
{
    struct rig *rig = *state;
    rig_reopen(rig, "current-context: c\ncontexts: [{name: c, context: {cluster: k}}]\n"
                    "clusters: [{name: k, cluster: {server: 'http://no-such-host.invalid'}}]\n");
    rig->no_retry = true;
    struct rig_answer answer = rig_ask(rig, KUBE_GET, LEASES, NULL);
    assert_int_equal(answer.err, EA_IO);
    assert_non_null(strstr(answer.error, "cannot resolve host no-such-host.invalid"));
    rig_reopen(rig, NULL);
}

struct cancelled {
    struct kube_request request;
    bool done;
};

static void on_cancelled(struct kube_request *request)
{
    ((struct cancelled *)request->user)->done = true;
}

static bool has_received_a_create(void *rig)
{
    return rig_asked(rig, "create", "leases") > 0;
}

static void a_server_that_hangs_is_given_up_at_the_deadline(void **state)
{
    struct rig *rig = *state;
    struct cancelled c = {.done = false};
    rig_order(rig, "{'what': 'fault', 'resource': 'leases', 'hang': true}");
    c.request = (struct kube_request){.method = KUBE_POST,
                                      .what = "create things",
                                      .path = STR(LEASES),
                                      .body = STR(LEASE),
                                      .deadline = rig_deadline(rig),
                                      .done = on_cancelled,
                                      .user = &c};
    kube_send(rig->kube, &c.request);
    rig_until_true(rig, has_received_a_create, rig);
    assert_false(c.done);
    rig->skipped_us += rig->deadline_ms * 1000;
    rig_until(rig, &c.done);
    assert_int_equal(c.request.err, EA_TIMEOUT);
    assert_true(c.request.maybe_applied);
}

static void a_cancelled_request_is_never_answered(void **state)
{
    struct rig *rig = *state;
    struct cancelled c = {.done = false};
    rig_order(rig, "{'what': 'fault', 'verb': 'create', 'hang': true}");
    c.request = (struct kube_request){.method = KUBE_POST,
                                      .what = "create things",
                                      .path = STR(LEASES),
                                      .body = STR(LEASE),
                                      .deadline = rig_deadline(rig),
                                      .done = on_cancelled,
                                      .user = &c};
    kube_send(rig->kube, &c.request);
    kube_cancel(rig->kube, &c.request); /* before it was sent */
    kube_send(rig->kube, &c.request);
    rig_until_true(rig, has_received_a_create, rig);
    kube_cancel(rig->kube, &c.request); /* while it runs */
    kube_cancel(rig->kube, &c.request); /* again: harmless */
    /* Without the cancellation, it would now time out. */
    rig->skipped_us += 2 * rig->deadline_ms * INT64_C(1000);
    assert_int_equal(rig_ask(rig, KUBE_GET, LEASES, NULL).err, EA_OK);
    assert_false(c.done);
}

static void an_answer_that_is_too_large_is_refused(void **state)
{
    struct rig *rig = *state;
    struct cancelled c = {.done = false};
    c.request = (struct kube_request){.method = KUBE_GET,
                                      .what = "get things",
                                      .path = STR(LEASES),
                                      .response_bytes_max = 10,
                                      .deadline = rig_deadline(rig),
                                      .done = on_cancelled,
                                      .user = &c};
    kube_send(rig->kube, &c.request);
    rig_until(rig, &c.done);
    assert_int_equal(c.request.err, EA_TOO_LARGE);
    assert_string_equal(c.request.error.text, "get things: the response has more than 10 bytes");
}

static void a_write_resent_on_another_idle_connection_may_have_been_applied(void **state)
{
    struct rig *rig = *state;
    struct cancelled reads[2] = {{.done = false}, {.done = false}};
    rig_order(rig,
              "{'what': 'fault', 'resource': 'leases', 'verb': 'create', 'lose_answer': true, 'times': 1}");
    for (size_t i = 0; i < 2; i++) { /* concurrent reads leave two idle connections */
        reads[i].request = (struct kube_request){.method = KUBE_GET,
                                                 .what = "get things",
                                                 .path = STR(LEASES),
                                                 .deadline = MONO_NEVER,
                                                 .done = on_cancelled,
                                                 .user = &reads[i]};
        kube_send(rig->kube, &reads[i].request);
    }
    rig_until(rig, &reads[0].done);
    rig_until(rig, &reads[1].done);
    struct rig_answer answer = rig_ask(rig, KUBE_POST, LEASES, LEASE);
    assert_int_equal(answer.err, EA_HELD);
    assert_true(answer.maybe_applied);
    assert_false(rig_ask(rig, KUBE_POST, LEASES, LEASE).maybe_applied);
}

struct stalled_read {
    struct kube_request request;
    struct rig *rig;
    struct mono received_at;
    struct mono completed_at;
    bool done;
};

static bool stall_while_reading(struct kube_request *request, struct str bytes)
{
    struct stalled_read *read = request->user;
    read->rig->skipped_us += 100000;
    read->received_at = clock_mono(&read->rig->clock);
    return true;
}

static void note_completion(struct kube_request *request)
{
    struct stalled_read *read = request->user;
    read->completed_at = loop_now(read->rig->loop);
    read->done = true;
}

static void a_response_is_not_dated_before_its_arrival(void **state)
{
    struct stalled_read read = {.rig = *state};
    read.request = (struct kube_request){.method = KUBE_GET,
                                         .what = "list things",
                                         .path = STR(LEASES),
                                         .deadline = rig_deadline(read.rig),
                                         .on_body = stall_while_reading,
                                         .done = note_completion,
                                         .user = &read};
    kube_send(read.rig->kube, &read.request);
    rig_until(read.rig, &read.done);
    assert_int_equal(read.request.err, EA_OK);
    assert_true(read.received_at.us != 0 && read.received_at.us <= read.completed_at.us);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_table_of_states_makes_sense),
        RIG_SHARED_TEST(an_object_that_is_created_can_be_read),
        RIG_SHARED_TEST(an_error_has_the_servers_own_words),
        RIG_SHARED_TEST(what_exists_already_is_held),
        RIG_SHARED_TEST(a_busy_server_is_asked_again),
        RIG_SHARED_TEST(retry_after_is_waited_for),
        RIG_SHARED_TEST(no_time_for_another_try_ends_with_the_servers_words),
        RIG_SHARED_TEST(a_lost_connection_is_tried_again_for_a_read),
        RIG_SHARED_TEST(a_write_whose_answer_is_lost_may_have_been_done),
        RIG_SHARED_TEST(a_write_resent_on_another_idle_connection_may_have_been_applied),
        RIG_SHARED_TEST(a_server_that_hangs_is_given_up_at_the_deadline),
        RIG_SHARED_TEST(a_server_that_is_not_there_is_no_connection),
        RIG_SHARED_TEST(a_response_is_not_dated_before_its_arrival),
        RIG_SHARED_TEST(a_name_is_resolved_without_curl),
        RIG_SHARED_TEST(a_name_that_does_not_exist_is_told),
        RIG_SHARED_TEST(a_cancelled_request_is_never_answered),
        RIG_SHARED_TEST(an_answer_that_is_too_large_is_refused),
    };
    return cmocka_run_group_tests(tests, rig_set_up, rig_tear_down);
}
