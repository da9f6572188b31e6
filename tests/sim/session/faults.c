/*
 * Stands between the API and its deciding code in core/: the linker leads calls from other files here (--wrap), so that a
 * mutation can break one decision, and the code itself knows nothing of it.
 */
#include "faults.h"
#include "api/hold/timing.h"
#include "core/options.h"
#include "scheduler/departure.h"
#include "scheduler/quiet.h"
#include "scheduler/scheduler.h"
#include "scheduler/wait_queue.h"

enum mutation faults_now;

#define REAL(type, name, ...)        \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__);

REAL(void, wait_queue_join, struct wait_queues *lines, struct queue_entry *place, struct str kind,
     struct str election, int32_t priority)
REAL(struct queue_entry *, wait_queue_leave, struct wait_queues *lines, struct queue_entry *place)
REAL(enum hold_due, hold_due, struct hold_timing *hold, struct mono now)
REAL(struct mono, hold_begin_drain, struct hold_timing *hold, struct mono by, struct mono now)
REAL(int64_t, hold_left_ms, const struct hold_timing *hold, struct mono now)
REAL(struct mono, preemption_time, const struct election_options *strategy, const struct seniority *leader,
     const struct seniority *rival)
REAL(int64_t, scheduler_drain_term_ms, struct scheduler *scheduler, const struct election_request *request,
     bool is_from_client, struct mono now)
REAL(int64_t, departure_pause_ms, const struct departures *table, const struct departure *departure,
     struct str candidate, uint64_t past)
REAL(struct mono, departure_paused_until, const struct departures *table, const struct departure *departure,
     struct str candidate, uint64_t past)
REAL(bool, quiet_covers, const struct quiet_lease *lease, int32_t priority)
REAL(bool, quiet_is_outdated, const struct quiet_lease *lease, int32_t priority)

void __wrap_wait_queue_join(struct wait_queues *lines, struct queue_entry *place, struct str kind,
                            struct str election, int32_t priority)
{
    __real_wait_queue_join(lines, place, kind, election,
                           faults_now == MUTATION_fault_priority_ignored ? 1 : priority);
    if (faults_now == MUTATION_fault_last_comes_first) {
        struct list *first = &place->queue->entries;
        list_remove(&place->link);
        list_insert(first->next, &place->link);
    }
}

struct queue_entry *__wrap_wait_queue_leave(struct wait_queues *lines, struct queue_entry *place)
{
    struct queue_entry *next = __real_wait_queue_leave(lines, place);
    return faults_now == MUTATION_fault_next_not_told ? NULL : next;
}

enum hold_due __wrap_hold_due(struct hold_timing *hold, struct mono now)
{
    if (faults_now == MUTATION_fault_silent_leader_stays) {
        hold->last_activity = now;
    }
    return __real_hold_due(hold, now);
}

struct mono __wrap_hold_begin_drain(struct hold_timing *hold, struct mono by, struct mono now)
{
    struct mono stopped = __real_hold_begin_drain(hold, by, now);
    return faults_now == MUTATION_fault_finish_early ? by : stopped;
}

int64_t __wrap_hold_left_ms(const struct hold_timing *hold, struct mono now)
{
    struct hold_timing copy = *hold;
    if (faults_now == MUTATION_fault_validity_from_now) {
        copy.start = now;
    }
    return __real_hold_left_ms(&copy, now);
}

struct mono __wrap_preemption_time(const struct election_options *strategy, const struct seniority *leader,
                                   const struct seniority *rival)
{
    if (faults_now == MUTATION_fault_no_fail_back) {
        return MONO_NEVER;
    }
    struct election_options copy = *strategy;
    if (faults_now == MUTATION_fault_min_tenure_ignored) {
        copy.min_tenure_ms = 0;
    } else if (faults_now == MUTATION_fault_fail_back_at_once) {
        copy.fail_back_delay_ms = 0;
    }
    return __real_preemption_time(&copy, leader, rival);
}

int64_t __wrap_scheduler_drain_term_ms(struct scheduler *scheduler, const struct election_request *request,
                                       bool is_from_client, struct mono now)
{
    int64_t term_ms = __real_scheduler_drain_term_ms(scheduler, request, is_from_client, now);
    return faults_now == MUTATION_fault_drain_not_covered && term_ms > 0 ? 1 : term_ms;
}

int64_t __wrap_departure_pause_ms(const struct departures *table, const struct departure *departure,
                                  struct str candidate, uint64_t past)
{
    int64_t ms = __real_departure_pause_ms(table, departure, candidate, past);
    return faults_now == MUTATION_fault_pause_blocks_queue && ms == 0 ? INT64_MAX : ms;
}

struct mono __wrap_departure_paused_until(const struct departures *table, const struct departure *departure,
                                          struct str candidate, uint64_t past)
{
    struct departures copy = {.map.seed = table->map.seed, .is_private = table->is_private};
    copy.is_private = copy.is_private != (faults_now == MUTATION_fault_wrong_replica_pauses);
    return faults_now == MUTATION_fault_no_pause
               ? (struct mono){0}
               : __real_departure_paused_until(&copy, departure, candidate, past);
}

bool __wrap_quiet_covers(const struct quiet_lease *lease, int32_t priority)
{
    return faults_now != MUTATION_fault_never_quiet && __real_quiet_covers(lease, priority);
}

bool __wrap_quiet_is_outdated(const struct quiet_lease *lease, int32_t priority)
{
    return faults_now != MUTATION_fault_priority_unreported && __real_quiet_is_outdated(lease, priority);
}
