/* Initializers for tables of job records. Times are in seconds since 1970. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "jobs/record.h"

/* clang-format off */
#define AT(seconds) {(int64_t)((seconds) * 1e6)}
#define ATTEMPT(result_, number_, period_, started_) \
    {.result = JOB_RESULT_##result_, .number = (number_), .period = AT(period_), .started = AT(started_)}
#define SUCCESS(invoked_, finished_) {.invoked = AT(invoked_), .finished = AT(finished_)}
/* clang-format on */

#define NOW          ((struct wall)AT(1000.5))
#define FULL_HISTORY "frssssssssssssssssssssssssssss"

static inline void check_text(const char *row, const char *actual, const char *expected)
{
    if (strcmp(actual, expected) != 0) {
        fail_msg("%s: got \"%s\", expected \"%s\"", row, actual, expected);
    }
}
