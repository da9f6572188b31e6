/* The subcommands of `electctl jobs` that change records. They run on the main thread, and print their results. */
#pragma once

#include "electctl/command.h"
#include "jobs/change.h"

struct jobs_order {
    const struct invocation *invocation; /* args[1] is the job, unless is_for_all */
    enum job_action action;
    bool is_for_all;
    bool cancels; /* the current run */
    int64_t pause_us;
    struct mono deadline; /* the end of --wait, or MONO_NEVER */
};

enum outcome jobs_change(const struct jobs_order *order);
