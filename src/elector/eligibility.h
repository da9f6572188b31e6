/*
 * Decides whether this pod may hold the Lease. A pod that may not releases the Lease, and does not campaign.
 * Pure logic, for any thread.
 */
#pragma once

#include "elector/application.h"
#include "elector/release_check.h"

struct eligibility_inputs {
    bool is_healthy; /* False while the check of --health-url or --health-file fails. */
    enum application_state application;
    bool is_stopping;
    bool holds_lease;
    bool lease_exists;
    enum release_check_case current_check;
    enum release_permission permission; /* What the current check has found. */
    bool has_working_container;
};

struct eligibility {
    bool may_lead;
    enum release_check_case next_check;
    bool delays_release; /* True if the pod may not lead, but its application may be in a unit of work. */
};

struct eligibility eligibility_decide(const struct eligibility_inputs *inputs);
