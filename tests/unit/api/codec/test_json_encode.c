/* Messages as JSON: golden texts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "api/codec/json_encode.h"
#include "api/codec/pb.h"

static struct arena arena;

static int setup(void **state)
{
    arena_init(&arena, NULL, 0);
    return 0;
}

static int teardown(void **state)
{
    arena_reset(&arena);
    return 0;
}

static void assert_json(const ProtobufCMessage *message, const char *value, const char *expected)
{
    struct json_writer json;
    json_writer_init(&json, &arena, NULL, 0);
    json_encode_value(&json, message, value);
    assert_string_equal(arena_str(&arena, json_writer_str(&json)).p, expected);
}

static void pods_have_every_field_even_where_nothing_is_known(void **state)
{
    PB(Pods) pods = GRPC__ELECTION_AGENT__V1__PODS__INIT;
    PB(Pod) bare = GRPC__ELECTION_AGENT__V1__POD__INIT;
    PB(Pod) full = GRPC__ELECTION_AGENT__V1__POD__INIT;
    PB(PodStatus) status = GRPC__ELECTION_AGENT__V1__POD_STATUS__INIT;
    PB(ReplicaSet) set = GRPC__ELECTION_AGENT__V1__REPLICA_SET__INIT;
    PB(Pod) * items[] = {&bare, &full};
    assert_json(&pods.base, "value", "{\"items\":[]}");
    pods.n_items = 2;
    pods.items = items;
    full.name = (char *)"p";
    full.ip = (char *)"::1";
    full.status = &status;
    full.replicaset = &set;
    status.podready = true;
    status.phase = (char *)"Running";
    set.revision = 3;
    set.maxreplicas = -1;
    assert_json(
        &pods.base, "value",
        "{\"items\":[{\"name\":\"\",\"deployment\":\"\",\"ip\":\"\",\"status\":{\"phase\":\"\",\"reason\":"
        "\"\","
        "\"terminating\":false,\"podScheduled\":false,\"podInitialized\":false,\"podReady\":false,"
        "\"containersReady\":false},\"replicaSet\":{\"name\":\"\",\"revision\":0,\"availableReplicas\":0,"
        "\"fullyLabeledReplicas\":0,\"readyReplicas\":0,\"replicas\":0,\"desiredReplicas\":0,\"maxReplicas\":"
        "0}},"
        "{\"name\":\"p\",\"deployment\":\"\",\"ip\":\"::1\",\"status\":{\"phase\":\"Running\",\"reason\":"
        "\"\","
        "\"terminating\":false,\"podScheduled\":false,\"podInitialized\":false,\"podReady\":true,"
        "\"containersReady\":false},\"replicaSet\":{\"name\":\"\",\"revision\":3,\"availableReplicas\":0,"
        "\"fullyLabeledReplicas\":0,\"readyReplicas\":0,\"replicas\":0,\"desiredReplicas\":0,\"maxReplicas\":"
        "-1}}]}");
}

static void a_shared_field_is_called_what_the_answer_means_or_left_out(void **state)
{
    PB(BoolValue) value = GRPC__ELECTION_AGENT__V1__BOOL_VALUE__INIT;
    value.value = true;
    value.token = 5;
    value.expires_in = -6;
    assert_json(&value.base, NULL, "{\"token\":\"5\",\"expires_in\":-6}");
    assert_json(&value.base, "value", "{\"value\":true,\"token\":\"5\",\"expires_in\":-6}");
    PB(StringValue) leader = GRPC__ELECTION_AGENT__V1__STRING_VALUE__INIT;
    leader.value = (char *)"a";
    struct json_writer json;
    json_writer_init(&json, &arena, NULL, 0);
    json_encode_value(&json, &leader.base, "leader");
    assert_true(str_starts(json_writer_str(&json), STR("{\"leader\":\"a\",")));
}

static void a_message_may_be_a_member_and_have_lists_of_messages(void **state)
{
    PB(ElectionEvent) event = GRPC__ELECTION_AGENT__V1__ELECTION_EVENT__INIT;
    PB(ElectionEvent) * events[] = {&event, &event};
    PB(ElectionInfo) info = GRPC__ELECTION_AGENT__V1__ELECTION_INFO__INIT;
    event.leader = (char *)"\"a\"";
    event.token = UINT64_MAX;
    info.n_events = 2;
    info.events = events;
    struct json_writer json;
    json_writer_init(&json, &arena, NULL, 0);
    json_writer_object(&json, NULL);
    json_encode(&json, "info", &info.base);
    json_writer_end(&json);
#define EVENT                                                                                \
    "{\"at\":\"\",\"action\":\"\",\"kind\":\"\",\"election\":\"\",\"leader\":\"\\\"a\\\"\"," \
    "\"previous\":\"\",\"token\":\"18446744073709551615\",\"id\":\"\"}"
    assert_string_equal(arena_str(&arena, json_writer_str(&json)).p,
                        "{\"info\":{\"kind\":\"\",\"election\":\"\",\"leader\":\"\",\"token\":\"0\","
                        "\"expires_in\":0,\"term\":0,\"elected_at\":\"\",\"renewed_at\":\"\","
                        "\"candidates\":[],\"events\":[" EVENT "," EVENT "],"
                        "\"fail_back_delay\":0,\"min_tenure\":0,\"lock_delay\":0}}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pods_have_every_field_even_where_nothing_is_known, setup, teardown),
        cmocka_unit_test_setup_teardown(a_shared_field_is_called_what_the_answer_means_or_left_out, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_message_may_be_a_member_and_have_lists_of_messages, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
