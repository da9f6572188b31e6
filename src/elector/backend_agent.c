/*
 * At an election agent: what the candidacy decides is asked here. Two connections at most: one that asks (and waits with a
 * campaign), and a stream that tells who leads. They go to the same agent; when it fails either, both go to the next.
 */
#include "agent_client/agent_client.h"
#include "base/log.h"
#include "base/mem.h"
#include "core/names.h"
#include "elector/backend.h"
#include "elector/candidacy.h"
#include "net/tls/tls.h"

#define CALL_US   INT64_C(3000000) /* an agent answers or refuses in this time */
#define RESIGN_US INT64_C(1000000)

struct contender {
    struct contender_options to;
    struct agent_client *remote;
    struct candidacy candidacy;
    struct election_request question;
    struct agent_call call;
    struct agent_watch watch;
    struct loop_timer timer;
    bool started;
    bool closed;
};

static void go_on(struct contender *e);

static struct mono now_of(const struct contender *e)
{
    return loop_refresh(e->to.loop);
}

/* --- who leads --- */

static void on_state(struct agent_watch *watch, struct str leader, uint64_t token, struct str metadata)
{
    struct contender *e = watch->user;
    candidacy_see(&e->candidacy, leader, token, now_of(e));
    go_on(e);
}

static void on_event(struct agent_watch *watch, const struct election_event *event)
{
    struct contender *e = watch->user;
    if (event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER) {
        candidacy_see_elected(&e->candidacy, event->leader, event->token, now_of(e));
    } else {
        candidacy_see_ended(&e->candidacy, event->token, now_of(e));
    }
    go_on(e);
}

/* Perhaps while a question is being answered: what follows from it comes after that. */
static void on_deaf(struct agent_watch *watch)
{
    struct contender *e = watch->user;
    struct mono now = now_of(e);
    candidacy_is_deaf(&e->candidacy, now);
    loop_timer_start(e->to.loop, &e->timer, now);
}

/* --- questions --- */

static enum candidacy_outcome outcome_of(const struct agent_call *call)
{
    const struct election_request *request = call->request;
    switch (request->err) {
    case EA_OK:
        return request->op == OP_CAMPAIGN && !request->elected ? CANDIDACY_LOST : CANDIDACY_DONE;
    case EA_HELD:
    case EA_NOT_FOUND:
        return CANDIDACY_LOST;
    default:
        return call->unsure ? CANDIDACY_UNKNOWN : CANDIDACY_FAILED;
    }
}

static void answered(struct agent_call *call)
{
    struct contender *e = call->user;
    const struct election_lease *tenure = &call->request->lease;
    struct candidacy_answer answer = {.outcome = outcome_of(call),
                                      .leader = tenure->leader,
                                      .token = tenure->token,
                                      .left_us = mono_sub(tenure->expires, call->sent)};
    candidacy_answer(&e->candidacy, &answer, now_of(e));
    go_on(e);
}

/* An agent that hangs leaves time to extend, or to resign before the process ends, at another one. */
static int64_t patience(const struct candidacy *c, enum candidacy_want want)
{
    switch (want) {
    case CANDIDACY_CAMPAIGN:
        return CALL_US + candidacy_patience_us(c);
    case CANDIDACY_EXTEND:
        return c->term_us / 3 < CALL_US ? c->term_us / 3 : CALL_US;
    case CANDIDACY_RESIGN:
    case CANDIDACY_NOTHING:
        break;
    }
    return RESIGN_US;
}

static void ask(struct contender *e, enum candidacy_want want)
{
    static const enum election_op ops[] = {
        [CANDIDACY_CAMPAIGN] = OP_CAMPAIGN, [CANDIDACY_EXTEND] = OP_RENEW, [CANDIDACY_RESIGN] = OP_RESIGN};
    const struct candidacy *c = &e->candidacy;
    e->question = (struct election_request){.op = ops[want],
                                            .kind = e->watch.kind,
                                            .election = e->watch.election,
                                            .candidate = str_of(c->me),
                                            .token = c->token,
                                            .term_ms = (int32_t)(c->term_us / 1000),
                                            .priority = PRIORITY_DEFAULT,
                                            .deadline = mono_add_us(now_of(e), patience(c, want))};
    e->call = (struct agent_call){.request = &e->question,
                                  .fields.wait_ms = candidacy_patience_us(c) / 1000,
                                  .done = answered,
                                  .user = e};
    agent_client_send(e->remote, &e->call);
}

/* After every piece of news: calls off what is under way in vain, asks what is to be asked, shows what has changed. */
static void go_on(struct contender *e)
{
    if (e->closed || !e->started) {
        return;
    }
    struct candidacy *c = &e->candidacy;
    if (candidacy_regrets(c)) {
        agent_call_cancel(&e->call);
        candidacy_answer(
            c, &(struct candidacy_answer){.outcome = e->call.unsure ? CANDIDACY_UNKNOWN : CANDIDACY_FAILED},
            now_of(e));
    }
    enum candidacy_want want = candidacy_next(c, now_of(e));
    if (want != CANDIDACY_NOTHING) {
        ask(e, want);
    }
    e->to.changed(e->to.user);
    if (candidacy_is_over(c)) {
        e->to.over(e->to.user);
        return;
    }
    loop_timer_start(e->to.loop, &e->timer, candidacy_wake(c, loop_now(e->to.loop)));
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    go_on(CONTAINER_OF(timer, struct contender, timer));
}

/* --- life --- */

static struct contender_view look(struct contender *e)
{
    struct candidacy *c = &e->candidacy;
    candidacy_tick(c, loop_now(e->to.loop));
    return (struct contender_view){
        .leader = c->leader,
        .known = c->known,
        .unsure = c->unsure,
        .leads = c->leads,
        .ineligible = c->sick,
        .ready = c->known,
        .changes = c->changes,
        .won = c->won,
        .lost = c->lost,
    };
}

static void see_health(struct contender *e, bool healthy)
{
    candidacy_see_health(&e->candidacy, healthy, now_of(e));
    go_on(e);
}

static void free_agent(struct contender *e)
{
    agent_client_close(e->remote);
    mem_free(e);
}

static const char *optional(const char *value)
{
    return value[0] != '\0' ? value : NULL;
}

static enum err open_remote(struct contender *e, const struct options *o, struct error *error)
{
    const struct tls_options tls = {
        .ca_file = optional(o->tls_ca),
        .cert_file = optional(o->tls_cert),
        .key_file = optional(o->tls_key),
    };
    const struct http_client_options http = {
        .loop = e->to.loop,
        .servers = str_of(o->agent),
        .name = "elector",
        .tls = &tls,
        .server_name = str_of(o->tls_server_name),
        .token = str_of(o->bearer),
        .token_file = optional(o->bearer_file),
    };
    return agent_client_open(&e->remote, &(struct agent_client_options){.http = http}, error);
}

static enum err open_agent(struct contender **out, const struct contender_options *to, struct error *error)
{
    const struct options *o = to->options;
    struct contender *e = mem_zalloc(sizeof *e);
    e->to = *to;
    e->timer.fire = on_timer;
    e->watch = (struct agent_watch){
        .kind = str_of(o->election_namespace[0] != '\0' ? o->election_namespace : "default"),
        .election = str_of(o->election),
        .state = on_state,
        .event = on_event,
        .deaf = on_deaf,
        .user = e,
    };
    enum err err = open_remote(e, o, error);
    if (err != EA_OK) {
        mem_free(e);
        return error_wrap(error, "--agent");
    }
    candidacy_init(&e->candidacy, o->pod_name, o->lease_duration, rng_next(loop_rng(to->loop)));
    *out = e;
    return EA_OK;
}

static void start(struct contender *e)
{
    const struct options *o = e->to.options;
    log_info("elector", "campaigning", LOG_TEXT("election", o->election), LOG_TEXT("pod", o->pod_name),
             LOG_TEXT("candidate", e->candidacy.me), LOG_TEXT("agent", o->agent));
    e->started = true;
    agent_watch_start(e->remote, &e->watch);
    loop_timer_start(e->to.loop, &e->timer, loop_now(e->to.loop)); /* the first question */
}

static void stop(struct contender *e)
{
    candidacy_stop(&e->candidacy, now_of(e));
    go_on(e);
}

static void close_agent(struct contender *e)
{
    e->closed = true;
    loop_timer_stop(e->to.loop, &e->timer);
    agent_call_cancel(&e->call);
    agent_watch_stop(&e->watch);
}

const struct contender_ops contender_by_agent = {
    .open = open_agent,
    .start = start,
    .look = look,
    .see_health = see_health,
    .go_on = go_on,
    .stop = stop,
    .close = close_agent,
    .free = free_agent,
};
