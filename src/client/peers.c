/*
 * Handover and priority messages (core/peer_message.h) for a node that uses a store directly. Agents send the same messages for
 * their clients, so both kinds of candidates can preempt each other and take part in an operator's handover.
 */
#include "client/internal.h"

#define ANNOUNCE_MS 1000

static void publish(struct election *e, struct plea plea)
{
    struct buf text = BUF_EMPTY;
    plea.kind = str_of(e->settings.kind);
    plea.election = str_of(e->settings.project);
    plea_write(&plea, &text);
    store_publish(e->store, 0, plea.kind, plea.election, buf_str(&text));
    buf_fini(&text);
}

static void offer(struct election *e, struct str heir)
{
    publish(e, (struct plea){.what = PLEA_TAKE, .token = e->given, .candidate = heir, .named = true});
}

void peers_receive(void *election, struct str text)
{
    struct election *e = election;
    struct plea plea;
    if (e->store == NULL || !plea_read(text, &plea) || !str_eq(plea.kind, str_of(e->settings.kind)) ||
        !str_eq(plea.election, str_of(e->settings.project))) {
        return;
    }
    if (plea.what == PLEA_WHO) {
        e->announce_at = loop_now(e->loop);
        return;
    }
    if (plea.what == PLEA_MOVE && !plea.named && plea.token == e->given &&
        str_eq(plea.candidate, str_of(e->heir))) {
        offer(e, plea.candidate); /* the heir missed the first offer */
    }
    (void)pthread_mutex_lock(&e->lock);
    failover_hear(&e->failover, &plea, loop_now(e->loop));
    (void)pthread_mutex_unlock(&e->lock);
    engine_touch(e);
}

/* A leader that sends heartbeats learns of this node from them. */
static bool sends_heartbeats(const struct failover *f, const char *name)
{
    for (size_t i = 0; i < f->n_nodes; i++) {
        if (strcmp(f->nodes[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Asks the leader to yield to a better priority or, for a lease with this node's name, asks whether it is on offer. */
static void announce(struct election *e, const struct failover_answer *answer)
{
    const struct failover *f = &e->failover;
    struct mono now = loop_now(e->loop);
    (void)pthread_mutex_lock(&e->lock);
    bool needed =
        failover_state(f) == ELECTION_FOLLOWING && failover_stands(f, now) &&
        (f->namesake || (f->settings.strategy == ELECTION_PRIORITY && !sends_heartbeats(f, answer->leader)));
    struct plea plea = {.what = PLEA_MOVE,
                        .token = answer->token,
                        .candidate = str_of(e->settings.node_id),
                        .priority = failover_priority(f, now),
                        .alive_ms = failover_waited_ms(f, now)};
    (void)pthread_mutex_unlock(&e->lock);
    if (needed && (answer->token != e->announced || !mono_before(now, e->announce_at))) {
        e->announced = answer->token;
        e->announce_at = mono_add_ms(now, ANNOUNCE_MS);
        publish(e, plea);
    }
}

void peers_report(struct election *e, enum failover_ask ask, const struct failover_answer *answer)
{
    if (e->settings.by_agent) {
        return;
    }
    if (ask == FAILOVER_HAND_OVER && answer->outcome == FAILOVER_OK) {
        e->given = answer->token;
        offer(e, str_of(e->heir));
    } else if ((ask == FAILOVER_CAMPAIGN || ask == FAILOVER_READ) && answer->token != 0) {
        announce(e, answer);
    }
}

void peers_leave(struct election *e)
{
    if (e->announced != 0) {
        publish(e, (struct plea){
                       .what = PLEA_GONE, .token = e->announced, .candidate = str_of(e->settings.node_id)});
        e->announced = 0;
    }
}
