/* Which terms a PostgreSQL row keeps for a later hold-off (H6). Every write passes through the row's encoding. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "base/mem.h"
#include "store/postgres/codec.h"
#include "store/record/rules.h"

#define SHORT_MS 4000
#define LONG_MS  600000

enum step {
    END,
    CAMPAIGN,      /* by "x" with the short term */
    LONG_CAMPAIGN, /* by "x" with the long term */
    PAUSE,         /* a handover to "x" with the long term */
    CAMPAIGN_FOR,  /* a handover with drain finds the election vacant */
    EXTEND,        /* a drain or a repeated pause extends the lease of "x" */
    CLAIM,         /* "x" takes the lease with the short term */
    LONG_CLAIM,    /* the same with the long term */
    RENEW,         /* by "x" with the long term */
    CHECKPOINT,    /* by "x" */
    RESUME,        /* a resignation by name */
    RESIGN,        /* a resignation with the token */
    SET_OPTIONS,   /* this also records the end of an expired lease */
    EXPIRE,        /* the long term passes */
    WRITE_BACK,    /* writes may have been lost, and a process restores the lease (H4) */
};

struct rig {
    struct cas_view view;
    struct mono now;
    unsigned version;
};

static struct wall wall_of(const struct rig *rig)
{
    return (struct wall){INT64_C(1767225600000000) + rig->now.us};
}

static void store(struct rig *rig, struct cas_record *record)
{
    struct buf value = BUF_EMPTY;
    struct cas_record stored;
    record->nonce = ++rig->version;
    pg_value_write_over(&rig->view.record, record, &value);
    pg_value_read(buf_str(&value), &stored);
    assert_null(stored.invalid);
    assert_false(stored.is_unused && stored.renews != 0); /* readers take a marked renewal for a use */
    (void)snprintf(stored.version, sizeof stored.version, "%u", rig->version);
    view_update(&rig->view, &stored, false, rig->now, wall_of(rig));
    cas_record_fini(&stored);
    cas_record_fini(record);
    buf_fini(&value);
}

static void take_step(struct rig *rig, enum step step)
{
    static const struct {
        enum election_op op;
        int32_t term_ms;
        bool on_behalf;
    } requests[] = {
        [CAMPAIGN] = {.op = OP_CAMPAIGN, .term_ms = SHORT_MS},
        [LONG_CAMPAIGN] = {.op = OP_CAMPAIGN, .term_ms = LONG_MS},
        [PAUSE] = {.op = OP_HANDOVER, .term_ms = LONG_MS, .on_behalf = true},
        [CAMPAIGN_FOR] = {.op = OP_CAMPAIGN, .term_ms = LONG_MS, .on_behalf = true},
        [EXTEND] = {.op = OP_RENEW, .term_ms = LONG_MS, .on_behalf = true},
        [CLAIM] = {.op = OP_HANDOVER, .term_ms = SHORT_MS},
        [LONG_CLAIM] = {.op = OP_HANDOVER, .term_ms = LONG_MS},
        [RENEW] = {.op = OP_RENEW, .term_ms = LONG_MS},
        [CHECKPOINT] = {.op = OP_SET_CHECKPOINT},
        [RESUME] = {.op = OP_RESIGN},
        [RESIGN] = {.op = OP_RESIGN},
        [SET_OPTIONS] = {.op = OP_SET_OPTIONS},
    };
    struct cas_plan plan;
    struct cas_record record = {.owned = NULL};
    rig->now = mono_add_ms(rig->now, step == EXPIRE ? LONG_MS : 1);
    if (step == EXPIRE) {
        return;
    }
    if (step == WRITE_BACK) {
        view_begin_epoch(&rig->view, (struct cas_epoch){.follows_loss = true, .began = rig->now});
        plan_write_back(&rig->view, rig->now, wall_of(rig), &plan);
    } else {
        bool has_token = step == RESIGN || requests[step].op == OP_RENEW;
        struct election_request request = {.op = requests[step].op,
                                           .candidate = STR("x"),
                                           .token = has_token ? rig->view.token : 0,
                                           .term_ms = requests[step].term_ms,
                                           .on_behalf = requests[step].on_behalf,
                                           .checkpoint = STR("c")};
        assert_false(rules_decide(&rig->view, &request, rig->now, wall_of(rig), &plan));
    }
    plan_build_record(&plan, &rig->view, &record);
    store(rig, &record);
}

static void a_term_is_forgotten_only_if_its_lease_has_ended_unused(void **state)
{
    static const struct {
        enum step steps[8];
        int32_t longest_ms;
    } rows[] = {
        {{CAMPAIGN, PAUSE}, LONG_MS},
        {{CAMPAIGN, PAUSE, RESUME}, SHORT_MS},
        {{CAMPAIGN, PAUSE, RESUME, SET_OPTIONS}, SHORT_MS},
        {{CAMPAIGN, PAUSE, SET_OPTIONS, RESUME}, SHORT_MS},
        {{CAMPAIGN, PAUSE, EXPIRE}, LONG_MS},
        {{CAMPAIGN, PAUSE, EXPIRE, SET_OPTIONS}, SHORT_MS},
        {{CAMPAIGN, PAUSE, EXPIRE, CAMPAIGN}, SHORT_MS},
        {{CAMPAIGN, PAUSE, PAUSE, RESUME}, SHORT_MS},
        {{CAMPAIGN, PAUSE, EXTEND, EXTEND, RESUME}, SHORT_MS},
        {{CAMPAIGN, PAUSE, CLAIM}, SHORT_MS},
        {{CAMPAIGN, RESIGN, CAMPAIGN_FOR, RESUME}, SHORT_MS},
        {{CAMPAIGN, EXTEND}, LONG_MS},
        {{CAMPAIGN, EXTEND, RESUME}, SHORT_MS},
        {{CAMPAIGN, EXTEND, RESIGN}, SHORT_MS},
        {{CAMPAIGN, EXTEND, CHECKPOINT, RESIGN}, SHORT_MS},
        {{CAMPAIGN, EXTEND, EXPIRE, CAMPAIGN}, SHORT_MS},
        {{CAMPAIGN, WRITE_BACK, EXTEND, RESIGN}, SHORT_MS},
        {{CAMPAIGN, WRITE_BACK, EXTEND, CHECKPOINT, RESIGN}, SHORT_MS},
        {{PAUSE, RESUME}, 0},
        /* A leader has used the long term, or may have. */
        {{CAMPAIGN, EXTEND, RENEW, RESIGN}, LONG_MS},
        {{PAUSE, RENEW, RESUME}, LONG_MS},
        {{PAUSE, LONG_CAMPAIGN, RESUME}, LONG_MS},
        {{PAUSE, LONG_CLAIM, RESUME}, LONG_MS},
        {{PAUSE, CHECKPOINT, RESUME}, LONG_MS},
        {{PAUSE, RESIGN}, LONG_MS},
        {{PAUSE, WRITE_BACK, RESUME}, LONG_MS},
        {{PAUSE, WRITE_BACK, EXTEND, RESUME}, LONG_MS},
        {{CAMPAIGN, EXTEND, WRITE_BACK, RESIGN}, LONG_MS},
        {{CAMPAIGN, WRITE_BACK, EXTEND, RENEW, RESIGN}, LONG_MS},
        {{PAUSE, RENEW, EXTEND, RESUME}, LONG_MS},
        {{LONG_CAMPAIGN, PAUSE, RESUME}, LONG_MS},
        {{LONG_CAMPAIGN, PAUSE, RESUME, PAUSE, RESUME, PAUSE, RESUME}, LONG_MS},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct rig rig = {.now = {1000000}};
        view_init(&rig.view, &(struct election_id){.kind_bytes = 0}, &pg_format);
        for (const enum step *step = rows[i].steps; *step != END; step++) {
            take_step(&rig, *step);
        }
        int32_t stored_ms = cas_record_longest_ms(&rig.view.record);
        if (stored_ms != rows[i].longest_ms || rig.view.longest_ms != stored_ms) {
            fail_msg("row %zu: the row has %d ms, and the view %d ms", i, stored_ms, rig.view.longest_ms);
        }
        view_fini(&rig.view);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_term_is_forgotten_only_if_its_lease_has_ended_unused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
