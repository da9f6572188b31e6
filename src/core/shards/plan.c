#include "core/shards/plan.h"

static bool parse_row(const struct election_leader *row, struct str group, struct shard_name *name)
{
    return shard_name_parse(row->election, name) && str_eq(name->group, group);
}

/*
 * Fills in plan->slots and plan->n_shards (A6). Each slot's metadata states a shard count, and the
 * lowest-numbered slot with a valid count decides. If there is no such slot, the count is the N in the first
 * shard's name, GROUP.I-of-N.
 */
static void read_slots(struct shard_plan *plan, struct str group, const struct election_leader *rows,
                       size_t n)
{
    int lowest = SLOTS_MAX;
    for (size_t i = 0; i < n; i++) {
        struct shard_name name;
        if (!parse_row(&rows[i], group, &name)) {
            continue;
        }
        if (name.is_slot) {
            int shards = shard_count_parse(rows[i].metadata);
            plan->slots[name.index] =
                (struct plan_slot){.leader = rows[i].leader, .token = rows[i].token, .shards = shards};
            if (shards > 0 && name.index < lowest) {
                lowest = name.index;
                plan->n_shards = shards;
            }
        } else if (plan->n_shards == 0) {
            plan->n_shards = name.shards;
        }
    }
}

static int find_member(const struct shard_plan *plan, struct str name)
{
    for (int i = 0; i < plan->n_members; i++) {
        if (str_eq(plan->slots[plan->members[i]].leader, name)) {
            return plan->members[i];
        }
    }
    return NO_MEMBER;
}

static void find_members(struct shard_plan *plan)
{
    for (int i = 0; i < SLOTS_MAX; i++) {
        struct plan_slot *slot = &plan->slots[i];
        slot->member = NO_MEMBER;
        if (slot->shards == 0 || slot->shards != plan->n_shards) {
            continue;
        }
        slot->member = find_member(plan, slot->leader);
        if (slot->member == NO_MEMBER) {
            slot->member = i;
            plan->members[plan->n_members++] = i;
        }
    }
}

/*
 * Returns the ID of the member named `leader`, or NO_MEMBER. If no member has that exact name, retries
 * without the final ".SUFFIX". By default, the client libraries append such a suffix when they campaign for a
 * shard (see their `exact_name` option).
 */
static int find_owner(const struct shard_plan *plan, struct str leader)
{
    int owner = find_member(plan, leader);
    const char *dot = owner == NO_MEMBER && leader.n > 0 ? memrchr(leader.p, '.', leader.n) : NULL;
    return dot != NULL ? find_member(plan, str_from(leader.p, (size_t)(dot - leader.p))) : owner;
}

static void read_shards(struct shard_plan *plan, struct str group, const struct election_leader *rows,
                        size_t n)
{
    for (int i = 0; i < plan->n_shards; i++) {
        plan->shards[i].owner = NO_MEMBER;
        plan->shards[i].assignee = NO_MEMBER;
    }
    for (size_t i = 0; i < n; i++) {
        struct shard_name name;
        /* The owner of a lease that only a hold-off keeps has stopped working. */
        if (parse_row(&rows[i], group, &name) && !name.is_slot && name.shards == plan->n_shards &&
            !rows[i].is_held_off) {
            struct plan_shard *shard = &plan->shards[name.index];
            shard->leader = rows[i].leader;
            shard->token = rows[i].token;
            shard->owner = find_owner(plan, shard->leader);
        }
    }
}

/*
 * Computes how many shards each member gets. If the shards do not divide evenly, the extra ones go first to
 * members that already hold more than an even share, so that fewer shards move.
 */
static void compute_quotas(const struct shard_plan *plan, int quotas[SLOTS_MAX])
{
    int held[SLOTS_MAX] = {0};
    int base = plan->n_shards / plan->n_members;
    int extra = plan->n_shards % plan->n_members;
    for (int i = 0; i < plan->n_shards; i++) {
        if (plan->shards[i].owner != NO_MEMBER) {
            held[plan->shards[i].owner]++;
        }
    }
    for (int i = 0; i < plan->n_members; i++) {
        int member = plan->members[i];
        bool keeps_extra = extra > 0 && held[member] > base;
        quotas[member] = base + keeps_extra;
        extra -= keeps_extra;
    }
    for (int i = 0; i < plan->n_members && extra > 0; i++) {
        if (quotas[plan->members[i]] == base) {
            quotas[plan->members[i]]++;
            extra--;
        }
    }
}

static void assign(struct shard_plan *plan)
{
    int quotas[SLOTS_MAX] = {0};
    compute_quotas(plan, quotas);
    for (int i = 0; i < plan->n_shards; i++) {
        struct plan_shard *shard = &plan->shards[i];
        if (shard->owner != NO_MEMBER && quotas[shard->owner] > 0) {
            shard->assignee = shard->owner;
            quotas[shard->owner]--;
        }
    }
    int next = 0;
    for (int i = 0; i < plan->n_members; i++) {
        int member = plan->members[i];
        for (; next < plan->n_shards && quotas[member] > 0; next++) {
            if (plan->shards[next].assignee == NO_MEMBER) {
                plan->shards[next].assignee = member;
                quotas[member]--;
            }
        }
    }
}

void shard_plan_compute(struct shard_plan *plan, struct str group, const struct election_leader *rows,
                        size_t n_rows)
{
    memset(plan, 0, sizeof *plan);
    read_slots(plan, group, rows, n_rows);
    find_members(plan);
    read_shards(plan, group, rows, n_rows);
    if (plan->n_members > 0) {
        assign(plan);
    }
}
