/* An event loop on a fake clock, a store whose requests the test completes, and the log. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/mem.h"
#include "net/loop.h"
#include "store/driver.h"

struct agent_fixture {
    struct clock_fake clock;
    struct loop *loop;
    struct store store; /* Its own count is one election of the kind "local". */
    enum store_state state;
    struct election_request *pending[OP_COUNT];
    struct buf log;
};

extern struct agent_fixture fixture;

void fixture_init(void);
void fixture_fini(void);

/* Moves the clock, and runs the loop until it is idle. */
void advance_ms(int64_t ms);

/* Returns the pending request, which the test must complete. Fails the test if there is none. */
struct election_request *take_request(enum election_op op);

/* Asserts that the next such request is sent after this pause, and not earlier. */
void expect_request_after_ms(enum election_op op, int64_t ms);

unsigned count_logged(const char *text);

#define assert_row(index, condition)                      \
    do {                                                  \
        if (!(condition)) {                               \
            fail_msg("row %zu: %s", (index), #condition); \
        }                                                 \
    } while (0)
