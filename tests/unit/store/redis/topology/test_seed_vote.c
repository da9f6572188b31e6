/* When a process follows its seeds to a Redis Cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/topology/seed_vote.h"

#define SEEDS_MAX 5

/*
 * Each character is a seed, and the result is for the first one:
 *
 *   ?  pending            a, b, c  leads to that cluster
 *   -  failed             A, B, C  the same, and was seen beside the cluster in use
 *   =  the cluster in use r        leads to cluster a after a failure
 *                         p, q     leads to that cluster, whose map lacks slots
 *                         _        has a slot map without IDs
 */
struct vote_row {
    const char *seeds;
    int64_t wait_ms;
};

static enum seed_state state_of(char seed)
{
    return seed == '?' ? SEED_PENDING : seed == '-' ? SEED_FAILED : seed == '=' ? SEED_OWN : SEED_OTHER;
}

struct votes {
    struct seed_vote seeds[SEEDS_MAX];
    uint64_t ids[SEEDS_MAX];
    size_t n;
};

static void read_votes(struct votes *votes, const char *seeds)
{
    votes->n = strlen(seeds);
    for (size_t i = 0; i < votes->n; i++) {
        char seed = seeds[i];
        /* A seed that has no vote keeps the IDs of its last one. */
        votes->ids[i] = seed == 'r' || isalpha(seed) == 0 ? 'a' : (uint64_t)tolower(seed);
        votes->seeds[i] = (struct seed_vote){.state = state_of(seed),
                                             .ids = {&votes->ids[i], seed != '_'},
                                             .is_partial = seed == 'p' || seed == 'q',
                                             .has_failed = seed == 'r' || seed == '-',
                                             .is_foreign = isupper(seed) != 0};
    }
}

static void check_wait(const struct vote_row *row, int64_t wait_ms)
{
    if (wait_ms != row->wait_ms) {
        fail_msg("seeds %s: got %d, expected %d", row->seeds, (int)wait_ms, (int)row->wait_ms);
    }
}

static void check_rows(enum own_cluster own, bool had_majority, const struct vote_row *rows, size_t n_rows)
{
    for (const struct vote_row *row = rows; row < rows + n_rows; row++) {
        struct votes votes;
        read_votes(&votes, row->seeds);
        check_wait(row, seed_vote_wait_ms(&votes.seeds[0], votes.seeds, votes.n, own, had_majority));
    }
}

static void check_doubts(bool had_majority, const struct vote_row *rows, size_t n_rows)
{
    for (const struct vote_row *row = rows; row < rows + n_rows; row++) {
        struct votes votes;
        read_votes(&votes, row->seeds);
        check_wait(row, seed_vote_doubt_ms(votes.seeds, votes.n, had_majority));
    }
}

static void a_new_process_follows_the_majority_of_the_responding_seeds(void **state)
{
    static const struct vote_row rows[] = {
        {"a", 0},
        {"r", 0},
        {"aa?", 0},
        {"ra-", 0},
        {"aab", 0},
        {"__?", 0},
        {"a-", 0},
        {"a--", 0},
        {"aab--", 0},
        {"a?", SEED_PENDING_WAIT_MS},
        {"a?-", SEED_PENDING_WAIT_MS},
        {"aa??", SEED_PENDING_WAIT_MS},
        {"r--", SEED_RECONNECT_WAIT_MS},
        {"r?", SEED_RECONNECT_WAIT_MS},
        {"ab", SEED_LOSES},
        {"ab?", SEED_LOSES},
        {"ab-", SEED_LOSES},
        {"abb", SEED_LOSES},
        {"aabc", SEED_LOSES},
        {"?aa", SEED_LOSES},
        {"-aa", SEED_LOSES},
        {"p", 0},
        {"ap", 0},
        {"ppa", 0},
        {"pa", SEED_LOSES},
        {"pq", SEED_LOSES},
        {"app", SEED_LOSES},
    };
    check_rows(OWN_CLUSTER_NONE, false, rows, ARRAY_LENGTH(rows));
}

static void a_silent_cluster_is_not_replaced_by_a_minority_that_ran_beside_it(void **state)
{
    static const struct vote_row rows[] = {
        {"a", SEED_RECONNECT_WAIT_MS},
        {"A", SEED_RECONNECT_WAIT_MS},
        {"a--", SEED_RECONNECT_WAIT_MS},
        {"AA-", SEED_RECONNECT_WAIT_MS},
        {"aaB--", SEED_RECONNECT_WAIT_MS},
        {"A-", SEED_LOSES},
        {"A--", SEED_LOSES},
        {"aA--", SEED_LOSES},
        {"p", SEED_LOSES},
        {"ap-", SEED_RECONNECT_WAIT_MS},
        {"ab-", SEED_LOSES},
    };
    check_rows(OWN_CLUSTER_SILENT, true, rows, ARRAY_LENGTH(rows));
}

static void a_responding_cluster_is_replaced_only_by_a_majority_of_several_seeds(void **state)
{
    static const struct vote_row rows[] = {
        {"AA", SEED_RECONNECT_WAIT_MS},
        {"AA-", SEED_RECONNECT_WAIT_MS},
        {"a", SEED_LOSES},
        {"a-", SEED_LOSES},
        {"a--", SEED_LOSES},
        {"aa=", SEED_LOSES},
        {"a==", SEED_LOSES},
        {"pp=", SEED_LOSES},
        {"=aa", SEED_LOSES},
    };
    check_rows(OWN_CLUSTER_RESPONDS, true, rows, ARRAY_LENGTH(rows));
    check_rows(OWN_CLUSTER_RESPONDS, false, &(struct vote_row){"aa=", SEED_RECONNECT_WAIT_MS}, 1);
}

static void a_cluster_is_not_used_while_a_new_process_would_choose_another(void **state)
{
    static const struct vote_row rows[] = {
        {"a", 0},
        {"=aa", 0},
        {"--a", SEED_RECONNECT_WAIT_MS},
        {"a??", SEED_RECONNECT_WAIT_MS},
        {"=", SEED_LOSES},
        {"-", SEED_LOSES},
        {"p", SEED_LOSES},
        {"a=", SEED_LOSES},
        {"a=-", SEED_LOSES},
        {"a==", SEED_LOSES},
    };
    check_doubts(true, rows, ARRAY_LENGTH(rows));
}

static void a_tie_stops_a_process_whose_cluster_never_had_a_majority(void **state)
{
    static const struct vote_row rows[] = {{"a=", SEED_RECONNECT_WAIT_MS},
                                           {"a=-", SEED_RECONNECT_WAIT_MS},
                                           {"p=", SEED_LOSES},
                                           {"a==--", SEED_LOSES}};
    check_doubts(false, rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_process_follows_the_majority_of_the_responding_seeds),
        cmocka_unit_test(a_silent_cluster_is_not_replaced_by_a_minority_that_ran_beside_it),
        cmocka_unit_test(a_responding_cluster_is_replaced_only_by_a_majority_of_several_seeds),
        cmocka_unit_test(a_cluster_is_not_used_while_a_new_process_would_choose_another),
        cmocka_unit_test(a_tie_stops_a_process_whose_cluster_never_had_a_majority),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
