/* electctl jobs run, pause, resume and forget. They run on the main thread, and print their results and errors. */
#pragma once

#include "electctl/command.h"
#include "jobs/change.h"

struct jobs_order {
    const struct invocation *invocation;
    enum job_action action;
    int64_t pause_us;
    struct mono deadline; /* the end of --wait, or MONO_NEVER */
};

enum outcome jobs_change(const struct jobs_order *order, const char *name);

/* Changes every listed job of the kind, even if some fail, and returns the highest exit status. */
enum outcome jobs_change_all(const struct jobs_order *order);
