#include "store/record/request_order.h"

/* Returns true if the request leaves an active lease alone. */
static bool only_reads(const struct cas_entry *entry, const struct election_request *request)
{
    return request->op == OP_GET || request->op == OP_INFO || request->op == OP_GET_CHECKPOINT ||
           (request->op == OP_CAMPAIGN && !str_eq(view_leader(&entry->view), request->candidate));
}

struct cas_job **request_order_position(struct cas_entry *entry, const struct cas_job *job, struct mono now)
{
    const struct cas_view *view = &entry->view;
    const struct election_request *request = job->request;
    /* Only one renewal goes ahead at a time. Its write then answers the reads, so they cannot starve. */
    if (!job->is_renewal || entry->n_renewals > 0 || entry->is_processing ||
        !view_has_active_lease(view, now) || !str_eq(view_leader(view), request->candidate) ||
        (request->token != 0 && request->token != view->token)) {
        return entry->end;
    }
    struct cas_job **link = &entry->first;
    for (struct cas_job *at = entry->first; at != NULL; at = at->next) {
        if (at == entry->write_waiter || !only_reads(entry, at->request)) {
            link = &at->next;
        }
    }
    return link;
}

static bool is_copy(const struct election_request *a, const struct election_request *b)
{
    return a->may_share_write && b->may_share_write && a->token == b->token && a->term_ms == b->term_ms &&
           str_eq(a->candidate, b->candidate) && str_eq(a->metadata, b->metadata);
}

struct cas_job *request_order_next_copy(const struct cas_entry *entry, const struct cas_job *written,
                                        struct cas_job *from)
{
    while (from != NULL && only_reads(entry, from->request)) {
        from = from->next;
    }
    /* A repeated write keeps its plan (R4), so the order of arrival alone does not guarantee a whole term. */
    bool counts = from != NULL && is_copy(written->request, from->request) &&
                  from->arrival_order < entry->call_order &&
                  !mono_before(entry->plan.decided, from->request->start);
    return counts ? from : NULL;
}
