#include "api/hold/session.h"

#include "api/observe/report.h"
#include "api/service/control.h"
#include "api/service/election.h"
#include "base/flight.h"
#include "base/mem.h"
#include "scheduler/succession.h"

#define PASS_MS     250  /* for a successor to take the lease */
#define POLL_MS     250  /* for another agent to confirm a rival */
#define YIELD_MS    1000 /* for others to campaign before a leader that has stepped down */
#define SHUTDOWN_MS 2000 /* for a leader to finish or move when the agent shuts down */
#define OPTIONS_MS  2000 /* between reads of the options while they delay a rival */

#define TO(state)  SM_TO(SESSION_##state)
#define TO_STOPPED (TO(STANDING) | TO(RESIGNING))
#define LEADS      (TO(LEADING) | TO(DRAINING) | TO(CLOSING))

static const struct sm_state states[SESSION_STATES] = {
    [SESSION_SILENT] = {"hold silent", TO(STANDING) | TO(RESUMING), false},
    [SESSION_STANDING] = {"hold standing", TO(SILENT) | TO(LEADING), false},
    [SESSION_RESUMING] = {"hold resuming", TO_STOPPED | TO(LEADING), false},
    [SESSION_LEADING] = {"hold leading", TO_STOPPED | TO(DRAINING) | TO(CLOSING), false},
    [SESSION_DRAINING] = {"hold draining", TO_STOPPED | TO(CLOSING) | TO(PASSING) | TO(YIELDING), false},
    [SESSION_CLOSING] = {"hold closing", TO(RESIGNING) | TO(PASSING), false},
    [SESSION_PASSING] = {"hold passing", TO_STOPPED | TO(PASSING), false},
    [SESSION_RESIGNING] = {"hold resigning", TO(YIELDING), false},
    [SESSION_YIELDING] = {"hold yielding", TO(STANDING), false},
};

struct session_operation {
    struct election_request request;
    struct waiter_work work;
    struct arena arena;
};

/* --- State and timer --- */

static bool is_in(const struct hold_session *session, uint32_t set)
{
    return (SM_TO(sm_now(&session->state)) & set) != 0;
}

static struct mono now_of(const struct hold_session *session)
{
    return loop_now(session->call->worker->loop);
}

static void enter(struct hold_session *session, enum session_state state, struct mono deadline)
{
    flight_note(now_of(session), states[state].name, session->hold.token, session->ending);
    sm_move(&session->state, state);
    session->deadline = deadline;
    session->consider = MONO_NEVER;
}

static void arm(struct hold_session *session)
{
    struct loop *loop = session->call->worker->loop;
    struct mono at = mono_min(session->deadline, session->consider);
    if (session->hold.token != 0 || (is_in(session, TO(STANDING)) && !session->waiter.leaving)) {
        at = mono_min(at, hold_next(&session->hold));
    }
    if (at.us == MONO_NEVER.us || session->busy) { /* the store's result arms it again */
        loop_timer_stop(loop, &session->timer);
    } else {
        loop_timer_start(loop, &session->timer, mono_max(at, mono_add_ms(loop_now(loop), 1)));
    }
}

/* --- Store operations --- */

static struct election_request *begin_operation(struct hold_session *session)
{
    const struct waiter_bid *bid = &session->waiter.bid;
    struct session_operation *operation = mem_alloc(sizeof *operation);
    session->operation = operation;
    arena_init_exact(&operation->arena, NULL, 0); /* few results need any */
    operation->request = (struct election_request){
        .kind = bid->kind,
        .election = bid->election,
        .candidate = bid->candidate,
        .priority = bid->priority,
        /* Renewals must not restore options that an operator has cleared. */
        .options = is_in(session, TO(STANDING)) ? bid->options : (struct election_options){0},
        .metadata = is_in(session, TO(STANDING) | TO(RESUMING)) ? session->metadata : STR(""),
        .term_ms = session->hold.term_ms,
        .past = session->past,
        .arena = &operation->arena,
    };
    return &operation->request;
}

static void end_operation(struct hold_session *session)
{
    if (session->operation != NULL) {
        arena_reset(&session->operation->arena);
        mem_free(session->operation);
    }
    session->operation = NULL;
    session->busy = false;
}

static void submit(struct hold_session *session, enum election_op op, uint64_t token,
                   void (*done)(struct election_request *request))
{
    const struct api_worker *worker = session->call->worker;
    const struct api_options *options = &worker->api->options;
    struct election_request *request = begin_operation(session);
    request->op = op;
    request->token = token;
    request->start = now_of(session);
    request->deadline = mono_add_ms(request->start, options->operation_timeout_ms);
    if (op == OP_RESIGN) {
        request->version = session->version;
    } else if (op == OP_GET) { /* it must not hold up a renewal for long */
        request->deadline = mono_min(request->deadline, mono_add_ms(request->start, request->term_ms / 6));
    } else if (is_in(session, TO(DRAINING)) && !session->call->dialog && !session->promised) {
        int64_t term_ms =
            (int64_t)request->term_ms + PASS_MS + PASS_MS; /* the lease must outlast the drain to be passed */
        request->term_ms = (int32_t)(term_ms < options->max_term_ms ? term_ms : options->max_term_ms);
    }
    request->done = done;
    request->user = session;
    session->busy = true;
    arm(session);
    store_submit(worker->store, worker->index, request);
}

/* --- Ending a leadership or the session --- */

static bool is_shutting_down(const struct hold_session *session)
{
    return atomic_load(&session->call->worker->api->draining);
}

static void unregister(struct hold_session *session)
{
    if (waiter_is(&session->waiter, WAITER_LEADING)) {
        succession_end(&session->waiter);
    }
}

static void end(struct hold_session *session, enum err err, struct str message)
{
    struct call *call = session->call;
    unregister(session);
    loop_timer_stop(call->worker->loop, &session->timer);
    list_remove(&session->of_worker);
    end_operation(session);
    call->on_gone = NULL;
    call->on_message = NULL;
    call->on_end = NULL;
    if (err == EA_OK && is_shutting_down(session)) {
        call_fail(call, EA_LEAVING, str_of(err_text(EA_LEAVING)));
    } else if (err == EA_OK && (call->streams || call->dialog)) {
        call_finish(call);
    } else {
        call_fail(call, err != EA_OK ? err : EA_CANCELLED, message);
    }
}

static void stand(struct hold_session *session)
{
    enter(session, SESSION_STANDING, MONO_NEVER);
    session->reported = UINT64_MAX;
    session->waiter.leaving = false;
    session->waiter.request = begin_operation(session);
    session->waiter.work = &session->operation->work;
    session->waiter.scratch = &session->operation->arena;
    arm(session);
    waiter_begin(&session->waiter, 0);
}

/* Continues as a candidate after a leadership, if the client is still there. */
static void return_to_queue(struct hold_session *session, bool yields)
{
    if (session->ending > ENDING_STEP_DOWN || is_shutting_down(session)) {
        end(session, EA_OK, STR(""));
        return;
    }
    unregister(session);
    session->waiter.spares = yields || is_in(session, TO(PASSING));
    session->ending = ENDING_NONE;
    if (yields) {
        enter(session, SESSION_YIELDING, mono_add_ms(now_of(session), YIELD_MS));
        arm(session);
    } else {
        stand(session);
    }
}

/* An HTTP client whose token is no longer valid gets `standing` without `lost`. */
static void give_up(struct hold_session *session, enum hold_code code)
{
    if (!is_in(session, TO(RESUMING)) || session->call->dialog) {
        hold_event_lost(session, code);
    }
    session->past = session->hold.token > session->past ? session->hold.token : session->past;
    session->owes_reply = false;
    hold_lost(&session->hold);
}

/* Leaves the lease alone: it has ended, or expires unless the client renews it elsewhere. */
static void lose(struct hold_session *session, enum hold_code code)
{
    bool is_over = hold_is_over(&session->hold, now_of(session));
    if (is_over && is_in(session, TO(DRAINING)) && session->call->dialog) {
        code =
            HOLD_CODE_DRAIN_TIMEOUT; /* also if a late loop reads the store's result before its own timer */
    } else if (is_over && hold_is_silent(&session->hold, now_of(session))) {
        code = HOLD_CODE_HEARTBEAT_TIMEOUT;
        /* An HTTP client cannot signal that it has recovered, and must not be elected again. */
        session->ending = session->call->dialog ? session->ending : ENDING_DETACH;
    }
    give_up(session, code);
    return_to_queue(session, code == HOLD_CODE_DRAIN_TIMEOUT);
}

static void on_resigned(struct election_request *request)
{
    struct hold_session *session = request->user;
    report_result(session->call, request);
    end_operation(session);
    return_to_queue(session, true);
}

/* The session stays registered meanwhile, so that scheduler_allow() keeps limiting the client's own renewals. */
static void resign(struct hold_session *session, uint64_t token)
{
    enter(session, SESSION_RESIGNING, MONO_NEVER);
    submit(session, OP_RESIGN, token, on_resigned);
}

static bool pass(struct hold_session *session, bool again)
{
    if (!succession_pass(&session->waiter, again, session->version)) {
        return false;
    }
    session->passed_again = again;
    enter(session, SESSION_PASSING, mono_add_ms(now_of(session), PASS_MS));
    arm(session);
    return true;
}

static void release(struct hold_session *session, enum hold_code code)
{
    uint64_t token = session->hold.token;
    give_up(session, code);
    if (!is_in(session, TO(DRAINING) | TO(CLOSING)) || !pass(session, false)) {
        resign(session, token);
    }
}

/* A renewal that the session has not noticed yet changes the version, and the store then rejects the release. */
static bool may_lead_elsewhere(struct hold_session *session)
{
    return session->promised || succession_client_renewed(&session->waiter);
}

/* The next step of a session that holds a lease and has no operation in flight. */
static void proceed(struct hold_session *session)
{
    enum session_ending ending = session->ending;
    if (ending == ENDING_NONE) {
        arm(session);
    } else if (ending >= ENDING_DETACH || (ending == ENDING_RELEASE && may_lead_elsewhere(session))) {
        if (ending == ENDING_MOVED) {
            hold_event_lost(session, HOLD_CODE_MOVED);
        }
        end(session, EA_OK, STR(""));
    } else if (ending != ENDING_STEP_DOWN && hold_is_over(&session->hold, now_of(session))) {
        lose(session, HOLD_CODE_RENEWAL_FAILED);
    } else {
        session->version = ending == ENDING_RELEASE ? session->version : (struct lease_version){0};
        release(session, HOLD_CODE_RESIGNED);
    }
}

/* --- Rivals --- */

static void drain(struct hold_session *session, enum hold_code code, int64_t drain_ms)
{
    struct mono now = now_of(session);
    enter(session, SESSION_DRAINING, hold_finish(&session->hold, mono_add_ms(now, drain_ms), now));
    succession_drain(&session->waiter, session->hold.finish);
    hold_event_drain(session, code, drain_ms);
}

static void on_options(struct election_request *request);

/* Drains the leader if a rival is due, then proceeds. `options`: just read; NULL: they are read if they matter, because an
 * operator can change them at any agent. */
static void consider(struct hold_session *session, const struct election_options *options)
{
    struct mono now = now_of(session);
    struct succession_rival rival;
    session->consider = MONO_NEVER;
    if (!is_in(session, TO(LEADING)) || session->ending != ENDING_NONE ||
        !succession_rival(&session->waiter, &rival)) {
        proceed(session);
        return;
    }
    if (!rival.named && options == NULL) {
        submit(session, OP_GET, 0, on_options);
        return;
    }
    struct seniority self = {session->waiter.bid.priority, session->waiter.since};
    struct mono due = rival.named ? now : preemption_time(options, &self, &rival.claim);
    if (mono_before(now, due)) {
        session->consider = mono_min(due, mono_add_ms(now, OPTIONS_MS));
    } else if (!rival.sure) {
        succession_poll(&session->waiter);
        session->consider = mono_add_ms(now, POLL_MS);
    } else if (rival.named) {
        drain(session, HOLD_CODE_HANDOVER, rival.drain_ms);
    } else {
        drain(session, HOLD_CODE_PREEMPTED, session->hold.term_ms);
    }
    arm(session);
}

static void on_options(struct election_request *request)
{
    struct hold_session *session = request->user;
    struct election_options options = request->lease.options;
    bool is_known = request->err == EA_OK;
    end_operation(session);
    if (is_known) {
        consider(session, &options);
    } else {
        session->consider = mono_add_ms(now_of(session), POLL_MS);
        proceed(session);
    }
}

/* --- Renewals --- */

/* Detects renewals by the client at other agents. They count as heartbeats once there were two in a row: a single one may come
 * from the client's previous stream, or from a process with the same name. */
static void note_version(struct hold_session *session, const struct election_lease *tenure)
{
    bool changed = !lease_version_is(tenure->replaced, session->version);
    session->version = tenure->version;
    session->promised = session->promised || changed;
    session->foreign = changed && !session->uncertain ? (uint8_t)(session->foreign + 1) : 0;
    if (!session->call->dialog && session->foreign >= (session->hold.watched ? 1 : 2)) {
        hold_heard(&session->hold, now_of(session));
    }
}

/* Whether to end the stream so that the client moves its lease to an agent that still has the store. HTTP clients are left alone:
 * a program learns of the outage from its own renewals, and curl cannot move. */
static bool should_fail_over(const struct hold_session *session)
{
    struct store *store = session->call->worker->store;
    struct store_status status;
    if (session->failures < 2 || !session->call->dialog || session->fast_release || !store_is_shared(store)) {
        return false;
    }
    store_status(store, &status);
    return status.state == STORE_DOWN;
}

static void on_renewed(struct election_request *request)
{
    struct hold_session *session = request->user;
    enum err err = request->err;
    bool resumed = err == EA_OK && is_in(session, TO(RESUMING));
    if (err == EA_OK) {
        hold_renewed(&session->hold, request->start);
        note_version(session, &request->lease);
    } else {
        hold_failed(&session->hold, now_of(session));
    }
    session->uncertain = err != EA_OK;
    session->failures = err == EA_UNAVAILABLE ? (uint8_t)(session->failures + 1) : 0;
    if (should_fail_over(session)) {
        end(session, err, election_store_error(session->call, request));
        return;
    }
    end_operation(session);
    if (err == EA_HELD || err == EA_NOT_FOUND) {
        lose(session, err == EA_HELD ? HOLD_CODE_REPLACED : HOLD_CODE_LEASE_ENDED);
        return;
    }
    if (resumed || session->owes_reply || (err == EA_OK && !session->call->dialog)) {
        hold_event_renewed(session);
    }
    if (resumed) {
        enter(session, SESSION_LEADING, MONO_NEVER);
        succession_lead(&session->waiter, session->hold.token);
        consider(session, NULL);
    } else {
        proceed(session);
    }
}

static void renew(struct hold_session *session)
{
    session->hold.renewing = true;
    submit(session, OP_RENEW, session->hold.token, on_renewed);
}

/* --- Time --- */

static void on_deadline(struct hold_session *session)
{
    if (is_in(session, TO(YIELDING))) {
        stand(session);
    } else if (is_in(session, TO(PASSING))) {
        if (session->passed_again || !pass(session, true)) {
            resign(session, session->waiter.token);
        }
    } else if (is_in(session, TO(CLOSING))) {
        if (!session->call->dialog) {
            hold_event_lost(session, HOLD_CODE_SHUTDOWN);
        }
        end(session, EA_OK, STR(""));
    } else if (session->call->dialog || may_lead_elsewhere(session)) {
        lose(session, HOLD_CODE_DRAIN_TIMEOUT);
    } else {
        release(session, HOLD_CODE_DRAIN_TIMEOUT);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct hold_session *session = CONTAINER_OF(timer, struct hold_session, timer);
    struct mono now = loop_now(loop);
    if (!mono_before(now, session->deadline)) {
        on_deadline(session);
        return;
    }
    enum hold_due due = hold_due(&session->hold, now);
    if (due == HOLD_RENEW && readiness_state(session->call->worker->api) == READINESS_STANDBY) {
        hold_failed(&session->hold, now); /* a standby agent lets the lease expire */
        arm(session);
    } else if (due == HOLD_RENEW) {
        renew(session);
    } else if (due == HOLD_LOSE) {
        lose(session, HOLD_CODE_RENEWAL_FAILED);
    } else if (due == HOLD_SILENT && is_in(session, TO(STANDING)) && !session->waiter.leaving) {
        waiter_leave(&session->waiter);
    } else if (!mono_before(now, session->consider)) {
        consider(session, NULL);
    } else {
        arm(session);
    }
}

/* --- Inputs from the scheduler --- */

static struct hold_session *session_of(struct waiter *waiter)
{
    return CONTAINER_OF(waiter, struct hold_session, waiter);
}

static void on_elected(struct waiter *waiter)
{
    struct hold_session *session = session_of(waiter);
    const struct election_lease tenure = waiter->request->lease;
    report_result(session->call, waiter->request);
    hold_elected(&session->hold, tenure.token, waiter->request->start);
    enter(session, SESSION_LEADING, MONO_NEVER);
    end_operation(session);
    session->version = tenure.version;
    session->promised =
        tenure.version.by == 0 && tenure.version.at != 0; /* the store reported the grant to others too */
    session->uncertain = false;
    session->foreign = 0;
    session->failures = 0;
    succession_lead(waiter, tenure.token);
    hold_event_elected(session, &tenure.options);
    consider(session, &tenure.options);
}

static void on_lost(struct waiter *waiter)
{
    struct hold_session *session = session_of(waiter);
    if (session->reported != waiter->request->lease.token) {
        session->reported = waiter->request->lease.token;
        hold_event_standing(session, &waiter->request->lease);
    }
}

static void on_failed(struct waiter *waiter)
{
    struct hold_session *session = session_of(waiter);
    enum err err = waiter->request->err;
    end(session, err == EA_FULL ? EA_EXHAUSTED : err, election_store_error(session->call, waiter->request));
}

static void on_left(struct waiter *waiter)
{
    struct hold_session *session = session_of(waiter);
    end_operation(session);
    enter(session, SESSION_SILENT, MONO_NEVER);
    if (session->ending != ENDING_NONE) {
        end(session, EA_OK, STR(""));
    } else if (!hold_is_silent(&session->hold, now_of(session))) {
        stand(session);
    }
}

static void on_notice(struct waiter *waiter, enum waiter_notice notice)
{
    struct hold_session *session = session_of(waiter);
    bool leads_over_http = is_in(session, LEADS) && !session->call->dialog;
    if (is_in(session, TO(PASSING))) {
        if (notice == WAITER_LEASE_CHANGED) {
            return_to_queue(session, false);
        } else if (notice == WAITER_CHALLENGED &&
                   !succession_pass(waiter, session->passed_again, session->version)) {
            resign(session, waiter->token); /* the successor has left */
        }
    } else if (notice == WAITER_LEASE_CHANGED && !session->busy) {
        renew(session); /* only the store knows */
    } else if (notice == WAITER_CHALLENGED && !session->busy) {
        consider(session, NULL);
    } else if (notice == WAITER_CHALLENGED) {
        session->consider = now_of(session);
    } else if (notice == WAITER_MOVED && leads_over_http) { /* a gRPC client ends the old stream itself */
        hold_session_stop(session, ENDING_MOVED);
    } else if (notice == WAITER_RENEWED && leads_over_http) {
        hold_heard(&session->hold, now_of(session));
        session->uncertain = true; /* counted: the new version is not another heartbeat */
        arm(session);
    }
}

/* --- Inputs from the client and the agent --- */

void hold_session_begin(struct hold_session *session, const struct waiter_bid *bid, uint64_t token)
{
    static const struct waiter_callbacks callbacks = {
        .elected = on_elected, .lost = on_lost, .failed = on_failed, .left = on_left, .notify = on_notice};
    struct api_worker *worker = session->call->worker;
    sm_init(&session->state, states, SESSION_STATES, SESSION_SILENT);
    waiter_init(&session->waiter, scheduler_worker(worker->api->scheduler, worker->index), &callbacks, bid);
    session->waiter.exclusive = true;
    session->waiter.tracks_renewals = !session->call->dialog || session->fast_release;
    session->timer.fire = on_timer;
    list_insert(&worker->holds, &session->of_worker);
    if (token == 0 || session->fast_release) {
        session->past = token; /* the previous agent may be resigning it right now */
        stand(session);
        return;
    }
    hold_elected(&session->hold, token, now_of(session));
    enter(session, SESSION_RESUMING, MONO_NEVER);
    session->promised = true;
    session->uncertain = true;
    succession_resume(&session->waiter, token);
    renew(session);
}

void hold_session_heartbeat(struct hold_session *session, uint64_t number)
{
    if (session->owes_reply) {
        hold_event_renewed(session);
    }
    session->heartbeat = number;
    bool renews = hold_heartbeat(&session->hold, now_of(session));
    if (is_in(session, LEADS)) {
        session->owes_reply = renews;
        if (!renews) {
            hold_event_renewed(session);
        }
        arm(session);
    } else if (is_in(session, TO(SILENT))) {
        stand(session);
    }
}

void hold_session_stop(struct hold_session *session, enum session_ending ending)
{
    if (session->ending > ENDING_STEP_DOWN) {
        return;
    }
    session->ending = ending;
    if (session->busy || is_in(session, TO(PASSING))) {
        return;
    }
    if (session->hold.token != 0) {
        proceed(session);
    } else if (!is_in(session, TO(STANDING))) {
        end(session, EA_OK, STR(""));
    } else if (!session->waiter.leaving) {
        waiter_leave(&session->waiter);
    }
}

void hold_session_shutdown(struct hold_session *session)
{
    if (session->ending != ENDING_NONE || is_in(session, TO(CLOSING))) {
        return;
    }
    if (!is_in(session, LEADS)) {
        hold_session_stop(session, ENDING_DETACH);
        return;
    }
    enter(session, SESSION_CLOSING, mono_add_ms(now_of(session), SHUTDOWN_MS));
    hold_event_drain(session, HOLD_CODE_SHUTDOWN, SHUTDOWN_MS);
    succession_shutdown(&session->waiter);
    arm(session);
}

const char *hold_session_check(const struct hold_session *session)
{
    bool stands = is_in(session, TO(STANDING));
    bool registered = waiter_is(&session->waiter, WAITER_LEADING);
    bool armed = wheel_started(&session->timer.entry);
    const struct {
        bool holds;
        const char *violation;
    } invariants[] = {
        {(session->hold.token != 0) == is_in(session, LEADS | TO(RESUMING)),
         "the fencing token does not match the state"},
        {(session->deadline.us != MONO_NEVER.us) ==
             is_in(session, TO(DRAINING) | TO(CLOSING) | TO(PASSING) | TO(YIELDING)),
         "the deadline does not match the state"},
        {stands == (!registered && !waiter_is(&session->waiter, WAITER_IDLE)),
         "the waiter does not match the state"},
        {registered == is_in(session, LEADS | TO(PASSING)) || is_in(session, TO(RESIGNING)),
         "the registration as leader does not match the state"},
        {(session->operation != NULL) == (stands || session->busy), "a store operation is leaked or missing"},
        {armed != session->busy || is_in(session, TO(STANDING) | TO(SILENT)),
         "not exactly one of the timer and a store operation is pending"},
        {session->ending == ENDING_NONE || session->busy || is_in(session, TO(PASSING)) ||
             (stands && session->waiter.leaving),
         "the client's ending is not being carried out"},
        {!session->owes_reply || is_in(session, LEADS), "a reply is owed without a lease"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(invariants); i++) {
        if (!invariants[i].holds) {
            return invariants[i].violation;
        }
    }
    return NULL;
}
