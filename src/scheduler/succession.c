/*
 * Who follows whom: which candidate a leader makes place for, here or at another agent, and how its tenure gets there.
 * Agents that share a store speak of it by pleas (core/plea.h):
 *
 *     the candidate's agent          the leader's agent
 *     ── MOVE: it stands ──────────► `drain`, if it should lead instead; else WHO: the leader has this priority
 *     ◄─ TAKE: the leader has stopped ──
 *     takes the tenure in the store, under a token of its own
 *
 * A handover says MOVE to all agents until it is DONE: see stands_moving.c. One that waits for nobody says TAKE at once; where the
 * candidate's agent did not hear that, it sees that somebody of that name leads, and asks by MOVE whether that is meant for it.
 */
#include "base/mem.h"
#include "core/plea.h"
#include "scheduler/queue.h"

/* Somebody at another agent wants the place of a leader here. */
struct stand_asked {
    struct plea plea;
    struct mono since;
    struct mono heard;
    unsigned doubts;
    char candidate[];
};

/* Who was not heard of for longer may be gone, and is asked for so often. */
#define SURE_MS    1000
#define DOUBTS_MAX 5

bool stands_is_named(const struct stand *stand, struct str candidate)
{
    return !stand->hands_over && str_eq(stand->bid.candidate, candidate);
}

struct stand *stands_heir_of(struct stand *handover)
{
    for (struct stand *at = handover; at != NULL; at = stands_behind(at)) {
        if (stands_is_named(at, handover->bid.candidate)) {
            return at;
        }
    }
    return handover;
}

/* Who was named by a handover makes no place for those who stood then. */
static bool goes_before(const struct stand *leader, int32_t priority, struct mono since)
{
    return leader->leaves ||
           (priority < leader->bid.priority && !(leader->named && !mono_before(leader->since, since)));
}

struct stand *stands_rival_of(const struct stands *stands, const struct stand *leader)
{
    struct stand *at = stands_first(&stands->lines, leader->bid.kind, leader->bid.election);
    for (; at != NULL; at = stands_behind(at)) {
        bool spares = at->spares || at->spared == leader->token;
        bool moves = at->drain_ms > 0 && !str_eq(at->bid.candidate, leader->bid.candidate);
        if (at->hands_over ? moves : goes_before(leader, at->bid.priority, at->since) && !spares) {
            return at;
        }
    }
    return NULL;
}

/* Of a rival here and one at another agent: a handover goes first, then the lower number. */
static bool prefers_other(const struct stand *leader, const struct stand *rival)
{
    const struct stand_asked *asked = leader->asked;
    if (asked == NULL || (!asked->plea.named && !goes_before(leader, asked->plea.priority, asked->since))) {
        return false;
    }
    return rival == NULL ||
           (!rival->hands_over && (asked->plea.named || asked->plea.priority < rival->bid.priority));
}

/* Whether it is still there; else who was asked for in vain is forgotten. */
static bool is_sure(struct stand *leader)
{
    struct stand_asked *asked = leader->asked;
    bool sure =
        asked != NULL && mono_before(loop_now(leader->lane->loop), mono_add_ms(asked->heard, SURE_MS));
    if (asked != NULL && !sure && ++asked->doubts > DOUBTS_MAX) {
        mem_free(asked);
        leader->asked = NULL;
    }
    return sure;
}

bool stand_rival(struct stand *stand, struct stand_rival *out)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    const struct stand *rival = stands_rival_of(stands, stand);
    bool sure = is_sure(stand);
    const struct stand_asked *asked = stand->asked;
    bool is_any = true;
    if (prefers_other(stand, rival)) {
        *out = (struct stand_rival){
            .claim = {asked->plea.priority, asked->since},
            .named = asked->plea.named,
            .sure = sure,
            .drain_ms = asked->plea.drain_ms,
        };
    } else if (rival != NULL) {
        *out = (struct stand_rival){
            .claim = {rival->bid.priority, rival->since},
            .named = rival->hands_over,
            .sure = true,
            .drain_ms = rival->drain_ms,
        };
    } else {
        is_any = false;
    }
    uv_mutex_unlock(&stands->lock);
    return is_any;
}

/* --- pleas --- */

static bool is_shared(const struct stands *stands)
{
    return store_is_shared(stands->api->options.store);
}

bool stand_is_shared(const struct stand *stand)
{
    return is_shared(stands_of(stand));
}

static void say(const struct api_lane *lane, const struct plea *plea)
{
    struct buf text = BUF_EMPTY;
    plea_write(plea, &text);
    store_publish(lane->store, lane->index, plea->kind, plea->election, buf_str(&text));
    buf_fini(&text);
}

static struct plea plea_of(const struct stand_bid *bid, enum plea_what what, uint64_t token)
{
    return (struct plea){
        .what = what,
        .kind = bid->kind,
        .election = bid->election,
        .token = token,
        .candidate = bid->candidate,
        .priority = bid->priority,
    };
}

void stand_ask_who(struct stand *stand)
{
    if (is_shared(stands_of(stand))) {
        struct plea plea = plea_of(&stand->bid, PLEA_WHO, stand->token);
        plea.candidate = str_from(NULL, 0);
        plea.priority = stand->leaves ? INT32_MAX : plea.priority;
        say(stand->lane, &plea);
    }
}

void stand_make_room(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    stand->leaves = true;
    uv_mutex_unlock(&stands->lock);
    stand_ask_who(stand);
}

static int32_t alive_ms(const struct stand *stand, struct mono now)
{
    int64_t ms = mono_sub(now, stand->since) / 1000;
    return ms < 0 ? 0 : ms < INT32_MAX ? (int32_t)ms : INT32_MAX;
}

/* A handover is for everybody to hear, whoever leads: its leader may extend at any agent. */
static bool pleads(const struct stand *stand, const struct stand *leader, uint64_t token)
{
    if (stand->hands_over) {
        return stand->drain_ms > 0;
    }
    return leader == NULL && !stand->spares && stand->spared != token && stand->calm != token &&
           line_is_first(&stand->place);
}

void stand_plead(struct stand *stand, const struct election_tenure *tenure)
{
    struct stands *stands = stands_of(stand);
    if (!is_shared(stands) || tenure->token == 0) {
        return;
    }
    struct mono now = loop_now(stand->lane->loop);
    struct plea plea = plea_of(&stand->bid, PLEA_MOVE, tenure->token);
    struct plea asks = plea; /* for who stands here, and has the leader's name */
    plea.alive_ms = alive_ms(stand, now);
    plea.named = stand->hands_over;
    plea.drain_ms = stand->drain_ms;
    asks.candidate = tenure->leader;
    uv_mutex_lock(&stands->lock);
    const struct stand *leader = stands_first(&stands->leaders, plea.kind, plea.election);
    while (leader != NULL && leader->token != tenure->token) {
        leader = stands_behind(leader);
    }
    const struct stand *heir = stand; /* who is not the first asks for itself alone */
    while (heir != NULL && !stands_is_named(heir, tenure->leader)) {
        heir = line_is_first(&stand->place) ? stands_behind(heir) : NULL;
    }
    bool is_asking = leader == NULL && heir != NULL && !stand->hands_over;
    asks.alive_ms = is_asking ? alive_ms(heir, now) : 0;
    bool is_pleading = heir != stand && pleads(stand, leader, tenure->token);
    uv_mutex_unlock(&stands->lock);
    if (is_asking) {
        say(stand->lane, &asks);
    }
    if (is_pleading) {
        say(stand->lane, &plea);
    }
}

void stand_tell_done(struct stand *handover)
{
    if (is_shared(stands_of(handover))) {
        struct plea plea = plea_of(&handover->bid, PLEA_DONE, 1); /* whichever tenure that was */
        say(handover->lane, &plea);
    }
}

bool stand_pass(struct stand *stand, bool again, struct tenure_version version)
{
    struct stands *stands = stands_of(stand);
    struct buf name = BUF_EMPTY;
    struct plea plea = plea_of(&stand->bid, PLEA_TAKE, stand->token);
    plea.version = version;
    uv_mutex_lock(&stands->lock);
    struct stand *rival = stands_rival_of(stands, stand);
    struct stand *heir = rival != NULL ? stands_heir_of(rival) : NULL;
    bool other = prefers_other(stand, rival);
    bool is_found = other || heir != NULL;
    if (other) {
        buf_add_str(&name, stand->asked->plea.candidate);
        stands_withdraw(stands, &stand->bid, stand->token, buf_str(&name));
        plea.named = stand->asked->plea.named;
        plea.what = again && plea.named ? PLEA_GIVE : PLEA_TAKE;
    } else if (is_found && heir->hands_over && !again && is_shared(stands)) { /* it may stand elsewhere */
        buf_add_str(&name, heir->bid.candidate);
        plea.named = true;
    } else if (is_found) {
        stands_offer(stands, heir, stand->token, rival->hands_over, version);
    }
    uv_mutex_unlock(&stands->lock);
    if (name.n > 0) {
        plea.candidate = buf_str(&name);
        say(stand->lane, &plea);
    }
    buf_fini(&name);
    return is_found;
}

void stands_tell_heir(const struct api_lane *lane, const struct election_request *request)
{
    struct stands *stands = lane->api->stands;
    if (is_shared(stands)) {
        const struct stand_bid bid = stand_bid_of(request);
        struct plea plea = plea_of(&bid, PLEA_TAKE, request->tenure.token);
        plea.named = true;
        store_subscribe(lane->store, STORE_MESSAGES); /* who asks for it */
        uv_mutex_lock(&stands->lock);
        stands_note_given(stands, &plea, loop_now(lane->loop));
        uv_mutex_unlock(&stands->lock);
        say(lane, &plea);
    }
}

/* --- hearing: behind the lock --- */

static void remember(struct stand *leader, const struct plea *plea, struct mono now)
{
    const struct stand_asked *old = leader->asked;
    bool keeps = old != NULL && !str_eq(old->plea.candidate, plea->candidate) &&
                 (old->plea.named || (!plea->named && old->plea.priority < plea->priority)) &&
                 mono_before(now, mono_add_ms(old->heard, SURE_MS));
    if (keeps) {
        return;
    }
    struct stand_asked *asked = mem_zalloc(sizeof *asked + plea->candidate.n);
    memcpy(asked->candidate, plea->candidate.p, plea->candidate.n);
    asked->plea = *plea;
    asked->plea.candidate = str_from(asked->candidate, plea->candidate.n);
    asked->plea.kind = leader->bid.kind;
    asked->plea.election = leader->bid.election;
    asked->since = mono_add_ms(now, -(int64_t)plea->alive_ms);
    asked->heard = now;
    mem_free(leader->asked);
    leader->asked = asked;
}

/* Whether there is something to answer: the leader's priority, if it makes no place; or that the tenure is the candidate's. */
static bool hear_move(struct stands *stands, const struct plea *plea, struct mono now, struct plea *answer)
{
    struct stand *leader = stands_first(&stands->leaders, plea->kind, plea->election);
    while (leader != NULL && leader->token != plea->token) {
        leader = stands_behind(leader);
    }
    *answer = *plea;
    if (plea->named && !stands_hear_moving(stands, plea, now)) {
        return false;
    }
    if (!plea->named && leader == NULL && stands_have_given(stands, plea, now)) {
        answer->what = PLEA_TAKE;
        answer->named = true;
        return true;
    }
    if (leader == NULL || str_eq(leader->bid.candidate, plea->candidate)) {
        return false;
    }
    if (!plea->named && !leader->leaves && plea->priority >= leader->bid.priority) {
        answer->what = PLEA_WHO;
        answer->candidate = str_from(NULL, 0);
        answer->priority = leader->bid.priority;
        return true;
    }
    remember(leader, plea, now);
    stands_want(stands, leader);
    return false;
}

static void hear_who(struct stands *stands, const struct plea *plea)
{
    struct stand *first = stands_first(&stands->lines, plea->kind, plea->election);
    if (first == NULL) {
        return;
    }
    bool is_calm = !first->hands_over && first->bid.priority >= plea->priority;
    first->calm = is_calm ? plea->token : 0;
    if (!is_calm) {
        stands_call(stands, first);
    }
}

static void hear_take(struct stands *stands, const struct plea *plea)
{
    const struct stand_bid bid = {.kind = plea->kind, .election = plea->election};
    stands_withdraw(stands, &bid, plea->token, plea->candidate);
    struct stand *at = stands_first(&stands->lines, plea->kind, plea->election);
    for (; at != NULL; at = stands_behind(at)) {
        if (str_eq(at->bid.candidate, plea->candidate) && at->hands_over == (plea->what == PLEA_GIVE)) {
            stands_offer(stands, at, plea->token, plea->named, plea->version);
            return;
        }
    }
}

/* A tenure goes on with the stream of that number. */
static void hear_here(struct stands *stands, const struct plea *plea)
{
    struct stand *leader = stands_first(&stands->leaders, plea->kind, plea->election);
    for (; leader != NULL; leader = stands_behind(leader)) {
        if (leader->token == plea->token && leader->number != plea->priority &&
            str_eq(leader->bid.candidate, plea->candidate)) {
            leader->is_moved = true;
            stands_call(stands, leader);
        }
    }
}

/* --- both --- */

void stand_take_along(struct stand *stand, uint64_t token)
{
    struct stands *stands = stands_of(stand);
    struct plea plea = plea_of(&stand->bid, PLEA_HERE, token);
    stand->number = (int32_t)rng_range(loop_rng(stand->lane->loop), 1, INT32_MAX);
    plea.priority = stand->number;
    store_subscribe(stand->lane->store, STORE_EVENTS | STORE_MESSAGES);
    uv_mutex_lock(&stands->lock);
    hear_here(stands, &plea);
    uv_mutex_unlock(&stands->lock);
    if (is_shared(stands)) {
        say(stand->lane, &plea);
    }
}

void stands_said(struct stands *stands, struct str text)
{
    struct plea plea;
    const struct api_lane *lane = &stands->api->lanes[0];
    if (!plea_read(text, &plea)) {
        return;
    }
    struct plea reply;
    bool replies = false;
    uv_mutex_lock(&stands->lock);
    switch (plea.what) {
    case PLEA_MOVE:
        replies = hear_move(stands, &plea, loop_now(lane->loop), &reply);
        break;
    case PLEA_WHO:
        hear_who(stands, &plea);
        break;
    case PLEA_TAKE:
    case PLEA_GIVE:
        hear_take(stands, &plea);
        break;
    case PLEA_HERE:
        hear_here(stands, &plea);
        break;
    case PLEA_DONE:
        stands_hear_moved(stands, &plea);
        break;
    }
    uv_mutex_unlock(&stands->lock);
    if (replies) {
        say(lane, &reply);
    }
}
