/* What must hold. Each check is named by it, and a mutation shows that it can fail (mutations.def). */
#include <inttypes.h>
#include <string.h>

#include "../../unit/api/hold/invariants.h"
#include "../../unit/scheduler/invariants.h"
#include "api/hold/session.h"
#include "checks.h"
#include "core/names.h"

/* --- leaders, as they see themselves --- */

static void check_one_leader(const struct client *client, const struct client *other)
{
    struct world *world = client_world(client);
    FAIL(world, "%s believes in t=%" PRIu64 ", and %s in t=%" PRIu64 " for another %" PRId64 " ms",
         client->name, client->token, other->name, other->token, (other->until - world->now) / US_PER_MS);
}

static void check_token_grows(const struct client *client, uint64_t last)
{
    FAIL(client_world(client), "%s leads with t=%" PRIu64 " after t=%" PRIu64, client->name, client->token,
         last);
}

/* Who was told that it leads, and has not resigned, leads on: what an old call of it gives back is not that. Who holds a stream
 * may resign what it has not heard of yet. */
static void check_told_leads_on(const struct client *client, uint64_t resigned)
{
    struct world *world = client_world(client);
    bool resigns_itself = client->way != WAY_WAITS || client->gave_up >= resigned || world->has_twins;
    if (client->token == resigned && !resigns_itself) {
        FAIL(world, "%s was told that it leads with t=%" PRIu64 ", which was resigned without it",
             client->name, client->token);
    }
}

void check_resignation(struct world *world, const struct election_event *event)
{
    for (unsigned i = 0; i < world->n_clients; i++) {
        const struct client *client = &world->clients[i];
        if (client_believes(client) && facts_of(world, event->election) == &world->facts[client->election]) {
            check_told_leads_on(client, event->token);
        }
    }
}

/* H1: work that stops within the drain timeout does not overlap with its successor. */
static void check_drain_is_covered(const struct client *client, const struct client *other)
{
    struct world *world = client_world(client);
    FAIL(world, "%s leads while %s needs another %" PRId64 " ms of its drain", client->name, other->name,
         (other->stopping_until - world->now) / US_PER_MS);
}

void check_belief(const struct client *client)
{
    struct world *world = client_world(client);
    struct facts *facts = &world->facts[client->election];
    bool excused = world->now < facts->overridden_until;
    world->counters->beliefs_checked++;
    check_told_leads_on(client, facts->resigned);
    for (unsigned i = 0; i < world->n_clients && !excused; i++) {
        const struct client *other = &world->clients[i];
        if (other != client && other->election == client->election && client_believes(other)) {
            check_one_leader(client, other);
        }
        if (other != client && other->election == client->election && world->now < other->stopping_until) {
            check_drain_is_covered(client, other);
        }
    }
    if (client->token < facts->believed && !excused) {
        check_token_grows(client, facts->believed);
    }
    facts->believed = client->token > facts->believed ? client->token : facts->believed;
}

/* `elected` and `lost` alternate, and speak of the same tenure. */
static void check_alternates(const struct client *client, const struct news *news, const char *action)
{
    FAIL(client_world(client), "%s is told %s t=%" PRIu64 " while it was %s t=%" PRIu64, client->name, action,
         news->token, client->told ? "elected" : "not elected after", client->told_token);
}

void check_told(struct client *client, const struct news *news)
{
    if (client->resumes && news->what != TOLD_RENEWED) { /* over HTTP, a stale token gets no `lost` */
        client->told = false;
    }
    client->resumes = false;
    bool is_own = client->told && news->token == client->told_token;
    switch (news->what) {
    case TOLD_STANDING:
        if (client->told) {
            check_alternates(client, news, "standing");
        }
        break;
    case TOLD_ELECTED:
        if (client->told || news->token <= client->told_token) {
            check_alternates(client, news, "elected");
        }
        client->told = true;
        client->told_token = news->token;
        break;
    case TOLD_RENEWED:
    case TOLD_DRAIN:
        if (!is_own) {
            check_alternates(client, news, "that it leads");
        }
        break;
    case TOLD_LOST:
        if (!is_own) {
            check_alternates(client, news, "lost");
        }
        client->told = false;
        break;
    case TOLD_ANSWER:
    case TOLD_END:
        break;
    }
}

/* --- turns --- */

static bool is_session(const struct talk *stream)
{
    return stream->ask == ASK_HOLD || stream->ask == ASK_HOLD_HTTP;
}

static bool stands(const struct talk *stream)
{
    bool is_left = stream->client->stream != stream; /* by its client, as the agent learns in a moment */
    return !stream->over && !is_left && stream->stands != 0 && stream->leads == 0;
}

/* Its client is heard of, so that the agent has no reason to leave it out. */
static bool was_alive(const struct talk *stream, int64_t at)
{
    return stream->ask != ASK_HOLD || at - stream->heard < faster(stream->client->term_ms);
}

/* Of those who wait on one agent the preferred ones go first, then those who came first. */
static void check_next_in_line(const struct talk *stream, const struct talk *passed)
{
    FAIL(stream->world,
         "agent %u: %s (priority %d, since %" PRId64 ") was elected before %s (%d, %" PRId64 ")",
         stream->agent->index, stream->client->name, stream->client->priority, stream->earliest / US_PER_MS,
         passed->client->name, passed->client->priority, passed->stands / US_PER_MS);
}

/* Who does not wait campaigns out of turn; and what a name has won counts for all that wait under it. */
static bool is_out_of_turn(const struct talk *stream)
{
    const struct facts *facts = &stream->world->facts[stream->client->election];
    bool led = facts->ended_at > stream->opened && strcmp(facts->ended, stream->client->name) == 0;
    bool found =
        facts->kept || facts->granted_at < stream->asks || (!is_session(stream) && led) ||
        (stream->offered && stream->world->n_agents > 1); /* the leader's agent knows its own better */
    const struct talk *at = is_session(stream) ? NULL : stream->agent->streams;
    for (; at != NULL && !found; at = at->next) {
        bool is_over = at->over && stream->asks > at->over_at;
        found = at->client == stream->client && at->ask == ASK_CAMPAIGN && !is_over &&
                (at != stream || at->wait_ms == 0);
    }
    return found;
}

void check_turn(struct talk *stream, const struct news *news)
{
    struct world *world = stream->world;
    const struct facts *facts = &world->facts[stream->client->election];
    if (world->now < facts->moved_at + SLACK_US || world->now < facts->paused_until || world->has_twins ||
        is_out_of_turn(stream)) {
        return;
    }
    world->counters->turns_checked++;
    for (const struct talk *at = stream->agent->streams; at != NULL; at = at->next) {
        if (at == stream || at->client->election != stream->client->election || !stands(at) ||
            at->made_place || !was_alive(at, stream->asks) || at->stands >= stream->asks ||
            at->earliest < facts->moved_at || /* it makes way for who was named then */
            (!is_session(at) && stream->asks - at->opened >= faster(at->wait_ms))) {
            continue;
        }
        int32_t before = stream->client->priority - at->client->priority;
        if (before > 0 || (before == 0 && at->stands < stream->earliest)) {
            check_next_in_line(stream, at);
        }
    }
}

/* --- step-downs, which are checked if no message is lost or slow --- */

#define REPLICA_PAUSE_MS 2000

/* Returns the time since the placeholder resigned, or -1 if there is no such vacancy to check. */
static int64_t vacancy_us(const struct world *world, const struct facts *facts)
{
    const struct step_down *step_down = &facts->step_down;
    bool is_checked = !world->weather.is_rough && step_down->resigned_at != 0 && step_down->agent != NULL &&
                      step_down->moved_at == facts->moved_at;
    return is_checked ? world->now - step_down->resigned_at : -1;
}

static bool must_pause(const struct agent *agent, const struct step_down *step_down, struct str name)
{
    struct str leader = str_of(step_down->leader);
    return agent->world->weather.is_private ? agent == step_down->agent || str_eq(name, leader)
                                            : str_eq(name_stem(name), name_stem(leader));
}

/* H2: the former leader's replica does not campaign for the vacancy during its pause. */
void check_replica_pauses(const struct agent *agent, const struct election_request *campaign)
{
    struct world *world = agent->world;
    const struct facts *facts = campaign->op == OP_CAMPAIGN ? facts_of(world, campaign->election) : NULL;
    int64_t us = facts != NULL ? vacancy_us(world, facts) : -1;
    world->counters->step_downs_checked += us >= 0;
    if (us >= 0 && us < faster(REPLICA_PAUSE_MS) &&
        must_pause(agent, &facts->step_down, campaign->candidate)) {
        FAIL(world, "%.*s campaigns %" PRId64 " ms after %s has stepped down", STR_ARG(campaign->candidate),
             us / US_PER_MS, facts->step_down.leader);
    }
}

/* H2: the pause does not delay the other replicas, even if they wait behind a paused candidate. */
static void check_other_replica_leads(struct world *world, unsigned election)
{
    const struct facts *facts = &world->facts[election];
    for (unsigned i = 0; i < world->n_agents && vacancy_us(world, facts) > slower(1000); i++) {
        for (const struct talk *at = world->agents[i].streams; at != NULL; at = at->next) {
            if (at->client->election == election && stands(at) && at->stands < facts->step_down.resigned_at &&
                !must_pause(at->agent, &facts->step_down, str_of(at->client->name))) {
                FAIL(world, "e%u is still vacant after a step-down, and %s waits", election,
                     at->client->name);
            }
        }
    }
}

/* --- strategies --- */

static void check_min_tenure(const struct talk *leader)
{
    FAIL(leader->world, "%s is to make place after %" PRId64 " ms", leader->client->name,
         (leader->world->now - leader->leads) / US_PER_MS);
}

static void check_fail_back_delay(const struct talk *leader)
{
    FAIL(leader->world, "%s is to make place, and nobody preferred has stood for long enough",
         leader->client->name);
}

static bool has_stood(const struct talk *stream, const struct talk *leader, int64_t for_ms)
{
    const struct world *world = stream->world;
    return stream != leader && stream->client->election == leader->client->election &&
           stream->client->priority < leader->client->priority &&
           (!stream->over || world->now - stream->over_at < 2000 * US_PER_MS) &&
           (is_session(stream) || stream->wait_ms > 0) && world->now - stream->earliest >= faster(for_ms);
}

void check_drain(const struct talk *stream, const struct news *news)
{
    struct world *world = stream->world;
    const struct election_options *options = &world->facts[stream->client->election].options;
    if (strcmp(news->code, "PREEMPTED") != 0) {
        return;
    }
    world->counters->rivals_checked++;
    if (world->now - stream->leads < faster(options->min_tenure_ms)) {
        check_min_tenure(stream);
    }
    bool found = world->now < world->troubled; /* it may have been at an agent that is gone */
    for (unsigned i = 0; i < world->n_agents && !found; i++) {
        const struct talk *at = world->agents[i].streams;
        while (at != NULL && !has_stood(at, stream, options->fail_back_delay_ms)) {
            at = at->next;
        }
        found = at != NULL;
    }
    if (!found) {
        check_fail_back_delay(stream);
    }
}

void check_successor(const struct client *leader, const struct news *news)
{
    struct world *world = client_world(leader);
    bool outranks = false;
    world->counters->successors++;
    world->counters->retirements_checked +=
        leader->retired_token == leader->token && !world->weather.is_rough;
    for (unsigned i = 0; i < world->n_clients; i++) {
        const struct client *other = &world->clients[i];
        outranks =
            outranks || (strcmp(other->name, news->successor) == 0 && other->election == leader->election &&
                         other->priority < waiter_renewal_priority(leader));
    }
    if (!outranks) {
        FAIL(world, "%s is to step down for %s, which does not outrank it", leader->name, news->successor);
    }
}

/* --- time --- */

/* Who stands, and could lead: of the preferred ones the one that has stood for longest. */
static const struct talk *best_of(const struct world *world, unsigned election, bool rivals)
{
    const struct talk *best = NULL;
    for (unsigned i = 0; i < world->n_agents; i++) {
        const struct agent *agent = &world->agents[i];
        const struct talk *at = agent->up && !agent->leaves ? agent->streams : NULL;
        for (; at != NULL; at = at->next) {
            bool fits = at->client->election == election && !at->over && !at->broken && at->leads == 0 &&
                        (is_session(at) || at->wait_ms > 0) && was_alive(at, world->now) &&
                        world->now >= at->client->hung_until &&
                        !(rivals && (at->made_place || at->stands == 0));
            bool better =
                fits && (best == NULL || at->client->priority < best->client->priority ||
                         (at->client->priority == best->client->priority && at->earliest < best->earliest));
            best = better ? at : best;
        }
    }
    return best;
}

static const struct talk *leader_of(const struct world *world, unsigned election)
{
    for (unsigned i = 0; i < world->n_agents; i++) {
        const struct talk *at = world->agents[i].up ? world->agents[i].streams : NULL;
        for (; at != NULL; at = at->next) {
            if (at->client->election == election && !at->over && !at->broken && at->leads != 0 &&
                is_session(at) && client_believes(at->client)) {
                return at;
            }
        }
    }
    return NULL;
}

static int64_t later(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Candidates live, and nobody leads. */
static void check_nobody_waits_for_ever(struct world *world, unsigned election)
{
    struct facts *facts = &world->facts[election];
    for (unsigned i = 0; i < world->n_clients; i++) {
        const struct client *client = &world->clients[i];
        if (client->election == election && client_believes(client)) {
            facts->served = world->now;
        }
    }
    const struct talk *waits = best_of(world, election, false);
    if (waits == NULL) {
        facts->served = world->now;
        return;
    }
    /* Who hangs is silent for a term, and then its tenure ends. */
    int64_t allowed_us = slower(2 * world->term_most_ms + facts->options.lock_delay_ms + 1500);
    int64_t since = later(facts->served, world->troubled);
    if (world->now - since > allowed_us) {
        FAIL(world, "nobody leads e%u for %" PRId64 " ms, and %s waits at agent %u", election,
             (world->now - since) / US_PER_MS, waits->client->name, waits->agent->index);
    }
}

/* Of those at one agent the first speaks to the leader's, even if it is one that has made place itself. */
static bool is_heard(const struct talk *rival)
{
    const struct talk *at = rival->agent->streams;
    while (at != NULL &&
           (at == rival || at->over || at->leads != 0 || at->client->election != rival->client->election ||
            at->client->priority > rival->client->priority)) {
        at = at->next;
    }
    return at == NULL;
}

/* A preferred candidate leads as soon as the options allow it, and the leader has had its term to stop. */
static void check_preferred_leads(struct world *world, unsigned election)
{
    const struct facts *facts = &world->facts[election];
    const struct talk *leader = leader_of(world, election);
    const struct talk *rival = best_of(world, election, true);
    if (leader == NULL || rival == NULL || rival->client->priority >= leader->client->priority ||
        strcmp(rival->client->name, leader->client->name) == 0 || !is_heard(rival) ||
        rival->earliest < facts->moved_at) { /* who was named makes no place for those who stood then */
        return;
    }
    int64_t due = later(rival->stands + slower(facts->options.fail_back_delay_ms),
                        leader->leads + slower(facts->options.min_tenure_ms));
    int64_t since = later(due, world->troubled);
    if (world->now - since > slower(2 * world->term_most_ms + 1500)) {
        FAIL(world, "%s (priority %d) leads e%u, and %s (%d) waits since %" PRId64 " ms",
             leader->client->name, leader->client->priority, election, rival->client->name,
             rival->client->priority, rival->stands / US_PER_MS);
    }
}

/* Every question is answered in its time. */
static void check_answers_come(struct world *world)
{
    for (unsigned i = 0; i < world->n_agents; i++) {
        const struct talk *at = world->agents[i].up ? world->agents[i].streams : NULL;
        for (; at != NULL; at = at->next) {
            int64_t due = later(at->opened, world->troubled) + slower(at->wait_ms + 2500);
            if (!is_session(at) && !at->over && !at->broken && world->now > due) {
                FAIL(world, "agent %u does not answer %s, who asked at %" PRId64 " ms", i, at->client->name,
                     at->opened / US_PER_MS);
            }
        }
    }
}

void check_invariants(struct world *world)
{
    for (unsigned i = 0; i < world->n_agents; i++) {
        const struct agent *agent = &world->agents[i];
        const char *violation = agent->up ? scheduler_check(agent->api->scheduler) : NULL;
        for (unsigned worker = 0; agent->up && worker < agent->n_workers; worker++) {
            const struct list *all = &api_worker(agent->api, worker)->holds;
            for (struct list *at = all->next; at != all && violation == NULL; at = at->next) {
                violation = hold_session_check(CONTAINER_OF(at, struct hold_session, worker_link));
            }
        }
        if (violation != NULL) {
            FAIL(world, "agent %u: %s", i, violation);
        }
    }
}

void check_time(struct world *world)
{
    for (unsigned i = 0; i < world->n_elections && !world->ends; i++) {
        check_nobody_waits_for_ever(world, i);
        check_preferred_leads(world, i);
        check_other_replica_leads(world, i);
    }
    check_answers_come(world);
}
