/*
 * What was granted to somebody who has gone is given back, unless it counts for the same candidate's next call. Who asks again
 * under its name learns that it leads, by the very tenure that its old call has won; the resignation of that may be under way.
 * So it is one or the other: a tenure that a call is told of stays, and one that is being given back is led by nobody
 * any more, and the candidate gets a new one. Of calls at other agents nothing is known here: a tenure that one of them was told
 * of is another version by then, which the store does not give back.
 */
#include "base/mem.h"
#include "scheduler/queue.h"

void stands_go(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    const struct election_request *request = stand->request;
    uv_mutex_lock(&stands->lock);
    line_join(&stands->gone, &stand->work->gone, request->kind, request->election, 0);
    atomic_fetch_add_explicit(&stands->waiting, 1, memory_order_relaxed);
    uv_mutex_unlock(&stands->lock);
}

void stands_forget_gone(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    if (stand->work->gone.line != NULL) { /* only its own lane changes that */
        uv_mutex_lock(&stands->lock);
        (void)line_leave(&stands->gone, &stand->work->gone);
        atomic_fetch_sub_explicit(&stands->waiting, 1, memory_order_relaxed);
        uv_mutex_unlock(&stands->lock);
    }
}

bool stands_give_back(struct stand *stand, uint64_t token)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    bool is_free = stand->work->counted != token;
    stand->work->returned = is_free ? token : 0;
    uv_mutex_unlock(&stands->lock);
    return is_free;
}

static struct stand *gone_at(struct line_place *place)
{
    return place != NULL ? CONTAINER_OF(place, struct stand_work, gone)->stand : NULL;
}

static struct stand *next_gone(const struct stand *stand)
{
    struct list *next = stand->work->gone.link.next;
    return next != &stand->work->gone.line->places ? gone_at(CONTAINER_OF(next, struct line_place, link))
                                                   : NULL;
}

bool stands_count_on(struct stands *stands, const struct election_request *request)
{
    uint64_t token = request->tenure.token;
    bool stays = true;
    if (atomic_load_explicit(&stands->waiting, memory_order_relaxed) == 0) {
        return true;
    }
    uv_mutex_lock(&stands->lock);
    struct stand *first = gone_at(line_first(&stands->gone, request->kind, request->election));
    for (struct stand *at = first; at != NULL; at = next_gone(at)) {
        if (stands_is_named(at, request->candidate)) {
            stays = stays && at->work->returned != token;
            at->work->counted = token;
        }
    }
    /* Its old call may have been left, and not know it yet. */
    struct stand *at = stands_first(&stands->lines, request->kind, request->election);
    for (; at != NULL; at = stands_behind(at)) {
        at->work->counted = stands_is_named(at, request->candidate) ? token : at->work->counted;
    }
    uv_mutex_unlock(&stands->lock);
    return stays;
}

bool stands_may_campaign(struct stand *stand)
{
    struct stands *stands = stands_of(stand);
    uv_mutex_lock(&stands->lock);
    bool may = line_is_first(&stand->place) &&
               !stands_is_moving(stands, stand->request, loop_now(stand->lane->loop));
    uv_mutex_unlock(&stands->lock);
    return may;
}
