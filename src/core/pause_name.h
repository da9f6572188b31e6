/* The candidate names of `electctl pause`: a prefix, the host, and a random suffix. */
#pragma once

#include "core/names.h"

#define PAUSE_PREFIX "electctl/pause@"
/* The libraries check a job immediately when a lease that starts with "electctl/jobs." ends. */
#define PAUSE_JOB_PREFIX "electctl/jobs.pause@"

/* Returns the part after the prefix, which identifies one pause. It is empty for any other candidate. */
static inline struct str pause_id(struct str leader)
{
    size_t skip = str_starts(leader, STR(PAUSE_PREFIX))       ? strlen(PAUSE_PREFIX)
                  : str_starts(leader, STR(PAUSE_JOB_PREFIX)) ? strlen(PAUSE_JOB_PREFIX)
                                                              : 0;
    return skip > 0 ? str_from(leader.p + skip, leader.n - skip) : STR("");
}

/* Returns the host on which the pause runs, or an empty string for any other candidate. */
static inline struct str pause_host(struct str leader)
{
    return name_stem(pause_id(leader));
}
