/* The commands that change a lease. */
#include "script.h"

#define LEASE "200 {'leader':'a.0123456789abcdef','token':'7'}"
#define INFO  "GET /elections/default/e -> "
#define GET   "GET /election/default/e -> "
#define PROBE "DELETE *'token':'1' -> "
/* The requests of a step-down before its handover. */
#define PREPARED(info) GET LEASE, PROBE NOT_FOUND, INFO info

static void an_invalid_argument_sends_no_request(void **state)
{
    static const struct script_row rows[] = {
        {"elect campaign e a 99", {0}, 2, "*for seconds, write 99s\n"},
        {"elect campaign e a 0", {0}, 2, "*expected a positive duration*"},
        {"elect campaign e a 2147483648", {0}, 2, "*expected a positive duration*"},
        {"elect campaign e a 1500us", {0}, 2, "*expected a duration*"},
        {"elect campaign e a 1s --past x", {0}, 2, "*--past 'x': expected a fencing token*"},
        {"elect extend e a x", {0}, 2, "*term 'x'*"},
        {"elect extend e a 1s x", {0}, 2, "*retries 'x'*"},
        {"elect extend e a 1s 1 x", {0}, 2, "*retry_interval 'x'*"},
        {"elect extend e a 1s --token x", {0}, 2, "*--token 'x'*"},
        {"elect resign e a --token x", {0}, 2, "*--token 'x'*"},
        {"elect handover e a x", {0}, 2, "*term 'x'*"},
        {"elect handover e a 1s --token x", {0}, 2, "*--token 'x'*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_campaign_succeeds_only_if_it_is_elected(void **state)
{
    static const struct script_row rows[] = {
        {"elect campaign e a 100",
         {"POST *'term':100 -> 200 {'elected':true,'leader':'a','token':'7','expires_in':90}"},
         0,
         "a is elected, token 7, for 90 ms\n"},
        {"elect campaign e a 2147483647",
         {"POST -> 200 {'leader':'b','token':'7'}"},
         1,
         "b leads, token 7\n"},
        {"elect campaign e a 1s", {"POST -> 200 {}"}, 1, "not elected; no leader is known\n"},
        {"elect campaign e a 1s -o json", {"POST -> 200 {}"}, 1, "{}\n"},
        {"elect campaign e a 1s",
         {"POST -> 200 {'blocked':'standby'}"},
         1,
         "not elected; agent in standby: *"},
        {"elect campaign e a 1s",
         {"POST -> 200 {'blocked':'lock_delay','blocked_for':2000}"},
         1,
         "not elected; lock delay for 2.0 s, until *"},
        {"elect campaign e a 1s",
         {"POST -> 200 {'blocked':'lock_delay','blocked_for':2147483648}"},
         1,
         "not elected; lock delay: *"},
        {"elect campaign e a 1s",
         {"POST -> 200 {'blocked':'unknown','blocked_for':2000}"},
         1,
         "not elected; no leader is known\n"},
        {"elect campaign e a 1s", {"POST -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_renewal_or_resignation_reports_its_result(void **state)
{
    static const struct script_row rows[] = {
        {"elect extend e a 1s 2", {"PATCH *'retries':2 -> " LEASE}, 0, "a has renewed, token 7\n"},
        {"elect extend e a 1s 2 30ms",
         {"PATCH *'retry_interval':30 -> " NOT_FOUND},
         1,
         "electctl: not found\n"},
        {"elect resign e a -o json", {"DELETE -> 200 {}"}, 0, "{}\n"},
        {"elect resign e a -o json", {"DELETE -> " NOT_FOUND}, 1, "{'code':'NOT_FOUND',*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define PAUSE     "elect handover e b 10m --drain 2s"
#define LEFT(ms)  "200 {'token':'7','expires_in':" #ms "}"
#define B_IS_LIVE "200 {'candidates':[{'name':'b'}]}"

#define STOPPED     INFO "200 {}"
#define B_LEADS(ms) INFO "200 {'leader':'b','token':'7','expires_in':" #ms "}"
#define HELD        "409 {'code':'HELD','message':'held'}"

static void a_pause_that_came_out_short_is_renewed(void **state)
{
    static const struct script_row rows[] = {
        {PAUSE, {INFO LEASE, "PUT -> " LEFT(540000), STOPPED}, 0, "b leads now*"},
        {PAUSE,
         {INFO LEASE, "PUT -> " LEFT(539999), "PATCH *'token':'7' -> " LEFT(600000), STOPPED},
         0,
         "*for 10 min*"},
        {PAUSE, {INFO LEASE, "PUT -> " LEFT(4000), "PATCH -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {PAUSE, {INFO LEASE, "PUT -> " LEFT(4000), "PATCH -> " HELD, STOPPED}, 0, "*for 4.0 s\n"},
        {PAUSE, {B_LEADS(590000), "PUT -> " LEFT(590000), "PATCH -> " LEFT(600000)}, 0, "*for 10 min*"},
        {PAUSE, {B_LEADS(590000), "PUT -> " LEFT(590000), "PATCH -> " HELD}, 1, "electctl: held\n"},
        {PAUSE, {INFO B_IS_LIVE, "PUT -> " LEFT(4000)}, 0, "b leads now*"},
        {"elect handover e b 10m --drain 0", {INFO LEASE, "PUT -> " LEFT(4000)}, 0, "b leads now*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define GRANTED              "PUT -> 200 {'token':'9'}"
#define EVENT(action, token) INFO "200 {'events':[{'action':'" action "','token':'" #token "'}]}"

static void a_handover_warns_if_it_did_not_have_the_requested_effect(void **state)
{
    static const struct script_row rows[] = {
        {PAUSE, {INFO LEASE, GRANTED, EVENT("resigned", 7)}, 0, "b leads now, token 9\n"},
        {PAUSE, {INFO LEASE, GRANTED, EVENT("expired", 6)}, 0, "b leads now, token 9\n"},
        {PAUSE, {INFO LEASE, GRANTED, EVENT("expired", 9)}, 0, "b leads now, token 9\n"},
        {PAUSE, {INFO LEASE, GRANTED, EVENT("expired", 7)}, 75, "b leads*warning: *may still be running*"},
        {PAUSE " -o json", {INFO LEASE, GRANTED, EVENT("expired", 8)}, 75, "{*'warning':'*expired*"},
        {PAUSE, {INFO LEASE, GRANTED, INFO UNAVAILABLE}, 75, "b leads*warning: cannot read*"},
        {PAUSE, {INFO NOT_FOUND, GRANTED}, 0, "b leads*warning: the election was unknown*"},
        {"elect handover e c 1s --drain 0", {B_LEADS(61000), GRANTED}, 0, "c leads now, token 9\n"},
        {"elect handover e c 1s --drain 0", {B_LEADS(61001), GRANTED}, 0, "c leads*warning: *elect resign*"},
        {"elect step-down e -o json",
         {PREPARED(LEASE), GRANTED, EVENT("expired", 7), "DELETE -> 200 {}"},
         75,
         "{'previous':*'warning':'*expired*waiting for 'a.*",
         true},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define A_LEADS(ms) INFO "200 {'leader':'a.0123456789ab','token':'7','expires_in':" #ms "}"
#define DRAINED(ms) "PUT *'drain':" #ms "} -> 200 {'token':'9'}"
#define TOO_LONG(ms) \
    "PUT *'drain':" #ms "} -> 400 {'message':'drain: must be between 0 and 8500 milliseconds'}"
#define UNDRAINED "PUT *'term':30000} -> 200 {'token':'9'}"

static void a_handover_drains_by_default_if_the_leader_may_be_working(void **state)
{
    static const struct script_row rows[] = {
        {"elect handover e c 30s", {A_LEADS(600000), DRAINED(10000), STOPPED}, 0, "c leads now, token 9\n"},
        {"elect handover e c 3s", {A_LEADS(1000), DRAINED(10000), STOPPED}, 0, "c leads now, token 9\n"},
        {"elect handover e c 3s", {A_LEADS(1000), TOO_LONG(10000), DRAINED(8500), STOPPED}, 0, "c leads*"},
        {"elect handover e c 3s",
         {A_LEADS(1000), TOO_LONG(10000), TOO_LONG(8500)},
         2,
         "electctl: drain: must be*"},
        {"elect handover e c 3s --drain 10s",
         {A_LEADS(1000), TOO_LONG(10000)},
         2,
         "electctl: drain: must be*"},
        {"elect handover e c 30s --drain 0", {A_LEADS(1000), "PUT *'token':'7' -> 200 {}"}, 0, "c leads*"},
        {"elect handover e c 30s --drain 0", {B_LEADS(1000), UNDRAINED}, 0, "c leads*"},
        {"elect handover e c 30s", {A_LEADS(1000), DRAINED(10000), EVENT("expired", 7)}, 75, "*warning*"},
        {"elect handover e c 30s", {B_LEADS(120000), DRAINED(10000), EVENT("expired", 7)}, 0, "*warning*"},
        {"elect handover e c 30s", {B_LEADS(120001), UNDRAINED}, 0, "c leads*elect resign*"},
        {"elect handover e c 30s", {INFO UNAVAILABLE, DRAINED(10000)}, 0, "c leads now, token 9\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define RESIGN_A "elect resign e a.0123456789abcdef"

static void a_resignation_for_a_supplied_client_needs_the_token(void **state)
{
    static const struct script_row rows[] = {
        {RESIGN_A, {GET LEASE}, 2, "electctl: resignation rejected: *step-down, or add --token 7 *"},
        {RESIGN_A " -o json", {GET LEASE}, 2, "{'code':'INVALID',*--token 7 *"},
        {RESIGN_A " --token 0", {GET LEASE}, 2, "electctl: resignation rejected: *"},
        {RESIGN_A " --token 7", {"DELETE *'token':'7' -> 200 {}"}, 0, "* has resigned\n"},
        {RESIGN_A, {GET UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {RESIGN_A, {GET NOT_FOUND, "DELETE -> " NOT_FOUND}, 1, "electctl: not found\n"},
        {RESIGN_A, {GET "200 {'leader':'b'}", "DELETE -> " NOT_FOUND}, 1, "electctl: not found\n"},
        {"elect resign e a.1843921", {"DELETE -> 200 {}"}, 0, "* has resigned\n"},
        {"elect resign e electctl/pause@a.01234567", {"DELETE -> 200 {}"}, 0, "* has resigned\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_terminal_is_warned_if_two_leaders_can_overlap(void **state)
{
    static const struct script_row rows[] = {
        {"elect resign e a", {"DELETE -> 200 {}"}, 0, "a has resigned\n*warning: *step-down*", true},
        {"elect resign e a", {"DELETE -> 200 {}"}, 0, "a has resigned\n", false},
        {"elect resign e a --token 7", {"DELETE *'token':'7' -> 200 {}"}, 0, "a has resigned\n", true},
        {"elect resign e a", {"DELETE -> " NOT_FOUND}, 1, "electctl: not found\n", true},
        {"elect handover e b 1s --drain 0",
         {INFO LEASE, "PUT -> " LEASE},
         0,
         "b leads now, token 7\n*warning: *--drain*",
         true},
        {"elect handover e b 1s", {INFO NOT_FOUND, "PUT -> " LEASE}, 0, "b leads now, token 7\n", true},
        {"elect handover e b 1s --drain 2s",
         {INFO LEASE, "PUT *:2000 -> " LEASE, STOPPED},
         0,
         "b leads now, token 7\nelectctl: waiting for 'a.0123456789abcdef' to stop; *renewal\n",
         true},
        {"elect handover e b 1s --token 7",
         {INFO LEASE, "PUT *'token':'7' -> " LEASE},
         0,
         "b leads now, token 7\n",
         true},
        {"elect handover e b 1s --drain 0",
         {INFO LEASE, "PUT -> " UNAVAILABLE},
         3,
         "electctl: no quorum\n",
         true},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_handover_keeps_its_condition(void **state)
{
    static const struct script_row rows[] = {
        {"elect handover e b 1s --from a",
         {INFO LEASE, "PUT *'from':'a.0123456789abcdef' -> " LEASE, STOPPED},
         0,
         "b leads now*"},
        {"elect handover e b 1s --from c",
         {INFO LEASE, "PUT *'from':'c' -> 409 {'code':'HELD','message':'held'}"},
         1,
         "electctl: held\n"},
        {"elect handover e b 1s --from a", {INFO DENIED, "PUT *'from':'a' -> " LEASE}, 0, "b leads now*"},
        {"elect handover e b 1s", {INFO "garbage"}, 3, "electctl: *check that --host*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void a_step_down_stops_at_the_first_failure(void **state)
{
    static const struct script_row rows[] = {
        {"elect step-down e", {GET NOT_FOUND}, 1, "electctl: not found\n"},
        {"elect step-down e", {GET LEASE, PROBE DENIED}, 2, "electctl: denied\n"},
        {"elect step-down e",
         {GET LEASE, PROBE "403 {'message':'auth.bind_candidate'}"},
         2,
         "*use the admin role\n"},
        {"elect step-down e --from c",
         {PREPARED(LEASE), "PUT *'from':'c' -> 409 {'code':'HELD','message':'held'}"},
         1,
         "electctl: held\n"},
        {"elect step-down e",
         {PREPARED(LEASE), "PUT -> 200 {}", STOPPED, "DELETE -> " UNAVAILABLE},
         3,
         "electctl: no quorum\n"},
        {"elect step-down e",
         {PREPARED(LEASE), "PUT -> 200 {}", STOPPED, "DELETE -> " NOT_FOUND},
         0,
         "a.0123456789abcdef has stepped down\n"},
        {"elect step-down e --drain 2s",
         {PREPARED(LEASE), "PUT *:2000 -> 200 {}", STOPPED, "DELETE -> 200 {}"},
         0,
         "a.0123456789abcdef has stepped down\n"},
        {"elect step-down e --from a -o json",
         {PREPARED(LEASE), "PUT *'from':'a.0123456789abcdef' -> 200 {}", STOPPED, "DELETE -> 200 {}"},
         0,
         "{'previous':'a.0123456789abcdef'}\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

#define BAD_TERM(info) PREPARED(info), "PUT *'term':10000 -> 400 {'message':'term: out of range'}"

static void a_step_down_retries_a_rejected_term_with_that_of_the_leader(void **state)
{
    static const struct script_row rows[] = {
        {"elect step-down e",
         {BAD_TERM("200 {'term':15000}"), "PUT *'term':15000*'drain':10000} -> 200 {}", STOPPED,
          "DELETE -> 200 {}"},
         0,
         "* has stepped down\n"},
        {"elect step-down e",
         {BAD_TERM("200 {'term':5000}"), TOO_LONG(10000), "PUT *'term':5000*'drain':8500} -> 200 {}", STOPPED,
          "DELETE -> 200 {}"},
         0,
         "* has stepped down\n"},
        {"elect step-down e --drain 7s",
         {BAD_TERM("200 {'term':5000}"), "PUT *'drain':7000} -> " UNAVAILABLE},
         3,
         "electctl: no quorum\n"},
        {"elect step-down e", {BAD_TERM(UNAVAILABLE)}, 2, "electctl: term: out of range\n"},
        {"elect step-down e",
         {PREPARED(LEASE), "PUT -> 400 {'message':'drain: out of range'}"},
         2,
         "electctl: drain: out of range\n"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_invalid_argument_sends_no_request),
        cmocka_unit_test(a_campaign_succeeds_only_if_it_is_elected),
        cmocka_unit_test(a_renewal_or_resignation_reports_its_result),
        cmocka_unit_test(a_pause_that_came_out_short_is_renewed),
        cmocka_unit_test(a_handover_warns_if_it_did_not_have_the_requested_effect),
        cmocka_unit_test(a_handover_drains_by_default_if_the_leader_may_be_working),
        cmocka_unit_test(a_resignation_for_a_supplied_client_needs_the_token),
        cmocka_unit_test(a_terminal_is_warned_if_two_leaders_can_overlap),
        cmocka_unit_test(a_handover_keeps_its_condition),
        cmocka_unit_test(a_step_down_stops_at_the_first_failure),
        cmocka_unit_test(a_step_down_retries_a_rejected_term_with_that_of_the_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
