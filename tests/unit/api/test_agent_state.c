/* Every method, over HTTP and gRPC, in standby, during a shutdown and with an unavailable store. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/codec/json_decode.h"
#include "api/codec/protobuf.h"
#include "api/methods.h"
#include "base/mem.h"
#include "holders.h"
#include "model_store.h"

enum agent_state { ACTIVE, STANDBY, SHUTDOWN, OUTAGE, AGENT_STATES };

static struct {
    struct store *store;
    struct store_ops ops;
    bool is_down;
    unsigned grants; /* Requests that can grant or renew a lease. */
    uint64_t token;  /* Of the last lease that the store reported. */
} world;

static void submit(struct store *store, unsigned worker, struct election_request *request)
{
    world.grants += request->op == OP_CAMPAIGN || request->op == OP_RENEW || request->op == OP_HANDOVER;
    if (world.is_down) {
        election_request_clear(request, EA_UNAVAILABLE, STR("down"));
        request->done(request);
    } else {
        model_store_ops.submit(store, worker, request);
    }
}

static void status(struct store *store, struct store_status *out)
{
    *out = (struct store_status){.state = world.is_down ? STORE_DOWN : STORE_UP};
}

static int setup(void **state)
{
    (void)fixture_setup(state);
    world.is_down = false;
    world.store = use_memory(*state);
    world.ops = *world.store->ops;
    world.ops.submit = submit;
    world.ops.status = status;
    world.store->ops = &world.ops;
    return 0;
}

static void pass_ms(struct fixture *fx, int64_t ms)
{
    for (; ms > 0; ms -= 10) {
        fixture_advance_ms(fx, 10);
        model_store_sweep(world.store);
    }
}

static int teardown(void **state)
{
    struct fixture *fx = *state;
    for (struct fake_exchange *at = fx->exchanges; at != NULL; at = at->next) {
        if (!at->finished && !at->ex.gone) {
            exchange_leave(at);
        }
    }
    pass_ms(fx, 1000);
    leave_memory(fx, world.store);
    return fixture_teardown(state);
}

static void enter(struct fixture *fx, enum agent_state state)
{
    if (state == SHUTDOWN) {
        api_set_draining(fx->api);
    } else if (state == OUTAGE) {
        world.is_down = true;
        api_readiness_changed(fx->api);
    } else {
        (void)rest_call(fx, HTTP_METHOD_PUT, "/status",
                        state == STANDBY ? "{\"state\":\"standby\"}" : "{\"state\":\"active\"}");
    }
    pass_ms(fx, 20);
    world.grants = 0;
}

/* Returns what follows `text` in the response, or NULL. */
static const char *after(struct fake_exchange *fake, const char *text)
{
    const char *found = strstr(arena_str(&fake->ex.arena, buf_str(&fake->body)).p, text);
    return found != NULL ? found + strlen(text) : NULL;
}

/* Sends a request directly to the store, as another agent would. */
static void on_elsewhere(struct election_request *request)
{
    assert_int_equal(request->err, EA_OK);
    world.token = request->lease.token;
}

static void elsewhere(struct fixture *fx, enum election_op op, const char *candidate, int32_t term_ms)
{
    struct arena arena;
    arena_init(&arena, NULL, 0);
    struct election_request request = {.op = op,
                                       .kind = STR("default"),
                                       .election = STR("e"),
                                       .candidate = str_of(candidate),
                                       .term_ms = term_ms,
                                       .start = loop_now(fx->loop),
                                       .deadline = MONO_NEVER,
                                       .arena = &arena,
                                       .done = on_elsewhere};
    model_store_ops.submit(world.store, 0, &request);
    arena_fini(&arena);
    pass_ms(fx, 10);
}

/* --- New calls --- */

/*
 * "a" leads the election "e", and the election "v" is vacant. `fields` is a query, and a final `token=` gets
 * the fencing token. A result is the error code over HTTP, a slash, and the gRPC status. "open" means that
 * the call has not ended.
 */
#define OK          "OK/0"
#define OPEN        "open/open"
#define LEAVING     "LEAVING/14"
#define UNAVAILABLE "UNAVAILABLE/9"
#define NOT_ENABLED "NOT_ENABLED/12"
static const struct row {
    enum method_id method;
    const char *path;
    const char *fields;
    const char *results[AGENT_STATES];
} rows[] = {
    /* clang-format off */
    {METHOD_CAMPAIGN, "/election/v", "election=v&candidate=b&term=9000", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_CAMPAIGN, "/election/e", "election=e&candidate=a&term=9000", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_CAMPAIGN, "/election/e", "election=e&candidate=b&term=9000&wait=9000", {OPEN, OK, LEAVING, UNAVAILABLE}},
    {METHOD_EXTEND, "/election/e", "election=e&leader=a&term=9000", {OK, "STANDBY/0", OK, UNAVAILABLE}},
    {METHOD_RESIGN, "/election/e", "election=e&leader=a", {OK, "STANDBY/0", OK, UNAVAILABLE}},
    {METHOD_HANDOVER, "/election/e", "election=e&leader=b&term=9000", {OK, "STANDBY/0", OK, UNAVAILABLE}},
    {METHOD_HANDOVER, "/election/v", "election=v&leader=b&term=9000&drain=1000", {OK, "STANDBY/0", LEAVING, UNAVAILABLE}},
    {METHOD_HOLD, "/election/default/v/hold", "election=v&candidate=b&term=9000", {OPEN, "open/14", LEAVING, UNAVAILABLE}},
    {METHOD_HOLD, "/election/default/e/hold", "election=e&candidate=b&term=9000", {OPEN, "open/14", LEAVING, UNAVAILABLE}},
    /* A stream that resumes keeps trying until its term has passed. */
    {METHOD_HOLD, "/election/default/e/hold", "election=e&candidate=a&term=1000&token=", {OPEN, "STANDBY/14", LEAVING, UNAVAILABLE}},
    {METHOD_HOLD, "/election/default/v/hold", "election=v&candidate=a&term=9000&fast_release=true&token=", {OPEN, "open/14", LEAVING, UNAVAILABLE}},
    {METHOD_ASSIGN, "/groups/default/g", "group=g&member=a&shards=2&term=9000", {OK, "STANDBY/9", LEAVING, UNAVAILABLE}},
    {METHOD_ASSIGN, "/groups/default/g", "group=g&member=a&shards=2&term=9000&slot=g.member-0&token=", {OK, "STANDBY/9", LEAVING, UNAVAILABLE}},
    {METHOD_SET_CHECKPOINT, "/elections/default/e/checkpoint", "election=e&leader=a&value=x", {OK, "STANDBY/9", OK, UNAVAILABLE}},
    {METHOD_GET_CHECKPOINT, "/elections/default/e/checkpoint", "election=e", {"NOT_FOUND/5", "NOT_FOUND/5", "NOT_FOUND/5", UNAVAILABLE}},
    {METHOD_SET_OPTIONS, "/elections/default/e/options", "election=e&min_tenure=1", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_BEAT, "/elections/default/e/candidates", "election=e&candidate=b&live=1000", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_BEAT, "/elections/default/e/candidates", "election=e&candidate=b&live=1000&absent=true", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_GET_LEADER, "/election/e", "election=e", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_GET_ELECTION, "/elections/default/e", "election=e", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_LIST_LEADERS, "/elections/default", "kind=default", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_DELETE_CHECKPOINT, "/elections/default/e/checkpoint", "election=e", {"NOT_FOUND/5", "STANDBY/9", "NOT_FOUND/5", UNAVAILABLE}},
    {METHOD_LIST_CHECKPOINTS, "/checkpoints", "page_size=1", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_LIST_JOBS, "/jobs", "page_size=1", {OK, OK, OK, UNAVAILABLE}},
    {METHOD_LIST_TOKENS, "/fencing-tokens", "page_size=1", {NOT_ENABLED, NOT_ENABLED, NOT_ENABLED, NOT_ENABLED}},
    {METHOD_OBSERVE, "/elections/default/events", "kind=default", {OPEN, OPEN, LEAVING, UNAVAILABLE}},
    /* These do not depend on the election store. */
    {METHOD_GET_PODS, "/kube/n/d/pods", "namespace=n&deployment=d", {NOT_ENABLED, NOT_ENABLED, NOT_ENABLED, NOT_ENABLED}},
    {METHOD_GET_STATUS, "/status", "", {OK, OK, OK, OK}},
    {METHOD_SET_STATUS, "/status", "state=active", {OK, OK, OK, OK}},
    /* clang-format on */
};

static struct fake_exchange *call(struct fixture *fx, const struct row *row, bool is_grpc)
{
    const struct api_method *method = &api_methods[row->method];
    struct arena arena;
    uint64_t assigned = 0;
    arena_init(&arena, NULL, 0);
    struct str query = str_of(row->fields);
    if (query.n > 0 && query.p[query.n - 1] == '=') {
        query = arena_format(&arena, "%s%" PRIu64, row->fields, world.token);
    }
    ProtobufCMessage *request = protobuf_new(method->request, &arena);
    assert_int_equal(json_decode_query(request, query, &assigned, &arena, NULL), EA_OK);
    static char grpc_path[100]; /* The exchange points to it. */
    snprintf(grpc_path, sizeof grpc_path, "/%.*s/%.*s", STR_ARG(method->service), STR_ARG(method->name));
    struct fake_exchange *fake;
    if (!is_grpc) {
        fake =
            rest_call(fx, method->verb, arena_format(&arena, "%s?%.*s", row->path, STR_ARG(query)).p, NULL);
    } else if (row->method == METHOD_HOLD) {
        fake = grpc_open(fx, grpc_path);
        grpc_push(fake, request);
    } else {
        fake = grpc_unary(fx, grpc_path, request, NULL);
    }
    arena_fini(&arena);
    return fake;
}

static struct str result_of(struct fake_exchange *fake, bool is_grpc)
{
    if (!fake->finished) {
        return STR("open");
    }
    if (is_grpc) {
        const char *code = trailer_of(fake, "grpc-status");
        return str_of(code[0] != '\0' ? code : field_of(fake, "grpc-status"));
    }
    const char *code = after(fake, "\"code\":\"");
    return code != NULL ? str_from(code, strcspn(code, "\"")) : STR("OK");
}

/* Appends the result to `out`. */
static void run_row(const struct row *row, enum agent_state agent_state, bool is_grpc, struct buf *out)
{
    void *state;
    (void)setup(&state);
    struct fixture *fx = state;
    elsewhere(fx, OP_CAMPAIGN, "a", 60000);
    enter(fx, agent_state);
    struct fake_exchange *fake = call(fx, row, is_grpc);
    for (int i = 1; i <= 12 && !fake->finished; i++) {
        pass_ms(fx, 500);
        if (row->method == METHOD_HOLD && is_grpc && !fake->finished) {
            heartbeat(fake, (uint64_t)i, false);
        }
    }
    buf_add_str(out, result_of(fake, is_grpc));
    if (agent_state == STANDBY && world.grants > 0) {
        buf_add_str(out, STR(" after a grant or renewal"));
    }
    (void)teardown(&state);
}

static void every_method_obeys_the_agents_state(void **state)
{
    static const char *const names[] = {"active", "standby", "shutdown", "outage"};
    bool has_row[METHOD_COUNT] = {[METHOD_HEALTH_CHECK] = true}; /* See service/test_health.c. */
    unsigned failures = 0;
    for (const struct row *row = rows; row < rows + ARRAY_LENGTH(rows); row++) {
        has_row[row->method] = true;
        for (enum agent_state i = 0; i < AGENT_STATES; i++) {
            struct buf result = BUF_EMPTY;
            run_row(row, i, false, &result);
            buf_add_str(&result, STR("/"));
            run_row(row, i, true, &result);
            if (!str_eq(buf_str(&result), str_of(row->results[i]))) {
                print_error("%s?%s, %s: expected %s, got %.*s\n", row->path, row->fields, names[i],
                            row->results[i], STR_ARG(buf_str(&result)));
                failures++;
            }
            buf_fini(&result);
        }
    }
    assert_int_equal(failures, 0);
    for (size_t i = 0; i < METHOD_COUNT; i++) {
        assert_true(has_row[i]);
    }
}

/* --- Calls that are in progress when the agent enters standby --- */

static void a_hold_leader_is_not_renewed(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = hold_rest(fx, "a");
    pass_ms(fx, 10);
    enter(fx, STANDBY);
    /* An outdated event makes the session check its lease. */
    api_event(fx->api, &(struct election_event){.action = ACTION_EXPIRED,
                                                .kind = STR("default"),
                                                .election = STR("e"),
                                                .token = strtoull(after(a, "\"token\":\""), NULL, 10)});
    pass_ms(fx, TERM - 200);
    assert_null(after(a, "event: lost"));
    pass_ms(fx, 200);
    assert_non_null(after(a, "RENEWAL_FAILED"));
    assert_int_equal(world.grants, 0);
}

static void a_hold_leader_learns_immediately_that_its_lease_has_ended(void **state)
{
    static const struct {
        enum election_op op;
        const char *candidate;
        const char *code;
    } endings[] = {{OP_RESIGN, "a", "LEASE_ENDED"}, {OP_HANDOVER, "b", "REPLACED"}};
    struct fixture *fx = *state;
    for (size_t i = 0; i < ARRAY_LENGTH(endings); i++) {
        enter(fx, ACTIVE);
        struct fake_exchange *a = hold_rest(fx, "a");
        pass_ms(fx, 10);
        enter(fx, STANDBY);
        elsewhere(fx, endings[i].op, endings[i].candidate, TERM);
        assert_non_null(after(a, endings[i].code));
        assert_int_equal(world.grants, 0);
        exchange_leave(a);
    }
}

static void waiting_clients_leave_unless_they_cannot_fail_over(void **state)
{
    struct fixture *fx = *state;
    elsewhere(fx, OP_CAMPAIGN, "a", 60000);
    PB(HoldRequest) first = opening("grpc");
    struct fake_exchange *curl = hold_rest(fx, "curl");
    struct fake_exchange *grpc = hold_grpc(fx, &first);
    struct fake_exchange *campaign =
        rest_call(fx, HTTP_METHOD_POST, "/election/e", "{\"candidate\":\"b\",\"term\":3000,\"wait\":60000}");
    enter(fx, STANDBY);
    assert_non_null(after(campaign, "\"blocked\":\"standby\""));
    assert_false(grpc->finished);
    heartbeat(grpc, 1, false);
    assert_string_equal(trailer_of(grpc, "grpc-status"), "14");
    assert_non_null(strstr(trailer_of(grpc, "grpc-message"), "agent in standby"));

    elsewhere(fx, OP_RESIGN, "a", TERM);
    assert_non_null(after(curl, "\"action\":\"standing\",\"leader\":\"\""));
    assert_int_equal(world.grants, 0);
    enter(fx, ACTIVE);
    pass_ms(fx, 1000);
    assert_non_null(after(curl, "event: elected"));
}

static void a_renewal_is_not_retried(void **state)
{
    struct fixture *fx = *state;
    elsewhere(fx, OP_CAMPAIGN, "a", 60000);
    world.is_down = true;
    struct fake_exchange *renewal =
        rest_call(fx, HTTP_METHOD_PATCH, "/election/e",
                  "{\"leader\":\"a\",\"term\":9000,\"retries\":1,\"retry_interval\":1000}");
    world.is_down = false;
    enter(fx, STANDBY);
    pass_ms(fx, 1000);
    assert_true(str_eq(result_of(renewal, false), STR("STANDBY")));
    assert_int_equal(world.grants, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_method_obeys_the_agents_state),
        TEST(a_hold_leader_is_not_renewed),
        TEST(a_hold_leader_learns_immediately_that_its_lease_has_ended),
        TEST(waiting_clients_leave_unless_they_cannot_fail_over),
        TEST(a_renewal_is_not_retried),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
