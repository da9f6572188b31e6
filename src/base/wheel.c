/*
 * The wheel has six levels of 64 slots. A slot of level L is 32^L ms wide. A whole level therefore spans two
 * slots of the level above: the slot that contains the current time, and the next slot.
 *
 *     level 1   | current slot      | draining          | ...                      32 ms per slot
 *     level 0   | 1 | 2 | ..... | 31| 0 | 1 | ..... | 31|                           1 ms per slot
 *
 * A timer is stored in the lowest level whose span includes its expiry time. Timers fire only from level 0.
 *
 * "Draining" a slot means moving its timers to the level below. Each upper level drains its next slot in
 * advance, a limited number of timers per millisecond. A classic wheel moves a whole slot in one step, which
 * causes a pause if the slot has 100,000 timers. This wheel has such a backlog only if the process was
 * stopped for longer than the width of a slot.
 *
 * A "position" is a time divided by the level's slot width. The slot index is the position modulo 64. Every
 * timer is 1 to 63 positions ahead of the current time, so all timers in a slot have the same position.
 *
 * Timers that expire in the same millisecond fire in the order in which they were started. Among such timers,
 * those in an upper level were started before those in a lower level. To preserve the order, a new timer is
 * appended to its slot, and draining moves timers from the tail of one slot to the head of another.
 *
 * The order is not guaranteed for a timer that expires beyond the span of the top level. Such a timer waits
 * in the top level's last slot, and is reinserted when that slot is drained.
 */
#include "base/wheel.h"

#include <assert.h>

#define LEVEL_BITS 5
#define TOP        (WHEEL_LEVELS - 1)
#define US_PER_MS  1000
/*
 * Limits on draining (moving timers to a lower level), which costs up to 200 ns per timer.
 *
 *   DRAIN_PER_MS_LEVEL1  Timers moved from level 1 per elapsed millisecond. A slot has 32 ms to drain,
 *                        which is enough for 130,000 timers.
 *   DRAIN_PER_MS_UPPER   Timers moved from the higher levels per elapsed millisecond. A slot has at
 *                        least a second to drain, which is enough for a million timers.
 *   DRAIN_MS_MAX         The most elapsed milliseconds that one drain_ahead() call accounts for.
 *   DRAIN_LATE           The most timers that one advance() call moves out of overdue slots.
 */
#define DRAIN_PER_MS_LEVEL1 4096
#define DRAIN_PER_MS_UPPER  1024
#define DRAIN_MS_MAX        4
#define DRAIN_LATE          32768

static_assert(WHEEL_SLOTS == 2 << LEVEL_BITS && WHEEL_SLOTS == 64, "a word has a bit for each slot");

#define NO_TICK UINT64_MAX

static void list_init(struct wheel_entry *head)
{
    head->prev = head;
    head->next = head;
}

static bool list_empty(const struct wheel_entry *head)
{
    return head->next == head;
}

static void list_insert(struct wheel_entry *before, struct wheel_entry *entry)
{
    entry->prev = before->prev;
    entry->next = before;
    before->prev->next = entry;
    before->prev = entry;
}

static void list_unlink(struct wheel_entry *entry)
{
    entry->prev->next = entry->next;
    entry->next->prev = entry->prev;
}

/* Returns `t` in milliseconds, rounded up. */
static uint64_t tick_at_or_after(struct mono t)
{
    if (t.us <= 0) {
        return 0;
    }
    return (uint64_t)t.us / US_PER_MS + ((uint64_t)t.us % US_PER_MS != 0);
}

static uint64_t tick_of(struct mono t)
{
    return t.us > 0 ? (uint64_t)t.us / US_PER_MS : 0;
}

static uint64_t position(uint64_t tick, unsigned level)
{
    return tick >> (LEVEL_BITS * level);
}

void wheel_init(struct wheel *wheel, struct mono now)
{
    wheel->tick = tick_of(now);
    wheel->entries = 0;
    for (unsigned level = 0; level < WHEEL_LEVELS; level++) {
        wheel->busy[level] = 0;
        for (unsigned slot = 0; slot < WHEEL_SLOTS; slot++) {
            list_init(&wheel->slots[level][slot]);
        }
    }
    list_init(&wheel->due);
}

static struct wheel_entry *mark_slot(struct wheel *wheel, unsigned level, uint64_t pos)
{
    unsigned slot = (unsigned)(pos % WHEEL_SLOTS);
    wheel->busy[level] |= UINT64_C(1) << slot;
    return &wheel->slots[level][slot];
}

/*
 * Chooses the slot for a timer that expires at the future time `tick`. Returns the lowest level whose span
 * includes `tick`, and sets *pos to the slot's position in that level.
 */
static unsigned level_for(const struct wheel *wheel, uint64_t tick, uint64_t *pos)
{
    unsigned level = 0;
    while (level < TOP && position(tick, level + 1) - position(wheel->tick, level + 1) > 1) {
        level++;
    }
    *pos = position(tick, level);
    uint64_t furthest = position(wheel->tick, level) + WHEEL_SLOTS - 1;
    if (*pos > furthest) {
        *pos = furthest;
    }
    return level;
}

/* Unlinks a started entry, and clears its slot's `busy` bit if the slot is now empty. */
static void unschedule(struct wheel *wheel, struct wheel_entry *entry)
{
    struct wheel_entry *head = entry->prev;
    /* if the entry is alone in its list, both neighbors are the list head */
    bool was_alone = entry->next == head;
    list_unlink(entry);
    if (was_alone && head != &wheel->due) {
        size_t index = (size_t)(head - &wheel->slots[0][0]);
        wheel->busy[index / WHEEL_SLOTS] &= ~(UINT64_C(1) << index % WHEEL_SLOTS);
    }
}

void wheel_stop(struct wheel *wheel, struct wheel_entry *entry)
{
    if (wheel_started(entry)) {
        unschedule(wheel, entry);
        entry->prev = NULL;
        entry->next = NULL;
        wheel->entries--;
    }
}

void wheel_start(struct wheel *wheel, struct wheel_entry *entry, struct mono at)
{
    if (wheel_started(entry) && entry->at.us == at.us) {
        return; /* the time is unchanged, and relinking would only cause cache misses */
    }
    wheel_stop(wheel, entry);
    entry->at = at;
    if (at.us == MONO_NEVER.us) {
        return;
    }
    uint64_t tick = tick_at_or_after(at);
    struct wheel_entry *head = &wheel->due;
    if (tick > wheel->tick) {
        uint64_t pos;
        unsigned level = level_for(wheel, tick, &pos);
        head = mark_slot(wheel, level, pos);
    }
    list_insert(head, entry);
    wheel->entries++;
}

/* Sets *pos to the position of the level's first nonempty slot. Returns false if the level is empty. */
static bool first_position(const struct wheel *wheel, unsigned level, uint64_t *pos)
{
    uint64_t now = position(wheel->tick, level);
    uint64_t busy = wheel->busy[level];
    if (busy == 0) {
        return false;
    }
    unsigned rotation = (unsigned)(now % WHEEL_SLOTS);
    if (rotation > 0) {
        busy = busy >> rotation | busy << (WHEEL_SLOTS - rotation);
    }
    assert((busy & 1) == 0); /* the current slot is always empty: its timers have fired or moved down */
    *pos = now + (unsigned)__builtin_ctzll(busy);
    return true;
}

/*
 * Moves up to `budget` timers from the tail of a slot to the level below. Returns the unused part of the
 * budget. A timer that still expires too far ahead for the level below is reinserted in the top level.
 */
static size_t drain(struct wheel *wheel, unsigned level, uint64_t pos, size_t budget)
{
    struct wheel_entry *head = &wheel->slots[level][pos % WHEEL_SLOTS];
    for (; budget > 0 && !list_empty(head); budget--) {
        struct wheel_entry *entry = head->prev;
        uint64_t tick = tick_at_or_after(entry->at);
        uint64_t to = position(tick, level - 1);
        unsigned to_level = level - 1;
        if (level == TOP && position(tick, TOP) != pos) {
            to_level = level_for(wheel, tick, &to);
        }
        list_unlink(entry);
        list_insert(mark_slot(wheel, to_level, to)->next, entry);
    }
    if (list_empty(head)) {
        wheel->busy[level] &= ~(UINT64_C(1) << pos % WHEEL_SLOTS);
    }
    return budget;
}

/*
 * Checks the slot that follows the current time's slot in `level`. If that slot has timers, returns true and
 * sets *pos to its position.
 */
static bool next_slot(const struct wheel *wheel, unsigned level, uint64_t *pos)
{
    return first_position(wheel, level, pos) && *pos == position(wheel->tick, level) + 1;
}

/*
 * Drains part of the next slot of each upper level. The number of timers moved is proportional to
 * `passed_ms`. Higher levels are drained first, because a timer may have to move down several levels.
 */
static void drain_ahead(struct wheel *wheel, uint64_t passed_ms)
{
    size_t ms = passed_ms < DRAIN_MS_MAX ? (size_t)passed_ms : DRAIN_MS_MAX;
    size_t budget = ms * DRAIN_PER_MS_UPPER;
    uint64_t pos;
    for (unsigned level = TOP; level > 1; level--) {
        if (next_slot(wheel, level, &pos)) {
            budget = drain(wheel, level, pos, budget);
        }
    }
    if (next_slot(wheel, 1, &pos)) {
        drain(wheel, 1, pos, ms * DRAIN_PER_MS_LEVEL1);
    }
}

static void fire_slot(struct wheel *wheel, uint64_t tick)
{
    struct wheel_entry *head = &wheel->slots[0][tick % WHEEL_SLOTS];
    struct wheel_entry *due = &wheel->due;
    head->next->prev = due->prev;
    due->prev->next = head->next;
    head->prev->next = due;
    due->prev = head->prev;
    list_init(head);
    wheel->busy[0] &= ~(UINT64_C(1) << tick % WHEEL_SLOTS);
}

/*
 * Finds the earliest nonempty slot in any level, which is the next slot that the wheel must process. Returns
 * the tick at which that slot starts, and stores its level and position in *level_out and *pos_out. If
 * several slots start at the same tick, the slot in the highest level is chosen. Returns NO_TICK if all slots
 * are empty.
 */
static uint64_t first_slot(const struct wheel *wheel, unsigned *level_out, uint64_t *pos_out)
{
    uint64_t first = NO_TICK;
    for (unsigned level = 0; level < WHEEL_LEVELS; level++) {
        uint64_t pos;
        if (first_position(wheel, level, &pos) && pos << (LEVEL_BITS * level) <= first) {
            first = pos << (LEVEL_BITS * level);
            *level_out = level;
            *pos_out = pos;
        }
    }
    return first;
}

/*
 * Advances the wheel's time toward `target`. Stops early when a timer expires. Also stops early after moving
 * DRAIN_LATE timers to a lower level, which bounds the work of one call.
 */
static void advance(struct wheel *wheel, uint64_t target)
{
    uint64_t start_tick = wheel->tick;
    size_t budget = DRAIN_LATE;
    while (wheel->tick < target && list_empty(&wheel->due)) {
        unsigned level = 0;
        uint64_t pos = 0;
        uint64_t first = first_slot(wheel, &level, &pos);
        if (first > target) {
            wheel->tick = target;
        } else if (level > 0) {
            /*
             * This slot's timers should already have moved to a lower level, but the process was paused or
             * the slot is very full. Move them now.
             */
            wheel->tick = first - 1;
            budget = drain(wheel, level, pos, budget);
            if (budget == 0) {
                return;
            }
        } else {
            wheel->tick = first;
            fire_slot(wheel, first);
        }
    }
    drain_ahead(wheel, wheel->tick - start_tick);
}

bool wheel_is_due(const struct wheel *wheel)
{
    return !list_empty(&wheel->due);
}

struct wheel_entry *wheel_pop(struct wheel *wheel, struct mono now)
{
    if (list_empty(&wheel->due)) {
        uint64_t target = tick_of(now);
        if (target <= wheel->tick) {
            return NULL;
        }
        advance(wheel, target);
        if (list_empty(&wheel->due)) {
            return NULL;
        }
    }
    struct wheel_entry *entry = wheel->due.next;
    list_unlink(entry);
    entry->prev = NULL;
    entry->next = NULL;
    wheel->entries--;
    return entry;
}

struct mono wheel_next(const struct wheel *wheel)
{
    uint64_t next = list_empty(&wheel->due) ? NO_TICK : wheel->tick;
    for (unsigned level = 0; level < WHEEL_LEVELS && next != wheel->tick; level++) {
        uint64_t pos;
        if (!first_position(wheel, level, &pos)) {
            continue;
        }
        uint64_t tick = pos << (LEVEL_BITS * level);
        if (level > 0 && pos == position(wheel->tick, level) + 1) {
            tick = wheel->tick + 1; /* This slot is being drained now. Draining continues at the next tick. */
        } else if (level > 0) {
            /* Draining of this slot begins one slot width before the slot starts. */
            tick = (pos - 1) << (LEVEL_BITS * level);
        }
        if (tick < next) {
            next = tick;
        }
    }
    return next == NO_TICK ? MONO_NEVER : (struct mono){(int64_t)next * US_PER_MS};
}
