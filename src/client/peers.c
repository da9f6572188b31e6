/*
 * Handover and preemption messages (core/peer_message.h) for a node that uses a store directly. Agents send
 * the same messages for their clients, so both kinds of candidates can preempt each other and take part in an
 * operator's handover.
 */
#include "client/internal.h"

#define YIELD_REQUEST_INTERVAL_MS 1000

static void publish(struct election *e, struct peer_message message)
{
    struct buf text = BUF_EMPTY;
    message.kind = str_of(e->settings.kind);
    message.election = str_of(e->settings.project);
    peer_message_format(&message, &text);
    store_publish(e->store, 0, message.kind, message.election, buf_str(&text));
    buf_fini(&text);
}

/*
 * Tells `successor` that this node has handed the lease over to it, so that the successor claims the lease.
 */
static void offer_lease(struct election *e, struct str successor)
{
    publish(e, (struct peer_message){.type = PEER_TAKE_OVER,
                                     .token = e->handed_over_token,
                                     .candidate = successor,
                                     .by_handover = true});
}

void peers_receive(void *election, struct str text)
{
    struct election *e = election;
    struct peer_message message;
    if (e->store == NULL || !peer_message_parse(text, &message) ||
        !str_eq(message.kind, str_of(e->settings.kind)) ||
        !str_eq(message.election, str_of(e->settings.project))) {
        return;
    }
    if (message.type == PEER_LEADER_PRIORITY) {
        e->next_yield_request_at = loop_now(e->loop);
        return;
    }
    if (message.type == PEER_STEP_DOWN && !message.by_handover && message.token == e->handed_over_token &&
        str_eq(message.candidate, str_of(e->handover_to))) {
        /*
         * This node has handed the lease over to the sender, but the sender is still asking for it. The
         * sender must have missed the PEER_TAKE_OVER message, so send that message again.
         */
        offer_lease(e, message.candidate);
    }
    (void)pthread_mutex_lock(&e->lock);
    failover_on_message(&e->failover, &message, loop_now(e->loop));
    (void)pthread_mutex_unlock(&e->lock);
    engine_schedule(e);
}

/*
 * Returns true if this node is receiving heartbeats from the node `name`. Heartbeats go both ways, so `name`
 * then also receives this node's heartbeats, which include this node's priority. Such a leader needs no
 * PEER_STEP_DOWN message to be preempted.
 */
static bool sends_heartbeats(const struct failover *f, const char *name)
{
    for (size_t i = 0; i < f->n_nodes; i++) {
        if (strcmp(f->nodes[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/*
 * Publishes a PEER_STEP_DOWN message, at most once per second for each lease. A follower sends this message
 * in two cases:
 *   - The leader sends no heartbeats. The message tells the leader this node's priority, and the leader
 *     steps down if that priority is better than its own.
 *   - The lease has this node's name, so this node may have missed a handover. The previous leader
 *     responds by repeating its PEER_TAKE_OVER message, which lets this node claim the lease.
 */
static void request_step_down(struct election *e, const struct failover_response *response)
{
    const struct failover *f = &e->failover;
    struct mono now = loop_now(e->loop);
    (void)pthread_mutex_lock(&e->lock);
    bool needed = failover_state(f) == ELECTION_FOLLOWING && failover_is_candidate(f, now) &&
                  (f->is_held_by_same_name ||
                   (f->settings.strategy == ELECTION_PRIORITY && !sends_heartbeats(f, response->leader)));
    struct peer_message message = {.type = PEER_STEP_DOWN,
                                   .token = response->token,
                                   .candidate = str_of(e->settings.node_id),
                                   .priority = failover_priority(f, now),
                                   .waited_ms = failover_waited_ms(f, now)};
    (void)pthread_mutex_unlock(&e->lock);
    if (needed &&
        (response->token != e->yield_request_token || !mono_before(now, e->next_yield_request_at))) {
        e->yield_request_token = response->token;
        e->next_yield_request_at = mono_add_ms(now, YIELD_REQUEST_INTERVAL_MS);
        publish(e, message);
    }
}

void peers_report(struct election *e, enum failover_op op, const struct failover_response *response)
{
    if (e->settings.uses_agent) {
        return;
    }
    if (op == FAILOVER_HAND_OVER && response->outcome == FAILOVER_OK) {
        e->handed_over_token = response->token;
        offer_lease(e, str_of(e->handover_to));
    } else if ((op == FAILOVER_CAMPAIGN || op == FAILOVER_READ) && response->token != 0) {
        request_step_down(e, response);
    }
}

void peers_withdraw(struct election *e)
{
    if (e->yield_request_token != 0) {
        publish(e, (struct peer_message){.type = PEER_WITHDRAWN,
                                         .token = e->yield_request_token,
                                         .candidate = str_of(e->settings.node_id)});
        e->yield_request_token = 0;
    }
}
