#include "scheduler/withdrawal.h"

#include "base/mem.h"
#include "scheduler/peers.h"

#define WITHDRAWN UINT64_MAX /* Stored in place of a fencing token. */

/* A store request that belongs to no call, and frees itself. */
struct orphan_resignation {
    struct election_request request;
    struct arena arena;
};

static void on_resigned(struct election_request *request)
{
    struct orphan_resignation *resignation = request->user;
    arena_fini(&resignation->arena);
    mem_free(resignation);
}

/* If the request fails, the lease expires. */
static void resign(const struct scheduler_worker *worker, const struct peer_message *campaign, uint64_t token)
{
    struct orphan_resignation *resignation = mem_zalloc(sizeof *resignation);
    struct arena *arena = &resignation->arena;
    struct mono now = loop_now(worker->loop);
    arena_init(arena, NULL, 0);
    resignation->request = (struct election_request){
        .op = OP_RESIGN,
        .kind = arena_str(arena, campaign->kind),
        .election = arena_str(arena, campaign->election),
        .candidate = arena_str(arena, campaign->candidate),
        .token = token,
        .start = now,
        .deadline = mono_add_ms(now, worker->scheduler->options.operation_timeout_ms),
        .arena = arena,
        .done = on_resigned,
        .user = resignation,
    };
    store_submit(worker->store, worker->index, &resignation->request);
}

static struct peer_message campaign_of(const struct election_request *request, uint64_t id)
{
    const struct waiter_candidacy candidacy = waiter_candidacy_of(request);
    return peers_message_of(&candidacy, PEER_CAMPAIGN_WITHDRAWN, id);
}

/*
 * Returns the campaign's last outcome: a fencing token, WITHDRAWN, or 0 if none is known. A nonzero `outcome`
 * replaces it, unless the campaign is withdrawn.
 */
static uint64_t exchange_outcome(struct scheduler *scheduler, const struct peer_message *campaign,
                                 uint64_t outcome)
{
    uint64_t election = election_hash(campaign->kind, campaign->election, scheduler->campaign_seed);
    uint64_t hash = str_hash(campaign->candidate, election);
    struct campaign_outcome *entry = &scheduler->campaigns[(hash ^ campaign->token) % RECENT_CAMPAIGNS_MAX];
    uv_mutex_lock(&scheduler->lock);
    uint64_t previous = entry->hash == hash && entry->id == campaign->token ? entry->outcome : 0;
    if (outcome != 0 && previous != WITHDRAWN) {
        *entry = (struct campaign_outcome){.hash = hash, .id = campaign->token, .outcome = outcome};
    }
    uv_mutex_unlock(&scheduler->lock);
    return previous;
}

void withdrawal_receive(struct scheduler_worker *worker, const struct peer_message *message)
{
    struct scheduler *scheduler = worker->scheduler;
    uint64_t won = exchange_outcome(scheduler, message, WITHDRAWN);
    uv_mutex_lock(&scheduler->lock);
    struct waiter *at = queue_first(&scheduler->queues, message->kind, message->election);
    for (; (at = queue_find(at, message->candidate)) != NULL; at = queue_next(at)) {
        if (at->campaign_id == message->token) {
            queue_notify(at, WAITER_WITHDRAWN);
        }
    }
    uv_mutex_unlock(&scheduler->lock);
    if (won != 0 && won != WITHDRAWN) {
        resign(worker, message, won);
    }
}

void withdrawal_begin(struct scheduler_worker *worker, const struct election_request *request, uint64_t id)
{
    const struct peer_message message = campaign_of(request, id);
    withdrawal_receive(worker, &message);
    peers_send(worker, &message);
}

bool withdrawal_is_known(struct scheduler_worker *worker, const struct election_request *request, uint64_t id)
{
    const struct peer_message campaign = campaign_of(request, id);
    store_subscribe(worker->store, STORE_MESSAGES); /* The withdrawal may arrive at another agent. */
    return exchange_outcome(worker->scheduler, &campaign, 0) == WITHDRAWN;
}

bool withdrawal_note_grant(struct scheduler_worker *worker, const struct election_request *request,
                           uint64_t id)
{
    const struct peer_message campaign = campaign_of(request, id);
    if (exchange_outcome(worker->scheduler, &campaign, request->lease.token) != WITHDRAWN) {
        return true;
    }
    resign(worker, &campaign, request->lease.token);
    return false;
}
