/* The rules on a Lease: what is to be written, exactly. (That the rules are everybody's, the conformance suite shows.) */
#include "lease_view.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/record/internal.h"

#define US_PER_S INT64_C(1000000)
#define WALL_S   INT64_C(1767225600) /* 2026-01-01 */
#define SINCE_S  (WALL_S - 1577836800)

struct rig {
    struct cas_view view;
    struct mono now;
    struct wall wall;
    struct election_request request;
    struct cas_plan plan;
};

static int set_up(void **state)
{
    struct rig *rig = mem_zalloc(sizeof *rig);
    struct election_id id = {.kind = "default", .kind_bytes = 7, .election = "e", .election_bytes = 1};
    view_init(&rig->view, &id, &lease_format);
    rig->now = (struct mono){100 * US_PER_S};
    rig->wall = (struct wall){WALL_S * US_PER_S};
    *state = rig;
    return 0;
}

static int tear_down(void **state)
{
    struct rig *rig = *state;
    view_fini(&rig->view);
    mem_free(rig);
    return 0;
}

static void see(struct rig *rig, const char *version, const char *holder, int64_t token, int32_t duration_s)
{
    struct kube_lease lease = {
        .ns = "ns", .name = "e", .uid = "u", .duration_s = duration_s, .transitions = token};
    (void)snprintf(lease.version, sizeof lease.version, "%s", version);
    (void)snprintf(lease.holder, sizeof lease.holder, "%s", holder);
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    kube_lease_fini(&lease);
}

static bool ask(struct rig *rig, enum election_op op, const char *candidate, int32_t term_ms)
{
    rig->request.op = op;
    rig->request.candidate = str_of(candidate);
    rig->request.term_ms = term_ms;
    return rules_decide(&rig->view, &rig->request, rig->now, rig->wall, &rig->plan);
}

static void a_new_lease_counts_from_the_seconds_since_2020(void **state)
{
    struct rig *rig = *state;
    assert_false(ask(rig, OP_CAMPAIGN, "a", 1500));
    assert_int_equal(rig->plan.kind, PLAN_GRANT);
    assert_int_equal(rig->plan.token, SINCE_S);
    assert_int_equal(rig->plan.duration_ms, 2000); /* rounded up */
    assert_int_equal(mono_sub(rig->plan.expires, rig->now), 2 * US_PER_S);
    rig->wall = (struct wall){0}; /* a wall clock that is wrong */
    assert_false(ask(rig, OP_CAMPAIGN, "a", 1000));
    assert_int_equal(rig->plan.token, 1);
    rig->wall = (struct wall){INT64_MAX};
    assert_false(ask(rig, OP_CAMPAIGN, "a", 1000));
    assert_int_equal(rig->plan.token, 1);
}

static void a_deleted_lease_does_not_lower_the_token(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "", SINCE_S + 1000, 15);
    view_record_deleted(&rig->view, NULL, rig->now, rig->wall);
    assert_false(ask(rig, OP_CAMPAIGN, "a", 1000));
    assert_int_equal(rig->plan.token, SINCE_S + 1001);
}

static void a_lease_that_is_there_goes_on_counting(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "", 3, 15); /* an elector's */
    assert_false(ask(rig, OP_CAMPAIGN, "a", 1000));
    assert_int_equal(rig->plan.token, 4);
}

static void when_the_tokens_are_used_up_nothing_is_granted(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "", LEASE_TOKEN_MAX, 15);
    assert_true(ask(rig, OP_CAMPAIGN, "a", 1000));
    assert_int_equal(rig->request.err, EA_UNAVAILABLE); /* T5 */
    assert_true(rig->request.reason.n > 0);
}

static void what_was_promised_is_not_shortened(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a", 5, 60);
    rig->now = mono_add_us(rig->now, US_PER_S / 2);
    assert_false(ask(rig, OP_RENEW, "a", 1000));
    assert_int_equal(rig->plan.kind, PLAN_RENEW);
    assert_int_equal(rig->plan.token, 5);
    assert_int_equal(rig->plan.duration_ms, 60000); /* 59.5, so that others wait no less (L3) */
    assert_int_equal(rig->plan.term_ms, 1000);
    assert_false(ask(rig, OP_HANDOVER, "b", 1000));
    assert_int_equal(rig->plan.token, 6);
    assert_int_equal(rig->plan.duration_ms, 60000); /* E7 */
}

static void a_renewal_always_changes_the_lease(void **state)
{
    struct rig *rig = *state;
    struct kube_lease lease;
    see(rig, "1", "a", 5, 60);
    assert_false(ask(rig, OP_RENEW, "a", 60000));
    lease_plan_write(&rig->plan, &rig->view, &lease);
    (void)snprintf(lease.version, sizeof lease.version, "2");
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    assert_false(ask(rig, OP_RENEW, "a", 60000)); /* while the wall clock stands still */
    assert_true(rig->plan.renewed.us != lease.renewed.us);
    kube_lease_fini(&lease);
}

static void who_extends_after_a_deletion_makes_the_lease_anew(void **state)
{
    struct rig *rig = *state;
    struct kube_lease lease;
    see(rig, "1", "a", 5, 60);
    view_record_deleted(&rig->view, "u", rig->now, rig->wall);
    assert_true(ask(rig, OP_CAMPAIGN, "b", 1000)); /* its leader may not know of it */
    assert_false(rig->request.elected);
    assert_false(ask(rig, OP_RENEW, "a", 1000));
    lease_plan_write(&rig->plan, &rig->view, &lease);
    assert_string_equal(lease.version, "");
    assert_string_equal(lease.uid, "");
    assert_string_equal(lease.holder, "a");
    assert_int_equal(lease.transitions, 5);
    assert_true(str_eq(kube_lease_annotation(&lease, LEASE_LAST_ANNOTATION), STR("elected 5")));
    kube_lease_fini(&lease);
}

static void a_resignation_keeps_the_lease_and_its_count(void **state)
{
    struct rig *rig = *state;
    struct kube_lease lease;
    see(rig, "7", "a", 5, 60);
    assert_false(ask(rig, OP_RESIGN, "a", 0));
    lease_plan_write(&rig->plan, &rig->view, &lease);
    assert_string_equal(lease.version, "7"); /* only while it is that one */
    assert_string_equal(lease.holder, "");
    assert_int_equal(lease.transitions, 5);
    assert_true(str_eq(kube_lease_annotation(&lease, LEASE_LAST_ANNOTATION), STR("resigned 5")));
    kube_lease_fini(&lease);
}

static void what_was_renewed_since_is_not_given_back(void **state)
{
    struct rig *rig = *state;
    struct kube_lease lease;
    see(rig, "1", "a", 5, 60);
    assert_false(ask(rig, OP_CAMPAIGN, "a", 60000));
    plan_fill_result(&rig->plan, &rig->request);
    struct lease_version won = rig->request.lease.version;
    lease_plan_write(&rig->plan, &rig->view, &lease);
    (void)snprintf(lease.version, sizeof lease.version, "2");
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    rig->request.version = won;
    assert_false(ask(rig, OP_RESIGN, "a", 0));
    assert_false(ask(rig, OP_RENEW, "a", 60000)); /* another agent, say, and at the same moment */
    lease.renewed = rig->plan.renewed;
    (void)snprintf(lease.version, sizeof lease.version, "3");
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    assert_true(ask(rig, OP_RESIGN, "a", 0));
    assert_int_equal(rig->request.err, EA_NOT_FOUND);
    kube_lease_fini(&lease);
}

static void a_lease_without_a_duration_is_not_ours_to_change(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "pod", 0, 0);
    assert_true(ask(rig, OP_CAMPAIGN, "a", 1000));
    assert_false(rig->request.elected);
    assert_true(ask(rig, OP_CAMPAIGN, "pod", 1000));
    assert_false(rig->request.elected);
    assert_true(ask(rig, OP_RENEW, "pod", 1000));
    assert_int_equal(rig->request.err, EA_HELD);
    assert_true(ask(rig, OP_RESIGN, "pod", 0));
    assert_int_equal(rig->request.err, EA_NOT_FOUND);
    assert_true(ask(rig, OP_HANDOVER, "a", 1000));
    assert_int_equal(rig->request.err, EA_HELD);
}

static void a_tenure_without_a_token_is_not_adopted(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a", 0, 15); /* client-go's first leader */
    assert_false(ask(rig, OP_CAMPAIGN, "a", 1000));
    assert_int_equal(rig->plan.kind, PLAN_GRANT); /* 0 is no token (T5) */
    assert_int_equal(rig->plan.token, 1);
}

static void a_strange_holder_is_left_alone(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a\x01", 3, 15);
    assert_true(ask(rig, OP_CAMPAIGN, "b", 1000));
    assert_int_equal(rig->request.err, EA_UNAVAILABLE);
}

static void a_lost_answer_is_found_in_the_lease(void **state)
{
    struct rig *rig = *state;
    struct kube_lease lease;
    assert_false(ask(rig, OP_CAMPAIGN, "a", 1000));
    lease_plan_write(&rig->plan, &rig->view, &lease);
    assert_true(lease_plan_is_there(&rig->plan, &lease));
    lease.renewed.us++; /* somebody extended it meanwhile: it is not ours to take back */
    assert_false(lease_plan_is_there(&rig->plan, &lease));
    kube_lease_fini(&lease);
}

/* As an API server would have it after the plan. */
static void carry_out(struct rig *rig, const char *version)
{
    struct kube_lease lease;
    lease_plan_write(&rig->plan, &rig->view, &lease);
    if (!view_exists(&rig->view)) {
        (void)snprintf(lease.uid, sizeof lease.uid, "u%s", version);
    }
    (void)snprintf(lease.version, sizeof lease.version, "%s", version);
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    plan_apply(&rig->plan, &rig->view);
    kube_lease_fini(&lease);
}

static void expect_options_note(const struct rig *rig, const char *expected)
{
    struct kube_lease lease = {.meta = json_object_get(rig->view.record.extra, "meta")};
    assert_true(str_eq(kube_lease_annotation(&lease, LEASE_OPTIONS_ANNOTATION), str_of(expected)));
}

static void options_are_written_with_the_first_grant_that_names_any(void **state)
{
    struct rig *rig = *state;
    assert_false(ask(rig, OP_CAMPAIGN, "a", 5000));
    carry_out(rig, "1");
    expect_options_note(rig, "");
    rig->request.options = (struct election_options){2000, 0, 3000};
    assert_false(ask(rig, OP_RENEW, "a", 5000));
    carry_out(rig, "2");
    expect_options_note(rig, "2000 0 3000");
    rig->request.options = (struct election_options){1, 1, 1};
    assert_false(ask(rig, OP_HANDOVER, "b", 5000));
    assert_int_equal(rig->plan.options.lock_delay_ms, 3000);
    carry_out(rig, "3");
    view_record_deleted(&rig->view, NULL, rig->now, rig->wall);
    assert_false(ask(rig, OP_RENEW, "b", 5000)); /* the Lease is made anew */
    carry_out(rig, "4");
    expect_options_note(rig, "2000 0 3000");
}

static void after_an_expiry_only_the_lost_leader_is_elected_for_a_while(void **state)
{
    struct rig *rig = *state;
    rig->request.options = (struct election_options){.lock_delay_ms = 3000};
    assert_false(ask(rig, OP_CAMPAIGN, "a", 5000));
    carry_out(rig, "1");
    rig->request.options = (struct election_options){0};
    rig->now = mono_add_ms(rig->now, 6000); /* over for a second, and nobody has noticed */
    assert_true(ask(rig, OP_CAMPAIGN, "b", 5000));
    assert_int_equal(rig->request.err, EA_OK);
    assert_false(rig->request.elected);
    assert_int_equal(mono_sub(rig->request.lease.expires, rig->now), 2 * US_PER_S);
    assert_false(ask(rig, OP_CAMPAIGN, "a", 5000));
    plan_end(&rig->view, ACTION_EXPIRED, (struct wall){rig->wall.us - US_PER_S}, &rig->plan);
    carry_out(rig, "2");
    assert_true(ask(rig, OP_CAMPAIGN, "b", 5000));
    assert_int_equal(mono_sub(rig->request.lease.expires, rig->now), 2 * US_PER_S);
    rig->now = mono_add_ms(rig->now, 2000);
    assert_false(ask(rig, OP_CAMPAIGN, "b", 5000));
}

/* "a" wins here. Ten seconds later, the next news is that a lease expired a second ago. */
static void miss_changes_until_an_expiry(struct rig *rig, int64_t missed_grants)
{
    rig->request.options = (struct election_options){.lock_delay_ms = 3000};
    assert_false(ask(rig, OP_CAMPAIGN, "a", 5000));
    carry_out(rig, "1");
    rig->now = mono_add_ms(rig->now, 10000);
    rig->wall.us += 10 * US_PER_S;
    plan_end(&rig->view, ACTION_EXPIRED, (struct wall){rig->wall.us - US_PER_S}, &rig->plan);
    rig->plan.token += missed_grants;
    carry_out(rig, "2");
}

static void the_lock_delay_includes_renewals_that_were_missed(void **state)
{
    struct rig *rig = *state;
    miss_changes_until_an_expiry(rig, 0);
    assert_true(ask(rig, OP_CAMPAIGN, "b", 5000));
    assert_int_equal(rig->request.blocked, BLOCK_LOCK_DELAY);
    assert_int_equal(mono_sub(rig->request.blocked_until, rig->now), 2 * US_PER_S);
    assert_false(ask(rig, OP_CAMPAIGN, "a", 5000));
}

static void an_earlier_leader_is_not_exempt_from_the_lock_delay_of_a_missed_lease(void **state)
{
    struct rig *rig = *state;
    miss_changes_until_an_expiry(rig, 1);
    assert_true(ask(rig, OP_CAMPAIGN, "a", 5000));
    assert_int_equal(rig->request.blocked, BLOCK_LOCK_DELAY);
}

static void never_called(struct cas_store *store, struct cas_call *call, const char *version)
{
    fail();
}

static void an_evicted_record_is_kept_until_its_lock_delay_ends(void **state)
{
    struct rig *rig = *state;
    miss_changes_until_an_expiry(rig, 0);
    struct cas_store store = {.backend = &(struct cas_backend){.remove = never_called}};
    struct cas_entry entry = {.store = &store, .view = rig->view, .is_evicting = true};
    entry.view.record.keeps_options = false; /* as for the options of a campaign on PostgreSQL */
    assert_int_equal(mono_sub(retention_due(&entry), rig->now), 2 * US_PER_S);
}

static void a_checkpoint_is_kept_forever(void **state)
{
    struct rig *rig = *state;
    miss_changes_until_an_expiry(rig, 0);
    struct cas_store store = {.backend = &(struct cas_backend){.remove = never_called}};
    struct cas_entry entry = {.store = &store, .view = rig->view};
    entry.view.record.checkpoint = STR("42");
    assert_int_equal(retention_due(&entry).us, MONO_NEVER.us);
}

#define RIG_TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_new_lease_counts_from_the_seconds_since_2020),
        RIG_TEST(a_deleted_lease_does_not_lower_the_token),
        RIG_TEST(a_lease_that_is_there_goes_on_counting),
        RIG_TEST(when_the_tokens_are_used_up_nothing_is_granted),
        RIG_TEST(what_was_promised_is_not_shortened),
        RIG_TEST(a_renewal_always_changes_the_lease),
        RIG_TEST(who_extends_after_a_deletion_makes_the_lease_anew),
        RIG_TEST(a_resignation_keeps_the_lease_and_its_count),
        RIG_TEST(what_was_renewed_since_is_not_given_back),
        RIG_TEST(a_lease_without_a_duration_is_not_ours_to_change),
        RIG_TEST(a_tenure_without_a_token_is_not_adopted),
        RIG_TEST(a_strange_holder_is_left_alone),
        RIG_TEST(a_lost_answer_is_found_in_the_lease),
        RIG_TEST(options_are_written_with_the_first_grant_that_names_any),
        RIG_TEST(after_an_expiry_only_the_lost_leader_is_elected_for_a_while),
        RIG_TEST(a_checkpoint_is_kept_forever),
        RIG_TEST(an_evicted_record_is_kept_until_its_lock_delay_ends),
        RIG_TEST(the_lock_delay_includes_renewals_that_were_missed),
        RIG_TEST(an_earlier_leader_is_not_exempt_from_the_lock_delay_of_a_missed_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
