/* What a Lease means, and which events follow from one state of it to the next. */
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

#define US_PER_S INT64_C(1000000)

struct rig {
    struct cas_view view;
    struct mono now;
    struct wall wall;
    unsigned lagged;
    char told[512]; /* "elected a 5 < ; ..." */
};

static void on_event(void *arg, const struct election_event *event)
{
    struct rig *rig = arg;
    size_t n = strlen(rig->told);
    (void)snprintf(rig->told + n, sizeof rig->told - n, "%s%s %.*s %d", n > 0 ? ", " : "",
                   election_action_name(event->action), STR_ARG(event->leader), (int)event->token);
}

static int set_up(void **state)
{
    struct rig *rig = mem_zalloc(sizeof *rig);
    struct election_id id = {.kind = "default", .kind_bytes = 7, .election = "e", .election_bytes = 1};
    view_init(&rig->view, &id, &lease_format);
    rig->view.on_event = on_event;
    rig->view.arg = rig;
    rig->now = (struct mono){100 * US_PER_S};
    rig->wall = (struct wall){1000 * US_PER_S};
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

static void advance(struct rig *rig, int64_t s)
{
    rig->now = mono_add_us(rig->now, s * US_PER_S);
    rig->wall.us += s * US_PER_S;
}

/* `last` is the annotation; NULL: somebody who does not know of it. */
static void see(struct rig *rig, const char *version, const char *holder, int64_t token, int32_t duration_s,
                const char *last)
{
    struct kube_lease lease = {
        .ns = "ns", .name = "e", .uid = "u", .duration_s = duration_s, .transitions = token};
    (void)snprintf(lease.version, sizeof lease.version, "%s", version);
    (void)snprintf(lease.holder, sizeof lease.holder, "%s", holder);
    if (last != NULL) {
        kube_lease_annotate(&lease, LEASE_LAST_ANNOTATION, str_of(last));
    }
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    kube_lease_fini(&lease);
}

static void expect_led(const struct rig *rig, const char *leader, uint64_t token, int64_t left_s)
{
    struct election_lease tenure = view_lease(&rig->view, rig->now);
    assert_true(str_eq(tenure.leader, str_of(leader)));
    assert_int_equal(tenure.token, token);
    assert_int_equal(mono_sub(tenure.expires, rig->now), left_s * US_PER_S);
}

static void a_tenure_runs_for_its_duration_from_when_we_saw_it(void **state)
{
    struct rig *rig = *state;
    see(rig, "10", "a", 5, 15, "elected 5");
    expect_led(rig, "a", 5, 15);
    advance(rig, 10);
    see(rig, "10", "a", 5, 15, "elected 5"); /* the same: no change, so no new moment */
    expect_led(rig, "a", 5, 5);
    see(rig, "11", "a", 5, 15, "elected 5");
    expect_led(rig, "a", 5, 15);
    advance(rig, 15);
    assert_false(view_has_active_lease(&rig->view, rig->now));
    assert_string_equal(rig->told, "elected a 5");
}

static void times_in_the_lease_decide_nothing(void **state)
{
    struct rig *rig = *state;
    struct kube_lease lease = {
        .ns = "ns", .name = "e", .uid = "u", .version = "10", .holder = "a", .duration_s = 15};
    lease.renewed = lease.acquired = (struct wall){rig->wall.us - 3600 * US_PER_S};
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    assert_true(view_has_active_lease(&rig->view, rig->now));
    rig->wall.us += 3600 * US_PER_S;
    assert_true(view_has_active_lease(&rig->view, rig->now));
}

/* Options that a loser names, or what people write with kubectl. */
static void see_noted(struct rig *rig, const char *version, struct wall renewed, const char *options)
{
    struct kube_lease lease = {
        .ns = "ns", .name = "e", .uid = "u", .holder = "a", .duration_s = 15, .transitions = 5};
    (void)snprintf(lease.version, sizeof lease.version, "%s", version);
    lease.renewed = lease.acquired = renewed;
    kube_lease_annotate(&lease, LEASE_OPTIONS_ANNOTATION, str_of(options));
    lease_view_see(&rig->view, &lease, false, rig->now, rig->wall);
    kube_lease_fini(&lease);
}

static void who_writes_annotations_prolongs_nothing(void **state)
{
    struct rig *rig = *state;
    struct wall renewed = rig->wall;
    see_noted(rig, "10", renewed, "");
    advance(rig, 10);
    see_noted(rig, "11", renewed, "0 7 0");
    expect_led(rig, "a", 5, 5);
    assert_int_equal(rig->view.options.min_tenure_ms, 7);
    advance(rig, 6);
    see_noted(rig, "12", renewed, "0 8 0"); /* and revives nothing */
    assert_false(view_has_active_lease(&rig->view, rig->now));
    see_noted(rig, "13", rig->wall, "0 8 0"); /* it was late, and leads */
    expect_led(rig, "a", 5, 15);
    assert_string_equal(rig->told, "elected a 5");
}

static void count_lagged(void *arg, const struct cas_view *view)
{
    ((struct rig *)arg)->lagged++;
}

static void a_delayed_watch_causes_no_false_expiry(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a", 5, 15, "elected 5");
    advance(rig, 20);
    see(rig, "2", "a", 5, 15, "elected 5");
    advance(rig, 20);
    see(rig, "3", "b", 6, 15, "handed_over 6");
    advance(rig, 20);
    see(rig, "4", "", 6, 15, "resigned 6");
    assert_string_equal(rig->told, "elected a 5, handed_over b 6, resigned b 6");
}

static void a_foreign_holder_that_returns_is_reported_as_lagged(void **state)
{
    struct rig *rig = *state;
    rig->view.on_lagged = count_lagged;
    see(rig, "1", "a", 5, 15, NULL);
    see(rig, "2", "a", 5, 15, NULL);
    advance(rig, 20);
    view_expire(&rig->view, rig->now, rig->wall);
    assert_int_equal(rig->lagged, 0);
    see(rig, "3", "a", 5, 15, NULL);
    assert_int_equal(rig->lagged, 1);
}

static void older_news_are_no_news(void **state)
{
    struct rig *rig = *state;
    see(rig, "10", "b", 6, 15, "elected 6");
    see(rig, "9", "a", 5, 15, "elected 5");
    expect_led(rig, "b", 6, 15);
    assert_string_equal(rig->told, "elected b 6");
}

/* What was asked for `ago` seconds ago, and has come now. */
static bool be_answered(struct rig *rig, int64_t ago_s, const char *version, const char *holder,
                        int64_t token)
{
    struct kube_lease lease = {.ns = "ns", .name = "e", .uid = "u", .duration_s = 15, .transitions = token};
    (void)snprintf(lease.version, sizeof lease.version, "%s", version);
    (void)snprintf(lease.holder, sizeof lease.holder, "%s", holder);
    return lease_view_see_answer(&rig->view, &lease, mono_add_us(rig->now, -ago_s * US_PER_S), rig->now,
                                 rig->wall);
}

static void what_is_answered_is_true_though_it_is_older(void **state)
{
    struct rig *rig = *state;
    see(rig, "10", "b", 6, 15, NULL);
    advance(rig, 5);
    assert_false(be_answered(rig, 6, "9", "a", 5)); /* asked for before */
    expect_led(rig, "b", 6, 10);
    assert_true(be_answered(rig, 4, "9", "a", 5)); /* etcd was restored from a copy */
    expect_led(rig, "b", 6, 10);                   /* b was promised so much */
    assert_string_equal(rig->view.record.version, "9");
    advance(rig, 10);
    assert_true(be_answered(rig, 0, "8", "a", 5));
    expect_led(rig, "a", 5, 15);
    assert_int_equal(rig->view.token_max, 6);
    view_record_deleted(&rig->view, NULL, rig->now, rig->wall);
    advance(rig, 15);
    assert_true(be_answered(rig, 0, "7", "c", 4)); /* it is there again */
    expect_led(rig, "c", 4, 15);
}

static void the_annotation_tells_what_happened(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a", 5, 15, "elected 5");
    see(rig, "2", "b", 6, 15, "handed_over 6");
    see(rig, "3", "", 6, 15, "resigned 6");
    see(rig, "4", "c", 7, 15, "elected 7");
    see(rig, "5", "", 7, 15, "expired 7");
    see(rig, "6", "c", 8, 15, "elected 8");
    see(rig, "7", "c", 9, 15, "elected 9"); /* started over with `past` */
    assert_string_equal(rig->told,
                        "elected a 5, handed_over b 6, resigned b 6, elected c 7, expired c 7, elected c 8, "
                        "resigned c 8, elected c 9");
}

static void of_others_it_is_guessed(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a", 0, 15, NULL);
    see(rig, "2", "b", 1, 15, "elected 0"); /* an annotation about another token says nothing */
    assert_false(rig->view.is_managed);
    see(rig, "3", "", 1, 1, NULL);
    assert_string_equal(rig->told, "elected a 0, expired a 0, elected b 1, resigned b 1");
}

static void an_expiry_comes_before_what_follows_it(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a", 5, 15, "elected 5");
    advance(rig, 20);
    see(rig, "2", "b", 6, 15, "elected 6");
    assert_string_equal(rig->told, "elected a 5, expired a 5, elected b 6");
}

static void a_deleted_lease_is_held_until_its_time_is_over(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a", 5, 15, "elected 5");
    view_record_deleted(&rig->view, "another", rig->now, rig->wall);
    assert_true(view_exists(&rig->view));
    view_record_deleted(&rig->view, "u", rig->now, rig->wall);
    assert_false(view_exists(&rig->view));
    expect_led(rig, "a", 5, 15);
    see(rig, "2", "b", 6, 15, NULL); /* late news of the deleted one */
    expect_led(rig, "a", 5, 15);
    advance(rig, 15);
    assert_false(view_has_active_lease(&rig->view, rig->now));
    view_expire(&rig->view, rig->now, rig->wall);
    assert_string_equal(rig->told, "elected a 5, expired a 5");
}

static void only_a_newer_version_disproves_a_deletion(void **state)
{
    static const struct {
        const char *version;
        bool is_rollback;
        const char *leader;
    } rows[] = {{"9", true, "a"}, {"10", true, "a"}, {"11", false, "b"}};
    struct rig *rig = *state;
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        view_fini(&rig->view);
        view_init(&rig->view, &(struct election_id){0}, &lease_format);
        see(rig, "10", "a", 5, 15, NULL);
        view_record_deleted(&rig->view, NULL, rig->now, rig->wall);
        advance(rig, 1);
        assert_int_equal(be_answered(rig, 0, rows[i].version, "b", 6), rows[i].is_rollback);
        assert_true(str_eq(view_leader(&rig->view), str_of(rows[i].leader)));
    }
}

static void without_a_duration_it_is_held_as_long_as_it_exists(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "pod", 0, 0, NULL);
    advance(rig, 1000000);
    assert_true(view_has_active_lease(&rig->view, rig->now));
    assert_int_equal(view_lease(&rig->view, rig->now).expires.us, 0);
    view_record_deleted(&rig->view, "u", rig->now, rig->wall);
    assert_false(view_has_active_lease(&rig->view, rig->now));
    assert_string_equal(rig->told, "elected pod 0, expired pod 0");
}

static void a_holder_that_is_no_name_is_told_to_nobody(void **state)
{
    struct rig *rig = *state;
    see(rig, "1", "a\nb", 5, 15, NULL);
    assert_true(rig->view.record.invalid != NULL);
    assert_false(rig->view.has_leader);
    see(rig, "2", "a", 6, 15, NULL);
    assert_false(rig->view.record.invalid != NULL);
    assert_string_equal(rig->told, "elected a 6");
}

static void an_epoch_without_data_loss_does_not_shorten_a_lease(void **state)
{
    struct rig *rig = *state;
    see(rig, "10", "a", 5, 15, "elected 5");
    view_begin_epoch(&rig->view, (struct cas_epoch){.began = rig->now});
    expect_led(rig, "a", 5, 15);
}

#define RIG_TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_tenure_runs_for_its_duration_from_when_we_saw_it),
        RIG_TEST(times_in_the_lease_decide_nothing),
        RIG_TEST(who_writes_annotations_prolongs_nothing),
        RIG_TEST(a_delayed_watch_causes_no_false_expiry),
        RIG_TEST(a_foreign_holder_that_returns_is_reported_as_lagged),
        RIG_TEST(older_news_are_no_news),
        RIG_TEST(what_is_answered_is_true_though_it_is_older),
        RIG_TEST(the_annotation_tells_what_happened),
        RIG_TEST(of_others_it_is_guessed),
        RIG_TEST(an_expiry_comes_before_what_follows_it),
        RIG_TEST(a_deleted_lease_is_held_until_its_time_is_over),
        RIG_TEST(only_a_newer_version_disproves_a_deletion),
        RIG_TEST(without_a_duration_it_is_held_as_long_as_it_exists),
        RIG_TEST(a_holder_that_is_no_name_is_told_to_nobody),
        RIG_TEST(an_epoch_without_data_loss_does_not_shorten_a_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
