/*
 * Who leads, as the nodes' answers say it to who asks or loses. "The same name on q nodes" is not enough: a candidate sets its
 * lease there before it claims the election, and may still lose it (I26). So a leader is who has one token on q nodes, or, where
 * foreign agents lead by their leases alone, who holds one as no candidate does.
 */
#include "core/lease.h"
#include "store/redis/quorum/internal.h"

#define STALE_PART 32 /* of redis.operation_timeout */
#define REFRESHES  3

struct mono leader_expires(const struct quorum *q, const struct attempt *a, const struct slot *s)
{
    int64_t best_ms = -1;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *one = &a->slots[i];
        unsigned longer = 0;
        for (unsigned k = 0; k < q->n; k++) {
            const struct slot *other = &a->slots[k];
            bool named = slot_fresh(a, other) && other->answer == s->answer && other->name == s->name;
            longer += named && other->left_ms >= one->left_ms ? 1 : 0;
        }
        bool named = slot_fresh(a, one) && one->answer == s->answer && one->name == s->name;
        if (named && longer >= q->majority && one->left_ms > best_ms) {
            best_ms = one->left_ms;
        }
    }
    struct mono unknown = {0};
    return best_ms < 0 ? unknown : mono_add_ms(q->now.mono, best_ms);
}

/* What was left when the node answered, it answered after it was asked and before now: so the lease ends between the two. */
void leader_note(const struct quorum *q, const struct attempt *a, struct slot *s)
{
    struct mono latest = mono_add_ms(q->now.mono, s->left_ms);
    s->lease_at = q->now.mono;
    if (s->left_ms < 0 || s->lease_of != s->name) {
        s->prolonged = false;
        s->lease_until = s->left_ms < 0 ? MONO_NEVER : latest;
        s->lease_of = s->name;
        return;
    }
    int64_t later_us = mono_sub(mono_add_ms(a->asked, s->left_ms), s->lease_until);
    s->prolonged = s->prolonged || (s->round == a->round && later_us > lease_drift_us(s->left_ms));
    s->lease_until = mono_min(s->lease_until, latest);
}

/* A campaign places a bare lease for operation_timeout at most. So a longer one is that of a leader by a foreign agent; and so
 * is one that was prolonged, where there are such agents: else it was taken back and set again. */
static bool is_brief(const struct quorum *q, const struct attempt *a, const struct slot *s)
{
    struct mono expires = leader_expires(q, a, s);
    unsigned prolonged = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *other = &a->slots[i];
        bool same = slot_fresh(a, other) && other->name == s->name;
        prolonged += same && other->prolonged && q->options.shared ? 1 : 0;
    }
    return expires.us != 0 && mono_sub(expires, q->now.mono) <= q->options.operation_timeout_ms * 1000 &&
           prolonged < q->majority;
}

/* A node that hung has answered long after the others: what they said may be over. */
static bool is_stale(const struct quorum *q, const struct attempt *a, const struct slot *s)
{
    int64_t most_us = q->options.operation_timeout_ms * 1000 / STALE_PART;
    bool stale = false;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *other = &a->slots[i];
        bool old = mono_sub(q->now.mono, other->lease_at) > most_us;
        stale = stale || (slot_fresh(a, other) && other->name == s->name && old);
    }
    return stale;
}

const char leader_reason_unknown[] = "a lease is on too few Redis nodes to verify it; retry after it expires";

enum verdict leader_judge(const struct quorum *q, struct attempt *a, const struct slot *s, uint64_t *token)
{
    unsigned names = 0;
    unsigned bare = 0;
    unsigned most = 0;
    *token = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *other = &a->slots[i];
        if (!slot_fresh(a, other) || other->answer != s->answer || other->name != s->name) {
            continue;
        }
        unsigned same = 0;
        names += 1;
        bare += other->seen.token == 0 ? 1 : 0;
        (void)attempt_same_name(q, a, other, &same);
        if (other->seen.token != 0 && same > most) {
            most = same;
            *token = other->seen.token;
        }
    }
    if (names < q->majority) {
        return VERDICT_NONE;
    }
    if (a->refreshed < REFRESHES && is_stale(q, a, s)) { /* not for ever: some nodes are always far away */
        a->refreshed++;
        return VERDICT_STANDING;
    }
    if (most >= q->majority) {
        HOLDS(q, I26, *token != 0);
        return VERDICT_LEADS;
    }
    /* Two tokens are of two claims, and neither has won. */
    if (most + bare < q->majority || is_brief(q, a, s)) {
        return VERDICT_STANDING;
    }
    *token = 0;
    if (most > 0 && most + attempt_pending(q, a) >= q->majority) {
        return VERDICT_OPEN;
    }
    return q->options.shared && bare >= q->majority ? VERDICT_LEADS : VERDICT_UNKNOWN;
}
