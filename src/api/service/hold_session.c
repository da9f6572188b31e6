#include "api/service/hold_session.h"

/* Who has stopped, and stays, lets others go first for so long. */
#define YIELD_MS 1000

/* --- the end --- */

static void end(struct session *session, enum err err, struct str message)
{
    struct call *call = session->call;
    loop_timer_stop(session->lane->loop, &session->timer);
    list_remove(&session->of_lane);
    session_end_question(session);
    call->on_gone = NULL;
    call->on_message = NULL;
    call->on_end = NULL;
    if (err == EA_OK && (call->streams || call->dialog)) {
        call_finish(call);
    } else {
        call_fail(call, err != EA_OK ? err : EA_CANCELLED, message);
    }
}

static void end_quietly(struct session *session)
{
    if (atomic_load(&session->lane->api->draining)) {
        end(session, EA_LEAVING, STR("the agent shuts down"));
    } else {
        end(session, EA_OK, STR(""));
    }
}

/* --- a tenure --- */

void session_begin_question(struct session *session)
{
    if (session->question != NULL) {
        return;
    }
    struct stand *stand = &session->stand;
    struct question *question = mem_alloc(sizeof *question);
    session->question = question;
    stand->request = &question->request;
    stand->work = &question->work;
    stand->scratch = &question->arena;
    question->request = (struct election_request){
        .kind = stand->bid.kind,
        .election = stand->bid.election,
        .candidate = stand->bid.candidate,
        .priority = stand->bid.priority,
        .options = stand->bid.options,
        .term_ms = session->hold.term_ms,
        .past = session->past,
        .arena = &question->arena,
    };
    arena_init_exact(&question->arena, NULL, 0); /* few answers need any */
}

void session_end_question(struct session *session)
{
    struct question *question = session->question;
    if (question != NULL) {
        session->past = question->request.past;
        session->question = NULL;
        session->stand.request = NULL;
        session->stand.work = NULL;
        session->stand.scratch = NULL;
        arena_reset(&question->arena);
        mem_free(question);
    }
}

void session_submit(struct session *session, enum election_op op, uint64_t token,
                    void (*done)(struct election_request *request))
{
    struct api_lane *lane = session->lane;
    session_begin_question(session);
    struct election_request *request = &session->question->request;
    session->asks = true;
    request->op = op;
    request->token = token;
    request->version = op == OP_RESIGN ? session->version : (struct tenure_version){0};
    request->term_ms = session->hold.term_ms;
    if (op == OP_EXTEND && session->moves &&
        !session->call->dialog) { /* it is passed on when all of its term is over */
        int64_t longest_ms = lane->api->options.max_term_ms;
        int64_t term_ms = (int64_t)request->term_ms + PASS_MS + PASS_MS;
        request->term_ms = (int32_t)(term_ms < longest_ms ? term_ms : longest_ms);
    }
    request->start = loop_now(lane->loop);
    request->deadline = mono_add_ms(request->start, lane->api->options.operation_timeout_ms);
    request->why = STR("");
    request->done = done;
    request->user = session;
    store_submit(lane->store, lane->index, request);
}

/* The tenure is over for the client; `past` sees to it that it is never led again. Over HTTP that of another stream may be one
 * that the client has resigned: it stands like everybody, and hears who leads. */
static void give_up(struct session *session, const char *reason)
{
    if (session->place != MOVING || session->call->dialog) {
        session_tell_tenure(session, "lost", reason, 0);
    }
    session->past = session->hold.token > session->past ? session->hold.token : session->past;
    hold_lost(&session->hold);
    session->drain = MONO_NEVER;
    session->consider = MONO_NEVER;
}

static void rest(struct session *session)
{
    if (session->stand.state == STAND_LEADING) {
        stand_rest(&session->stand);
    }
}

static void yield(struct session *session)
{
    session->stand.spares = true;
    session->place = YIELDING;
    session->drain = mono_add_ms(loop_now(session->lane->loop), YIELD_MS);
    session_arm(session);
}

/* The election has moved. */
static void go_on_after(struct session *session)
{
    bool moved = session->place == PASSING;
    rest(session);
    session->moves = false;
    session->version = (struct tenure_version){0};
    session->drain = MONO_NEVER;
    if (session->ending != STANDS_AGAIN || atomic_load(&session->lane->api->draining)) {
        end_quietly(session);
        return;
    }
    session->ending = GOES_ON;
    if (moved) {
        session->stand.spares = true;
        session_begin_standing(session);
    } else {
        yield(session);
    }
}

static void resigned(struct election_request *request)
{
    struct session *session = request->user;
    session->asks = false;
    session_end_question(session);
    go_on_after(session);
}

/* Until the store has answered, a client that had to stop extends nothing by calls of its own: see stands_allow(). */
void session_resign_tenure(struct session *session, uint64_t token)
{
    session->place = RESIGNING;
    session_submit(session, OP_RESIGN, token, resigned);
}

void session_resign(struct session *session, const char *reason)
{
    uint64_t token = session->hold.token;
    give_up(session, reason);
    bool leaves = session->place == LEADING && session->stand.leaves;
    if ((session->moves || leaves) && stand_pass(&session->stand, false, session->version)) {
        session->place = PASSING;
        session->again = false;
        session->drain = mono_add_ms(loop_now(session->lane->loop), PASS_MS);
        session_arm(session);
    } else {
        session_resign_tenure(session, token);
    }
}

void session_go_on_ending(struct session *session)
{
    if (session->place == PASSING) {
        return; /* from there */
    }
    if (session->ending == BREAKS) {
        if (session->is_elsewhere) {
            session_tell_tenure(session, "lost", "it goes on with another stream", 0);
        }
        rest(session);
        end_quietly(session);
    } else if (session->ending == RESIGNS && hold_is_over(&session->hold, loop_now(session->lane->loop))) {
        session_lose(session, "it could not be renewed in time"); /* who knows where it goes on */
    } else {
        session_resign(session, "resigned");
    }
}

void session_lose(struct session *session, const char *reason)
{
    give_up(session, reason);
    rest(session);
    session->moves = false;
    if (session->ending != GOES_ON || atomic_load(&session->lane->api->draining)) {
        end_quietly(session);
    } else {
        session_begin_standing(session);
    }
}

void session_run_out(struct session *session)
{
    if (session->ending != GOES_ON || atomic_load(&session->lane->api->draining)) {
        session_lose(session, "it did not finish in time");
        return;
    }
    give_up(session, "it did not finish in time");
    rest(session);
    session->moves = false;
    yield(session);
}

void session_close(struct session *session, enum ending ending)
{
    if (session->ending == RESIGNS || session->ending == BREAKS) {
        return;
    }
    session->ending = ending;
    if (session->place == LEADING) { /* it extends nowhere any more */
        session->version = (struct tenure_version){0};
    }
    if (session->asks || session->place == PASSING) {
        return; /* goes on from there */
    }
    if (session->place == STANDING) {
        if (!session->stand.leaving) {
            stand_leave(&session->stand);
        }
    } else if (session->place == SILENT || session->place == YIELDING) {
        end_quietly(session);
    } else {
        session_go_on_ending(session);
    }
}

/* --- standing --- */

void session_take_options(struct session *session, const struct election_request *request)
{
    session->strategy =
        strategy_is_set(&request->tenure.options) ? request->tenure.options : request->options;
}

void session_begin_standing(struct session *session)
{
    session->place = STANDING;
    session->told = UINT64_MAX;
    session->stand.leaving = false;
    session_begin_question(session);
    session_arm(session);
    stand_begin(&session->stand);
}

static void on_elected(struct stand *stand)
{
    struct session *session = session_of(stand);
    const struct election_request *request = stand->request;
    session->place = LEADING;
    hold_elected(&session->hold, request->tenure.token, request->start);
    session_take_options(session, request);
    session_end_question(session);
    stand_lead(stand, session->hold.token);
    session_tell_leading(session, "elected");
    session_consider(session);
    session_arm(session);
}

/* Another leads: told when that is news. */
static void on_lost(struct stand *stand)
{
    struct session *session = session_of(stand);
    const struct election_tenure *tenure = &stand->request->tenure;
    if (session->told != tenure->token) {
        session->told = tenure->token;
        session_tell_standing(session, tenure);
    }
}

static void on_failed(struct stand *stand)
{
    struct session *session = session_of(stand);
    struct str why = stand->request->why;
    enum err err = stand->request->err == EA_FULL ? EA_EXHAUSTED : stand->request->err;
    end(session, err, arena_str(session->call->arena, why.n > 0 ? why : str_of(err_text(err))));
}

/* It stands no more, as was asked for. */
static void on_left(struct stand *stand)
{
    struct session *session = session_of(stand);
    if (session->ending != GOES_ON) {
        end_quietly(session);
    } else if (hold_due(&session->hold, loop_now(session->lane->loop)) == HOLD_SILENT) {
        session->place = SILENT; /* until it is heard of */
        session_end_question(session);
    } else {
        session_begin_standing(session);
    }
}

static void on_wanted(struct stand *stand)
{
    struct session *session = session_of(stand);
    if (session->place == LEADING) {
        session_consider(session);
        session_arm(session);
    } else if (session->place == PASSING && !stand_pass(stand, session->again, session->version)) {
        session_resign_tenure(session, stand->token); /* who was to take it has left */
    }
}

/* Others say that the tenure is over: the store knows. */
static void on_shaken(struct stand *stand)
{
    struct session *session = session_of(stand);
    if (session->place == PASSING) {
        go_on_after(session);
    } else if (!session->asks) {
        session_renew(session);
    }
}

/* Over gRPC the client ends the old stream as it likes: that is no resignation. */
static void on_moved(struct stand *stand)
{
    struct session *session = session_of(stand);
    if (session->place == LEADING && !session->call->dialog) {
        session->is_elsewhere = true;
        session->ending = GOES_ON; /* it may have been closed */
        session_close(session, BREAKS);
    }
}

void session_init_stand(struct session *session, const struct stand_bid *bid)
{
    static const struct stand_hears hears = {
        .elected = on_elected,
        .lost = on_lost,
        .failed = on_failed,
        .left = on_left,
        .shaken = on_shaken,
        .wanted = on_wanted,
        .moved = on_moved,
    };
    session->stand = (struct stand){.lane = session->lane, .hears = &hears, .fresh = true, .bid = *bid};
}
