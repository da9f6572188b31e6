#include "core/shards/vacancy.h"

/*
 * Returns the first member after the ID `after` that has a pending Assign call. The search wraps around and
 * skips `assignee`, the member to which the plan assigns the shard. Returns NO_MEMBER if there is no such
 * member.
 */
static int next_substitute(const bool waiting[SLOTS_MAX], int after, int assignee)
{
    for (int step = 1; step <= SLOTS_MAX; step++) {
        int member = (after + step) % SLOTS_MAX;
        if (waiting[member] && member != assignee) {
            return member;
        }
    }
    return NO_MEMBER;
}

static bool reassign(struct shard_vacancies *vacancies, struct shard_vacancy *shard, int assignee,
                     const bool waiting[SLOTS_MAX])
{
    int after = shard->substitute != NO_MEMBER ? shard->substitute : vacancies->last_substitute;
    int substitute = next_substitute(waiting, after, assignee);
    if (substitute == NO_MEMBER) {
        return false;
    }
    shard->substitute = substitute;
    vacancies->last_substitute = substitute;
    return true;
}

struct vacancy_update shard_vacancies_update(struct shard_vacancies *vacancies, const struct shard_plan *plan,
                                             const bool waiting[SLOTS_MAX], int32_t term_ms, struct mono now)
{
    struct vacancy_update update = {.next = MONO_NEVER};
    struct mono due = mono_add_ms(now, term_ms / 3);
    int n_shards = plan->n_members > 0 ? plan->n_shards : 0;
    if (vacancies->n_shards != n_shards) {
        *vacancies = (struct shard_vacancies){.n_shards = n_shards};
    }
    for (int i = 0; i < n_shards; i++) {
        struct shard_vacancy *shard = &vacancies->shards[i];
        bool vacant = plan->shards[i].leader.n == 0;
        if (!vacant || !shard->vacant) {
            *shard = (struct shard_vacancy){.vacant = vacant, .substitute = NO_MEMBER, .due = due};
        } else if (!mono_before(now, shard->due) &&
                   reassign(vacancies, shard, plan->shards[i].assignee, waiting)) {
            shard->due = due;
            if (update.reassigned == 0) {
                update.first_reassigned = i;
            }
            update.reassigned++;
        }
        update.vacant += vacant;
        /*
         * Schedule the next update for the earliest `due` time in the future. If `due` has passed, no member
         * was available as a substitute. Such a shard needs no timer, because the next Assign call triggers
         * an update.
         */
        if (vacant && mono_before(now, shard->due)) {
            update.next = mono_min(update.next, shard->due);
        }
    }
    return update;
}

size_t shard_assignment(const struct shard_vacancies *vacancies, const struct shard_plan *plan, int member,
                        int32_t out[SHARDS_MAX])
{
    size_t n = 0;
    for (int i = 0; i < vacancies->n_shards; i++) {
        if (plan->shards[i].assignee == member || vacancies->shards[i].substitute == member) {
            out[n++] = i;
        }
    }
    return n;
}
