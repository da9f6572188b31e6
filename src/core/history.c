#include "core/history.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "core/names.h"

#define CANDIDATES_INITIAL_CAP 2

void election_history_fini(struct election_history *history)
{
    for (uint32_t i = 0; i < history->n_candidates; i++) {
        mem_free(history->candidates[i].name);
    }
    mem_free(history->candidates);
    buf_fini(&history->events);
}

size_t election_history_bytes(const struct election_history *history)
{
    size_t bytes = history->events.cap + history->candidates_cap * sizeof *history->candidates;
    for (uint32_t i = 0; i < history->n_candidates; i++) {
        bytes += history->candidates[i].name_bytes;
    }
    return bytes;
}

/* --- candidates --- */

static struct str name_of(const struct recent_candidate *candidate)
{
    return str_from(candidate->name, candidate->name_bytes);
}

/* The hash needs no random seed, because a collision only costs a string comparison in a short array. */
static uint32_t hash_name(struct str name)
{
    return (uint32_t)str_hash(name, 0);
}

static bool is_older(const struct recent_candidate *a, const struct recent_candidate *b)
{
    return a->seen.us != b->seen.us ? a->seen.us < b->seen.us : a->order < b->order;
}

static struct recent_candidate *find_candidate(struct election_history *history, struct str name)
{
    uint32_t hash = hash_name(name);
    for (uint32_t i = 0; i < history->n_candidates; i++) {
        struct recent_candidate *candidate = &history->candidates[i];
        if (candidate->hash == hash && str_eq(name_of(candidate), name)) {
            return candidate;
        }
    }
    return NULL;
}

static void remove_candidate(struct election_history *history, struct recent_candidate *candidate)
{
    mem_free(candidate->name);
    *candidate = history->candidates[--history->n_candidates];
}

static void remove_expired(struct election_history *history, struct mono now)
{
    for (uint32_t i = history->n_candidates; i > 0; i--) {
        if (!recent_candidate_is_live(&history->candidates[i - 1], now)) {
            remove_candidate(history, &history->candidates[i - 1]);
        }
    }
}

/*
 * Returns an uninitialized array element for a new candidate. If the array is full, expired candidates are
 * removed first. If it is still full, it grows, up to HISTORY_CANDIDATES_MAX. At that limit, the least
 * recently seen candidate is evicted.
 *
 * Returns NULL instead of evicting a candidate that was seen later than `seen`.
 */
static struct recent_candidate *allocate_slot(struct election_history *history, struct mono seen,
                                              struct mono now)
{
    if (history->n_candidates == history->candidates_cap) {
        remove_expired(history, now);
    }
    if (history->n_candidates == HISTORY_CANDIDATES_MAX) {
        struct recent_candidate *oldest = &history->candidates[0];
        for (uint32_t i = 1; i < history->n_candidates; i++) {
            if (is_older(&history->candidates[i], oldest)) {
                oldest = &history->candidates[i];
            }
        }
        if (mono_before(seen, oldest->seen)) {
            return NULL;
        }
        remove_candidate(history, oldest);
    } else if (history->n_candidates == history->candidates_cap) {
        history->candidates_cap =
            history->candidates_cap == 0 ? CANDIDATES_INITIAL_CAP : history->candidates_cap * 2;
        history->candidates =
            mem_realloc(history->candidates, history->candidates_cap * sizeof *history->candidates);
    }
    return &history->candidates[history->n_candidates++];
}

struct recent_candidate *election_history_find(struct election_history *history, struct str name,
                                               struct mono now)
{
    struct recent_candidate *candidate = find_candidate(history, name);
    return candidate != NULL && recent_candidate_is_live(candidate, now) ? candidate : NULL;
}

struct recent_candidate *election_history_put(struct election_history *history, struct str name,
                                              int32_t priority, struct mono seen, struct wall seen_at,
                                              struct mono now)
{
    assert(name.n > 0 && name.n <= UINT8_MAX);
    struct recent_candidate *candidate = find_candidate(history, name);
    if (candidate == NULL) {
        candidate = allocate_slot(history, seen, now);
        if (candidate == NULL) {
            return NULL;
        }
        *candidate = (struct recent_candidate){
            .name = mem_dup(name.p, name.n), .name_bytes = (uint8_t)name.n, .hash = hash_name(name)};
    }
    candidate->priority = priority;
    candidate->seen = seen;
    candidate->seen_at = seen_at;
    candidate->order = ++history->last_order;
    return candidate;
}

int32_t election_history_take(struct election_history *history, struct str name, struct mono now)
{
    struct recent_candidate *candidate = find_candidate(history, name);
    if (candidate == NULL) {
        return PRIORITY_DEFAULT;
    }
    int32_t priority = recent_candidate_is_live(candidate, now) ? candidate->priority : PRIORITY_DEFAULT;
    remove_candidate(history, candidate);
    return priority;
}

static int compare_newest_first(const void *a, const void *b)
{
    return is_older(a, b) ? 1 : is_older(b, a) ? -1 : 0;
}

static void list_candidate(struct election_request *request, struct election_candidate candidate)
{
    candidate.name = arena_str(request->arena, candidate.name);
    request->info.candidates[request->info.n_candidates++] = candidate;
}

void election_history_list_candidates(const struct election_history *history,
                                      const struct election_candidate *leader, struct mono leader_seen,
                                      struct mono now, struct election_request *request)
{
    struct recent_candidate sorted[HISTORY_CANDIDATES_MAX];
    size_t n = 0;
    for (uint32_t i = 0; i < history->n_candidates; i++) {
        if (recent_candidate_is_live(&history->candidates[i], now)) {
            sorted[n++] = history->candidates[i];
        }
    }
    if (n > 1) {
        qsort(sorted, n, sizeof sorted[0], compare_newest_first);
    }
    request->info.candidates = arena_alloc(request->arena, (n + 1) * sizeof *request->info.candidates);
    request->info.n_candidates = 0;
    for (size_t i = 0; i < n; i++) {
        if (leader != NULL && !mono_before(leader_seen, sorted[i].seen)) {
            list_candidate(request, *leader);
            leader = NULL;
        }
        list_candidate(request, (struct election_candidate){.name = name_of(&sorted[i]),
                                                            .priority = sorted[i].priority,
                                                            .last_seen = sorted[i].seen_at});
    }
    if (leader != NULL) {
        list_candidate(request, *leader);
    }
}

/* --- events --- */

/* The fixed part of an encoded event. The names of the leader and the previous leader follow it. */
struct event_head {
    int64_t at_us;
    uint64_t token;
    uint8_t action;
    uint8_t leader_bytes;
    uint8_t previous_bytes;
    uint8_t unused[5];
};

/* Decodes the event at *offset, and advances *offset past it. Its strings point into the history. */
static struct election_event read_event(const struct election_history *history, size_t *offset)
{
    struct event_head head;
    assert(history->events.n - *offset >= sizeof head);
    memcpy(&head, history->events.p + *offset, sizeof head);
    const char *names = history->events.p + *offset + sizeof head;
    *offset += sizeof head + head.leader_bytes + head.previous_bytes;
    assert(*offset <= history->events.n && head.action < ACTION_COUNT);
    return (struct election_event){
        .at = {head.at_us},
        .action = (enum election_action)head.action,
        .leader = {names, head.leader_bytes},
        .previous = {names + head.leader_bytes, head.previous_bytes},
        .token = head.token,
    };
}

/*
 * Drops the oldest event by advancing the start offset. The remaining events are moved to the front only when
 * half of the buffer is unused, so dropping takes amortized constant time.
 */
static void drop_oldest_event(struct election_history *history)
{
    (void)read_event(history, &history->first_event);
    history->n_events--;
    if (history->first_event > history->events.n / 2) {
        history->events.n -= history->first_event;
        memmove(history->events.p, history->events.p + history->first_event, history->events.n);
        history->first_event = 0;
    }
}

void election_history_add_event(struct election_history *history, const struct election_event *event)
{
    struct event_head head = {
        .at_us = event->at.us,
        .token = event->token,
        .action = (uint8_t)event->action,
        .leader_bytes = (uint8_t)event->leader.n,
        .previous_bytes = (uint8_t)event->previous.n,
    };
    if (history->n_events == ELECTION_EVENTS_KEPT) {
        drop_oldest_event(history);
    }
    buf_add(&history->events, &head, sizeof head);
    buf_add_str(&history->events, event->leader);
    buf_add_str(&history->events, event->previous);
    history->n_events++;
}

struct str election_history_last_leader(const struct election_history *history)
{
    struct str leader = STR("");
    for (size_t offset = history->first_event; offset < history->events.n;) {
        leader = read_event(history, &offset).leader;
    }
    return leader;
}

static void list_event(struct election_request *request, struct election_event event)
{
    event.kind = request->kind;
    event.election = request->election;
    event.leader = arena_str(request->arena, event.leader);
    event.previous = arena_str(request->arena, event.previous);
    request->info.events[request->info.n_events++] = event;
}

void election_history_describe_lease(const struct election_history *history, struct election_leader *row)
{
    for (size_t offset = history->first_event; offset < history->events.n;) {
        const struct election_event event = read_event(history, &offset);
        if (event.token == row->token) {
            row->leader = event.leader;
        } else if (event.token < row->token && event.token > row->previous_token) {
            row->previous_token = event.token;
        }
    }
}

void election_history_list_events(const struct election_history *history, const struct election_event *newest,
                                  struct election_request *request)
{
    size_t n = history->n_events;
    size_t offset = history->first_event;
    if (n == ELECTION_EVENTS_KEPT && newest != NULL) {
        (void)read_event(history, &offset);
        n--;
    }
    request->info.events = arena_alloc(request->arena, (n + 1) * sizeof *request->info.events);
    request->info.n_events = 0;
    for (; n > 0; n--) {
        list_event(request, read_event(history, &offset));
    }
    assert(offset == history->events.n);
    if (newest != NULL) {
        list_event(request, *newest);
    }
}
