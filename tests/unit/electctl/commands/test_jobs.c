/* electctl jobs. The wall clock starts at T(10). The clocks move only while the command sleeps. */
#include "script.h"

#include <poll.h>

#include "base/clock.h"
#include "electctl/job_commands/lease.h"

/* A record is JSON in a JSON string. */
#define KEY(name)         "\\'" #name "\\':"
#define TEXT(name, value) KEY(name) "\\'" value "\\'"
#define T(hour)           "2024-10-04T" #hour ":00:00.000Z"
#define RECORD(members) "GET */checkpoint -> 200 {'value':'{" KEY(job) "{" TEXT(due_at, T(23)) members "}}'}"
#define SERVICE         "," TEXT(runner, "service")
#define COMMAND         "," TEXT(runner, "command")
#define PAUSED          "," TEXT(paused_until, T(11))
#define REQUESTED       SERVICE "," TEXT(requested_at, T(10))
#define ATTEMPT(outcome, hour)                                                                         \
    "," KEY(attempt) "{" TEXT(result, outcome) "," TEXT(host, "h") "," TEXT(period, T(hour)) "," TEXT( \
        started_at, T(hour)) "}"

#define INFO                   "GET /elections/default/j  -> "
#define IDLE                   INFO NOT_FOUND
#define LED                    INFO "200 {'leader':'h'}"
#define ELECTED                "POST -> 200 {'elected':true,'token':'7'}"
#define HELD                   "POST -> 200 {'leader':'h'}"
#define WRITE                  "PUT */checkpoint *'token':'7' -> "
#define RESIGN                 "DELETE *'token':'7' -> "
#define OK                     "200 {}"
#define CHANGE(members)        ELECTED, RECORD(members), WRITE OK, RESIGN OK
#define REQUEST                RECORD(SERVICE), CHANGE(SERVICE)
#define LIST(rows)             "GET /jobs -> 200 {'jobs':[" rows "]}"
#define JOB(kind, name, state) "{'kind':'" kind "','election':'" name "','state':'" state "'}"

#define NO_JOBS         LIST("")
#define OUTAGE(request) request UNAVAILABLE, INFO UNAVAILABLE /* The command checks for a hold-off. */
#define IN_HOLD_OFF     INFO "200 {'blocked':'hold_off','blocked_for':1}"

#define PAUSE     "jobs pause j --for 1h"
#define IS_PAUSED "j is paused until " T(11) "\n"

static int64_t slept_us = 1000000;
static int64_t sleep_ms;      /* The length of every sleep, which keeps the scripts short. */
static int64_t wall_step_min; /* The first sleep adds this to the wall clock. */
static int64_t wall_offset_us;

static struct mono fake_mono(void *arg)
{
    return (struct mono){slept_us};
}

static struct wall fake_wall(void *arg)
{
    return (struct wall){INT64_C(1728036000000000) + wall_offset_us};
}

/* The linker substitutes these for clock_system and poll(). */
const struct clock fake_clock __asm__("__wrap_clock_system") = {fake_mono, fake_wall};
int fake_poll(struct pollfd *fds, nfds_t n, int ms) __asm__("__wrap_poll");
int fake_poll(struct pollfd *fds, nfds_t n, int ms)
{
    assert_int_equal(n, 0);
    slept_us += sleep_ms * 1000;
    wall_offset_us = wall_step_min * 60000000;
    return 0;
}

static void check_rows(const struct script_row *rows, size_t n, int64_t each_sleep_ms)
{
    sleep_ms = each_sleep_ms;
    script_check(rows, n);
}

static void each_subcommand_has_its_own_arguments(void **state)
{
    static const struct script_row rows[] = {
        {"jobs --all", {0}, 2, "*usage*"},
        {"jobs start j", {0}, 2, "*usage*"},
        {"jobs list j", {0}, 2, "*usage: electctl jobs list\n"},
        {"jobs resume j --cancel", {0}, 2, "*usage: electctl jobs resume*"},
        {"jobs show", {0}, 2, "*usage: electctl jobs show*"},
        {"jobs run --all", {0}, 2, "*usage: electctl jobs run*"},
        {"jobs pause j", {0}, 2, "*usage: electctl jobs pause*"},
        {"jobs resume j --all", {0}, 2, "*usage: electctl jobs resume*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void the_list_fails_if_a_selected_job_needs_attention(void **state)
{
    static const struct script_row rows[] = {
        {"jobs",
         {LIST(JOB("k", "a", "running") "," JOB("k", "b", "paused"))},
         0,
         "*\nk a running*\nk b paused*"},
        {"jobs", {LIST(JOB("k", "a", "failed") "," JOB("k", "b", "ok"))}, 1, "*\nk a failed*"},
        {"jobs list", {LIST(JOB("k", "a", "failed"))}, 1, "*\nk a failed*"},
        {"jobs --kind k", {LIST(JOB("k", "a", "overdue"))}, 1, "*\nk a overdue*"},
        {"jobs --kind other -o json", {LIST(JOB("k", "a", "overdue"))}, 0, "{'jobs':[]}\n"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void show_needs_both_the_leader_and_the_record(void **state)
{
    static const struct script_row rows[] = {
        {"jobs show j", {INFO UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"jobs show j", {IDLE, "GET -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"jobs show j", {IDLE, "GET -> " NOT_FOUND, NO_JOBS}, 1, "*no such job in kind 'default'\n"},
        {"jobs show j",
         {IN_HOLD_OFF, "GET -> " UNAVAILABLE, LIST(JOB("k", "j", "ok") "," JOB("default", "j", "paused"))},
         0,
         "*state paused\n*hold-off*"},
        {"jobs show j",
         {IN_HOLD_OFF, "GET -> " UNAVAILABLE, "GET /jobs -> " UNAVAILABLE},
         3,
         "electctl: no quorum\n"},
        {"jobs show j", {LED, RECORD(ATTEMPT("running", 09))}, 0, "*state running\n*"},
        {"jobs show j", {IDLE, RECORD(ATTEMPT("running", 09))}, 0, "*state failed\n*result lost\n*"},
        {"jobs show j", {IDLE, RECORD("," KEY(forgotten) "true")}, 0, "*never run\n*retired*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void a_missing_job_is_suggested_from_the_list(void **state)
{
#define MISSING "GET */checkpoint -> " NOT_FOUND
    static const struct script_row rows[] = {
        {PAUSE,
         {MISSING, LIST(JOB("k", "i", "ok") "," JOB("k", "j", "ok"))},
         1,
         "*did you mean --kind=*k* *j*?\n"},
        {"jobs run k/j", {MISSING, LIST(JOB("k", "j", "ok"))}, 1, "*did you mean --kind=*k* *j*?\n"},
        {"jobs run k/-j", {MISSING, LIST(JOB("k", "-j", "ok"))}, 1, "*did you mean --kind=*k* -- *-j*?\n"},
        {"jobs run k.j", {MISSING, LIST(JOB("k", "j", "ok"))}, 1, "*no such job in kind 'default'\n"},
        {"jobs run k/x/j", {MISSING, LIST(JOB("k", "j", "ok"))}, 1, "*no such job in kind 'default'\n"},
        {PAUSE, {MISSING, "GET /jobs -> " DENIED}, 1, "*no such job in kind 'default'\n"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void the_output_states_what_happens_next(void **state)
{
#define ROW(members) LIST("{'kind':'k','election':'j','state':'ok'" members "}")
#define NEXT         ",'next_at':'" T(12) "'"
#define FAILED       ATTEMPT("failed", 09)
    static const struct script_row rows[] = {
        {"jobs", {ROW("")}, 0, "*\nk j ok - - - - - never run\n"},
        {"jobs", {ROW(NEXT)}, 0, "* - run in 2 h* never run\n"},
        {"jobs", {ROW(",'next_at':'" T(10) "'")}, 0, "* - run due never run\n"},
        {"jobs", {ROW(NEXT ",'retry_at':'" T(11) "'")}, 0, "* - retry in 1 h* never run\n"},
        {"jobs", {ROW(NEXT ",'retry_at':'" T(09) "'")}, 0, "* - retry due never run\n"},
        {"jobs",
         {ROW(NEXT ",'attempts_exhausted':true")},
         0,
         "* - no attempts left; run in 2 h* never run\n"},
        {"jobs", {ROW(",'attempts_exhausted':true")}, 0, "* - no attempts left never run\n"},
        {"jobs", {ROW(NEXT ",'requested_at':'" T(10) "'")}, 0, "* - run requested never run\n"},
        {"jobs",
         {ROW(NEXT ",'requested_at':'" T(10) "','paused_until':'" T(11) "'")},
         0,
         "* - paused until *T11:00:00Z never run\n"},
        {"jobs show j",
         {IDLE, RECORD(SERVICE FAILED "," TEXT(retry_at, T(11)))},
         0,
         "*\nretry *T11:00:00Z (in 1 h*"},
        {"jobs show j",
         {IDLE, RECORD(SERVICE FAILED "," KEY(max_attempts) "1")},
         0,
         "*\nretry no attempts left\n*"},
        {"jobs show j",
         {IDLE, RECORD(COMMAND FAILED "," TEXT(retry_at, T(11)))},
         0,
         "*\nretry only if electctl run*"},
        {"jobs show j", {IDLE, RECORD(SERVICE FAILED)}, 0, "*runner service\ndue by*"},
        {"jobs show j", {IDLE, RECORD(COMMAND)}, 0, "*runner command\ndue by*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void show_names_a_leader_that_is_not_running_the_last_attempt(void **state)
{
#define LED_BY(name) INFO "200 {'leader':'" name "'}"
#define RUNS_ON_H    RECORD(SERVICE ATTEMPT("running", 09))
    static const struct script_row rows[] = {
        {"jobs show j", {LED, RUNS_ON_H}, 0, "*state running\nrunner *"},
        {"jobs show j", {LED_BY("h.1"), RUNS_ON_H}, 0, "*state running\nrunner *"},
        {"jobs show j", {LED_BY("h2.1"), RUNS_ON_H}, 0, "*\nlease held by h2.1\n*"},
        {"jobs show j", {LED_BY("g.1"), RUNS_ON_H}, 0, "*\nlease held by g.1\n*"},
        {"jobs show j", {LED, RECORD(ATTEMPT("succeeded", 09))}, 0, "*\nlease held by h\n*"},
        {"jobs show j", {IDLE, RECORD(SERVICE ATTEMPT("succeeded", 09))}, 0, "*state ok\nrunner *"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void a_change_is_checked_before_and_under_the_lease(void **state)
{
    static const struct script_row rows[] = {
        {PAUSE, {RECORD("")}, 1, "*upgrade*"},
        {"jobs run j", {RECORD(COMMAND)}, 1, "*start it on its host\n"},
        {"jobs run j", {RECORD(SERVICE PAUSED)}, 1, "*it is paused*"},
        {"jobs run j", {RECORD(SERVICE), ELECTED, RECORD(SERVICE PAUSED), RESIGN OK}, 1, "*it is paused*"},
        {"jobs resume j", {RECORD(SERVICE)}, 0, "j is not paused\n"},
        {"jobs resume j",
         {RECORD(SERVICE PAUSED), ELECTED, RECORD(SERVICE), RESIGN OK},
         0,
         "j is not paused\n"},
        {"jobs resume j", {RECORD(SERVICE PAUSED), CHANGE(SERVICE PAUSED)}, 0, "j is resumed\n"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void the_lease_is_released_after_any_failure(void **state)
{
#define ONCE PAUSE " --wait 0"
    static const struct script_row rows[] = {
        {PAUSE, {RECORD(SERVICE), ELECTED, "GET -> " DENIED, RESIGN OK}, 2, "electctl: denied\n"},
        {ONCE,
         {RECORD(SERVICE), ELECTED, RECORD(SERVICE), WRITE UNAVAILABLE, RESIGN OK},
         3,
         "*no quorum*may not be stored*"},
        {ONCE,
         {RECORD(SERVICE), ELECTED, RECORD(SERVICE), WRITE NOT_FOUND, RESIGN NOT_FOUND},
         1,
         "*the lease ended*"},
        {"jobs forget j",
         {RECORD(SERVICE), ELECTED, RECORD(SERVICE), WRITE "409 {'code':'HELD'}", RESIGN NOT_FOUND},
         1,
         "*the lease ended before the write; retry\n"},
        {PAUSE,
         {RECORD(SERVICE), ELECTED, RECORD(SERVICE), WRITE "409 {'code':'HELD'}", RESIGN NOT_FOUND, IDLE,
          CHANGE(SERVICE)},
         0,
         IS_PAUSED "*"},
        {PAUSE,
         {RECORD(SERVICE), ELECTED, RECORD(SERVICE), WRITE OK, RESIGN UNAVAILABLE, RESIGN UNAVAILABLE,
          RESIGN UNAVAILABLE},
         0,
         IS_PAUSED},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void a_change_waits_out_an_outage_and_a_hold_off(void **state)
{
#define READ_FAILS       OUTAGE("GET */checkpoint -> ")
#define READ_IS_HELD_OFF "GET */checkpoint -> " UNAVAILABLE, IN_HOLD_OFF
#define IS_HELD_OFF      "POST -> 412 {'message':'in its hold-off'}"
    static const struct script_row rows[] = {
        {PAUSE,
         {READ_FAILS, READ_FAILS, REQUEST},
         0,
         IS_PAUSED "electctl: j: retrying after an error: no quorum\n"},
        {PAUSE, {READ_FAILS, READ_FAILS, READ_FAILS}, 3, "*no quorum\nelectctl: the pause is not stored\n"},
        {PAUSE " --wait 1h", {READ_FAILS, READ_FAILS, READ_FAILS, REQUEST}, 0, IS_PAUSED "*"},
        {PAUSE,
         {READ_FAILS, READ_IS_HELD_OFF, READ_IS_HELD_OFF, READ_IS_HELD_OFF, REQUEST},
         0,
         IS_PAUSED "*no quorum\n*hold-off\n"},
        {PAUSE,
         {RECORD(SERVICE), IS_HELD_OFF, IS_HELD_OFF, IS_HELD_OFF, CHANGE(SERVICE)},
         0,
         IS_PAUSED "*hold-off\n"},
        {PAUSE " --wait 1m", {RECORD(SERVICE), IS_HELD_OFF, IS_HELD_OFF}, 3, "*the pause is not stored\n"},
        {"jobs forget j", {"GET -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
        {"jobs resume --all",
         {"GET /jobs -> " UNAVAILABLE, "GET -> " UNAVAILABLE, LIST(JOB("default", "j", "ok")),
          RECORD(SERVICE)},
         0,
         "j is not paused\nelectctl: retrying*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 60000);
}

static void a_change_waits_for_the_lease(void **state)
{
    static const struct script_row rows[] = {
        {PAUSE,
         {RECORD(SERVICE), HELD, HELD, CHANGE(SERVICE)},
         0,
         IS_PAUSED "electctl: j: waiting, because it is running on 'h'; the job is not paused yet\n"},
        {PAUSE " --wait 5s",
         {RECORD(SERVICE), HELD, "POST *'wait':5000 -> 200 {'leader':'h'}", HELD, HELD},
         1,
         "*nothing was changed\n"},
        {PAUSE " --wait 0",
         {RECORD(COMMAND), "POST *'priority':0 -> 200 {'blocked':'lock_delay'}"},
         1,
         "*not available (lock delay*"},
        {PAUSE,
         {RECORD(SERVICE), "POST *'priority':1000000 -> 200 {'blocked':'standby'}"},
         1,
         "*standby*retry later\n"},
        {PAUSE, {RECORD(SERVICE), "POST -> 418 {'message':'standby'}"}, 3, "electctl: standby\n*"},
        {PAUSE, {RECORD(SERVICE), "POST -> " DENIED}, 2, "electctl: denied\n"},
        {PAUSE, {RECORD(SERVICE), "POST -> 200 {'elected':true}"}, 3, "*no fencing token\n"},
        {PAUSE,
         {RECORD(SERVICE), OUTAGE("POST -> "), CHANGE(SERVICE)},
         0,
         IS_PAUSED "*retrying after an error: no quorum\n"},
        {PAUSE " --wait 0", {RECORD(SERVICE), "POST -> " UNAVAILABLE}, 3, "electctl: no quorum\n*"},
        {"jobs forget j", {RECORD(SERVICE), HELD}, 1, "*retry later\n"},
        {"jobs forget j", {RECORD(SERVICE), "POST -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

#define RUNNING(hour) SERVICE ATTEMPT("running", hour)
#define VACANT(hour)  IDLE, RECORD(PAUSED RUNNING(hour))
#define YIELD(hour)   ELECTED, RECORD(PAUSED RUNNING(hour)), RESIGN OK
#define RESUME        "jobs resume j"

static void a_service_gets_time_to_reclaim_a_running_attempt(void **state)
{
    static const struct script_row rows[] = {
        {RESUME, {RECORD(PAUSED), CHANGE(PAUSED COMMAND ATTEMPT("running", 09))}, 0, "j is resumed\n"},
        {RESUME,
         {RECORD(PAUSED), YIELD(09), VACANT(09), VACANT(09), CHANGE(PAUSED RUNNING(09))},
         0,
         "j is resumed\n*may still be running\n"},
        {RESUME,
         {RECORD(PAUSED), YIELD(08), VACANT(08), VACANT(08), YIELD(09), IDLE, RECORD(PAUSED), CHANGE(PAUSED)},
         0,
         "j is resumed\n*"},
        {RESUME,
         {RECORD(PAUSED), YIELD(09), OUTAGE(INFO), VACANT(09), VACANT(09), VACANT(09),
          CHANGE(PAUSED RUNNING(09))},
         0,
         "j is resumed\n*"},
        {RESUME,
         {RECORD(PAUSED), YIELD(09), VACANT(09), VACANT(09), HELD, YIELD(09), LED, RECORD(PAUSED RUNNING(09)),
          HELD, CHANGE(PAUSED)},
         0,
         "j is resumed\n*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

#define PAUSE_FIRST   RECORD(SERVICE), CHANGE(RUNNING(09))
#define CONTINUES     LED, RECORD(PAUSED RUNNING(09))
#define ENDED(result) RECORD(PAUSED SERVICE ATTEMPT(result, 09))

static void a_pause_is_stored_before_it_waits_for_a_runner(void **state)
{
    static const struct script_row rows[] = {
        {PAUSE, {RECORD(COMMAND), CHANGE(COMMAND ATTEMPT("running", 09))}, 0, IS_PAUSED},
        {PAUSE,
         {PAUSE_FIRST, VACANT(09), VACANT(09)},
         0,
         IS_PAUSED "*the pause is stored; *may still be running\n*"},
        {PAUSE, {PAUSE_FIRST, CONTINUES, IDLE, ENDED("failed")}, 0, IS_PAUSED "*may still be running\n*"},
        {PAUSE,
         {PAUSE_FIRST, CONTINUES, CONTINUES, LED, ENDED("timeout"), IDLE, ENDED("timeout")},
         0,
         IS_PAUSED "*the run continues on 'h'*"},
        {PAUSE, {PAUSE_FIRST, CONTINUES, VACANT(09), VACANT(09), VACANT(09)}, 0, IS_PAUSED "*"},
        {PAUSE,
         {PAUSE_FIRST, LED, RECORD(RUNNING(10) "," TEXT(paused_until, T(10)))},
         1,
         "*ended or shortened*"},
        {PAUSE, {PAUSE_FIRST, IDLE, "GET -> " NOT_FOUND}, 1, "*the store has lost its record*"},
        {PAUSE, {PAUSE_FIRST, LED, RECORD(PAUSED RUNNING(10))}, 0, IS_PAUSED "*"},
        {PAUSE " --wait 0",
         {PAUSE_FIRST, VACANT(09), CONTINUES},
         1,
         "*the pause is stored, but --wait has expired*"},
        {"jobs pause j --for 1s",
         {RECORD(SERVICE), ELECTED, RECORD(RUNNING(09)), "PUT *T10:00:07.000Z* -> " OK, RESIGN OK, VACANT(09),
          VACANT(09)},
         0,
         "*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

static void cancel_takes_the_lease_and_leaves_it_to_expire(void **state)
{
#define CANCEL    PAUSE " --cancel"
#define RUNS      RECORD(RUNNING(09))
#define SEIZE     "PUT /election/default/j *'from':'h' -> "
#define SEIZED    SEIZE "200 {'token':'7','expires_in':15000}"
#define OWN       INFO "200 {'leader':'electctl/jobs.1'}", RECORD(PAUSED RUNNING(09))
#define STOPPED   IDLE, ENDED("aborted")
#define DRAIN     "PUT /election/default/*'drain':10000 -> "
#define DRAINED   DRAIN "200 {'token':'7'}", RECORD(COMMAND), WRITE OK, RESIGN OK
#define TIMED_OUT RECORD(SERVICE ATTEMPT("timeout", 09))
    static const struct script_row rows[] = {
        {CANCEL, {REQUEST}, 0, IS_PAUSED},
        {CANCEL,
         {RUNS, HELD, RUNS, SEIZED, RUNS, WRITE OK, OWN, OWN, OWN, STOPPED},
         0,
         IS_PAUSED "*canceling the run on 'h'\n*stored; *to end\n*with the result aborted\n"},
        {CANCEL " --wait 0",
         {RUNS, HELD, RUNS, SEIZED, RUNS, WRITE OK, OWN},
         1,
         "*the pause is stored, but --wait*"},
        {"jobs pause j --for 1s --cancel",
         {RUNS, HELD, RUNS, SEIZED, RUNS, "PUT *T10:00:22.000Z* -> " OK, STOPPED},
         0,
         "*"},
        /* The run has ended before the handover, or the leader runs nothing. */
        {CANCEL, {RUNS, HELD, RUNS, SEIZE "409 {'code':'HELD'}", CHANGE(SERVICE)}, 0, IS_PAUSED "*"},
        {CANCEL, {RUNS, HELD, RECORD(SERVICE), CHANGE(SERVICE)}, 0, IS_PAUSED "electctl: j: waiting*"},
        {CANCEL,
         {RUNS, "POST -> 200 {'leader':'electctl/jobs.1'}", CHANGE(SERVICE)},
         0,
         IS_PAUSED "*another electctl*"},
        /* The handover can have succeeded, so there is no resignation. */
        {CANCEL, {RUNS, HELD, RUNS, OUTAGE(SEIZE), ELECTED, RUNS, WRITE OK, STOPPED}, 0, IS_PAUSED "*"},
        {CANCEL,
         {RUNS, HELD, RUNS, SEIZED, RUNS, OUTAGE(WRITE), ELECTED, RUNS, WRITE OK, STOPPED},
         0,
         IS_PAUSED "*"},
        {CANCEL, {RUNS, HELD, RUNS, SEIZE DENIED}, 2, "*use the admin role*"},
        {CANCEL,
         {TIMED_OUT, HELD, TIMED_OUT, SEIZED, TIMED_OUT, WRITE OK, INFO "200 {'leader':'electctl/jobs.1'}",
          ENDED("timeout"), IDLE, ENDED("timeout")},
         0,
         IS_PAUSED "*the result timeout\n"},
        {CANCEL,
         {RECORD(COMMAND), HELD, RECORD(COMMAND), DRAINED},
         0,
         IS_PAUSED "*canceling the run on 'h'\n"},
        {CANCEL,
         {RECORD(COMMAND), HELD, RECORD(COMMAND), DRAIN "409 {'code':'HELD'}", HELD, RECORD(COMMAND),
          DRAINED},
         0,
         IS_PAUSED "*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

#define ADDS      "electctl: j: starting an additional run, for " T(10) "\n"
#define WAITING   RECORD(REQUESTED)
#define STARTED   RECORD(REQUESTED ATTEMPT("running", 10))
#define SUCCEEDED RECORD(REQUESTED ATTEMPT("succeeded", 10))

static void a_requested_run_is_followed_to_its_result(void **state)
{
    static const struct script_row rows[] = {
        {"jobs run j",
         {REQUEST, IDLE, WAITING, IDLE, WAITING, IDLE, SUCCEEDED},
         0,
         "j on h: succeeded\n" ADDS},
        {"jobs run j", {REQUEST, IDLE, RECORD(REQUESTED ATTEMPT("failed", 10))}, 1, "j on h: failed*"},
        {"jobs run j", {REQUEST, IDLE, RECORD(SERVICE)}, 1, "*the request was removed*"},
        {"jobs run j", {REQUEST, IDLE, RECORD(REQUESTED PAUSED)}, 1, "*paused before the run started*"},
        {"jobs run j",
         {REQUEST, IDLE, STARTED, IDLE, STARTED, IDLE, STARTED, IDLE, STARTED},
         1,
         "j on h: lost\n*"},
        {"jobs run j",
         {REQUEST, LED, STARTED, IDLE, STARTED, OUTAGE(INFO), IDLE, STARTED, IDLE, SUCCEEDED},
         0,
         "j on h: succeeded\n*"},
        {"jobs run j --wait 5s",
         {REQUEST, LED, STARTED, LED, STARTED},
         1,
         "j on h: running\n*the run continues\n"},
        {"jobs run j --wait 0", {REQUEST, LED, WAITING}, 1, "*the request remains pending*"},
        {"jobs run j --wait 0", {REQUEST, INFO UNAVAILABLE}, 3, "*its result is unknown*no quorum\n"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

#define DOWN OUTAGE(INFO)

static void the_default_limits_apply_only_to_an_idle_job_or_an_outage(void **state)
{
    static const struct script_row rows[] = {
        {"jobs run j", {REQUEST, IDLE, WAITING, IDLE, WAITING}, 1, "*no replica has started it*"},
        {"jobs run j --wait 1h",
         {REQUEST, IDLE, WAITING, IDLE, WAITING, IDLE, SUCCEEDED},
         0,
         "*waiting for a replica*"},
        {"jobs run j", {REQUEST, LED, WAITING, LED, WAITING, IDLE, SUCCEEDED}, 0, "j on h: succeeded\n" ADDS},
        {"jobs run j",
         {REQUEST, IN_HOLD_OFF, WAITING, IN_HOLD_OFF, WAITING, IDLE, SUCCEEDED},
         0,
         "j on h: succeeded\n" ADDS},
        {"jobs run j",
         {REQUEST, DOWN, LED, STARTED, DOWN, DOWN, DOWN, DOWN, DOWN},
         3,
         "*its result is unknown*"},
        {"jobs run j --wait 1h",
         {REQUEST, DOWN, DOWN, DOWN, DOWN, DOWN, IDLE, SUCCEEDED},
         0,
         "j on h: succeeded\n*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 30000);
}

static void a_retry_by_hand_adds_no_run_to_another_retry(void **state)
{
#define RETRYING                                                                                        \
    SERVICE "," KEY(attempt) "{" TEXT(result, "running") "," TEXT(host, "h") "," KEY(number) "2," TEXT( \
        period, T(09)) "," TEXT(started_at, T(09)) "}"
#define RECOVERED                                                                                       \
    "GET */checkpoint -> 200 {'value':'{" TEXT(invoked_at, T(09)) "," TEXT(finished_at, T(10)) "," KEY( \
        job) "{" TEXT(due_at, T(23)) SERVICE ATTEMPT("succeeded", 09) "}}'}"
    static const struct script_row rows[] = {
        {"jobs run j",
         {RECORD(RETRYING), HELD, ELECTED, RECOVERED, RESIGN OK},
         0,
         "j on h: succeeded\n*following the retry*"},
        {"jobs run j",
         {RECORD(RETRYING), HELD, ELECTED, RECORD(SERVICE FAILED "," TEXT(retry_at, T(11))), RESIGN OK},
         1,
         "j on h: failed*j: retry in 1 h*"},
        {"jobs run j",
         {RECORD(SERVICE FAILED), CHANGE(SERVICE FAILED), IDLE, RECOVERED},
         0,
         "j on h: succeeded\n*retrying the run of " T(09) "\n"},
        {"jobs run j",
         {WAITING, CHANGE(REQUESTED), IDLE, SUCCEEDED},
         0,
         "j on h: succeeded\n*already requested\n"},
        /* The runner of a lost attempt has returned. */
        {"jobs run j",
         {RECORD(RUNNING(09)), ELECTED, RECORD(RUNNING(09)), RESIGN OK, IDLE, RECOVERED, ELECTED, RECOVERED,
          RESIGN OK},
         0,
         "j on h: succeeded\n*"},
        /* The write has failed, but taken effect. */
        {"jobs run j",
         {RECORD(SERVICE), ELECTED, RECORD(SERVICE), WRITE UNAVAILABLE, RESIGN OK, IDLE, ELECTED, SUCCEEDED,
          RESIGN OK},
         0,
         "j on h: succeeded\n*"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

#define TWO_JOBS LIST(JOB("default", "a", "ok") "," JOB("default", "b", "ok"))

static void all_jobs_are_changed_without_waiting_for_each_other(void **state)
{
    static const struct script_row rows[] = {
        {"jobs pause --all --for 1h",
         {TWO_JOBS, RECORD(SERVICE), HELD, REQUEST, HELD, CHANGE(SERVICE)},
         0,
         "b is paused*\na is paused*"},
        {"jobs pause --all --for 1h",
         {TWO_JOBS, RECORD(SERVICE), HELD, RECORD(SERVICE), HELD, HELD, CHANGE(SERVICE), CHANGE(SERVICE)},
         0,
         "b is paused*\na is paused*"},
        {"jobs pause --all --for 1h --cancel",
         {TWO_JOBS, RECORD(COMMAND), HELD, RECORD(COMMAND), REQUEST, HELD, RECORD(COMMAND), DRAINED},
         0,
         "b is paused*\na is paused*"},
        /* The first pause is written before the second drain begins. */
        {"jobs pause --all --for 1h --cancel",
         {TWO_JOBS, RECORD(COMMAND), HELD, RECORD(COMMAND), RECORD(COMMAND), HELD, RECORD(COMMAND), HELD,
          RECORD(COMMAND), "PUT /election/default/a -> 200 {'token':'7'}", RECORD(COMMAND), WRITE OK,
          RESIGN OK, HELD, RECORD(COMMAND), "PUT /election/default/b -> 200 {'token':'7'}", RECORD(COMMAND),
          WRITE OK, RESIGN OK},
         0,
         "a is paused*\nb is paused*"},
        {"jobs pause --all --for 1m",
         {LIST(JOB("default", "j", "paused")), RECORD(SERVICE PAUSED), ELECTED, RECORD(SERVICE PAUSED),
          RESIGN OK},
         0,
         IS_PAUSED "*keeping its longer pause*"},
        {"jobs resume --all",
         {LIST(JOB("k", "a", "ok") "," JOB("default", "j", "ok") "," JOB("k", "b", "ok") "," JOB("l", "c",
                                                                                                 "ok")),
          RECORD(SERVICE)},
         0,
         "j is not paused\n*other kinds: 'k' (2), 'l' (1); to resume*"},
        {"jobs resume --all --kind *",
         {LIST(JOB("k", "a", "ok") "," JOB("default", "j", "ok")),
          "GET /elections/k/a/checkpoint -> " NOT_FOUND, RECORD(SERVICE)},
         1,
         "default/j is not paused\nelectctl: cannot resume job 'k/a'*"},
        {"jobs pause --all --for 1h --wait 0",
         {TWO_JOBS, "GET -> " UNAVAILABLE, REQUEST},
         3,
         "b is paused*no quorum\n"},
        {"jobs pause --all --for 1h",
         {TWO_JOBS, RECORD(""), REQUEST},
         1,
         "b is paused*cannot pause job 'a'*"},
        {"jobs resume --all", {LIST(JOB("other", "a", "paused"))}, 1, "*kind 'default' has none*"},
        {"jobs resume --all --wait 0", {"GET -> " UNAVAILABLE}, 3, "electctl: no quorum\n"},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

#define PAUSE_ALL   "jobs pause --all --for 1h"
#define WAIT_FOR_A  TWO_JOBS, RECORD(SERVICE), HELD, REQUEST, HELD
#define PAUSE_BOTH  WAIT_FOR_A, CHANGE(SERVICE)
#define UNTIL(hour) SERVICE "," TEXT(paused_until, T(hour))
#define IS_RESUMED  "*cannot pause job 'b': its pause was ended or shortened*"

static void check_rows_with_wait(const struct script_row *rows, size_t n, int64_t minutes)
{
    for (size_t i = 0; i < n; i++) {
        wall_step_min = minutes;
        check_rows(&rows[i], 1, 600000);
        wall_step_min = wall_offset_us = 0;
    }
}

static void pauses_are_renewed_after_a_long_wait_for_another_job(void **state)
{
    static const struct script_row recent[] = {{PAUSE_ALL, {PAUSE_BOTH}, 0, "b is paused*\na is paused*"}};
    static const struct script_row partly_elapsed[] = {
        {PAUSE_ALL,
         {PAUSE_BOTH, RECORD(UNTIL(11)), HELD, CHANGE(UNTIL(11))},
         0,
         "b is paused*\na is paused*\nb is paused*b: renewing its pause, which has partly elapsed*"},
        {PAUSE_ALL " --wait 1m",
         {WAIT_FOR_A, RECORD(UNTIL(11)), CHANGE(UNTIL(11))},
         1,
         "b is paused*\nb is paused*cannot pause job 'a'*"},
    };
    static const struct script_row ended[] = {
        {PAUSE_ALL, {PAUSE_BOTH, REQUEST}, 0, "*\nb is paused*b: renewing its pause, which has ended*"},
        {PAUSE_ALL,
         {PAUSE_BOTH, RECORD(UNTIL(11)), HELD},
         1,
         "*has ended*cannot pause job 'b': it is running*"},
    };
    check_rows_with_wait(recent, ARRAY_LENGTH(recent), 5);
    check_rows_with_wait(partly_elapsed, ARRAY_LENGTH(partly_elapsed), 7);
    check_rows_with_wait(ended, ARRAY_LENGTH(ended), 61);
}

static void a_renewal_does_not_undo_a_later_command(void **state)
{
    static const struct script_row partly_elapsed[] = {
        {PAUSE_ALL, {PAUSE_BOTH, RECORD(UNTIL(15))}, 0, "*\nb is paused until " T(15) "*"},
        {PAUSE_ALL,
         {PAUSE_BOTH, RECORD(UNTIL(11)), ELECTED, RECORD(UNTIL(15)), RESIGN OK},
         0,
         "*\nb is paused until " T(15) "*"},
        {PAUSE_ALL, {PAUSE_BOTH, RECORD(UNTIL(10))}, 1, IS_RESUMED},
        {PAUSE_ALL, {PAUSE_BOTH, RECORD(UNTIL(11)), ELECTED, RECORD(UNTIL(10)), RESIGN OK}, 1, IS_RESUMED},
        {PAUSE_ALL, {PAUSE_BOTH, RECORD(SERVICE)}, 1, IS_RESUMED}, /* It has succeeded since. */
    };
    static const struct script_row ended[] = {
        {PAUSE_ALL, {PAUSE_BOTH, RECORD(UNTIL(10))}, 1, IS_RESUMED},
        {PAUSE_ALL, {PAUSE_BOTH, RECORD(UNTIL(12)), CHANGE(UNTIL(12))}, 0, "*\nb is paused until *T12:01:*"},
    };
    check_rows_with_wait(partly_elapsed, ARRAY_LENGTH(partly_elapsed), 7);
    check_rows_with_wait(ended, ARRAY_LENGTH(ended), 61);
}

static void shortening_a_pause_is_reported(void **state)
{
    static const struct script_row rows[] = {
        {"jobs pause j --for 1m",
         {RECORD(SERVICE), CHANGE(SERVICE PAUSED)},
         0,
         "*shortens a pause*" T(11) "\n"},
        {PAUSE, {RECORD(SERVICE), CHANGE(SERVICE PAUSED)}, 0, IS_PAUSED},
    };
    check_rows(rows, ARRAY_LENGTH(rows), 2500);
}

#define SUCCESS(members) "GET */checkpoint -> 200 {'value':'{" TEXT(invoked_at, T(08)) members "}'}"
#define HOST             "," TEXT(host, "h") "," TEXT(candidate, "h.1")
#define DUE              "," KEY(job) "{" TEXT(due_at, T(23)) "}"

static void an_old_or_incomplete_record_has_a_state(void **state)
{
    static const struct script_row rows[] = {
        {"jobs show j", {IDLE, SUCCESS(""), NO_JOBS}, 1, "*no such job*"},
        {"jobs show j",
         {IDLE, SUCCESS("," TEXT(finished_at, "2024-10-04T09:00:00Z") HOST)},
         0,
         "*state ok\nlast success*"},
        {"jobs show j -o json", {LED, SUCCESS("," TEXT(finished_at, T(09)) HOST)}, 0, "*'state':'running'*"},
        {"jobs show j", {IDLE, SUCCESS("," TEXT(finished_at, T(11)) DUE)}, 0, "*state ok\n*"},
        {"jobs show j", {IDLE, SUCCESS("," TEXT(finished_at, T(12)) DUE)}, 0, "*state overdue\n*"},
        {"jobs show j", {IDLE, RECORD(ATTEMPT("running", 10))}, 0, "*state running\n*"},
        {"jobs show j", {IDLE, RECORD(ATTEMPT("running", 11))}, 0, "*state failed\n*"},
    };
    script_check(rows, ARRAY_LENGTH(rows));
}

static void campaigns_are_frequent_only_when_a_run_is_about_to_start(void **state)
{
    static const struct {
        struct job_record record;
        int64_t ms;
        int64_t left_ms;
    } rows[] = {
        {{.runner = JOB_RUNNER_SERVICE, .next = {10}}, 25},
        {{.runner = JOB_RUNNER_SERVICE, .next = {11}}, 200},
        {{.runner = JOB_RUNNER_SERVICE, .next = {10}, .paused_until = {11}}, 25}, /* not yet written */
        {{.runner = JOB_RUNNER_SERVICE}, 200},
        {{.runner = JOB_RUNNER_SERVICE}, 200, 201},
        {{.runner = JOB_RUNNER_SERVICE}, 60, 60},
        {{.runner = JOB_RUNNER_SERVICE}, 5, 1},
        {{.runner = JOB_RUNNER_COMMAND, .next = {10}}, 200},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(jobs_campaign_interval_ms(&rows[i].record, rows[i].left_ms, (struct wall){10}),
                         rows[i].ms);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_subcommand_has_its_own_arguments),
        cmocka_unit_test(the_list_fails_if_a_selected_job_needs_attention),
        cmocka_unit_test(show_needs_both_the_leader_and_the_record),
        cmocka_unit_test(show_names_a_leader_that_is_not_running_the_last_attempt),
        cmocka_unit_test(a_change_is_checked_before_and_under_the_lease),
        cmocka_unit_test(the_lease_is_released_after_any_failure),
        cmocka_unit_test(a_change_waits_for_the_lease),
        cmocka_unit_test(a_service_gets_time_to_reclaim_a_running_attempt),
        cmocka_unit_test(a_missing_job_is_suggested_from_the_list),
        cmocka_unit_test(the_output_states_what_happens_next),
        cmocka_unit_test(a_change_waits_out_an_outage_and_a_hold_off),
        cmocka_unit_test(a_pause_is_stored_before_it_waits_for_a_runner),
        cmocka_unit_test(cancel_takes_the_lease_and_leaves_it_to_expire),
        cmocka_unit_test(a_retry_by_hand_adds_no_run_to_another_retry),
        cmocka_unit_test(a_requested_run_is_followed_to_its_result),
        cmocka_unit_test(the_default_limits_apply_only_to_an_idle_job_or_an_outage),
        cmocka_unit_test(all_jobs_are_changed_without_waiting_for_each_other),
        cmocka_unit_test(pauses_are_renewed_after_a_long_wait_for_another_job),
        cmocka_unit_test(a_renewal_does_not_undo_a_later_command),
        cmocka_unit_test(shortening_a_pause_is_reported),
        cmocka_unit_test(an_old_or_incomplete_record_has_a_state),
        cmocka_unit_test(campaigns_are_frequent_only_when_a_run_is_about_to_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
