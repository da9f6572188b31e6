#include "store/redis/metadata/history.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/names.h"

#define CANDIDATES_REPORTED_MAX 64 /* the maximum number of candidates reported, not counting the leader */
#define CANDIDATE_MAX_AGE_US    INT64_C(60000000)
/*
 * How long Redis keeps an election's fence key after the lease ends. That key holds the highest fencing
 * token. The value must match common.lua.
 */
#define FENCE_RETENTION_US INT64_C(604800000000)

void redis_history_init(struct redis_history *history, unsigned nodes, struct arena *arena)
{
    *history = (struct redis_history){
        .nodes = nodes, .quorum = nodes / 2 + 1, .arena = arena, .priority = PRIORITY_DEFAULT};
    history->events = arena_alloc(arena, (size_t)nodes * ELECTION_EVENTS_KEPT * sizeof history->events[0]);
    history->candidates = arena_alloc(arena, ((size_t)nodes * REDIS_HISTORY_CANDIDATES_MAX + 2) *
                                                 sizeof history->candidates[0]);
    for (unsigned i = 0; i < nodes; i++) {
        history->oldest_token[i] = UINT64_MAX;
    }
}

/* --- Parsing the replies of one node --- */

static bool parse_wall(struct str text, struct wall *out)
{
    return str_to_i64(text, &out->us) && out->us >= 0;
}

static bool parse_i32(struct str text, int32_t *out)
{
    int64_t number;
    bool valid = str_to_i64(text, &number) && number >= INT32_MIN && number <= INT32_MAX;
    if (valid) {
        *out = (int32_t)number;
    }
    return valid;
}

static bool parse_action(struct str name, enum election_action *out)
{
    for (unsigned i = 0; i < ACTION_COUNT; i++) {
        if (str_eq(name, str_of(election_action_name((enum election_action)i)))) {
            *out = (enum election_action)i;
            return true;
        }
    }
    return false;
}

static bool is_name(struct str name)
{
    struct error ignored;
    return name_check("name", name, &ignored) == EA_OK;
}

static bool starts_lease(enum election_action action)
{
    return action == ACTION_ELECTED || action == ACTION_HANDED_OVER;
}

/* Parses a stored event of the form "TIME\tACTION\tTOKEN\tLEADER\tPREVIOUS". */
static bool parse_event(struct str line, struct election_event *out)
{
    struct str part[5];
    for (unsigned i = 0; i < 5; i++) {
        if (!str_split(&line, '\t', &part[i])) {
            return false;
        }
    }
    *out = (struct election_event){.leader = part[3], .previous = part[4]};
    return line.p == NULL && parse_wall(part[0], &out->at) && parse_action(part[1], &out->action) &&
           str_to_u64(part[2], &out->token) && out->token > 0 && is_name(part[3]) &&
           (part[4].n == 0 || is_name(part[4]));
}

/*
 * Ranks the records that different nodes have of the same change, so that the most specific one can be kept.
 * For example, a node that missed the previous lease records a handover as "elected", and a node that missed
 * a resignation records "expired".
 */
static int detail_rank(const struct election_event *event)
{
    return event->action == ACTION_HANDED_OVER || event->action == ACTION_RESIGNED ||
           event->action == ACTION_STEPPED_DOWN;
}

static bool is_more_detailed(const struct election_event *a, const struct election_event *b)
{
    return detail_rank(a) != detail_rank(b) ? detail_rank(a) > detail_rank(b) : a->at.us > b->at.us;
}

/*
 * Compares the leader as well as the fencing token, because after a campaign fails, another candidate can win
 * with the same token.
 */
static bool is_same_lease(const struct election_event *a, const struct election_event *b)
{
    return a->token == b->token && str_eq(a->leader, b->leader);
}

static void add_event(struct redis_history *history, unsigned node, struct election_event *event)
{
    uint16_t bit = (uint16_t)(1U << node);
    if (event->token < history->oldest_token[node]) {
        history->oldest_token[node] = event->token;
    }
    event->leader = arena_str(history->arena, event->leader);
    event->previous = arena_str(history->arena, event->previous);
    for (size_t i = 0; i < history->n_events; i++) {
        struct redis_history_event *existing = &history->events[i];
        if (is_same_lease(&existing->event, event) &&
            starts_lease(existing->event.action) == starts_lease(event->action)) {
            existing->nodes |= bit;
            if (is_more_detailed(event, &existing->event)) {
                existing->event = *event;
            }
            return;
        }
    }
    history->events[history->n_events++] = (struct redis_history_event){*event, bit};
}

enum err redis_history_add_meta(struct redis_history *history, unsigned node, const struct resp_value *value)
{
    struct wall elected_at = {0};
    int32_t term_ms = 0;
    int32_t priority = PRIORITY_DEFAULT;
    unsigned events = 0;
    struct stored_options options = {.since = 0};
    if (value->type == RESP_ERROR) {
        return EA_OK;
    }
    if (value->type != RESP_ARRAY || value->n % 2 != 0) {
        return EA_PROTOCOL;
    }
    for (size_t i = 0; i < value->n; i += 2) {
        struct election_event event;
        struct str field = value->items[i].str;
        struct str text = value->items[i + 1].str;
        if (value->items[i].type != RESP_STRING || value->items[i + 1].type != RESP_STRING) {
            return EA_PROTOCOL;
        }
        if (str_eq(field, STR("term"))) {
            (void)parse_i32(text, &term_ms);
        } else if (str_eq(field, STR("priority"))) {
            (void)parse_i32(text, &priority);
        } else if (str_eq(field, STR("elected_at"))) {
            (void)parse_wall(text, &elected_at);
        } else if (str_eq(field, STR("options"))) {
            (void)stored_options_read(text, &options);
        } else if (str_starts(field, STR("e")) && events < ELECTION_EVENTS_KEPT &&
                   parse_event(text, &event)) {
            add_event(history, node, &event);
            events++;
        }
    }
    history->has_data = history->has_data || value->n > 0;
    stored_options_merge(&history->options, &options);
    if (elected_at.us > history->elected_at.us) {
        history->elected_at = elected_at;
        history->term_ms = term_ms > 0 ? term_ms : 0;
        history->priority = priority;
    }
    return EA_OK;
}

static void add_candidate(struct redis_history *history, struct str name, int32_t priority, struct wall seen)
{
    for (size_t i = 0; i < history->n_candidates; i++) {
        struct election_candidate *candidate = &history->candidates[i];
        if (str_eq(candidate->name, name)) {
            if (seen.us > candidate->last_seen.us) {
                candidate->last_seen = seen;
                candidate->priority = priority;
            }
            return;
        }
    }
    assert(history->n_candidates < (size_t)history->nodes * REDIS_HISTORY_CANDIDATES_MAX + 2);
    history->candidates[history->n_candidates++] = (struct election_candidate){
        .name = arena_str(history->arena, name), .priority = priority, .last_seen = seen};
}

/*
 * Adds a candidate from a record of the form "NAME\tPRIORITY". Records written by a heartbeat (beat.lua) have
 * a third field, which is ignored here.
 */
static void add_candidate_record(struct redis_history *history, struct str text, struct wall seen)
{
    struct str name;
    struct str digits;
    int32_t priority = PRIORITY_DEFAULT;
    if (str_split(&text, '\t', &name) && is_name(name) && str_split(&text, '\t', &digits) &&
        parse_i32(digits, &priority)) {
        add_candidate(history, name, priority, seen);
    }
}

enum err redis_history_add_candidates(struct redis_history *history, const struct resp_value *value)
{
    if (value->type == RESP_ERROR) {
        return EA_OK;
    }
    if (value->type != RESP_ARRAY || value->n % 2 != 0 || value->n / 2 > REDIS_HISTORY_CANDIDATES_MAX) {
        return EA_PROTOCOL;
    }
    for (size_t i = 0; i < value->n; i += 2) {
        struct wall seen;
        if (value->items[i].type == RESP_STRING && value->items[i + 1].type == RESP_STRING) {
            double score = strtod(arena_str(history->arena, value->items[i + 1].str).p, NULL);
            seen.us = score > 0 && score < 9e15 ? (int64_t)score : 0;
            add_candidate_record(history, value->items[i].str, seen);
        }
    }
    return EA_OK;
}

enum err redis_history_add_fence(struct redis_history *history, const struct resp_value *value,
                                 struct wall now)
{
    int64_t left_ms;
    if (value->type == RESP_ERROR) {
        return EA_OK;
    }
    if (!resp_to_i64(value, &left_ms)) {
        return EA_PROTOCOL;
    }
    if (left_ms > 0 && left_ms <= 2 * (FENCE_RETENTION_US / 1000)) {
        assert(history->n_ended < history->nodes);
        history->ended_at[history->n_ended++].us = now.us + left_ms * 1000 - FENCE_RETENTION_US;
    }
    return EA_OK;
}

/* --- Merging the nodes' data --- */

static int compare_events(const void *a, const void *b)
{
    const struct election_event *x = &((const struct redis_history_event *)a)->event;
    const struct election_event *y = &((const struct redis_history_event *)b)->event;
    if (x->token != y->token) {
        return x->token < y->token ? -1 : 1;
    }
    return starts_lease(y->action) - starts_lease(x->action);
}

/*
 * Returns true if a quorum of nodes may have held the event's lease. A node may have held the lease if its
 * history contains the lease, or if its history starts after the lease.
 */
static bool may_have_had_quorum(const struct redis_history *history, const struct election_event *event)
{
    uint16_t nodes = 0;
    unsigned n = 0;
    for (size_t i = 0; i < history->n_events; i++) {
        nodes |= is_same_lease(&history->events[i].event, event) ? history->events[i].nodes : 0;
    }
    for (unsigned i = 0; i < history->nodes; i++) {
        n += (nodes >> i & 1) != 0 || history->oldest_token[i] > event->token;
    }
    return n >= history->quorum;
}

/*
 * Returns true if event `i` is directly followed by a handover from its leader. In that case the lease did
 * not expire, even if some nodes recorded an expiry.
 */
static bool was_handed_over(const struct redis_history *history, size_t i)
{
    const struct election_event *next = i + 1 < history->n_events ? &history->events[i + 1].event : NULL;
    return next != NULL && next->action == ACTION_HANDED_OVER &&
           str_eq(next->previous, history->events[i].event.leader);
}

/*
 * Keeps only the events of leases that a quorum may have held, and sorts them by fencing token. `current` is
 * the election's current lease.
 */
static void filter_and_sort(struct redis_history *history, const struct election_lease *current)
{
    struct redis_history_event *events =
        arena_alloc(history->arena, (history->n_events + 1) * sizeof *events);
    size_t n = 0;
    for (size_t i = 0; i < history->n_events; i++) {
        const struct election_event *event = &history->events[i].event;
        bool is_current = event->token == current->token;
        if (is_current ? starts_lease(event->action) && str_eq(event->leader, current->leader)
                       : may_have_had_quorum(history, event)) {
            events[n++] = history->events[i];
        }
    }
    history->events = events;
    history->n_events = n;
    qsort(events, n, sizeof *events, compare_events);
    n = 0;
    for (size_t i = 0; i < history->n_events; i++) {
        if (events[i].event.action != ACTION_EXPIRED || !was_handed_over(history, i)) {
            events[n++] = events[i];
        }
    }
    history->n_events = n;
    /*
     * Take the previous leader from the merged history, because the node that recorded an event may have
     * missed the lease before it.
     */
    for (size_t i = 1; i < n; i++) {
        if (events[i].event.action == ACTION_ELECTED) {
            events[i].event.previous = events[i - 1].event.leader;
        }
    }
}

/*
 * Returns when the election's last lease ends or ended, or 0 if that is unknown. Each node reports its own
 * end time, and the result is the latest time that a quorum of them reach. A failed grant on a minority of
 * the nodes therefore has no effect.
 */
static struct wall last_lease_end(const struct redis_history *history)
{
    struct wall best = {0};
    for (unsigned i = 0; i < history->n_ended; i++) {
        unsigned n = 0;
        for (unsigned k = 0; k < history->n_ended; k++) {
            n += history->ended_at[k].us >= history->ended_at[i].us;
        }
        if (n >= history->quorum && history->ended_at[i].us > best.us) {
            best = history->ended_at[i];
        }
    }
    return best;
}

/*
 * Builds an `expired` event for a vacant election whose history ends with the start of a lease. Returns false
 * if the history ends in another way. Also returns false if the expiry time is unknown or in the future.
 */
static bool infer_expiry(const struct redis_history *history, struct wall now, struct election_event *out)
{
    const struct election_event *last =
        history->n_events > 0 ? &history->events[history->n_events - 1].event : NULL;
    struct wall at = last_lease_end(history);
    if (last == NULL || !starts_lease(last->action) || at.us == 0 || at.us > now.us) {
        return false;
    }
    *out = (struct election_event){
        .at = at, .action = ACTION_EXPIRED, .leader = last->leader, .token = last->token};
    return true;
}

static void fill_events(struct redis_history *history, struct wall now, struct election_request *request)
{
    struct election_info *info = &request->info;
    struct election_event end;
    filter_and_sort(history, &request->lease);
    bool expired = request->lease.leader.n == 0 && infer_expiry(history, now, &end);
    size_t max_events = ELECTION_EVENTS_KEPT - expired;
    size_t first = history->n_events > max_events ? history->n_events - max_events : 0;
    info->events = arena_alloc(history->arena, (history->n_events + 1) * sizeof info->events[0]);
    for (size_t i = first; i < history->n_events; i++) {
        info->events[info->n_events++] = history->events[i].event;
    }
    if (expired) {
        info->events[info->n_events++] = end;
        add_candidate(history, end.leader, history->priority,
                      (struct wall){end.at.us - (int64_t)history->term_ms * 1000});
    }
    for (size_t i = 0; i < info->n_events; i++) {
        info->events[i].kind = request->kind;
        info->events[i].election = request->election;
    }
}

static void fill_lease(const struct redis_history *history, struct quorum_now now,
                       struct election_request *request)
{
    struct election_lease *lease = &request->lease;
    for (size_t i = 0; i < history->n_events; i++) {
        const struct election_event *event = &history->events[i].event;
        if (event->token == lease->token && starts_lease(event->action)) {
            lease->elected_at = event->at;
        }
    }
    /*
     * history->term_ms is the term of the last recorded grant, so it applies only if the current lease is
     * that grant. A third-party agent, for example, grants leases without recording them.
     */
    if (lease->elected_at.us == 0 || lease->elected_at.us != history->elected_at.us) {
        return;
    }
    lease->term_ms = history->term_ms;
    int64_t since_us = (int64_t)lease->term_ms * 1000 - mono_sub(lease->expires, now.mono);
    lease->renewed_at.us = now.wall.us - (since_us > 0 ? since_us : 0);
}

static int most_recently_seen_first(const void *a, const void *b)
{
    const struct election_candidate *x = a;
    const struct election_candidate *y = b;
    if (x->last_seen.us != y->last_seen.us) {
        return x->last_seen.us < y->last_seen.us ? 1 : -1;
    }
    return x->leading != y->leading ? (int)y->leading - (int)x->leading : str_cmp(x->name, y->name);
}

/*
 * Adds the leader to the list of candidates. The leader's priority is the one recorded with its grant, unless
 * a later heartbeat reported a different priority.
 */
static void mark_leader(struct redis_history *history, const struct election_lease *lease, struct wall now)
{
    struct wall seen = lease->renewed_at.us != 0 ? lease->renewed_at : now;
    bool known = lease->elected_at.us != 0 && lease->elected_at.us == history->elected_at.us;
    add_candidate(history, lease->leader, known ? history->priority : PRIORITY_DEFAULT, lease->elected_at);
    for (size_t i = 0; i < history->n_candidates; i++) {
        struct election_candidate *candidate = &history->candidates[i];
        if (str_eq(candidate->name, lease->leader)) {
            bool has_heartbeat = candidate->last_seen.us > lease->elected_at.us;
            if (known && !has_heartbeat) {
                candidate->priority = history->priority;
            }
            candidate->last_seen = seen;
            candidate->leading = true;
        }
    }
}

static void fill_candidates(struct redis_history *history, struct wall now, struct election_request *request)
{
    struct election_info *info = &request->info;
    size_t others = 0;
    if (request->lease.leader.n > 0) {
        mark_leader(history, &request->lease, now);
    }
    qsort(history->candidates, history->n_candidates, sizeof history->candidates[0],
          most_recently_seen_first);
    info->candidates = history->candidates;
    for (size_t i = 0; i < history->n_candidates; i++) {
        const struct election_candidate *candidate = &history->candidates[i];
        bool fresh =
            now.us - candidate->last_seen.us < CANDIDATE_MAX_AGE_US && others < CANDIDATES_REPORTED_MAX;
        if (candidate->leading || fresh) {
            others += candidate->leading ? 0 : 1;
            info->candidates[info->n_candidates++] = *candidate;
        }
    }
}

void redis_history_fill(struct redis_history *history, struct quorum_now now,
                        struct election_request *request)
{
    request->info = (struct election_info){.options = history->options.options};
    fill_events(history, now.wall, request);
    if (request->lease.leader.n > 0) {
        request->lease.options = history->options.options;
        fill_lease(history, now, request);
    }
    fill_candidates(history, now.wall, request);
}
