/*
 * What this agent knows of handovers that are under way at others: their wish reaches it by pleas (core/plea.h), again and again
 * until they are done. A leader without a stream may extend at any agent, and whichever it asks tells it to stop; nobody who
 * stands here comes in between. And what this agent has handed over itself, for candidates that did not hear of it.
 */
#include "base/mem.h"
#include "scheduler/queue.h"

/* They are repeated every second: who is silent for longer has died. */
#define HEARD_MS 2500
/* At once; more are forgotten. */
#define MOVING_MAX 1024
/* A candidate's word of how long it stands was on its way. */
#define WORD_MS 50

struct stand_moving {
    struct line_place place; /* in stands.elsewhere: the only one of its election */
    struct list by_time;     /* in stands.heard */
    uint64_t token;          /* of the leader's tenure */
    struct mono until;
    struct str candidate;
    char bytes[];
};

static struct stand_moving *first_heard(const struct stands *stands)
{
    struct list *next = stands->heard.next;
    return next != &stands->heard ? CONTAINER_OF(next, struct stand_moving, by_time) : NULL;
}

static void drop(struct stands *stands, struct stand_moving *moving)
{
    (void)line_leave(&stands->elsewhere, &moving->place);
    list_remove(&moving->by_time);
    mem_free(moving);
    stands->n_elsewhere--;
    atomic_fetch_sub_explicit(&stands->moving, 1, memory_order_relaxed);
}

void stands_forget_moving(struct stands *stands, struct mono now)
{
    struct stand_moving *moving;
    while ((moving = first_heard(stands)) != NULL && !mono_before(now, moving->until)) {
        drop(stands, moving);
    }
}

static struct stand_moving *find(const struct stands *stands, struct str kind, struct str election)
{
    struct line_place *place = line_first(&stands->elsewhere, kind, election);
    return place != NULL ? CONTAINER_OF(place, struct stand_moving, place) : NULL;
}

bool stands_hear_moving(struct stands *stands, const struct plea *plea, struct mono now)
{
    const struct stand *first = stands_first(&stands->lines, plea->kind, plea->election);
    struct stand_moving *old = find(stands, plea->kind, plea->election);
    if (old != NULL) {
        drop(stands, old);
    }
    stands_forget_moving(stands, now);
    if (first != NULL && first->hands_over) {
        return false;
    }
    if (stands->n_elsewhere == MOVING_MAX) {
        drop(stands, first_heard(stands));
    }
    struct stand_moving *moving = mem_zalloc(sizeof *moving + plea->candidate.n);
    memcpy(moving->bytes, plea->candidate.p, plea->candidate.n);
    moving->candidate = str_from(moving->bytes, plea->candidate.n);
    moving->token = plea->token;
    moving->until = mono_add_ms(now, HEARD_MS);
    line_join(&stands->elsewhere, &moving->place, plea->kind, plea->election, 0);
    list_insert(&stands->heard, &moving->by_time);
    stands->n_elsewhere++;
    atomic_fetch_add_explicit(&stands->moving, 1, memory_order_relaxed);
    return true;
}

void stands_hear_moved(struct stands *stands, const struct plea *plea)
{
    struct stand_moving *moving = find(stands, plea->kind, plea->election);
    if (moving != NULL && str_eq(moving->candidate, plea->candidate)) {
        struct stand *first = stands_first(&stands->lines, plea->kind, plea->election);
        drop(stands, moving);
        if (first != NULL) {
            stands_call(stands, first); /* it may have come to nothing */
        }
    }
}

bool stands_is_moving(const struct stands *stands, const struct election_request *request, struct mono now)
{
    const struct stand_moving *moving =
        stands->n_elsewhere > 0 ? find(stands, request->kind, request->election) : NULL;
    return moving != NULL && mono_before(now, moving->until) && request->token <= moving->token &&
           !str_eq(moving->candidate, request->candidate);
}

/* --- what was handed over --- */

static uint64_t hash_of(const struct stands *stands, const struct plea *plea)
{
    uint64_t seed = stands->lines.seed ^ plea->token;
    return str_hash(plea->candidate, str_hash(plea->election, str_hash(plea->kind, seed)));
}

void stands_note_given(struct stands *stands, const struct plea *plea, struct mono now)
{
    stands->given[stands->n_given++ % GIVEN_KEPT] = (struct stand_given){hash_of(stands, plea), now};
}

bool stands_have_given(const struct stands *stands, const struct plea *plea, struct mono now)
{
    struct mono since = mono_add_ms(now, -(int64_t)plea->alive_ms - WORD_MS);
    uint64_t hash = hash_of(stands, plea);
    for (size_t i = 0; i < GIVEN_KEPT; i++) {
        if (stands->given[i].hash == hash && mono_before(since, stands->given[i].at)) {
            return true;
        }
    }
    return false;
}
