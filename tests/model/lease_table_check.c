#include "lease_table_check.h"

#include <assert.h>

#include "base/mem.h"
#include "store/embedded/table/internal.h"

struct check {
    const struct lease_table *table;
    size_t active;
    size_t vacant;
    uint64_t led_in_kinds;
    uint64_t elections_in_kinds;
};

static void check_lease(struct map_node *node, void *arg)
{
    struct check *check = arg;
    const struct table_entry *lease = CONTAINER_OF(node, struct table_entry, node);
    assert(index_find(check->table, lease_kind(lease), lease_election(lease)) == lease); /* N2, E1 */
    assert(lease->election_bytes > 0 && (lease->leader_bytes > 0 || !lease->active));
    assert(lease->leader_bytes <= lease->leader_cap);
    assert(lease->token > 0 && lease->token <= check->table->hlc.last); /* T5 */
    if (lease->extras != NULL) {
        const struct election_history *history = &lease->extras->history;
        (void)election_history_last_leader(history);             /* decodes every event */
        assert(history->n_events <= ELECTION_EVENTS_KEPT);       /* V3 */
        assert(history->n_candidates <= HISTORY_CANDIDATES_MAX); /* V3 */
        assert(history->n_candidates <= history->candidates_cap);
    }
    assert(wheel_started(&lease->timer) == lease->active);
    if (lease->active) {
        check->active++;
        assert(lease->timer.at.us <= lease->expires.us);
        assert(lease->term_ms > 0 && lease->term_ms <= lease->persisted_term_ms);
        assert(mono_sub(lease->expires, lease->renewed) <= (int64_t)lease->persisted_term_ms * 1000); /* L4 */
    } else {
        check->vacant++;
        assert(!lease->grant_is_implicit);
    }
}

struct walk {
    const struct table_kind *kind;
    const struct table_entry *last;
    uint64_t n;
};

static bool check_order(struct table_entry *lease, void *arg)
{
    struct walk *walk = arg;
    assert(lease->active && lease->kind == walk->kind);
    assert(walk->last == NULL || str_cmp(lease_election(walk->last), lease_election(lease)) < 0); /* E9 */
    walk->last = lease;
    walk->n++;
    return true;
}

static void check_kind(struct map_node *node, void *arg)
{
    struct check *check = arg;
    const struct table_kind *kind = CONTAINER_OF(node, struct table_kind, node);
    struct walk walk = {.kind = kind};
    index_walk(kind, (struct str){NULL, 0}, check_order, &walk);
    assert(walk.n == kind->n_active && kind->n_active <= kind->n_elections);
    check->led_in_kinds += kind->n_active;
    check->elections_in_kinds += kind->n_elections;
}

static size_t check_vacant_list(const struct lease_table *table)
{
    size_t n = 0;
    size_t bytes = 0;
    const struct table_entry *newer = NULL;
    for (const struct table_entry *lease = table->vacant_newest; lease != NULL; lease = lease->older) {
        assert(!lease->active && lease->newer == newer);
        bytes += sizeof *lease + lease->election_bytes + lease->leader_cap + extras_bytes(lease->extras);
        newer = lease;
        n++;
    }
    assert(table->vacant_oldest == newer);
    assert(table->vacant_bytes == bytes);
    return n;
}

void lease_table_check(const struct lease_table *table)
{
    struct check check = {.table = table};
    for (uint64_t cursor = 0; (cursor = map_scan(&table->leases, cursor, check_lease, &check)) != 0;) {
    }
    /* A walk of the map visits at least once; without growth meanwhile, exactly once. */
    assert(check.active == table->n_active && check.vacant == table->n_vacant);
    for (uint64_t cursor = 0; (cursor = map_scan(&table->kinds, cursor, check_kind, &check)) != 0;) {
    }
    assert(check.led_in_kinds == table->n_active);
    assert(check.elections_in_kinds == table->n_active + table->n_vacant);
    assert(check_vacant_list(table) == table->n_vacant);
    assert(table->n_vacant <= table->vacant_kept);                                  /* V3 */
    assert(table->n_vacant <= 1 || table->vacant_bytes <= table->vacant_bytes_max); /* V3 */
}

struct each {
    void (*visit)(void *arg, const struct stored_lease *record);
    void *arg;
};

static void each_lease(struct map_node *node, void *arg)
{
    const struct each *each = arg;
    const struct table_entry *lease = CONTAINER_OF(node, struct table_entry, node);
    if (lease->active) {
        struct stored_lease record = lease_to_stored(lease);
        each->visit(each->arg, &record);
    }
}

void lease_table_for_each(const struct lease_table *table,
                          void (*visit)(void *arg, const struct stored_lease *record), void *arg)
{
    struct each each = {visit, arg};
    for (uint64_t cursor = 0; (cursor = map_scan(&table->leases, cursor, each_lease, &each)) != 0;) {
    }
}
