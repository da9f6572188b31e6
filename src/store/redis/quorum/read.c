/*
 * Reads: who leads, as q nodes say. Equal ones that were not sent yet are asked once: coalesce.c.
 *
 * A name without a tenure is that of a candidate in the middle of its campaign, who may still lose, or of a leader by a foreign
 * agent. Where it can't be told the nodes are asked again (I26).
 */
#include "store/redis/quorum/internal.h"

static const char *const reason_no_quorum = "cannot confirm the leader on a majority of Redis nodes";
static const char *const reason_no_time = "timed out waiting for a majority of Redis nodes";

static void read_start(struct quorum *q, struct attempt *a)
{
    if (nodes_are_coming(q)) {
        attempt_block(q, a, PHASE_QUEUED);
        return;
    }
    attempt_round(q, a, PHASE_ASK);
}

static void read_ask(struct quorum *q, struct attempt *a, struct slot *s)
{
    if (attempt_phase(a) != PHASE_ASK) {
        return;
    }
    /* The second time a node says, too, whether it has its memory: one that was flushed a moment ago has no say. */
    attempt_command(a, s, QUORUM_READ, a->deadline)->exact = a->request->op == OP_INFO || a->looked_again;
    attempt_send(q, a, s);
}

static void read_note(struct quorum *q, struct attempt *a, struct slot *s, const struct quorum_reply *reply)
{
    bool sane = quorum_observe(q, reply->token);
    s->answered = true;
    s->answer = reply->answer;
    s->recovering = s->recovering || reply->answer == QUORUM_AMNESIAC;
    s->name = reply->answer == QUORUM_NAME ? attempt_name(q, reply->name) : 0;
    s->seen.token = sane && reply->answer == QUORUM_NAME ? reply->token : 0;
    s->left_ms = reply->answer == QUORUM_NAME ? reply->left_ms : -1;
    leader_note(q, a, s);
}

static void finish(struct quorum *q, struct attempt *a, enum err err, const char *reason,
                   const struct election_lease *tenure)
{
    a->request->elected = false;
    /* Nobody leads, and whatever else is remembered of the election is not ours to know. */
    a->request->lease = *tenure;
    attempt_answer(q, a, err, reason);
}

static unsigned same(const struct quorum *q, const struct attempt *a, uint64_t name)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += slot_fresh(a, &a->slots[i]) && a->slots[i].name == name && name != 0 ? 1 : 0;
    }
    return n;
}

/* No name can have a quorum, whatever the nodes hold that have not answered or have no memory. */
static bool nobody(const struct quorum *q, const struct attempt *a)
{
    unsigned known = 0;
    unsigned most = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        /* Without its memory it may have forgotten one, also where somebody has set a lease since. */
        bool told =
            slot_fresh(a, s) && ((s->answer == QUORUM_NAME && (s->seen.token != 0 || !s->recovering)) ||
                                 (s->answer == QUORUM_NONE && !s->recovering));
        known += told ? 1 : 0;
        unsigned n = same(q, a, s->name);
        most = told && n > most ? n : most;
    }
    return most + (q->n - known) < q->majority;
}

/* "Nobody" is said after a second look alone. Nodes are read one after the other, and a tenure whose node fails is refilled on
 * another meanwhile; and a node that was flushed a moment ago says in an exact read that it has no say. */
static bool read_again(struct quorum *q, struct attempt *a)
{
    if (a->looked_again) {
        return false;
    }
    a->looked_again = true;
    attempt_round(q, a, PHASE_ASK);
    return true;
}

static void read_judge(struct quorum *q, struct attempt *a, struct slot *just,
                       const struct quorum_reply *reply)
{
    if (attempt_phase(a) != PHASE_ASK) {
        return;
    }
    static const struct election_lease none;
    uint64_t token = 0;
    bool named = just != NULL && slot_fresh(a, just) && just->answer == QUORUM_NAME;
    enum verdict verdict = named ? leader_judge(q, a, just, &token) : VERDICT_NONE;
    if (verdict == VERDICT_STANDING) {
        attempt_ask_later(q, a);
    } else if (verdict == VERDICT_OPEN) {
        return;
    } else if (verdict == VERDICT_UNKNOWN) {
        finish(q, a, EA_UNAVAILABLE, leader_reason_unknown, &none);
    } else if (verdict == VERDICT_LEADS) {
        struct election_lease tenure = {
            .leader = reply->name,
            .token = token,
            .expires = leader_expires(q, a, just),
        };
        finish(q, a, EA_OK, NULL, &tenure);
    } else if (nobody(q, a) && !read_again(q, a)) {
        finish(q, a, EA_NOT_FOUND, NULL, &none);
    } else if (a->request != NULL && attempt_pending(q, a) == 0) {
        finish(q, a, EA_UNAVAILABLE, reason_no_quorum, &none);
    }
}

static void read_after(struct quorum *q, struct attempt *a, struct slot *s) {}

static void read_expired(struct quorum *q, struct attempt *a)
{
    static const struct election_lease none;
    finish(q, a, EA_UNAVAILABLE, reason_no_time, &none);
}

const struct attempt_ops read_ops = {
    .start = read_start,
    .ask = read_ask,
    .note = read_note,
    .judge = read_judge,
    .after = read_after,
    .expired = read_expired,
};
