#include "store/record/holdoff.h"

/*
 * Returns true if this process may restore the lease with this token after a loss of writes (H2). That
 * requires that it confirmed the lease itself, and that the confirmed deadline has not passed. No process can
 * have expired the lease before that deadline, so no lost write can have replaced it without the leader's
 * consent. The view must also not have seen the lease end, or a higher token.
 */
static bool can_restore(const struct cas_view *view, uint64_t token, struct mono now)
{
    return token == view->confirmed_token && mono_before(now, view->confirmed_until) &&
           view_has_active_lease(view, now) && view->token == token;
}

bool holdoff_wants_write_back(const struct cas_view *view, struct mono now)
{
    const struct cas_record *record = &view->record;
    return view->epoch.follows_loss && view_exists(view) && record->inherited && record->invalid == NULL &&
           record->holder[0] != '\0' && can_restore(view, (uint64_t)record->token, now);
}

static bool is_allowed(const struct cas_view *view, const struct election_request *request, struct mono now)
{
    bool current = view_exists(view) && !view->record.inherited;
    if (current && view->record.settled) {
        return true;
    }
    switch (request->op) {
    case OP_CAMPAIGN:
    case OP_HANDOVER:
        return false; /* a lost write may have elected another leader (H1) */
    case OP_RENEW:
        return request->token != 0 && (current || can_restore(view, request->token, now));
    default:
        return current; /* a record from before the loss may be stale (H3) */
    }
}

struct mono holdoff_until(const struct cas_view *view, const struct election_request *request,
                          struct mono now)
{
    bool has_term = request->op == OP_CAMPAIGN || request->op == OP_HANDOVER || request->op == OP_RENEW;
    if (is_allowed(view, request, now)) {
        return now;
    }
    /*
     * A lease whose record was lost expires unnoticed during the hold-off, so a lock delay must follow the
     * hold-off.
     */
    bool is_lock_delayed = request->op == OP_CAMPAIGN && !request->named && view->record.inherited &&
                           !view->has_leader && view->expired_at.us == 0;
    return mono_add_ms(view_holdoff_end(view, has_term ? request->term_ms : 0),
                       is_lock_delayed ? view->options.lock_delay_ms : 0);
}
