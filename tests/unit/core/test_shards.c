/* Shard groups: names, the planner (A3, A6) and substitutes (A4). See src/core/shards/DESIGN.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "core/shards/vacancy.h"

#define VACANT   (-1)
#define STRANGER (-2) /* a leader that is not a member */
#define TERM_MS  3000

/* The leases of the group "g". A holder is a member's slot, VACANT or STRANGER. */
struct leases {
    int n_shards;
    int n_members;
    int members[SLOTS_MAX]; /* ascending */
    int holders[SHARDS_MAX];
};

static struct arena arena;
static struct shard_plan plan;

static int reset_arena(void **state)
{
    arena_reset(&arena);
    return 0;
}

static void compute(const struct leases *leases)
{
    static struct election_leader rows[SHARDS_MAX + SLOTS_MAX];
    size_t n = 0;
    arena_reset(&arena);
    for (int i = 0; i < leases->n_shards; i++) {
        if (leases->holders[i] != VACANT) {
            rows[n++] =
                (struct election_leader){.election = arena_format(&arena, "g.%d-of-%d", i, leases->n_shards),
                                         .leader = arena_format(&arena, "w%d.x", leases->holders[i])};
        }
    }
    for (int i = 0; i < leases->n_members; i++) {
        rows[n++] =
            (struct election_leader){.election = arena_format(&arena, "g.member-%d", leases->members[i]),
                                     .leader = arena_format(&arena, "w%d", leases->members[i]),
                                     .metadata = arena_format(&arena, "%d", leases->n_shards)};
    }
    shard_plan_compute(&plan, STR("g"), rows, n);
}

/* The most shards that can stay with their holders in any balanced assignment. */
static int most_kept(const struct leases *leases)
{
    int base = leases->n_shards / leases->n_members;
    int extra = leases->n_shards % leases->n_members;
    int kept = 0;
    int above_base = 0;
    for (int m = 0; m < leases->n_members; m++) {
        int held = 0;
        for (int i = 0; i < leases->n_shards; i++) {
            held += leases->holders[i] == leases->members[m];
        }
        kept += held < base ? held : base;
        above_base += held > base;
    }
    return kept + (above_base < extra ? above_base : extra);
}

static void check_complete_balanced_and_minimal(const struct leases *leases, int assignees[SHARDS_MAX])
{
    int loads[SLOTS_MAX] = {0};
    int kept = 0;
    int total = 0;
    compute(leases);
    assert_int_equal(plan.n_shards, leases->n_shards);
    for (int i = 0; i < leases->n_shards; i++) {
        assignees[i] = plan.shards[i].assignee;
        assert_in_range(assignees[i], 0, SLOTS_MAX - 1);
        loads[assignees[i]]++;
        kept += assignees[i] == leases->holders[i];
    }
    for (int m = 0; m < leases->n_members; m++) {
        int base = leases->n_shards / leases->n_members;
        assert_in_range(loads[leases->members[m]], base, base + 1);
        total += loads[leases->members[m]];
    }
    assert_int_equal(total, leases->n_shards);
    assert_int_equal(kept, most_kept(leases));
}

static void check_unchanged(const struct leases *leases, const int assignees[SHARDS_MAX])
{
    compute(leases);
    for (int i = 0; i < leases->n_shards; i++) {
        assert_int_equal(plan.shards[i].assignee, assignees[i]);
    }
}

/* Every partial state follows from single steps, and each state on the way is itself an input of the exhaustive test. */
static void check_stable_after_each_step(const struct leases *leases, const int assignees[SHARDS_MAX])
{
    for (int i = 0; i < leases->n_shards; i++) {
        struct leases next = *leases;
        if (leases->holders[i] != assignees[i]) {
            next.holders[i] = VACANT;
            check_unchanged(&next, assignees);
            next.holders[i] = assignees[i];
            check_unchanged(&next, assignees);
        }
    }
}

static void every_small_plan_is_complete_balanced_minimal_and_stable(void **state)
{
    /* Slots 2 and 10 are in the opposite order as text. */
    static const int slots[] = {0, 2, 10, 255};
    struct leases leases = {.n_shards = 0};
    int assignees[SHARDS_MAX] = {0};
    memcpy(leases.members, slots, sizeof slots);
    for (leases.n_members = 1; leases.n_members <= 4; leases.n_members++) {
        int choices = leases.n_members + 2;
        int inputs = 1;
        for (leases.n_shards = 1; leases.n_shards <= 5; leases.n_shards++) {
            inputs *= choices;
            for (int input = 0; input < inputs; input++) {
                for (int i = 0, rest = input; i < leases.n_shards; i++, rest /= choices) {
                    leases.holders[i] =
                        rest % choices < 2 ? VACANT - rest % choices : slots[rest % choices - 2];
                }
                check_complete_balanced_and_minimal(&leases, assignees);
                check_stable_after_each_step(&leases, assignees);
            }
        }
    }
}

static void draw_leases(struct rng *rng, struct leases *leases)
{
    uint64_t sparseness = UINT64_C(1) << rng_below(rng, 8);
    leases->n_shards = rng_below(rng, 4) == 0 ? SHARDS_MAX : (int)rng_range(rng, 1, SHARDS_MAX);
    leases->n_members = 0;
    for (int slot = 0; slot < SLOTS_MAX; slot++) {
        if (rng_below(rng, sparseness) == 0 || slot == SLOTS_MAX - 1) {
            leases->members[leases->n_members++] = slot;
        }
    }
    int64_t first = rng_range(rng, 0, leases->n_members - 1);
    int64_t last = rng_range(rng, first, leases->n_members - 1);
    for (int i = 0; i < leases->n_shards; i++) {
        int kind = (int)rng_below(rng, 10);
        leases->holders[i] = kind == 0   ? VACANT
                             : kind == 1 ? STRANGER
                                         : leases->members[rng_range(rng, first, last)];
    }
}

static void random_plans_up_to_the_limits_have_the_same_properties(void **state)
{
    struct rng rng;
    struct leases leases = {.n_shards = 0};
    int assignees[SHARDS_MAX] = {0};
    rng_seed(&rng, 1);
    for (int run = 0; run < 100; run++) {
        draw_leases(&rng, &leases);
        check_complete_balanced_and_minimal(&leases, assignees);
        for (int step = 0; step < 4; step++) {
            for (int i = 0; i < leases.n_shards; i++) {
                if (leases.holders[i] != assignees[i] && rng_below(&rng, 2) == 0) {
                    leases.holders[i] = rng_below(&rng, 2) == 0 ? VACANT : assignees[i];
                }
            }
            check_unchanged(&leases, assignees);
        }
    }
}

#define ROW(election_, leader_, metadata_) \
    {.election = STR_INIT(election_), .leader = STR_INIT(leader_), .metadata = STR_INIT(metadata_)}

static void the_lowest_valid_slot_sets_the_count(void **state)
{
    static const struct election_leader rows[] = {
        ROW("g.0-of-2", "a", ""),     ROW("g.0-of-3", "a", ""),    ROW("g.member-0", "x", "03"),
        ROW("g.member-10", "b", "4"), ROW("g.member-9", "a", "3"), ROW("g.sub.member-0", "c", "5"),
    };
    shard_plan_compute(&plan, STR("g"), rows, ARRAY_LENGTH(rows));
    assert_int_equal(plan.n_shards, 3);
    assert_int_equal(plan.n_members, 1);
    assert_int_equal(plan.shards[0].owner, 9);
    assert_int_equal(plan.slots[0].member, NO_MEMBER);
    assert_int_equal(plan.slots[10].member, NO_MEMBER);

    shard_plan_compute(&plan, STR("g"), rows, 3);
    assert_int_equal(plan.n_shards, 2);
    assert_int_equal(plan.shards[1].assignee, NO_MEMBER);
    shard_plan_compute(&plan, STR("other"), rows, ARRAY_LENGTH(rows));
    assert_int_equal(plan.n_shards, 0);
}

static void owners_are_matched_with_or_without_one_suffix(void **state)
{
    static const struct election_leader rows[] = {
        ROW("g.0-of-5", "a", ""),      ROW("g.1-of-5", "a.x", ""),   ROW("g.2-of-5", "a.b", ""),
        ROW("g.3-of-5", "a.b.x", ""),  ROW("g.4-of-5", "a.x.y", ""), ROW("g.member-0", "a", "5"),
        ROW("g.member-1", "a.b", "5"), ROW("g.member-2", "a", "5"),
    };
    static const int owners[] = {0, 0, 1, 1, NO_MEMBER};
    shard_plan_compute(&plan, STR("g"), rows, ARRAY_LENGTH(rows));
    for (size_t i = 0; i < ARRAY_LENGTH(owners); i++) {
        assert_int_equal(plan.shards[i].owner, owners[i]);
    }
    assert_int_equal(plan.n_members, 2); /* two slots with one name are one member */
    assert_int_equal(plan.slots[2].member, 0);
}

static void names_have_one_spelling(void **state)
{
    static const char *const valid[] = {"g.0-of-1", "g.255-of-256", "g.member-0", "a.b.member-255",
                                        "..1-of-2"};
    static const char *const invalid[] = {
        "",
        "g",
        "g.",
        ".0-of-1",
        "g.1-of-1",
        "g.0-of-0",
        "g.0-of-257",
        "g.00-of-1",
        "g.0-of-01",
        "g.-1-of-2",
        "g.0-of-",
        "g.0",
        "g.0-of-1 ",
        "g.+0-of-1",
        "g.member-",
        "g.member-00",
        "g.member-256",
        "g.Member-0",
        "a/b.member-0",
        "g.member-18446744073709551616",
    };
    struct shard_name name;
    for (size_t i = 0; i < ARRAY_LENGTH(valid); i++) {
        assert_true(shard_name_parse(str_of(valid[i]), &name));
        assert_string_equal(shard_name_format(&name, &arena).p, valid[i]);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(invalid); i++) {
        assert_false(shard_name_parse(str_of(invalid[i]), &name));
    }
}

static void paging_skips_other_elections(void **state)
{
    static const char *const pages[][2] = {
        {"", "g."},
        {"g.9-of-10", "g.9-of-10"},
        {"g.eu.0-of-2", "g.member-"},
        {"g.member-9", "g.member-9"},
        {"g.member-x", ""},
        {"h", ""},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(pages); i++) {
        assert_true(
            str_eq(shard_group_next_page(STR("g"), str_of(pages[i][0]), &arena), str_of(pages[i][1])));
    }
}

static struct shard_vacancies vacancies;

static struct vacancy_update update_at(int64_t ms, const struct leases *leases, const bool waiting[SLOTS_MAX])
{
    compute(leases);
    return shard_vacancies_update(&vacancies, &plan, waiting, TERM_MS, (struct mono){ms * 1000});
}

static size_t load_of(int member)
{
    int32_t shards[SHARDS_MAX];
    return shard_assignment(&vacancies, &plan, member, shards);
}

static void a_vacant_shard_is_offered_to_each_waiting_member_in_turn(void **state)
{
    struct leases leases = {
        .n_shards = 4, .n_members = 4, .members = {0, 1, 2, 3}, .holders = {0, VACANT, 2, 3}};
    static const bool waiting[SLOTS_MAX] = {true, true, false, true};
    static const bool only_assignee[SLOTS_MAX] = {false, true};
    assert_int_equal(update_at(0, &leases, waiting).next.us, 1000 * 1000);
    assert_int_equal(update_at(999, &leases, waiting).reassigned, 0);
    assert_int_equal(update_at(1000, &leases, only_assignee).next.us, MONO_NEVER.us);

    struct vacancy_update update = update_at(1500, &leases, waiting);
    assert_true(update.vacant == 1 && update.reassigned == 1 && update.first_reassigned == 1);
    assert_true(load_of(0) == 1 && load_of(1) == 1 && load_of(3) == 2);
    assert_int_equal(update_at(2499, &leases, only_assignee).reassigned, 0);
    assert_int_equal(load_of(3), 2);
    assert_int_equal(update_at(2500, &leases, waiting).reassigned, 1);
    assert_true(load_of(0) == 2 && load_of(3) == 1);

    /* One round with a leader, or without members, restarts the delay. */
    leases.holders[1] = STRANGER;
    assert_int_equal(update_at(2600, &leases, waiting).vacant, 0);
    assert_int_equal(load_of(0), 1);
    leases.holders[1] = VACANT;
    assert_int_equal(update_at(5000, &leases, waiting).reassigned, 0);
    leases.n_members = 0;
    assert_int_equal(update_at(5100, &leases, waiting).vacant, 0);
    leases.n_members = 4;
    assert_int_equal(update_at(9000, &leases, waiting).reassigned, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_small_plan_is_complete_balanced_minimal_and_stable),
        cmocka_unit_test(random_plans_up_to_the_limits_have_the_same_properties),
        cmocka_unit_test(the_lowest_valid_slot_sets_the_count),
        cmocka_unit_test(owners_are_matched_with_or_without_one_suffix),
        cmocka_unit_test(names_have_one_spelling),
        cmocka_unit_test(paging_skips_other_elections),
        cmocka_unit_test(a_vacant_shard_is_offered_to_each_waiting_member_in_turn),
    };
    arena_init(&arena, NULL, 0);
    return cmocka_run_group_tests(tests, NULL, reset_arena);
}
