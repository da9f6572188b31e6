/* The checks of agents. The tests of each store cover `doctor --store`. */
#include "script.h"

#define READY(metrics)  "GET /readyz -> 200 {}", "GET /metrics -> " metrics, "GET /status -> 200 {}"
#define EVENTS          "GET */electctl-doctor/events -> "
#define GRANT(token)    "POST -> 200 {'token':'" token "'}"
#define RESIGN          "DELETE -> 200 {}"
#define ELECTION        EVENTS "stream {}\n{}", GRANT("1"), RESIGN
#define AGENT(metrics)  READY("200 " metrics "\n"), ELECTION
#define LEADERS(events) "GET /elections/%2A/events -> stream " events "{'action':'complete'}"
#define NO_PAUSE        LEADERS("")

#define NODE(state, value) "election_agent_store_node_state{node='n',state='" state "'} " value
#define VACANCY(reason, seconds) \
    "election_agent_leaderless_seconds{kind='k',election='e',reason='" reason "'} " seconds
#define VERSION(version) "election_agent_build_info{version='" version "'} 1"

/* The metrics' findings come before the first of these lines, and those of the test election after it. */
#define IS_READY "ok * ready, latency * ms\n"
#define IS_LOCAL "ok * local connection is not encrypted\n"
#define HEALTHY  IS_READY IS_LOCAL

static void an_agent_must_be_ready(void **state)
{
    static const struct script_row rows[] = {
        {"doctor --host ftp://@", {0}, 1, "wrong *"},
        {"doctor", {"GET /readyz -> garbage"}, 1, "wrong * agent unreachable*"},
        {"doctor", {"GET /readyz -> 200 <html>"}, 1, "wrong * not an election agent (HTTP 200)\n"},
        {"doctor", {"GET /readyz -> 404 {}"}, 1, "wrong * not an election agent (HTTP 404)\n"},
        {"doctor",
         {"GET /readyz -> 503 {'message':'m'}", "GET /metrics -> 200"},
         1,
         "wrong * agent not ready: m\n" IS_LOCAL},
        {"doctor -o json", {AGENT(VERSION("9")), NO_PAUSE}, 0, "{'healthy':true,*'version 9, ready*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void metrics_become_findings(void **state)
{
    static const struct script_row rows[] = {
        {"doctor", {AGENT(NODE("up", "1") "\n" NODE("down", "0")), NO_PAUSE}, 0, HEALTHY},
        {"doctor", {AGENT(NODE("down", "1"))}, 1, "wrong * store node n is down*"},
        {"doctor", {AGENT(NODE("recovering", "1")), NO_PAUSE}, 0, "note * store node n is recovering*"},
        {"doctor", {AGENT(VACANCY("store_error", "9")), NO_PAUSE}, 0, HEALTHY},
        {"doctor",
         {AGENT(VACANCY("store_error", "10"))},
         1,
         "wrong * k/e have failed for 10 s (store_error)*"},
        {"doctor", {AGENT(VACANCY("store_full", "10"))}, 1, "wrong *(store_full)*"},
        {"doctor", {AGENT(VACANCY("lock_delay", "10")), NO_PAUSE}, 0, HEALTHY},
        {"doctor", {AGENT(VACANCY("hold_off", "1")), NO_PAUSE}, 0, HEALTHY},
        {"doctor",
         {AGENT(VACANCY("hold_off", "1") "\nelection_agent_store_wait_seconds 570"), NO_PAUSE},
         0,
         "note * the hold-off blocks election k/e for up to 570 s*"},
        {"doctor", {AGENT("process_open_fds 90\nprocess_max_fds 100"), NO_PAUSE}, 0, HEALTHY},
        {"doctor",
         {AGENT("process_open_fds 91\nprocess_max_fds 100")},
         1,
         "wrong * 91 of 100 file descriptors*"},
        {"doctor", {AGENT("process_open_fds 91"), NO_PAUSE}, 0, HEALTHY},
        {"doctor", {AGENT("election_agent_checkpoint_usage_percent 99"), NO_PAUSE}, 0, HEALTHY},
        {"doctor",
         {AGENT("election_agent_checkpoint_usage_percent 100"), NO_PAUSE},
         0,
         "note * the checkpoints have reached their limit*"},
        {"doctor",
         {AGENT("election_agent_store_wait_seconds 1"), NO_PAUSE},
         0,
         "note * hold-off for about 1 s*"},
        {"doctor", {READY("200 election_agent_standby 1\n")}, 0, "note * agent is in standby*"},
        {"doctor",
         {READY("404"), ELECTION, NO_PAUSE},
         0,
         "note * cannot read /metrics*: HTTP 404; *version unknown*"},
        {"doctor",
         {READY("garbage"), ELECTION, NO_PAUSE},
         0,
         "note * cannot read /metrics*: invalid HTTP/1.1 response*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void waiting_continues_until_the_quorum_is_known_to_be_complete(void **state)
{
    static const struct script_row rows[] = {
        {"doctor --wait 1m",
         {AGENT(NODE("recovering", "1")), NO_PAUSE, READY("404"), ELECTION, NO_PAUSE, AGENT(""), NO_PAUSE},
         0,
         HEALTHY},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_missing_permission_is_no_fault_of_the_agent(void **state)
{
    static const struct script_row rows[] = {
        {"doctor", {READY("200"), EVENTS DENIED}, 0, IS_READY "note * permission denied*" IS_LOCAL},
        {"doctor", {READY("200"), EVENTS "401"}, 1, IS_READY "wrong * HTTP 401; check --bearer\n" IS_LOCAL},
        {"doctor", {READY("200"), EVENTS UNAVAILABLE}, 1, IS_READY "wrong * HTTP 412; no quorum\n" IS_LOCAL},
        {"doctor", {READY("200"), EVENTS "500"}, 1, IS_READY "wrong * HTTP 500\n" IS_LOCAL},
        {"doctor", {READY("200"), EVENTS "garbage"}, 1, IS_READY "wrong * event stream failed*" IS_LOCAL},
        {"doctor",
         {READY("200"), EVENTS "stream {}", "POST -> " DENIED},
         0,
         IS_READY "note * permission denied*" IS_LOCAL},
        {"doctor",
         {READY("200"), EVENTS "stream {}", "POST -> 405"},
         0,
         IS_READY "note * read-only*" IS_LOCAL},
        {"doctor",
         {READY("200"), EVENTS "stream {}", "POST -> " UNAVAILABLE},
         1,
         IS_READY "wrong * test election failed: no quorum\n" IS_LOCAL},
        {"doctor",
         {READY("200"), EVENTS "stream {}", "POST -> garbage"},
         1,
         IS_READY "wrong * test election failed: *HTTP*" IS_LOCAL},
        {"doctor",
         {READY("200"), EVENTS "stream {}\n{}", GRANT("1"), "DELETE -> " DENIED, NO_PAUSE},
         0,
         HEALTHY},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void split_brain_needs_two_leases_at_the_same_time(void **state)
{
    static const struct script_row rows[] = {
        {"doctor --host @,@",
         {AGENT(""), AGENT(""), GRANT("1"), GRANT("1"), GRANT("1"), RESIGN, RESIGN, NO_PAUSE},
         0,
         HEALTHY},
        {"doctor --host @,@",
         {AGENT(""), AGENT(""), GRANT("1"), GRANT("2"), GRANT("1"), RESIGN, RESIGN},
         1,
         HEALTHY "wrong * split brain*"},
        {"doctor --host @,@",
         {AGENT(""), AGENT(""), GRANT("1"), GRANT("2"), GRANT("2"), RESIGN, RESIGN, NO_PAUSE},
         0,
         HEALTHY},
        {"doctor --host @,@",
         {AGENT(""), AGENT(""), GRANT("1"), GRANT(""), RESIGN, RESIGN, NO_PAUSE},
         0,
         HEALTHY},
        {"doctor --host @,@",
         {AGENT(""), AGENT(""), GRANT("1"), "POST -> " UNAVAILABLE, RESIGN, RESIGN},
         1,
         HEALTHY "wrong * no quorum\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void different_versions_are_noted(void **state)
{
    static const struct script_row rows[] = {
        {"doctor --host @,@",
         {READY("200 " VERSION("8") "\n"), EVENTS DENIED, AGENT(VERSION("8")), NO_PAUSE},
         0,
         HEALTHY},
        {"doctor --host @,@",
         {READY("200 " VERSION("8") "\n"), EVENTS DENIED, AGENT(VERSION("9")), NO_PAUSE},
         0,
         HEALTHY "note agents agents run different versions*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define LEADS(leader) "{'action':'leads','kind':'k','election':'e','leader':'" leader "'}\n"
#define PAUSES(election, token)                          \
    "{'action':'leads','kind':'k','election':'" election \
    "','leader':'electctl/pause@h.00000001','token':'" token "'}\n"
#define INFO(election, leader) \
    "GET /elections/k/" election " -> 200 {'leader':'" leader "','elected_at':'2020-01-01T00:00:00Z'}"

static void each_pause_is_one_note(void **state)
{
    static const struct script_row rows[] = {
        {"doctor", {AGENT(""), LEADERS(LEADS("a"))}, 0, HEALTHY},
        {"doctor", {AGENT(""), "GET -> " DENIED}, 0, HEALTHY},
        {"doctor",
         {AGENT(""), LEADERS(LEADS("electctl/pause@h.00000001") "{'action':'lagged'}\n")},
         0,
         HEALTHY},
        {"doctor",
         {AGENT(""),
          LEADERS(LEADS("electctl/pause@h.00000001") LEADS("electctl/jobs.pause@h.00000001")
                      LEADS("electctl/pause@i.00000002")),
          "GET /elections/k/e -> " UNAVAILABLE, INFO("e", "a")},
         0,
         HEALTHY "note pause * on h holds k/e and 1 more\nnote pause * on i holds k/e\n"},
        {"doctor",
         {AGENT(""), LEADERS(PAUSES("e", "9") PAUSES("f", "8") PAUSES("g", "10")),
          INFO("f", "electctl/pause@h.00000001")},
         0,
         HEALTHY "note pause * on h holds k/e and 2 more; paused for * h*\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_agent_must_be_ready),
        cmocka_unit_test(each_pause_is_one_note),
        cmocka_unit_test(metrics_become_findings),
        cmocka_unit_test(waiting_continues_until_the_quorum_is_known_to_be_complete),
        cmocka_unit_test(a_missing_permission_is_no_fault_of_the_agent),
        cmocka_unit_test(split_brain_needs_two_leases_at_the_same_time),
        cmocka_unit_test(different_versions_are_noted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
