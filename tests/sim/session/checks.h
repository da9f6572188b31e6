/* Helpers for the files that contain checks. */
#pragma once

#include "ssim.h"

#define FAIL(world, ...) trace_fail((world)->trace, __func__, __VA_ARGS__)

/* Clocks differ, and what happens on an agent is seen from outside a moment later. */
#define SLACK_US (50 * US_PER_MS)

static inline int64_t slower(int64_t ms)
{
    return ms * (US_PER_MS * 102 / 100);
}

static inline int64_t faster(int64_t ms)
{
    return ms * (US_PER_MS * 98 / 100) - (int64_t)SLACK_US;
}
