/*
 * Commands with --store, on a store that follows the script. A response is a list of words. A single letter is the
 * leader, whose fencing token is 1 for a, 2 for b and so on. "late" moves the clock by an hour.
 */
#include "script.h"

#include <string.h>

#include "client/settings.h"
#include "core/peer_message.h"
#include "store/driver.h"

static int64_t skipped_us;
static struct str opened; /* The response to the last "open". */

extern const struct clock real_clock __asm__("__real_clock_system");

static struct mono skipping_mono(void *arg)
{
    return mono_add_us(clock_mono(&real_clock), skipped_us);
}

static struct wall real_wall(void *arg)
{
    return clock_wall(&real_clock);
}

static bool has(struct str response, const char *word)
{
    return strstr(response.p, word) != NULL;
}

static void submit(struct store *store, unsigned worker, struct election_request *request)
{
    struct str response = script_respond(election_op_name(request->op));
    bool is_unexpected = has(response, "unexpected");
    election_request_clear(request,
                           has(response, "vacant")  ? EA_NOT_FOUND
                           : has(response, "fails") ? EA_UNAVAILABLE
                                                    : EA_OK,
                           STR(""));
    if (strcspn(response.p, " ") == 1) {
        request->lease = (struct election_lease){.leader = str_from(response.p, 1),
                                                 .token = (uint64_t)response.p[0] - 'a' + 1};
    }
    request->elected = has(response, "elected");
    request->renewed = has(response, "again");
    request->blocked = has(response, "hold-off") ? BLOCK_HOLD_OFF : BLOCK_NONE;
    skipped_us += has(response, "late") || is_unexpected ? INT64_C(3600000000) : 0;
    request->done(request);
}

static void publish(struct store *store, unsigned worker, struct str kind, struct str election,
                    struct str text)
{
    struct peer_message message;
    assert_true(peer_message_parse(text, &message));
    (void)script_respond(message.type == PEER_STEP_DOWN   ? "step down"
                         : message.type == PEER_TAKE_OVER ? "take over"
                                                          : "done");
}

/* A listing reports the state with version 2, between the outdated states of two other nodes. */
static void sync_state(struct store *store, struct standby_state_request *request)
{
    struct str response = script_respond(request->write ? "write state" : "read state");
    request->err = has(response, "fails") ? EA_UNAVAILABLE : EA_OK;
    for (uint64_t node = 0; request->row != NULL && node < 3; node++) {
        bool is_standby = has(response, "standby") == (node == 1);
        request->row(request->user, STR("n"), str_of(is_standby ? "standby" : "active"), 1 + node % 2);
    }
    request->done(request);
}

static void status(struct store *store, struct store_status *out)
{
    bool is_rejected = has(opened, "rejected");
    bool is_down = has(opened, "down");
    *out = (struct store_status){is_rejected || is_down ? STORE_DOWN : STORE_UP, .permanent = is_rejected,
                                 .id = "1"};
    if (has(opened, "empty")) {
        memcpy(out->reason, "no tables", sizeof "no tables");
    }
    skipped_us += is_down ? INT64_C(3600000000) : 0;
}

static void metrics(struct store *store, const struct store_metrics *out)
{
    out->server_ids[1] = has(opened, "server") ? 5 : 0;
}

static void close_store(struct store *store) {}

/* The linker substitutes the next four definitions. */
const struct clock skipping_clock __asm__("__wrap_clock_system") = {skipping_mono, real_wall};

typeof(drivers_open) open_store __asm__("__wrap_drivers_open");
enum err open_store(struct store **out, const struct election_settings *settings,
                    struct store_options options, struct error *error)
{
    static const struct store_ops ops = {.close = close_store,
                                         .submit = submit,
                                         .status = status,
                                         .metrics = metrics,
                                         .standby_state = sync_state,
                                         .peers.publish = publish};
    static struct store store = {&ops};
    opened = script_respond(options.read_only ? "open reader" : "open writer");
    *out = &store;
    return EA_OK;
}

typeof(postgres_examine) find_nothing __asm__("__wrap_postgres_examine");
enum err find_nothing(const struct postgres_options *options, postgres_finding *report,
                      standby_state_row *on_standby_state, void *user, struct error *error)
{
    return EA_OK;
}

typeof(postgres_has_other_store) has_other_store __asm__("__wrap_postgres_has_other_store");
bool has_other_store(struct store *store)
{
    return has(opened, "other");
}

#define STORE           " --store redis://@"
#define OPEN            "open -> "
#define DRAIN           "elect handover e b 10s --drain 10m" STORE
#define BEGIN(response) OPEN, "info -> a", ("info -> " response)
#define STEP_DOWN       "step down -> "
#define TAKE_OVER       "take over -> "
#define DONE            "done -> "

static void an_invalid_request_does_not_reach_the_store(void **state)
{
    static const struct script_row rows[] = {
        {"elect handover e b 99ms" STORE, {OPEN, "info -> a"}, 2, "*must be between*"},
        {"elect handover e b 100ms --drain 0" STORE,
         {OPEN, "info -> a", "handover -> b", TAKE_OVER},
         0,
         "b leads now*"},
        {"elect handover e b 1h --drain 0" STORE,
         {OPEN, "info -> a", "handover -> fails"},
         3,
         "*store unavailable\n"},
        {"elect handover e b 3600001" STORE, {OPEN, "info -> a"}, 2, "*must be between*"},
        {"elect handover e \t 1s --from a" STORE, {OPEN, "info -> a"}, 2, "electctl: leader*"},
        {"elect resign e a --token 9007199254740992" STORE, {OPEN}, 2, "*must be below*"},
        {"elect leader e" STORE, {OPEN "rejected"}, 2, "*store unavailable*"},
        {"run e --candidate a/done" STORE " -- true", {0}, 2, "*is reserved*"},
        {"run e --once-per 1500ms" STORE " -- true", {0}, 2, "*multiple of 1s\n"},
        {"run e --grace 1m" STORE " -- true", {0}, 2, "*--grace requires*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_drain_succeeds_only_if_the_successor_leads(void **state)
{
    static const struct script_row rows[] = {
        {DRAIN, {BEGIN("fails")}, 3, "*store unavailable\n"},
        {DRAIN, {BEGIN("fails hold-off")}, 3, "*in its hold-off*"},
        {DRAIN " --from c", {BEGIN("a")}, 1, "*does not match*"},
        {DRAIN " --token 3", {BEGIN("a")}, 1, "*does not match*"},
        {DRAIN " --from a", {BEGIN("a"), STEP_DOWN, "get -> c", DONE}, 1, "*elected first\n"},
        {DRAIN " --token 1", {BEGIN("a"), STEP_DOWN, "get -> c", DONE}, 1, "*elected first\n"},
        {DRAIN " --token 1",
         {BEGIN("a"), STEP_DOWN, "get -> fails", "get -> b", DONE, "info -> b"},
         0,
         "b leads now*"},
        {DRAIN,
         {BEGIN("vacant"), "get -> vacant", "campaign -> c", STEP_DOWN, "get -> b", DONE, "info -> b"},
         0,
         "b leads now*"},
        {DRAIN,
         {BEGIN("vacant"), "get -> vacant", "campaign -> b elected", TAKE_OVER, DONE, "info -> b"},
         0,
         "b leads now*"},
        {DRAIN,
         {BEGIN("vacant"), "get -> vacant", "campaign -> b elected again", DONE, "info -> b"},
         0,
         "b leads now*"},
        {DRAIN,
         {BEGIN("a"), STEP_DOWN, "get -> a late", STEP_DOWN, "get -> a", DONE},
         1,
         "*did not step down\n"},
        {DRAIN,
         {BEGIN("vacant"), "get -> vacant late", "campaign -> fails", DONE},
         3,
         "*store unavailable\n"},
        {DRAIN, {BEGIN("vacant"), "get -> vacant late", "campaign -> c", DONE}, 1, "*handover timed out*"},
        {DRAIN,
         {BEGIN("vacant"), "get -> vacant late", "campaign -> hold-off", DONE},
         1,
         "*handover timed out*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void the_newest_standby_state_counts(void **state)
{
    static const struct script_row rows[] = {
        {"control status --name n" STORE, {OPEN, "read state -> standby"}, 0, "state standby\n*"},
        {"control status --name n" STORE, {OPEN, "read state -> active"}, 0, "state active\n*store ID 1\n"},
        {"control status" STORE,
         {OPEN, "read state -> standby"},
         0,
         "state active\n*agents named 'n' are in standby*"},
        {"control status" STORE, {OPEN, "read state -> fails"}, 3, "electctl: store unavailable*"},
        {"control set-status active" STORE, {OPEN, "read state -> fails"}, 3, "electctl: store unavailable*"},
        {"control set-status active" STORE,
         {OPEN, "read state -> ", "write state -> fails"},
         3,
         "electctl: store unavailable*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define DOCTOR     "doctor --host @ --store postgres://@/app"
#define SERVER(id) "election_agent_store_server_info{server_id='000000000000000" id "'} 1\n"
#define AGENT(id, servers)                                                             \
    "GET /readyz -> 200 {}", "GET /metrics -> 200 election_agent_standby 1\n" servers, \
        "GET /status -> 200 {'store_id':'" id "'}"

static void doctor_compares_the_store_with_that_of_the_agent(void **state)
{
    static const struct script_row rows[] = {
        {DOCTOR, {AGENT("1", SERVER("4") SERVER("5")), OPEN "server"}, 0, "*ready*"},
        {DOCTOR, {AGENT("1", SERVER("4")), OPEN "server"}, 1, "*split brain: this agent uses another copy*"},
        {DOCTOR, {AGENT("1", SERVER("4")), OPEN}, 0, "*ready*"},
        {DOCTOR, {AGENT("1", ""), OPEN "server"}, 0, "*ready*"},
        {DOCTOR, {AGENT("2", ""), OPEN}, 1, "*split brain: this agent uses store ID 2*"},
        {DOCTOR, {AGENT("2", SERVER("4")), OPEN "server rejected"}, 0, "*ready*"},
        {DOCTOR, {AGENT("", "")}, 0, "*ready*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define SET_OPTIONS      "elect options e --lock-delay 1s --store postgres://@/app"
#define RESIGN           "elect resign e a --store postgres://@/app"
#define READER(response) ("open reader -> " response)
#define WRITER           "open writer -> rejected" /* ends the command */

static void postgres_is_opened_for_writing_only_if_it_is_the_intended_store(void **state)
{
    static const struct script_row rows[] = {
        {RESIGN, {READER(""), WRITER}, 2, "*store unavailable*"},
        {RESIGN, {READER("empty")}, 1, "*no tables*"},
        {RESIGN, {READER("rejected")}, 2, "*store unavailable*"},
        {SET_OPTIONS, {READER("down")}, 3, "*store unavailable*"},
        {SET_OPTIONS, {READER("rejected"), WRITER}, 2, "*store unavailable*"},
        {SET_OPTIONS, {READER("empty"), WRITER}, 2, "*no tables*"},
        {SET_OPTIONS, {READER("empty other")}, 1, "*no tables*"},
        {SET_OPTIONS " --key-prefix a", {READER("empty other"), WRITER}, 2, "*no tables*"},
        {SET_OPTIONS " --redis-prefix a", {READER("empty other"), WRITER}, 2, "*no tables*"},
        {SET_OPTIONS " --key-prefix a --redis-prefix a", {READER(""), WRITER}, 2, "*store unavailable*"},
        {SET_OPTIONS " --key-prefix a --redis-prefix b", {0}, 2, "*conflicts with --redis-prefix*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_invalid_request_does_not_reach_the_store),
        cmocka_unit_test(a_drain_succeeds_only_if_the_successor_leads),
        cmocka_unit_test(the_newest_standby_state_counts),
        cmocka_unit_test(doctor_compares_the_store_with_that_of_the_agent),
        cmocka_unit_test(postgres_is_opened_for_writing_only_if_it_is_the_intended_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
