/* Hold: who is told to lead, and when to stop; and a weather of clients that break, hang and come back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "../../base/sm_table.h"
#include "api/call/worker.h"
#include "api/hold/session.h"
#include "base/mem.h"
#include "base/random.h"
#include "holders.h"
#include "http/conn.h"
#include "invariants.h"
#include "model_store.h"

/* --- a store that answers by hand --- */

static void decide(struct fixture *fx, enum election_op op, enum err err, const char *leader, uint64_t token)
{
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, op);
    request->elected = op == OP_CAMPAIGN && str_eq(request->candidate, str_of(leader));
    request->renewed = false;
    request->lease = (struct election_lease){
        .leader = str_of(leader), .token = token, .expires = mono_add_ms(loop_now(fx->loop), TERM)};
    fixture_decide(request, err);
    fixture_advance_ms(fx, 0);
}

/* "a" asks for an election that nobody leads, and gets it. */
static void lead(struct fixture *fx, uint64_t token)
{
    decide(fx, OP_GET, EA_NOT_FOUND, "", 0);
    decide(fx, OP_CAMPAIGN, EA_OK, "a", token);
}

static struct fake_exchange *lead_grpc(struct fixture *fx, uint64_t token)
{
    PB(HoldRequest) first = opening("a");
    struct fake_exchange *fake = hold_grpc(fx, &first);
    lead(fx, token);
    return fake;
}

static struct fake_exchange *lead_rest(struct fixture *fx, uint64_t token)
{
    struct fake_exchange *fake = hold_rest(fx, "a");
    lead(fx, token);
    return fake;
}

static void a_namesake_is_waited_for(void **state)
{
    struct fixture *fx = *state;
    PB(HoldRequest) first = opening("a");
    struct fake_exchange *a = hold_grpc(fx, &first);
    decide(fx, OP_GET, EA_OK, "a", 1); /* what the name had before is not this client's */
    assert_string_equal(told(a), "standing a 1");
    api_event(fx->api, &(struct election_event){
                           .action = ACTION_EXPIRED, .kind = STR("default"), .election = STR("e")});
    fixture_advance_ms(fx, 0);
    struct election_request *request = fixture_take(fx);
    request->elected = true;
    request->renewed = true; /* another session was first */
    request->lease = (struct election_lease){.leader = STR("a"), .token = 2};
    fixture_decide(request, EA_OK);
    fixture_advance_ms(fx, 0);
    assert_string_equal(told(a), "standing a 1; standing a 2");
    exchange_leave(a);
    assert_int_equal(fx->store.n, 0); /* and nothing is given back */
}

static bool looks_at_the_time(const struct fixture *fx)
{
    const struct hold_session *session =
        CONTAINER_OF(fx->worker->holds.next, struct hold_session, worker_link);
    assert_true(sm_table_is_sound(session->state.table, SESSION_STATES, SESSION_SILENT));
    assert_null(hold_session_check(session));
    return wheel_started(&session->timer.entry);
}

static bool has_received(struct fake_exchange *fake, const char *text)
{
    return fake->body.n > 0 && memmem(fake->body.p, fake->body.n, text, strlen(text)) != NULL;
}

static void an_http_client_is_told_on_time_while_the_store_is_silent(void **state)
{
    static const enum err results[] = {EA_OK, EA_UNAVAILABLE, EA_HELD};
    struct fixture *fx = *state;
    for (size_t i = 0; i < 2 * ARRAY_LENGTH(results); i++) {
        bool leaves = i % 2 == 1;
        struct fake_exchange *a = lead_rest(fx, 1);
        fixture_advance_ms(fx, TERM / 3);
        fixture_advance_ms(fx, 2 * TERM / 3 - 100);
        assert_false(has_received(a, "event: lost"));
        fixture_advance_ms(fx, 100);
        assert_true(has_received(a, "RENEWAL_FAILED"));
        assert_false(looks_at_the_time(fx));
        if (leaves) {
            exchange_leave(a);
        }
        decide(fx, OP_RENEW, results[i / 2], "a", 1);
        assert_false(has_received(a, "event: renewed"));
        if (!leaves) {
            decide(fx, OP_GET, EA_OK, "b", 2);
            assert_true(has_received(a, "event: standing"));
            exchange_leave(a);
        }
        assert_true(list_is_empty(&fx->worker->holds) && fx->store.n == 0);
    }
}

static void only_a_leader_that_was_handed_over_defers_to_its_successor(void **state)
{
    static const struct {
        enum election_action event; /* Arrives before the renewal fails. ACTION_COUNT means none. */
        int64_t failure_delay_ms;
        enum err err;
        bool defers;
    } rows[] = {
        {ACTION_HANDED_OVER, 0, EA_HELD, true}, {ACTION_COUNT, 0, EA_HELD, true},
        {ACTION_RESIGNED, 0, EA_HELD, false},   {ACTION_ELECTED, 0, EA_HELD, false},
        {ACTION_COUNT, TERM, EA_HELD, false},   {ACTION_COUNT, 0, EA_NOT_FOUND, false},
    };
    struct fixture *fx = *state;
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct fake_exchange *a = lead_grpc(fx, 1);
        const struct waiter *waiter =
            &CONTAINER_OF(fx->worker->holds.next, struct hold_session, worker_link)->waiter;
        if (rows[i].event != ACTION_COUNT) {
            api_event(fx->api, &(struct election_event){.action = rows[i].event,
                                                        .kind = STR("default"),
                                                        .election = STR("e"),
                                                        .token = rows[i].event == ACTION_RESIGNED ? 1 : 2});
        }
        fixture_advance_ms(fx, TERM / 2);
        fixture_advance_ms(fx, rows[i].failure_delay_ms);
        decide(fx, OP_RENEW, rows[i].err, "b", 2);
        /* The own lease can still be reported, and then the successor's two. */
        for (uint64_t token = 1; token <= 5; token++) {
            heartbeat(a, token, false);
            decide(fx, OP_GET, EA_OK, token == 1 ? "a" : token == 4 ? "c" : "b", token);
            assert_int_equal(waiter->deference.successor_token == token,
                             rows[i].defers && (token == 2 || token == 3));
            fixture_advance_ms(fx, TERM - 1);
            while (fx->store.n == 0) {
                heartbeat(a, token, false);
                fixture_advance_ms(fx, 1000);
            }
        }
        exchange_leave(a);
        decide(fx, OP_GET, EA_OK, "b", 5);
    }
}

static void what_is_overdue_waits_for_the_store_in_peace(void **state)
{
    struct fixture *fx = *state;
    PB(HoldRequest) first = opening("a");
    struct fake_exchange *leads = hold_grpc(fx, &first);
    decide(fx, OP_GET, EA_NOT_FOUND, "", 0);
    decide(fx, OP_CAMPAIGN, EA_OK, "a", 2);
    fixture_advance_ms(fx, TERM / 3);
    heartbeat(leads, 1, false);
    assert_true(looks_at_the_time(fx));
    fixture_advance_ms(fx, 100);
    fixture_advance_ms(fx, 2 * TERM / 3); /* its validity is over, and its renewal not answered */
    fixture_advance_ms(fx, 1);
    assert_false(looks_at_the_time(fx));
    decide(fx, OP_RENEW, EA_UNAVAILABLE, "", 0);
    fixture_advance_ms(fx, 1);
    assert_string_equal(told(leads),
                        "elected a 2; renewed a 2; lost a 2: the lease could not be renewed in time");
    fixture_advance_ms(fx, TERM); /* and it is silent while it stands */
    fixture_advance_ms(fx, 1);
    assert_false(looks_at_the_time(fx));
    decide(fx, OP_GET, EA_UNAVAILABLE, "", 0);
    heartbeat(leads, 2, false);
    decide(fx, OP_GET, EA_NOT_FOUND, "", 0);
    decide(fx, OP_CAMPAIGN, EA_OK, "a", 3);
    leave(leads);
    decide(fx, OP_RESIGN, EA_OK, "", 0);
}

static struct fake_exchange *stand_with(struct fixture *fx, const char *candidate, int32_t priority)
{
    PB(HoldRequest) first = opening(candidate);
    first.priority_given_case = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__PRIORITY_GIVEN_PRIORITY;
    first.priority = priority;
    struct fake_exchange *fake = hold_grpc(fx, &first);
    fixture_advance_ms(fx, 0);
    return fake;
}

static void what_is_left_to_a_better_one_is_left_to_nobody_else(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = stand_with(fx, "a", 5);
    lead(fx, 2);
    struct fake_exchange *c = stand_with(fx, "c", 3);
    struct election_request *slow = fixture_take(fx);
    decide(fx, OP_GET, EA_OK, "a", 2); /* the leader reads the options */
    fx->store.pending[fx->store.n++] = slow;
    assert_string_equal(told(a), "elected a 2; drain a 2: a preferred candidate is waiting");
    heartbeat(a, 1, true);
    fixture_advance_ms(fx, 0); /* it is c's, which the store has not answered yet */
    struct fake_exchange *b = stand_with(fx, "b", 0);
    decide(fx, OP_GET, EA_OK, "a", 2);
    decide(fx, OP_GET, EA_OK, "a", 2);
    struct election_request *takes = fixture_take(fx);
    assert_int_equal(takes->op, OP_HANDOVER);
    assert_true(str_eq(takes->candidate, STR("b")));
    assert_int_equal(fx->store.n, 0);
    takes->lease = (struct election_lease){.leader = STR("b"), .token = 3};
    fixture_decide(takes, EA_OK);
    fixture_advance_ms(fx, 0);
    assert_string_equal(told(b), "standing a 2; elected b 3");
    api_event(fx->api, &(struct election_event){.action = ACTION_HANDED_OVER,
                                                .kind = STR("default"),
                                                .election = STR("e"),
                                                .leader = STR("b"),
                                                .previous = STR("a"),
                                                .token = 3});
    exchange_leave(c);
    exchange_leave(b);
    fixture_advance_ms(fx, 0);
    exchange_leave(a);
    while (fx->store.n > 0) {
        fixture_decide(fixture_take(fx), EA_UNAVAILABLE);
        fixture_advance_ms(fx, 0);
    }
}

static void a_leader_that_says_that_it_leaves_has_resigned(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = lead_grpc(fx, 2);
    fixture_advance_ms(fx, 500);
    heartbeat(a, 7, false);
    const PB(HoldResponse) *answer = grpc_message_at(a, 1, EA_PB(hold_response));
    assert_int_equal(answer->heartbeat, 7);
    assert_int_equal(answer->expires_in, 2500 - 27);
    leave(a);
    decide(fx, OP_RESIGN, EA_OK, "", 0);
    assert_string_equal(told(a), "elected a 2; renewed a 2; lost a 2: resigned");
    assert_grpc(a, GRPC_OK, "");
}

/* A proxy that has lost the client may end it, while the client still believes in its validity. */
static void a_stream_that_only_ends_is_no_resignation(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = lead_grpc(fx, 2);
    grpc_close(a);
    fixture_advance_ms(fx, 0);
    assert_int_equal(fx->store.n, 0);
    assert_true(a->finished);
}

static void a_tenure_that_others_end_is_lost_at_once(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = lead_grpc(fx, 2);
    api_event(fx->api,
              &(struct election_event){
                  .action = ACTION_HANDED_OVER, .kind = STR("default"), .election = STR("e"), .token = 3});
    fixture_advance_ms(fx, 0);
    decide(fx, OP_RENEW, EA_HELD, "b", 3);
    assert_string_equal(told(a), "elected a 2; lost a 2: another candidate leads");
    assert_int_equal(fx->store.pending[0]->past, 2); /* it stands again, and never leads that one */
    decide(fx, OP_GET, EA_OK, "b", 3);
    exchange_leave(a);
}

static void a_tenure_moves_here_with_its_token(void **state)
{
    struct fixture *fx = *state;
    PB(HoldRequest) first = opening("a");
    first.token = 9;
    struct fake_exchange *a = hold_grpc(fx, &first);
    assert_int_equal(fx->store.pending[0]->token, 9);
    decide(fx, OP_RENEW, EA_OK, "a", 9);
    assert_string_equal(told(a), "renewed a 9");
    exchange_leave(a); /* broken: it may go on elsewhere */
    assert_int_equal(fx->store.n, 0);
    struct fake_exchange *late = hold_grpc(fx, &first);
    decide(fx, OP_RENEW, EA_NOT_FOUND, "", 0);
    assert_string_equal(told(late), "lost a 9: the lease has ended");
    decide(fx, OP_GET, EA_OK, "b", 10);
    exchange_leave(late);
    /* With fast_release the old agent may be resigning it at this moment. */
    first.fast_release = true;
    struct fake_exchange *fast = hold_grpc(fx, &first);
    assert_int_equal(fx->store.pending[0]->past, 9);
    decide(fx, OP_GET, EA_NOT_FOUND, "", 0);
    decide(fx, OP_CAMPAIGN, EA_OK, "a", 11);
    exchange_leave(fast);
    assert_int_equal(fx->store.pending[0]->token, 11);
    decide(fx, OP_RESIGN, EA_OK, "", 0);
}

static void says_drained(struct fake_exchange *fake, uint64_t token)
{
    PB(HoldRequest) request = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__INIT;
    request.drained = true;
    request.drained_token = token;
    grpc_push(fake, &request.base);
}

static void a_late_drained_ends_no_newer_tenure(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = lead_grpc(fx, 5);
    says_drained(a, 4);
    assert_string_equal(told(a), "elected a 5; renewed a 5"); /* a heartbeat like others */
    assert_int_equal(fx->store.n, 0);
    says_drained(a, 5);
    struct election_request *request = fixture_take(fx);
    assert_int_equal(request->op, OP_RESIGN);
    assert_int_equal(request->token, 5);
    fixture_decide(request, EA_OK);
    exchange_leave(a);
    /* A tenure that is on its way here is one, too. */
    PB(HoldRequest) first = opening("a");
    first.token = 9;
    struct fake_exchange *moves = hold_grpc(fx, &first);
    says_drained(moves, 9);
    decide(fx, OP_RENEW, EA_OK, "a", 9);
    decide(fx, OP_RESIGN, EA_OK, "", 0);
    assert_string_equal(told(moves), "renewed a 9; lost a 9: resigned");
    exchange_leave(moves);
}

static struct fake_exchange *go_on_rest(struct fixture *fx, const char *token)
{
    char body[100];
    snprintf(body, sizeof body, "{\"candidate\":\"a\",\"term\":3000,\"token\":\"%s\"}", token);
    return rest_call(fx, HTTP_METHOD_POST, "/election/e/hold", body);
}

/* "event,event,..." of all that was told over HTTP; until the next call. */
static const char *events(struct fake_exchange *fake)
{
    static char text[500];
    text[0] = '\0';
    buf_add(&fake->body, "", 1);
    for (const char *at = fake->body.p; (at = strstr(at, "event: ")) != NULL; at++) {
        int n = (int)strcspn(at + 7, "\n");
        snprintf(text + strlen(text), 30, "%s%.*s", text[0] != '\0' ? "," : "", n, at + 7);
    }
    fake->body.n--;
    return text;
}

static void a_tenure_moves_over_http_too(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *old = lead_rest(fx, 9);
    struct fake_exchange *a = go_on_rest(fx, "9");
    fixture_advance_ms(fx, 0);
    assert_string_equal(events(old), "elected,lost"); /* to close it now resigns nothing */
    assert_true(old->finished);
    decide(fx, OP_RENEW, EA_OK, "a", 9);
    assert_string_equal(events(a), "renewed");
    assert_int_equal(fx->store.n, 0);
    a->ex.closed_by_client = true;
    exchange_leave(a);
    assert_int_equal(fx->store.n, 0); /* it may have a deadline from the first stream */
    /* Who has resigned it stands like everybody, and never leads it again. */
    struct fake_exchange *late = go_on_rest(fx, "9");
    decide(fx, OP_RENEW, EA_NOT_FOUND, "", 0);
    assert_int_equal(fx->store.pending[0]->past, 9);
    decide(fx, OP_GET, EA_OK, "b", 10);
    assert_string_equal(events(late), "standing");
    exchange_leave(late);
}

/* An agent that was paused cannot know where its client has gone with the tenure. */
static void what_is_closed_after_its_validity_resigns_nothing(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = lead_rest(fx, 9);
    clock_fake_advance_us(&fx->clock, TERM * INT64_C(1000));
    (void)loop_refresh(fx->loop);
    a->ex.closed_by_client = true;
    exchange_leave(a);
    assert_int_equal(fx->store.n, 0);
}

static void an_agent_that_shuts_down_lets_its_leaders_finish(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = lead_grpc(fx, 2);
    struct fake_exchange *b = hold_rest(fx, "b");
    decide(fx, OP_GET, EA_OK, "a", 2);
    api_set_draining(fx->api);
    fixture_advance_ms(fx, 0);
    assert_true(b->finished);
    assert_false(a->finished);
    heartbeat(a, 1, true);
    decide(fx, OP_RESIGN, EA_OK, "", 0);
    assert_string_equal(told(a), "elected a 2; drain a 2: the agent shuts down; lost a 2: resigned");
    assert_grpc(a, GRPC_UNAVAILABLE, "the agent is shutting down");
}

/* Over HTTP it may believe in an extension that it asked for itself. */
static void an_agent_that_shuts_down_resigns_for_nobody(void **state)
{
    struct fixture *fx = *state;
    struct fake_exchange *a = lead_rest(fx, 9);
    api_set_draining(fx->api);
    fixture_advance_ms(fx, 0);
    for (int ms = 0; ms < 2000 && !a->finished; ms += 100) {
        fixture_advance_ms(fx, 100);
        if (fx->store.n > 0) {
            decide(fx, OP_RENEW, EA_OK, "a", 9);
        }
    }
    assert_true(a->finished);
    assert_int_equal(fx->store.n, 0);
    buf_add(&a->body, "", 1);
    assert_non_null(strstr(a->body.p, "\"action\":\"lost\""));
    a->body.n--;
}

static void discard(struct store *store, unsigned worker, struct str kind, struct str election,
                    struct str text)
{
}

static void a_leader_is_sent_to_another_agent_when_the_store_is_down(void **state)
{
    struct fixture *fx = *state;
    static struct store_ops shared;
    shared = *fx->store.base.ops;
    shared.sharing = STORE_SHARED;
    shared.peers.publish = discard;
    fx->store.base.ops = &shared;
    struct fake_exchange *a = lead_grpc(fx, 2);
    fixture_advance_ms(fx, TERM / 2);
    for (int i = 0; i < 2; i++) { /* failures alone do not end the stream */
        decide(fx, OP_RENEW, EA_UNAVAILABLE, "", 0);
        fixture_advance_ms(fx, TERM / 10 + 1);
    }
    assert_false(a->finished);
    fx->store.status.state = STORE_DOWN;
    decide(fx, OP_RENEW, EA_UNAVAILABLE, "", 0);
    assert_grpc(a, GRPC_FAILED_PRECONDITION, err_text(EA_UNAVAILABLE));
    assert_string_equal(told(a), "elected a 2");
    assert_int_equal(fx->store.n, 0); /* the lease is not resigned */
}

/* --- weather, on a store that decides --- */

#define CLIENTS 6

/* A client as it sees itself. */
struct client {
    struct fake_exchange *fake; /* NULL: it has no stream */
    bool heartbeats;
    bool fast;
    bool hangs; /* its connection stays open, and it says nothing */
    size_t read;
    uint64_t sent;              /* number of its last heartbeat */
    struct mono sent_at[10000]; /* of each */
    bool leads;                 /* as it was told */
    bool drains;                /* it was told to finish, and may say when it has */
    uint64_t token;
    struct mono until;
};

struct weather {
    struct fixture *fx;
    struct rng rng;
    struct client clients[CLIENTS];
    struct mono read_at; /* the last time */
    uint64_t last_token;
    unsigned elected;
    unsigned drained;
};

static bool believes(const struct weather *w, const struct client *client)
{
    return client->leads && mono_before(w->fx->clock.mono, client->until);
}

static void hear(struct weather *w, struct client *client, const char *action, uint64_t token,
                 int64_t expires_in, uint64_t heartbeat)
{
    struct mono from =
        client->heartbeats ? client->sent_at[heartbeat] : w->read_at; /* events are read at once */
    if (strcmp(action, "elected") == 0) {
        assert_false(client->leads); /* `elected` and `lost` alternate */
        assert_true(token > w->last_token);
        for (size_t i = 0; i < CLIENTS; i++) {
            assert_false(believes(w, &w->clients[i]));
        }
        w->last_token = token;
        w->elected++;
        client->leads = true;
        client->drains = false;
        client->token = token;
    } else if (strcmp(action, "drain") == 0) {
        client->drains = rng_range(&w->rng, 0, 3) > 0;
        w->drained++;
        return; /* it may believe in what it was told before */
    } else if (strcmp(action, "lost") == 0) {
        assert_true(client->leads);
        assert_int_equal(token, client->token);
        client->leads = false;
    }
    if (client->leads) {
        client->until = mono_add_ms(from, expires_in);
    }
}

static void read_rest(struct weather *w, struct client *client)
{
    char action[20];
    unsigned long long token;
    long long expires_in;
    buf_add(&client->fake->body, "", 1);
    for (char *at = client->fake->body.p + client->read; (at = strstr(at, "data: {")) != NULL; at++) {
        assert_int_equal(sscanf(at, "data: {\"action\":\"%19[a-z]\"", action), 1);
        assert_int_equal(
            sscanf(strstr(at, "\"token\""), "\"token\":\"%llu\",\"expires_in\":%lld", &token, &expires_in),
            2);
        hear(w, client, action, token, expires_in, 0);
    }
    client->read = --client->fake->body.n;
}

static void read_all(struct weather *w)
{
    for (size_t i = 0; i < CLIENTS; i++) {
        struct client *client = &w->clients[i];
        if (client->fake == NULL || client->hangs) {
            continue;
        }
        if (!client->heartbeats) {
            read_rest(w, client);
            continue;
        }
        for (; client->read < grpc_message_count(client->fake); client->read++) {
            const PB(HoldResponse) *response =
                grpc_message_at(client->fake, client->read, EA_PB(hold_response));
            hear(w, client, response->action, response->token, response->expires_in, response->heartbeat);
        }
    }
    w->read_at = w->fx->clock.mono;
}

static void open_stream(struct weather *w, struct client *client, const char *name)
{
    bool goes_on = believes(w, client) && client->heartbeats && !client->fast;
    if (client->leads && !goes_on) {
        return; /* a process that believes in itself starts no other */
    }
    client->read = 0;
    client->hangs = false;
    if (!goes_on) {
        client->leads = false;
        client->heartbeats = rng_range(&w->rng, 0, 2) > 0;
        client->fast = rng_range(&w->rng, 0, 1) == 0;
    }
    if (client->heartbeats) {
        PB(HoldRequest) first = opening(name);
        first.fast_release = client->fast;
        first.token = goes_on ? client->token : 0;
        first.heartbeat = ++client->sent;
        first.priority_given_case = GRPC__ELECTION_AGENT__V1__HOLD_REQUEST__PRIORITY_GIVEN_PRIORITY;
        first.priority = (int32_t)rng_range(&w->rng, 0, 2);
        client->sent_at[client->sent] = w->fx->clock.mono;
        client->fake = hold_grpc(w->fx, &first);
    } else {
        client->fake = hold_rest(w->fx, name);
    }
}

static void lose_stream(struct weather *w, struct client *client)
{
    if (client->heartbeats && !client->hangs && rng_range(&w->rng, 0, 1) == 0) { /* a clean close */
        client->leads = false;
        leave(client->fake);
        fixture_advance_ms(w->fx, 0);
        assert_true(client->fake->finished);
        client->fake = NULL;
        return;
    }
    bool closed = !client->heartbeats && rng_range(&w->rng, 0, 1) == 0;
    client->fake->ex.closed_by_client = closed;
    client->leads = client->leads && !closed && !client->fast;
    struct fake_exchange *fake = client->fake;
    client->fake = NULL;
    exchange_leave(fake);
}

static void act(struct weather *w, struct client *client, const char *name)
{
    int64_t dice = rng_range(&w->rng, 0, 99);
    if (client->leads && !believes(w, client) && client->fake == NULL) {
        client->leads = false; /* it has watched its own clock */
    }
    if (client->fake == NULL) {
        if (dice < 30) {
            open_stream(w, client, name);
        }
    } else if (dice < 4) {
        lose_stream(w, client);
    } else if (dice < 6 && client->heartbeats) {
        client->hangs = true;
    } else if (dice < 70 && client->heartbeats && !client->hangs) {
        client->sent_at[++client->sent] = w->fx->clock.mono;
        bool stops = (dice < 8 || client->drains) && client->leads;
        client->until = stops ? (struct mono){0} : client->until;
        heartbeat(client->fake, client->sent, stops);
    }
}

static void hand_over(struct weather *w)
{
    static const char *const names[] = {"a", "b", "c", "d", "x"};
    char body[100];
    snprintf(body, sizeof body, "{\"leader\":\"%s\",\"term\":3000,\"drain\":%d}",
             names[rng_range(&w->rng, 0, 4)], (int)rng_range(&w->rng, 1, 4000));
    (void)rest_call(w->fx, HTTP_METHOD_PUT, "/election/e", body);
}

static void no_weather_makes_two_leaders(void **state)
{
    unsigned elected = 0;
    unsigned drained = 0;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct weather *w = mem_zalloc(sizeof *w);
        w->fx = *state;
        rng_seed(&w->rng, seed);
        struct store *store = use_memory(w->fx);
        for (int step = 0; step < 1500; step++) {
            for (size_t i = 0; i < CLIENTS; i++) {
                static const char *const names[CLIENTS] = {"a", "a", "b", "c", "c", "d"};
                act(w, &w->clients[i], names[i]);
            }
            if (rng_range(&w->rng, 0, 99) == 0) {
                hand_over(w);
            }
            fixture_advance_ms(w->fx, rng_range(&w->rng, 1, 400));
            model_store_sweep(store);
            fixture_advance_ms(w->fx, 0);
            read_all(w);
        }
        for (size_t i = 0; i < CLIENTS; i++) {
            if (w->clients[i].fake != NULL) {
                exchange_leave(w->clients[i].fake);
            }
        }
        for (int i = 0; i < 100; i++) { /* handovers, too, come to their end */
            fixture_advance_ms(w->fx, 200);
            model_store_sweep(store);
        }
        elected += w->elected;
        drained += w->drained;
        leave_memory(w->fx, store);
        mem_free(w);
    }
    assert_true(elected > 40 * 50);
    assert_true(drained > 40 * 10);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_namesake_is_waited_for),
        TEST(an_http_client_is_told_on_time_while_the_store_is_silent),
        TEST(only_a_leader_that_was_handed_over_defers_to_its_successor),
        TEST(what_is_overdue_waits_for_the_store_in_peace),
        TEST(what_is_left_to_a_better_one_is_left_to_nobody_else),
        TEST(a_leader_that_says_that_it_leaves_has_resigned),
        TEST(a_stream_that_only_ends_is_no_resignation),
        TEST(a_tenure_that_others_end_is_lost_at_once),
        TEST(a_tenure_moves_here_with_its_token),
        TEST(a_late_drained_ends_no_newer_tenure),
        TEST(a_tenure_moves_over_http_too),
        TEST(what_is_closed_after_its_validity_resigns_nothing),
        TEST(an_agent_that_shuts_down_lets_its_leaders_finish),
        TEST(an_agent_that_shuts_down_resigns_for_nobody),
        TEST(a_leader_is_sent_to_another_agent_when_the_store_is_down),
        TEST(no_weather_makes_two_leaders),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
