#include "elector/eligibility.h"

/*
 * The Role of nais/elector lacks `update` on Leases. With that Role, a leader that stepped down could not release
 * the Lease, and no other pod could take over. A failing log shipper would then stop a healthy application. A pod
 * in doubt therefore leads if it lacks the permission.
 */
struct eligibility eligibility_decide(const struct eligibility_inputs *inputs)
{
    bool is_in_doubt = inputs->application == APPLICATION_IN_DOUBT && !inputs->is_stopping;
    struct eligibility result = {.may_lead = inputs->application == APPLICATION_WORKING,
                                 .next_check = RELEASE_CHECK_IDLE};
    if (is_in_doubt && inputs->holds_lease) {
        /* The holder leads until a check shows that it can release the Lease. */
        result.next_check = RELEASE_CHECK_HOLDING;
        result.may_lead = inputs->permission != RELEASE_ALLOWED;
    } else if (is_in_doubt && !inputs->lease_exists) {
        /* Only the delayed check counts, so that other pods have time to create the Lease. */
        result.next_check = RELEASE_CHECK_NO_LEASE;
        result.may_lead =
            inputs->current_check == RELEASE_CHECK_NO_LEASE && inputs->permission == RELEASE_DENIED;
    }
    result.may_lead = result.may_lead && inputs->is_healthy;
    result.delays_release =
        !result.may_lead && inputs->application != APPLICATION_WORKING && inputs->has_working_container;
    return result;
}
