/* The record engine's view and plans in terms of Leases, converted as the Kubernetes back end converts them. */
#ifndef EA_TESTS_LEASE_VIEW_H
#define EA_TESTS_LEASE_VIEW_H

#include "store/kubernetes/lease_record.h"
#include "store/record/rules.h"

static inline void lease_view_see(struct cas_view *view, const struct kube_lease *lease, bool first,
                                  struct mono now, struct wall wall)
{
    struct cas_record record;
    lease_to_record(lease, &record);
    view_update(view, &record, first, now, wall);
    cas_record_fini(&record);
}

static inline bool lease_view_see_answer(struct cas_view *view, const struct kube_lease *lease,
                                         struct mono sent, struct mono now, struct wall wall)
{
    struct cas_record record;
    lease_to_record(lease, &record);
    bool rolled_back = view_update_from_response(view, &record, sent, now, wall);
    cas_record_fini(&record);
    return rolled_back;
}

static inline void lease_plan_write(const struct cas_plan *plan, const struct cas_view *view,
                                    struct kube_lease *lease)
{
    struct cas_record record;
    plan_build_record(plan, view, &record);
    lease_from_record(&record, &view->id, "ns", lease);
    cas_record_fini(&record);
}

static inline bool lease_plan_is_there(const struct cas_plan *plan, const struct kube_lease *lease)
{
    struct cas_record record;
    lease_to_record(lease, &record);
    bool there = plan_matches(plan, &record);
    cas_record_fini(&record);
    return there;
}

#endif
