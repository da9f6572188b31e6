/*
 * The data structures that hold the entries of a lease table. All of them are intrusive.
 *
 *   - A hash map finds any election, active or vacant, by kind and name.
 *   - One tree per kind orders the active leases by name, for OP_LIST.
 *   - A timer wheel orders the active leases by expiry.
 *   - A list orders the vacant elections by age, for eviction.
 *
 * A tree changes only when a lease starts or ends. Reads and renewals do not touch it.
 */
#include "store/embedded/table/internal.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

static uint64_t hash_kind(const struct lease_table *table, struct str kind)
{
    return str_hash(kind, table->seed);
}

static uint64_t hash_election(uint64_t kind_hash, struct str election)
{
    return str_hash(election, kind_hash);
}

struct table_entry *index_find(const struct lease_table *table, struct str kind, struct str election)
{
    uint64_t hash = hash_election(hash_kind(table, kind), election);
    for (struct map_node *n = map_first(&table->leases, hash); n != NULL; n = map_next(n, hash)) {
        struct table_entry *lease = CONTAINER_OF(n, struct table_entry, node);
        if (str_eq(lease_election(lease), election) && str_eq(lease_kind(lease), kind)) {
            return lease;
        }
    }
    return NULL;
}

/* --- kinds --- */

static struct table_kind *kind_find(const struct lease_table *table, struct str kind, uint64_t hash)
{
    for (struct map_node *n = map_first(&table->kinds, hash); n != NULL; n = map_next(n, hash)) {
        struct table_kind *found = CONTAINER_OF(n, struct table_kind, node);
        if (str_eq((struct str){found->name, found->name_bytes}, kind)) {
            return found;
        }
    }
    return NULL;
}

struct table_kind *index_find_kind(const struct lease_table *table, struct str kind)
{
    return kind_find(table, kind, hash_kind(table, kind));
}

static struct table_kind *kind_find_or_add(struct lease_table *table, struct str kind, uint64_t hash)
{
    struct table_kind *found = kind_find(table, kind, hash);
    if (found != NULL) {
        return found;
    }
    assert(kind.n > 0 && kind.n <= UINT8_MAX);
    struct table_kind *created = mem_zalloc(sizeof *created + kind.n);
    created->name_bytes = (uint8_t)kind.n;
    memcpy(created->name, kind.p, kind.n);
    map_add(&table->kinds, &created->node, hash);
    return created;
}

static void kind_release(struct lease_table *table, struct table_kind *kind)
{
    assert(kind->n_elections > 0);
    if (--kind->n_elections == 0) {
        assert(kind->n_active == 0 && kind->root == NULL);
        map_remove(&table->kinds, &kind->node);
        mem_free(kind);
    }
}

void index_report_count(struct lease_table *table, struct table_kind *kind)
{
    if (table->hooks.count_changed != NULL) {
        table->hooks.count_changed(table->hooks.arg, &kind->slot, (struct str){kind->name, kind->name_bytes},
                                   kind->n_active);
    }
}

/* --- the tree of a kind --- */

static int compare_election(const void *election, const struct tree_node *node)
{
    return str_cmp(*(const struct str *)election,
                   lease_election(CONTAINER_OF(node, const struct table_entry, by_name)));
}

void index_walk(const struct table_kind *kind, struct str after,
                bool (*visit)(struct table_entry *lease, void *arg), void *arg)
{
    struct tree_cursor cursor;
    tree_seek(&cursor, kind->root, &after, compare_election);
    struct tree_node *node = tree_next(&cursor);
    while (node != NULL && visit(CONTAINER_OF(node, struct table_entry, by_name), arg)) {
        node = tree_next(&cursor);
    }
}

/* --- active leases --- */

void index_activate(struct lease_table *table, struct table_entry *lease)
{
    assert(!lease->active);
    lease->active = true;
    struct str election = lease_election(lease);
    tree_insert(&lease->kind->root, &lease->by_name, &election, compare_election);
    wheel_start(&table->wheel, &lease->timer, lease->expires);
    table->n_active++;
    lease->kind->n_active++;
}

void index_deactivate(struct lease_table *table, struct table_entry *lease)
{
    assert(lease->active);
    lease->active = false;
    struct str election = lease_election(lease);
    tree_remove(&lease->kind->root, &lease->by_name, &election, compare_election);
    wheel_stop(&table->wheel, &lease->timer);
    table->n_active--;
    lease->kind->n_active--;
}

/* --- vacant elections --- */

/*
 * Returns the memory used by a vacant entry. The result is added to the table's total when the entry joins
 * the vacant list and subtracted when it leaves, so the entry's size must not change in between.
 */
static size_t vacant_bytes(const struct table_entry *lease)
{
    return sizeof *lease + lease->election_bytes + lease->leader_cap + extras_bytes(lease->extras);
}

static bool has_too_many_vacant(const struct lease_table *table)
{
    return table->n_vacant > table->vacant_kept ||
           (table->n_vacant > 1 && table->vacant_bytes > table->vacant_bytes_max);
}

static bool is_kept(const struct table_entry *lease)
{
    return lease->extras != NULL && lease->extras->keeps_options;
}

void index_remove_vacant(struct lease_table *table, struct table_entry *lease)
{
    assert(!lease->active);
    if (is_kept(lease)) {
        return;
    }
    if (lease->newer != NULL) {
        lease->newer->older = lease->older;
    } else {
        assert(table->vacant_newest == lease);
        table->vacant_newest = lease->older;
    }
    if (lease->older != NULL) {
        lease->older->newer = lease->newer;
    } else {
        assert(table->vacant_oldest == lease);
        table->vacant_oldest = lease->newer;
    }
    lease->newer = NULL;
    lease->older = NULL;
    table->n_vacant--;
    table->vacant_bytes -= vacant_bytes(lease);
}

void index_add_vacant(struct lease_table *table, struct table_entry *lease)
{
    assert(!lease->active);
    if (is_kept(lease)) {
        return;
    }
    lease->newer = NULL;
    lease->older = table->vacant_newest;
    if (lease->older != NULL) {
        lease->older->newer = lease;
    } else {
        table->vacant_oldest = lease;
    }
    table->vacant_newest = lease;
    table->n_vacant++;
    table->vacant_bytes += vacant_bytes(lease);
    /* Evict the oldest vacant elections, so that clients cannot make the table grow without bound (V3). */
    while (has_too_many_vacant(table)) {
        struct table_entry *oldest = table->vacant_oldest;
        index_remove_vacant(table, oldest);
        if (table->hooks.delete_options != NULL && oldest->extras != NULL &&
            election_options_are_set(&oldest->extras->options)) {
            table->hooks.delete_options(table->hooks.arg, lease_kind(oldest), lease_election(oldest));
        }
        index_remove(table, oldest);
    }
}

/* --- entries --- */

static struct table_entry *lease_new(struct str election, struct str leader)
{
    assert(election.n > 0 && election.n <= UINT8_MAX && leader.n <= UINT8_MAX);
    struct table_entry *lease = mem_alloc(sizeof *lease + election.n + leader.n);
    memset(lease, 0, sizeof *lease);
    lease->election_bytes = (uint8_t)election.n;
    lease->leader_bytes = (uint8_t)leader.n;
    lease->leader_cap = (uint8_t)leader.n;
    memcpy(lease->names, election.p, election.n);
    memcpy(lease->names + election.n, leader.p, leader.n);
    return lease;
}

struct table_entry *index_add(struct lease_table *table, struct str kind, struct str election,
                              struct str leader)
{
    uint64_t kind_hash = hash_kind(table, kind);
    struct table_entry *lease = lease_new(election, leader);
    lease->kind = kind_find_or_add(table, kind, kind_hash);
    lease->kind->n_elections++;
    map_add(&table->leases, &lease->node, hash_election(kind_hash, election));
    return lease;
}

void index_remove(struct lease_table *table, struct table_entry *lease)
{
    assert(!lease->active && !wheel_started(&lease->timer));
    map_remove(&table->leases, &lease->node);
    kind_release(table, lease->kind);
    extras_free(lease->extras);
    mem_free(lease);
}

struct table_entry *index_set_leader(struct lease_table *table, struct table_entry *lease, struct str leader)
{
    assert(!lease->active && !wheel_started(&lease->timer));
    if (leader.n <= lease->leader_cap) {
        memmove(lease->names + lease->election_bytes, leader.p, leader.n);
        lease->leader_bytes = (uint8_t)leader.n;
        return lease;
    }
    struct table_entry *larger = lease_new(lease_election(lease), leader);
    uint64_t hash = lease->node.hash;
    uint8_t cap = larger->leader_cap;
    map_remove(&table->leases, &lease->node);
    memcpy(larger, lease, sizeof *larger); /* copies everything except the names */
    larger->leader_bytes = (uint8_t)leader.n;
    larger->leader_cap = cap;
    map_add(&table->leases, &larger->node, hash);
    mem_free(lease);
    return larger;
}
