#include "scheduler/queue.h"

#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define SHOWN_MAX 64 /* of those who stand here */

static struct stand *stand_at(struct list *link)
{
    struct line_place *place = CONTAINER_OF(link, struct line_place, link);
    return CONTAINER_OF(place, struct stand, place);
}

struct stand *stands_behind(const struct stand *stand)
{
    struct list *next = stand->place.link.next;
    return next != &stand->place.line->places ? stand_at(next) : NULL;
}

struct stand *stands_first(const struct lines *lines, struct str kind, struct str election)
{
    struct line_place *place = line_first(lines, kind, election);
    return place != NULL ? CONTAINER_OF(place, struct stand, place) : NULL;
}

/* --- calling: behind the lock --- */

void stands_call(struct stands *stands, struct stand *stand)
{
    struct stand_lane *lane = &stands->lanes[stand->lane->index];
    if (list_is_empty(&stand->called)) {
        list_insert(&lane->called, &stand->called);
    }
    if (!lane->posted) {
        lane->posted = true;
        loop_post(lane->lane->loop, &lane->message);
    }
}

void stands_want(struct stands *stands, struct stand *leader)
{
    leader->is_wanted = true;
    stands_call(stands, leader);
}

void stands_withdraw(struct stands *stands, const struct stand_bid *bid, uint64_t token, struct str candidate)
{
    struct stand *at = stands_first(&stands->lines, bid->kind, bid->election);
    for (; at != NULL; at = stands_behind(at)) {
        if (at->offer == token && !str_eq(at->bid.candidate, candidate)) {
            at->offer = 0;
        }
    }
}

void stands_offer(struct stands *stands, struct stand *heir, uint64_t token, bool named,
                  struct tenure_version version)
{
    stands_withdraw(stands, &heir->bid, token, heir->bid.candidate);
    heir->offer = token;
    heir->work->offered = version;
    heir->named = named;
    stands_call(stands, heir);
}

struct stand_news stands_hear(struct stands *stands, struct stand_lane *lane)
{
    struct stand_news news = {.stand = NULL};
    uv_mutex_lock(&stands->lock);
    if (!list_is_empty(&lane->called)) {
        struct stand *stand = CONTAINER_OF(lane->called.next, struct stand, called);
        news.stand = stand;
        news.shaken = stand->is_shaken;
        news.moved = !news.shaken && stand->is_moved;
        news.wanted = !news.shaken && !news.moved && stand->is_wanted;
        stand->is_shaken = false;
        stand->is_moved = stand->is_moved && !news.moved;
        stand->is_wanted = stand->is_wanted && !news.wanted;
        if (!stand->is_moved && !stand->is_wanted) {
            list_remove(&stand->called);
        }
    }
    uv_mutex_unlock(&stands->lock);
    return news;
}

/* --- changes --- */

/* Tells those whose tenure that ended, or who were replaced. */
static void shake(struct stands *stands, const struct election_event *event, bool over)
{
    struct stand *at = stands_first(&stands->leaders, event->kind, event->election);
    for (; at != NULL; at = stands_behind(at)) {
        if (event->token > at->token || (event->token == at->token && over)) {
            bool made_place =
                event->action == ACTION_HANDED_OVER && str_eq(event->previous, at->bid.candidate);
            at->spared = made_place ? event->token : at->spared;
            at->is_shaken = true;
            stands_call(stands, at);
        }
    }
}

void stands_event(struct stands *stands, const struct election_event *event)
{
    bool over = event->action != ACTION_ELECTED && event->action != ACTION_HANDED_OVER;
    if (atomic_load_explicit(&stands->waiting, memory_order_relaxed) == 0) {
        return;
    }
    uv_mutex_lock(&stands->lock);
    struct stand *first = stands_first(&stands->lines, event->kind, event->election);
    if (first != NULL && (over || first->hands_over)) {
        first->free = first->free || over;
        stands_call(stands, first);
    }
    shake(stands, event, over);
    uv_mutex_unlock(&stands->lock);
}

/* --- the line --- */

void stands_line_up(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    const struct election_request *request = stand->request;
    uv_mutex_lock(&stands->lock);
    line_join(&stands->lines, &stand->place, request->kind, request->election,
              stand->hands_over ? INT32_MIN : request->priority);
    atomic_fetch_add_explicit(&stands->waiting, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&stands->moving, stand->hands_over, memory_order_relaxed);
    struct stand *leader = stands_first(&stands->leaders, request->kind, request->election);
    for (; leader != NULL; leader = stands_behind(leader)) {
        if (stands_rival_of(stands, leader) == stand) {
            stands_want(stands, leader);
        }
    }
    uv_mutex_unlock(&stands->lock);
}

/* Nobody takes what was left to it: its leader looks for another. */
static void decline(struct stands *stands, struct stand *stand)
{
    struct stand *leader = stands_first(&stands->leaders, stand->bid.kind, stand->bid.election);
    for (; leader != NULL; leader = stands_behind(leader)) {
        if (leader->token == stand->offer) {
            stands_want(stands, leader);
        }
    }
    stand->offer = 0;
}

void stands_step_out(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    if (stand->place.line != NULL) {
        struct line_place *next = line_leave(&stands->lines, &stand->place);
        atomic_fetch_sub_explicit(&stands->waiting, 1, memory_order_relaxed);
        atomic_fetch_sub_explicit(&stands->moving, stand->hands_over, memory_order_relaxed);
        if (next != NULL) {
            stands_call(stands, CONTAINER_OF(next, struct stand, place));
        }
        if (stand->offer != 0) {
            decline(stands, stand);
        }
    }
    list_remove(&stand->called);
    uv_mutex_unlock(&stands->lock);
}

void stand_lead(struct stand *stand, uint64_t token)
{
    struct stands *stands = stands_of(stand);
    list_init(&stand->called);
    stand->state = STAND_LEADING;
    stand->since = loop_now(stand->lane->loop);
    stand->spares = false;
    stand->is_shaken = false;
    stand->is_moved = false;
    stand->is_wanted = false;
    uv_mutex_lock(&stands->lock);
    stand->token = token;
    line_join(&stands->leaders, &stand->place, stand->bid.kind, stand->bid.election, 0);
    atomic_fetch_add_explicit(&stands->waiting, 1, memory_order_relaxed);
    uv_mutex_unlock(&stands->lock);
}

void stand_rest(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    assert(stand->state == STAND_LEADING);
    stand->state = STAND_OVER;
    uv_mutex_lock(&stands->lock);
    (void)line_leave(&stands->leaders, &stand->place);
    atomic_fetch_sub_explicit(&stands->waiting, 1, memory_order_relaxed);
    atomic_fetch_sub_explicit(&stands->moving, stand->finish.us != 0, memory_order_relaxed);
    stand->finish.us = 0;
    list_remove(&stand->called);
    mem_free(stand->asked);
    stand->asked = NULL;
    uv_mutex_unlock(&stands->lock);
}

void stands_spare(struct stand *stand, uint64_t token)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    stand->spared = token;
    stand->spares = false;
    uv_mutex_unlock(&stands->lock);
}

/* --- turns --- */

/* Behind the lock: the candidate of a handover campaigns itself, where it stands. */
static bool choose(struct stands *stands, struct stand *handover)
{
    struct stand *heir = handover->hands_over ? stands_heir_of(handover) : handover;
    if (heir == handover) {
        return false;
    }
    heir->free = true;
    heir->chosen = true;
    stands_call(stands, heir);
    return true;
}

/* Behind the lock: another agent hands the election over to somebody else. */
static bool is_barred(const struct stands *stands, const struct stand *stand)
{
    return !stand->hands_over && stands_is_moving(stands, stand->request, loop_now(stand->lane->loop));
}

struct stand_turn stands_take_turn(struct stand *stand, bool active)
{
    struct stands *stands = stands_of(stand);
    struct stand_turn turn = {.campaigns = false};
    uv_mutex_lock(&stands->lock);
    bool may = stand->chosen || line_is_first(&stand->place);
    turn.named = stand->chosen || stand->hands_over;
    if (active && stand->place.line != NULL) {
        turn.offer = stand->offer;
        turn.version = stand->offer != 0 ? stand->work->offered : turn.version;
        turn.campaigns =
            may && (stand->free || !stand->fresh) && !is_barred(stands, stand) && !choose(stands, stand);
    }
    stand->offer = active ? 0 : stand->offer;
    stand->named = stand->named && turn.offer != 0;
    stand->free = false;
    stand->chosen = false;
    uv_mutex_unlock(&stands->lock);
    return turn;
}

void stands_found_nobody(struct stand *stand, bool active)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    stand->free = active && (stand->free || line_is_first(&stand->place)) && !is_barred(stands, stand) &&
                  !choose(stands, stand);
    uv_mutex_unlock(&stands->lock);
}

void stands_take(struct stand *handover, uint64_t token)
{
    struct stands *stands = stands_of(handover);
    uv_mutex_lock(&stands->lock);
    stands_offer(stands, stands_heir_of(handover), token, true, (struct tenure_version){0});
    uv_mutex_unlock(&stands->lock);
}

struct stand_patience stands_patience(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    bool first = line_is_first(&stand->place);
    struct stand_patience patience = {
        .looks = first,
        .hurries = stand->offer != 0 || (stand->free && (first || stand->chosen)),
    };
    uv_mutex_unlock(&stands->lock);
    return patience;
}

/* Behind the lock: who has come first of those that name options; NULL: nobody does. */
static const struct stand *first_with_options(const struct stand *first)
{
    const struct stand *found = NULL;
    for (const struct stand *at = first; at != NULL; at = stands_behind(at)) {
        bool is_earlier = found == NULL || at->place.arrival < found->place.arrival;
        found = strategy_is_set(&at->bid.options) && is_earlier ? at : found;
    }
    return found;
}

/* Only the first may campaign. */
bool stands_tell_options(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    struct election_request *request = stand->request;
    const struct stand *names = NULL;
    if (strategy_is_set(&request->tenure.options) || stand->has_told || stand->hands_over) {
        return false;
    }
    uv_mutex_lock(&stands->lock);
    if (line_is_first(&stand->place)) {
        names = is_barred(stands, stand) ? NULL : first_with_options(stand);
    } else if (stand->place.line != NULL && strategy_is_set(&request->options)) {
        stands_call(stands, stands_first(&stands->lines, request->kind, request->election));
    }
    if (names != NULL) {
        stand->has_told = true;
        stand->bid.options = names->bid.options;
        request->options = names->bid.options;
    }
    uv_mutex_unlock(&stands->lock);
    return names != NULL;
}

/* --- what others ask --- */

void stand_finish(struct stand *stand, struct mono by)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    atomic_fetch_add_explicit(&stands->moving, stand->finish.us == 0, memory_order_relaxed);
    stand->finish = by;
    uv_mutex_unlock(&stands->lock);
}

struct mono stands_allow(struct stands *stands, const struct election_request *request, struct mono now)
{
    if (atomic_load_explicit(&stands->moving, memory_order_relaxed) == 0) {
        return MONO_NEVER;
    }
    uv_mutex_lock(&stands->lock);
    struct mono until = MONO_NEVER;
    stands_forget_moving(stands, now);
    const struct stand *first = stands_first(&stands->lines, request->kind, request->election);
    bool moves = first != NULL && first->hands_over && !str_eq(first->bid.candidate, request->candidate);
    bool moves_elsewhere = stands_is_moving(stands, request, now);
    const struct stand *leader = stands_first(&stands->leaders, request->kind, request->election);
    while (leader != NULL && !str_eq(leader->bid.candidate, request->candidate)) {
        leader = stands_behind(leader);
    }
    if (leader != NULL && leader->finish.us != 0) {
        until = leader->finish;
    } else if (moves) { /* who holds a stream is just being told how long it has */
        until = leader != NULL ? mono_add_ms(now, first->drain_ms) : now;
    } else if (moves_elsewhere && leader == NULL) {
        until = now;
    }
    uv_mutex_unlock(&stands->lock);
    return until;
}

bool stands_know(struct stands *stands, const struct election_request *request)
{
    if (atomic_load_explicit(&stands->waiting, memory_order_relaxed) == 0) {
        return false;
    }
    uv_mutex_lock(&stands->lock);
    struct stand *at = stands_first(&stands->lines, request->kind, request->election);
    while (at != NULL && !stands_is_named(at, request->candidate)) {
        at = stands_behind(at);
    }
    uv_mutex_unlock(&stands->lock);
    return at != NULL;
}

/* Its row, or a new one behind the others. */
static struct election_candidate *row_of(struct election_info *info, struct str name)
{
    for (size_t i = 0; i < info->n_candidates; i++) {
        if (str_eq(info->candidates[i].name, name)) {
            return &info->candidates[i];
        }
    }
    info->candidates[info->n_candidates].leading = false;
    return &info->candidates[info->n_candidates++];
}

void stands_show(struct stands *stands, struct election_request *request, struct wall now)
{
    struct election_info *info = &request->info;
    if (atomic_load_explicit(&stands->waiting, memory_order_relaxed) == 0) {
        return;
    }
    struct election_candidate *old = info->candidates;
    size_t n = info->n_candidates;
    info->candidates = arena_alloc(request->arena, (n + SHOWN_MAX) * sizeof *old);
    if (n > 0) {
        memcpy(info->candidates, old, n * sizeof *old);
    }
    uv_mutex_lock(&stands->lock);
    const struct stand *at = stands_first(&stands->lines, request->kind, request->election);
    for (; at != NULL && info->n_candidates < n + SHOWN_MAX; at = stands_behind(at)) {
        if (!at->hands_over) {
            struct election_candidate *row = row_of(info, at->bid.candidate);
            row->name = arena_str(request->arena, at->bid.candidate);
            row->priority = at->bid.priority;
            row->last_seen = now;
        }
    }
    uv_mutex_unlock(&stands->lock);
}

/* --- life --- */

struct stands *stands_new(struct api *api)
{
    unsigned n = api->options.n_lanes;
    struct stands *stands = mem_zalloc(sizeof *stands + n * sizeof stands->lanes[0]);
    if (uv_mutex_init(&stands->lock) != 0) {
        abort(); /* out of memory */
    }
    stands->api = api;
    lines_init(&stands->lines, rng_next(loop_rng(api->lanes[0].loop)));
    lines_init(&stands->leaders, stands->lines.seed);
    lines_init(&stands->gone, stands->lines.seed);
    lines_init(&stands->elsewhere, stands->lines.seed);
    list_init(&stands->heard);
    for (unsigned i = 0; i < n; i++) {
        stands->lanes[i].lane = &api->lanes[i];
        stand_lane_init(&stands->lanes[i]);
    }
    return stands;
}

bool stands_are_busy(struct stands *stands, const struct api_lane *lane)
{
    struct stand_lane *own = &stands->lanes[lane->index];
    uv_mutex_lock(&stands->lock);
    bool posted = own->posted;
    uv_mutex_unlock(&stands->lock);
    return posted || own->next.queued;
}

void stands_free(struct stands *stands)
{
    stands_forget_moving(stands, MONO_NEVER);
    lines_fini(&stands->elsewhere);
    lines_fini(&stands->gone);
    lines_fini(&stands->lines);
    lines_fini(&stands->leaders);
    uv_mutex_destroy(&stands->lock);
    mem_free(stands);
}
