#include "store/record/holdoff.h"

/*
 * Returns true if this process may restore the lease with this token after the back end has lost writes (H2).
 * That requires that:
 *  - this process granted or renewed the lease, and that term is still running. No process can expire a
 *    lease during its term, so a lost write cannot have replaced the leader without its cooperation.
 *  - this process has seen neither the end of the lease nor a higher token.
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
        /* other requests need a record written after the loss, because an older one may be stale (H3) */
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
     * Even if the record is vacant, a lost write may have granted a lease. That lease would expire unnoticed
     * during the hold-off, so campaigns must also wait for the lock delay after the hold-off ends.
     */
    bool is_lock_delayed = request->op == OP_CAMPAIGN && !request->by_handover && view->record.inherited &&
                           !view->has_leader && view->expired_at.us == 0;
    return mono_add_ms(view_holdoff_end(view, has_term ? request->term_ms : 0),
                       is_lock_delayed ? view->options.lock_delay_ms : 0);
}
