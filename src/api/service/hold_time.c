#include "api/service/control.h"
#include "api/service/hold_session.h"
#include "core/lease.h"

/* Another agent has so long to say whether its candidate is still there. */
#define ANSWER_MS 250

/* --- renewals --- */

/* A leader without heartbeats may extend by itself at any agent. What it was told before this renewal is over by then; what it is
 * told later is another version. */
static void note_version(struct session *session, struct tenure_version version)
{
    bool may_extend = !session->call->dialog && stand_is_shared(&session->stand);
    if (session->moves && session->ending == GOES_ON && may_extend) {
        struct mono now = loop_now(session->lane->loop);
        session->version = version;
        session->drain = mono_max(session->drain, lease_valid_until(now, session->hold.term_ms));
    }
}

/* A loop that is late may hear the store before its own timer: who had to finish ends the same either way. */
static void refused(struct session *session, enum err err)
{
    if (session->moves && session->call->dialog &&
        hold_is_over(&session->hold, loop_now(session->lane->loop))) {
        session_run_out(session);
    } else {
        session_lose(session, err == EA_HELD ? "another candidate leads" : "the tenure has ended");
    }
}

static void renewed(struct election_request *request)
{
    struct session *session = request->user;
    enum err err = request->err;
    bool moved = err == EA_OK && session->place == MOVING;
    session->asks = false;
    if (err == EA_OK) {
        hold_renewed(&session->hold, request->start);
        note_version(session, request->tenure.version);
    }
    if (moved) {
        session_take_options(session, request);
    }
    session_end_question(session);
    if (err == EA_OK) {
        if (moved) {
            session->place = LEADING;
            stand_lead(&session->stand, session->hold.token);
            session_consider(session);
        }
        if (moved || !session->call->dialog) {
            session_tell_leading(session, "renewed");
        }
    } else if (err == EA_HELD || err == EA_NOT_FOUND) {
        refused(session, err);
        return;
    } else {
        hold_failed(&session->hold, loop_now(session->lane->loop));
    }
    if (session->ending != GOES_ON) {
        session_go_on_ending(session);
    } else {
        session_arm(session);
    }
}

void session_renew(struct session *session)
{
    session->hold.renewing = true;
    session_submit(session, OP_EXTEND, session->hold.token, renewed);
}

/* --- making place --- */

static void make_place(struct session *session, int64_t drain_ms, const char *reason)
{
    struct mono now = loop_now(session->lane->loop);
    session->moves = true;
    session->version = (struct tenure_version){0};
    session->drain = hold_finish(&session->hold, mono_add_ms(now, drain_ms), now);
    stand_finish(&session->stand, session->hold.finish);
    session_tell_tenure(session, "drain", reason, drain_ms);
}

void session_consider(struct session *session)
{
    struct mono now = loop_now(session->lane->loop);
    struct stand_rival rival;
    session->consider = MONO_NEVER;
    if (session->place != LEADING || session->ending != GOES_ON || session->drain.us != MONO_NEVER.us ||
        !stand_rival(&session->stand, &rival)) {
        return;
    }
    if (rival.named && rival.sure) {
        make_place(session, rival.drain_ms, "the election is handed over");
        return;
    }
    struct claim self = {session->stand.bid.priority, session->stand.since};
    struct mono due = strategy_due(&session->strategy, &self, &rival.claim);
    if (mono_before(now, due) && !rival.named) {
        session->consider = due;
    } else if (!rival.sure) {
        stand_ask_who(&session->stand);
        session->consider = mono_add_ms(now, ANSWER_MS);
    } else {
        make_place(session, session->hold.term_ms, "a preferred candidate stands");
    }
}

/* --- time --- */

/* With another stream, or by calls of its own that nothing is known of. */
static bool may_go_on(const struct session *session)
{
    return session->call->dialog || (stand_is_shared(&session->stand) && session->version.by == 0);
}

/* The time of what was begun is over. False: nothing was. */
static bool fire_drain(struct session *session, struct mono now)
{
    if (mono_before(now, session->drain) || session->asks) {
        return false;
    }
    if (session->place == PASSING && !session->again && stand_pass(&session->stand, true, session->version)) {
        session->again = true;
        session->drain = mono_add_ms(now, PASS_MS);
        session_arm(session);
    } else if (session->place == PASSING) {
        session_resign_tenure(session, session->stand.token);
    } else if (session->place == YIELDING) {
        session->drain = MONO_NEVER;
        session_begin_standing(session);
    } else if (session->place == LEADING && session->moves && may_go_on(session)) {
        session_run_out(session);
    } else if (session->place == LEADING && session->moves) {
        session->ending = STANDS_AGAIN;
        session_resign(session, "it did not finish in time");
    } else if (session->place == LEADING) {
        session->drain = MONO_NEVER;
        session->ending =
            BREAKS; /* who can go on elsewhere may do so, and others believe in their last extension */
        if (!session->call->dialog) {
            session_tell_tenure(session, "lost", "the agent shuts down", 0);
        }
        session_go_on_ending(session);
    } else {
        return false;
    }
    return true;
}

void session_fire(struct loop *loop, struct loop_timer *timer)
{
    struct session *session = CONTAINER_OF(timer, struct session, timer);
    struct mono now = loop_now(loop);
    if (fire_drain(session, now)) {
        return;
    }
    if (!mono_before(now, session->consider)) {
        session_consider(session);
    }
    switch (hold_due(&session->hold, now)) {
    case HOLD_RENEW:
        if (control_state(session->lane->api) == CONTROL_STANDBY) { /* the tenure runs out */
            hold_failed(&session->hold, now);
            break;
        }
        session_renew(session);
        return; /* which sets the timer, or has done so */
    case HOLD_LOSE:
        if (!session->asks && session->moves && session->call->dialog) {
            session_run_out(session);
            return;
        }
        if (!session->asks && session->version.by == 0) { /* else it has a moment until session->drain */
            session_lose(session, "it could not be renewed in time");
            return;
        }
        break;
    case HOLD_SILENT:
        if (session->place == STANDING && session->stand.state != STAND_OVER && !session->stand.leaving) {
            stand_leave(&session->stand);
            return;
        }
        break;
    case HOLD_NOTHING:
        break;
    }
    session_arm(session);
}

void session_arm(struct session *session)
{
    bool leaves = session->place == PASSING || session->place == YIELDING;
    struct mono next = leaves ? MONO_NEVER : mono_min(hold_next(&session->hold), session->consider);
    struct mono at = mono_min(next, session->drain);
    struct loop *loop = session->lane->loop;
    struct mono soon = mono_add_ms(loop_now(loop), 1);
    bool idle = session->place == SILENT || session->place == RESIGNING;
    /* The store's answer sets it again, and nothing can be done before. */
    bool waits = session->asks || (session->place == STANDING && session->stand.leaving);
    if (idle || at.us == MONO_NEVER.us || (waits && !mono_before(loop_now(loop), at))) {
        loop_timer_stop(loop, &session->timer);
    } else {
        loop_timer_start(loop, &session->timer, mono_max(at, soon));
    }
}
