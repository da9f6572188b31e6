#include "store/record/holdoff.h"

/*
 * Returns true if this process is allowed to restore the lease with this token after the back end has lost
 * writes (H2). Two conditions must hold:
 *
 *  - This process granted or renewed the lease less than one term ago. Within that term, no process can
 *    expire the lease. A lost write can therefore have replaced the leader only if the leader cooperated.
 *  - This process has seen neither the end of the lease nor a higher token.
 */
static bool can_restore(const struct cas_view *view, uint64_t token, struct mono now)
{
    return token == view->confirmed_token && mono_before(now, view->confirmed_until) &&
           view_has_active_lease(view, now) && view->token == token;
}

bool holdoff_wants_write_back(const struct cas_view *view, struct mono now)
{
    const struct cas_record *record = &view->record;
    return view_exists(view) && record->inherited && record->invalid == NULL && record->holder[0] != '\0' &&
           mono_before(now, view_holdoff_end(view, 0)) && can_restore(view, (uint64_t)record->token, now);
}

static bool is_allowed(const struct cas_view *view, const struct election_request *request, struct mono now)
{
    bool is_record_current = view_exists(view) && !view->record.inherited;
    if (is_record_current && view->record.settled) {
        return true;
    }
    switch (request->op) {
    case OP_CAMPAIGN:
    case OP_HANDOVER:
        return false; /* a lost write may have elected another leader (H1) */
    case OP_RENEW:
        return request->token != 0 && (is_record_current || can_restore(view, request->token, now));
    default:
        /*
         * A record from before the back end lost writes may be stale, so other requests need a newer one
         * (H3).
         */
        return is_record_current;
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
     * The record shows no leader, but the back end may have lost a write that granted a lease. Such a lease
     * would expire during the hold-off, and its lock delay would follow. Campaigns therefore wait for the
     * hold-off plus the lock delay.
     */
    bool is_lock_delayed = request->op == OP_CAMPAIGN && !request->by_handover && view->record.inherited &&
                           !view->has_leader && view->expired_at.us == 0;
    return mono_add_ms(view_holdoff_end(view, has_term ? request->term_ms : 0),
                       is_lock_delayed ? view->options.lock_delay_ms : 0);
}
