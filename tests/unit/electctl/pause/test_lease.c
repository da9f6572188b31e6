/* The decisions of `electctl pause` for one election. In a response, ' stands for ", and ` for \". */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/pause/lease.h"
#include "jobs/state.h"

/* A request that the lease must send, and its response. Without a response, the step is one of the events below. */
struct scripted_step {
    enum election_op op;
    enum err result;
    const char *json;
    char event;
    int64_t takes_ms;
};

#define STEP(op, result, json) {OP_##op, EA_##result, json}
#define START                  {.event = 's'}
#define RELEASE                {.event = 'r'}
#define LAPSE                  {.event = 'l'}
#define WON(token)             STEP(CAMPAIGN, OK, "{'elected':true,'token':'" #token "'}")
#define LOST(leader, token)    STEP(CAMPAIGN, OK, "{'leader':'" leader "','token':'" #token "'}")
#define HISTORY(action, token) \
    STEP(INFO, OK, "{'events':[{'action':'" action "','leader':'a','token':'" #token "'}]}")
#define PAUSED WON(9), HISTORY("elected", 9), START
#define RECORD(members) \
    STEP(GET_CHECKPOINT, OK, "{'value':'{`job`:{`due_at`:`2027-01-15T08:00:00Z`" members "}}'}")
#define SERVICE         ",`runner`:`service`"
#define ATTEMPT(result) ",`attempt`:{`result`:`" result "`,`started_at`:`2026-01-01T00:00:00Z`}"
#define FUTURE(member)  ",`" member "`:`2040-01-01T00:00:00Z`"
#define RESIGNED        STEP(RESIGN, OK, "{}")
#define YIELDED         WON(9), RECORD(SERVICE ATTEMPT("running")), RESIGNED
#define ENDED           STEP(RENEW, NOT_FOUND, "{}")

#define WALL    ((struct wall){INT64_C(1800000000000000)}) /* 2027-01-15T08:00:00Z */
#define COMMAND {.event = 'c'}
#define WAIT    {.event = 'w'}
/* The attempt ended 20 s ago. The backoff after attempt 5 is 16 s, and doubles from there. */
#define RETRIES(result, number, next)                                                       \
    RECORD(",`runner`:`command`,`next_at`:`2027-01-" next "Z`,`attempt`:{`result`:`" result \
           "`,`number`:" #number ",`period`:`2027-01-15T00:00:00Z`,`started_at`:`2027-01-15T07:59:40Z`}")
#define BACKS_OFF  RETRIES("failed", 9, "16T00:00:00")
#define HOLDS(ms)  STEP(CAMPAIGN, OK, "{'leader':'a','token':'7','expires_in':" #ms "}")
#define WAITED(ms) COMMAND, HOLDS(ms), WAIT, HOLDS(ms)

enum { HELD = 1, RAN = 2, EXPIRED = 4, DONE = 8 };

struct lease_row {
    struct scripted_step steps[10];
    unsigned state;
    uint64_t challenged_token;
};

static void take_step(struct pause_lease *lease, const struct scripted_step *step, struct mono *now)
{
    struct agent_request_fields fields;
    struct buf text = BUF_EMPTY;
    if (step->event == 's') {
        lease->is_relied_on = true;
    } else if (step->event == 'l') {
        *now = lease->valid_until;
    } else if (step->event == 'c') {
        lease->is_command = true;
    } else if (step->event == 'b') {
        lease->may_drain_in_background = true;
    } else if (step->event == 'w') {
        *now = mono_add_ms(*now, 12000);
    } else if (step->event == 'r') {
        pause_lease_release(lease, *now, WALL);
    } else {
        assert_int_equal(pause_lease_request(lease, &fields).op, step->op);
        for (const char *at = step->json; *at != '\0'; at++) {
            buf_add_str(&text, *at == '\'' ? STR("\"") : *at == '`' ? STR("\\\"") : str_from(at, 1));
        }
        struct ctl_response response = {
            .result = step->result, .text = text, .json = json_loadb(text.p, text.n, 0, NULL)};
        struct mono sent = mono_max(*now, lease->due);
        *now = mono_add_ms(sent, step->takes_ms);
        pause_lease_on_response(lease, &response, sent, *now, WALL);
        response_fini(&response);
    }
}

static void check(const struct lease_row *rows, size_t n, bool is_direct, bool is_job)
{
    const struct pause_settings settings = {
        .id = "h.00000001", .term_ms = 15000, .drain_ms = 60000, .is_direct = is_direct};
    for (size_t i = 0; i < n; i++) {
        struct pause_lease lease;
        struct mono now = {1};
        pause_lease_init(&lease, &settings, (struct election_name){STR("k"), STR("e")}, is_job);
        for (const struct scripted_step *step = rows[i].steps; step->json != NULL || step->event != 0;
             step++) {
            take_step(&lease, step, &now);
        }
        int state = pause_lease_is_held(&lease, now) * HELD + lease.may_have_run * RAN +
                    (lease.expired_leader[0] != '\0') * EXPIRED + (lease.step == PAUSE_DONE) * DONE;
        if (state != (int)rows[i].state ||
            pause_lease_challenged_token(&lease, now) != rows[i].challenged_token) {
            fail_msg("row %zu ends in state %d", i, state);
        }
    }
}

static void an_election_is_held_once_its_leader_has_stopped(void **state)
{
    static const struct lease_row direct[] = {
        {{WON(9)}, 0},
        {{WON(9), HISTORY("expired", 7)}, HELD},
        {{WON(9), STEP(INFO, UNAVAILABLE, "{}"), WON(9), HISTORY("elected", 9)}, HELD},
        {{LOST("a", 7)}, 0, 7},
        {{LOST("a", 7), LOST("", 0)}, 0, 7},
        {{LOST("a", 7), LOST("electctl/pause@i.00000002", 8)}, 0},
        {{LOST("a", 7), WON(9), HISTORY("resigned", 7)}, HELD},
        {{LOST("a", 7), LOST("b", 8), WON(9), HISTORY("expired", 7)}, HELD | EXPIRED},
        {{LOST("a", 7), WON(9),
          STEP(INFO, OK, "{'events':[{'action':'expired','leader':'electctl/pause@h','token':'8'}]}")},
         HELD},
        {{LOST("a/done", 7), WON(9),
          STEP(INFO, OK, "{'events':[{'action':'expired','leader':'a/done','token':'7'}]}")},
         HELD},
        {{LOST("a", 7), RELEASE, STEP(RESIGN, NOT_FOUND, "{}")}, DONE},
    };
    static const struct lease_row at_agent[] = {
        {{LOST("a", 7), STEP(HANDOVER, HELD, "{}"), LOST("b", 8), STEP(HANDOVER, OK, "{}"), WON(9),
          HISTORY("resigned", 8)},
         HELD},
        {{LOST("electctl/pause@i.00000002", 8), WON(9)}, 0},
    };
    check(direct, ARRAY_LENGTH(direct), true, false);
    check(at_agent, ARRAY_LENGTH(at_agent), false, false);
}

static void a_drain_in_the_background_is_polled_and_rarely_repeated(void **state)
{
#define BEGUN        STEP(HANDOVER, OK, "{'token':'0'}")
#define DRAINING(ms) {.event = 'b'}, HOLDS(ms), BEGUN
#define NOT_HELD     STEP(RESIGN, NOT_FOUND, "{}")
    static const struct lease_row rows[] = {
        {{DRAINING(5000), HOLDS(3000), HOLDS(60000), WON(9), HISTORY("resigned", 7)}, HELD},
        {{DRAINING(5000), WON(9), HISTORY("expired", 7)}, HELD | EXPIRED},
        {{DRAINING(5000), LOST("", 0), HOLDS(3000), WON(9)}, 0},
        {{DRAINING(5000), LOST("b", 8), BEGUN}, 0, 8},
        {{DRAINING(5000), WAIT, HOLDS(5000), BEGUN, HOLDS(3000), WON(9)}, 0},
        {{DRAINING(20000), WAIT, HOLDS(20000), WAIT, HOLDS(20000), BEGUN}, 0, 7},
        /* The agent has ignored the field. */
        {{{.event = 'b'}, HOLDS(5000), STEP(HANDOVER, OK, "{'token':'9'}"), RELEASE, NOT_HELD}, DONE},
        /* A release waits for the lease that the drain will create. */
        {{DRAINING(5000), RELEASE, NOT_HELD, NOT_HELD, RESIGNED}, DONE},
        {{DRAINING(5000), RELEASE, NOT_HELD, WAIT, NOT_HELD}, DONE},
        {{DRAINING(5000), WON(9), RELEASE, NOT_HELD}, DONE},
    };
    check(rows, ARRAY_LENGTH(rows), false, false);
}

static void work_may_have_run_unless_the_token_is_the_same(void **state)
{
    static const struct lease_row rows[] = {
        {{PAUSED, STEP(RENEW, UNAVAILABLE, "{}")}, HELD},
        {{PAUSED, STEP(RENEW, NOT_FOUND, "<html>")}, HELD},
        {{PAUSED, LAPSE}, 0, 9},
        {{PAUSED, LAPSE, STEP(RENEW, OK, "{}")}, HELD},
        {{PAUSED, ENDED}, 0, 9},
        {{PAUSED, STEP(RENEW, HELD, "{}"), WON(9), HISTORY("elected", 9)}, HELD},
        {{PAUSED, ENDED, WON(10), HISTORY("expired", 9)}, HELD | RAN},
        {{PAUSED, RELEASE, RESIGNED}, DONE},
        {{PAUSED, RELEASE, STEP(RESIGN, NOT_FOUND, "{}")}, DONE | RAN},
        {{PAUSED, RELEASE, STEP(RESIGN, UNAVAILABLE, "{}"), STEP(RESIGN, NOT_FOUND, "{}")}, DONE},
    };
    check(rows, ARRAY_LENGTH(rows), true, false);
}

static void a_job_finishes_and_keeps_its_own_pause(void **state)
{
    static const struct lease_row rows[] = {
        {{LOST("a", 7), WON(9), RECORD(SERVICE ATTEMPT("succeeded"))}, HELD},
        {{WON(9), RECORD(",`runner`:`command`" ATTEMPT("running"))}, HELD},
        {{WON(9), RECORD(SERVICE ATTEMPT("running")), RESIGNED}, 0},
        {{WON(9), RECORD(SERVICE ATTEMPT("running")), RESIGNED, WON(10), RECORD(SERVICE ATTEMPT("running"))},
         HELD},
        {{LOST("a", 7), YIELDED, WON(10), RECORD(SERVICE ATTEMPT("running"))}, HELD | EXPIRED},
        {{LOST("a", 7), YIELDED, WON(11), RECORD(SERVICE ATTEMPT("succeeded"))}, HELD},
        {{LOST("electctl/jobs.1", 7), YIELDED, WON(10), RECORD(SERVICE ATTEMPT("running"))}, HELD},
        {{START, WON(9), RECORD(SERVICE)}, HELD},
        {{START, WON(9), RECORD("")}, HELD | RAN},
        {{START, WON(9), STEP(GET_CHECKPOINT, NOT_FOUND, "{}")}, HELD | RAN},
        {{WON(9), RECORD(SERVICE), START, ENDED, WON(10), RECORD(SERVICE ATTEMPT("failed"))}, HELD | RAN},
        {{WON(9), RECORD(SERVICE), START, RELEASE, STEP(SET_CHECKPOINT, UNAVAILABLE, "{}"), RESIGNED}, DONE},
        {{WON(9), RECORD(SERVICE), RELEASE, RESIGNED}, DONE},
        {{WON(9), RECORD(SERVICE ",`due_at`:`2027-01-15T07:59:59Z`"), START, RELEASE, RESIGNED}, DONE},
        {{WON(9), RECORD(""), START, RELEASE, RESIGNED}, DONE},
        {{WON(9), RECORD(SERVICE FUTURE("next_at")), START, RELEASE, RESIGNED}, DONE},
        {{WON(9), RECORD(SERVICE FUTURE("paused_until")), START, RELEASE, RESIGNED}, DONE},
    };
    check(rows, ARRAY_LENGTH(rows), false, true);
}

static void a_command_is_drained_only_in_a_long_backoff(void **state)
{
    static const struct lease_row direct[] = {
        {{WAITED(15000), BACKS_OFF}, 0, 7},
        {{WAITED(15000), BACKS_OFF, WON(9), BACKS_OFF}, HELD},
        {{WAITED(15000), BACKS_OFF, LOST("b", 8)}, 0},
        {{WAITED(15000), BACKS_OFF, WAIT, HOLDS(15000), RETRIES("running", 10, "16T00:00:00")}, 0},
        {{WAITED(240000), BACKS_OFF}, 0},
        {{WAITED(15000), RETRIES("running", 9, "16T00:00:00")}, 0},
        {{WAITED(15000), RETRIES("succeeded", 9, "16T00:00:00")}, 0},
        {{WAITED(15000), RETRIES("failed", 6, "16T00:00:00")}, 0},
        {{WAITED(15000), RETRIES("failed", 0, "16T00:00:00")}, 0},
        {{WAITED(15000), RETRIES("failed", 9, "15T08:00:20")}, 0},
        {{WAITED(15000), STEP(GET_CHECKPOINT, UNAVAILABLE, "{}"), HOLDS(15000)}, 0},
        {{COMMAND, HOLDS(15000), HOLDS(15000), HOLDS(15000)}, 0},
        {{COMMAND, HOLDS(15000), WAIT, LOST("b", 8), LOST("b", 8)}, 0},
        {{HOLDS(15000), WAIT, HOLDS(15000), HOLDS(15000)}, 0},
    };
    static const struct lease_row at_agent[] = {
        {{WAITED(15000), BACKS_OFF, STEP(HANDOVER, OK, "{}"), WON(9), BACKS_OFF}, HELD},
    };
    check(direct, ARRAY_LENGTH(direct), true, true);
    check(at_agent, ARRAY_LENGTH(at_agent), false, true);
}

static void the_end_of_a_pause_is_in_the_past_on_a_slower_clock(void **state)
{
    static const struct scripted_step steps[] = {WON(9), RECORD(SERVICE), START, RELEASE};
    const struct pause_settings settings = {.id = "h.00000001", .term_ms = 15000};
    struct pause_lease lease;
    struct job_record stored;
    struct mono now = {1};
    pause_lease_init(&lease, &settings, (struct election_name){STR("k"), STR("e")}, true);
    for (size_t i = 0; i < ARRAY_LENGTH(steps); i++) {
        take_step(&lease, &steps[i], &now);
    }
    assert_true(job_record_parse(str_of(lease.checkpoint), &stored));
    assert_false(job_is_paused(&stored, (struct wall){WALL.us - 5000000}));
    assert_true(job_is_silenced(&stored, (struct wall){WALL.us + 240000000}));
}

#define READS(value)  STEP(GET_CHECKPOINT, OK, "{'value':'" value "'}")
#define ABSENT        STEP(GET_CHECKPOINT, NOT_FOUND, "{}")
#define WRITE(result) STEP(SET_CHECKPOINT, result, "{}")

static void a_checkpoint_is_compared_and_written_under_one_lease(void **state)
{
    static const struct {
        const char *expected;
        struct scripted_step steps[10];
        enum pause_write_result result;
        const char *previous;
    } rows[] = {
        {NULL, {WON(9), READS("1"), WRITE(OK)}, PAUSE_WRITE_STORED, "1"},
        {NULL, {WON(9), RECORD("")}, PAUSE_WRITE_IS_JOB},
        {"1", {WON(9), READS("1"), WRITE(OK)}, PAUSE_WRITE_STORED, "1"},
        {"1", {WON(9), READS("2")}, PAUSE_WRITE_MISMATCH, "2"},
        {"1", {WON(9), READS("new")}, PAUSE_WRITE_MISMATCH, "new"},
        {"1", {WON(9), ABSENT}, PAUSE_WRITE_MISMATCH, ""},
        {"", {WON(9), ABSENT, WRITE(OK)}, PAUSE_WRITE_STORED, ""},
        {"", {WON(9), READS("new"), WRITE(OK)}, PAUSE_WRITE_STORED, "new"},
        {"", {WON(9), READS("2")}, PAUSE_WRITE_MISMATCH, "2"},
        {NULL, {LOST("a", 7), WON(9), HISTORY("resigned", 7), ABSENT, WRITE(OK)}, PAUSE_WRITE_STORED, ""},
        {NULL, {LOST("a", 7), WON(9), HISTORY("expired", 7)}, PAUSE_WRITE_PENDING, ""},
        {"1",
         {WON(9), STEP(GET_CHECKPOINT, UNAVAILABLE, "{}"), WON(9), READS("2")},
         PAUSE_WRITE_MISMATCH,
         "2"},
        {"1", {WON(9), READS("1"), WRITE(UNAVAILABLE), WON(9), WRITE(OK)}, PAUSE_WRITE_STORED, "1"},
        {"1",
         {WON(9), READS("1"), WRITE(UNAVAILABLE), WON(10), READS("new"), WRITE(OK)},
         PAUSE_WRITE_STORED,
         "1"},
        {"1",
         {WON(9), READS("1"), WRITE(UNAVAILABLE), WON(10), READS("1"), WRITE(OK)},
         PAUSE_WRITE_STORED,
         "1"},
        {NULL, {WON(9), READS("1"), WRITE(UNAVAILABLE), WON(10), READS("2")}, PAUSE_WRITE_FAILED, "1"},
        {"1", {WON(9), READS("1"), WRITE(HELD), WON(10), READS("2")}, PAUSE_WRITE_MISMATCH, "2"},
        {NULL, {WON(9), ABSENT, WRITE(FULL)}, PAUSE_WRITE_FAILED, ""},
        {NULL, {WON(9), ABSENT, WRITE(DENIED)}, PAUSE_WRITE_FAILED, ""},
        {NULL, {WON(9), ABSENT, WRITE(EXHAUSTED), WAIT, WON(9), WRITE(EXHAUSTED)}, PAUSE_WRITE_FAILED, ""},
    };
    const struct pause_settings settings = {.id = "h.00000001", .term_ms = 15000, .is_direct = true};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct pause_write write = {.value = "new", .expected = rows[i].expected, .spares_jobs = true};
        struct pause_lease lease;
        struct mono now = {1};
        pause_lease_init(&lease, &settings, (struct election_name){STR("k"), STR("e")}, false);
        lease.write = &write;
        for (const struct scripted_step *step = rows[i].steps; step->json != NULL || step->event != 0;
             step++) {
            take_step(&lease, step, &now);
        }
        if (write.result != rows[i].result || lease.step != PAUSE_RESIGN ||
            (rows[i].previous != NULL && strcmp(write.previous, rows[i].previous) != 0)) {
            fail_msg("row %zu ends with result %d in step %d", i, write.result, lease.step);
        }
    }
}

static void a_write_doubles_its_term_if_the_lease_expires(void **state)
{
#define SLOW(result) {OP_CAMPAIGN, EA_##result, "{}", .takes_ms = 2500}
    static const struct {
        int64_t term_max_ms;
        struct scripted_step steps[10];
        int32_t term_ms;
    } rows[] = {
        {8000, {SLOW(UNAVAILABLE)}, 2000},
        {8000, {SLOW(UNAVAILABLE), SLOW(UNAVAILABLE), SLOW(UNAVAILABLE)}, 4000},
        {2000, {SLOW(UNAVAILABLE), SLOW(UNAVAILABLE)}, 2000},
        {0, {SLOW(UNAVAILABLE)}, 1000},
        {8000, {SLOW(EXHAUSTED)}, 1000},
        {8000, {STEP(CAMPAIGN, UNAVAILABLE, "{}")}, 1000},
        {8000, {WON(9), ABSENT, LAPSE, WRITE(NOT_FOUND)}, 2000},
        {8000, {WON(9), ABSENT, LAPSE, WRITE(HELD)}, 2000},
        {8000, {WON(9), ABSENT, WRITE(HELD)}, 1000},
        {8000, {WON(9), LAPSE, ABSENT}, 1000},
        {8000, {SLOW(UNAVAILABLE), STEP(CAMPAIGN, INVALID, "{}")}, 1000},
        {8000, {SLOW(UNAVAILABLE), STEP(CAMPAIGN, INVALID, "{}"), SLOW(UNAVAILABLE)}, 1000},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        const struct pause_settings settings = {
            .id = "h.00000001", .term_ms = 1000, .term_max_ms = (int32_t)rows[i].term_max_ms};
        struct pause_write write = {.value = "new"};
        struct pause_lease lease;
        struct mono now = {1};
        pause_lease_init(&lease, &settings, (struct election_name){STR("k"), STR("e")}, false);
        lease.write = &write;
        for (const struct scripted_step *step = rows[i].steps; step->json != NULL || step->event != 0;
             step++) {
            take_step(&lease, step, &now);
        }
        if (lease.term_ms != rows[i].term_ms || lease.error.code == EA_INVALID) {
            fail_msg("row %zu ends with a term of %d ms", i, lease.term_ms);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_election_is_held_once_its_leader_has_stopped),
        cmocka_unit_test(a_drain_in_the_background_is_polled_and_rarely_repeated),
        cmocka_unit_test(work_may_have_run_unless_the_token_is_the_same),
        cmocka_unit_test(a_job_finishes_and_keeps_its_own_pause),
        cmocka_unit_test(a_command_is_drained_only_in_a_long_backoff),
        cmocka_unit_test(a_checkpoint_is_compared_and_written_under_one_lease),
        cmocka_unit_test(a_write_doubles_its_term_if_the_lease_expires),
        cmocka_unit_test(the_end_of_a_pause_is_in_the_past_on_a_slower_clock),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
