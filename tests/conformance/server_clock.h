/*
 * A clock that a test shares with real programs. server_clock.c, preloaded into a program, reads the time from this
 * structure in a mapped file. The conformance suite sets the time, which stands still in between. End-to-end tests
 * (tests/integration/harness/clock.py) let it run and add to it.
 */
#ifndef EA_CONFORMANCE_SERVER_CLOCK_H
#define EA_CONFORMANCE_SERVER_CLOCK_H

#include <stdatomic.h>
#include <stdint.h>

#define SERVER_CLOCK_VARIABLE "ELECTION_TEST_SERVER_CLOCK" /* names the file that is mapped */

struct server_clock {
    _Atomic int64_t mono_us;
    _Atomic int64_t wall_us;
    /*
     * If not 0, mono_us is added to all the kernel's clocks, so that one write moves them together, and wall_us
     * to the time of day as well. There are then two more files. FILE.wake is a FIFO that the test writes to
     * after each change. Each process appends its ID to FILE.pids.
     */
    int64_t running;
};

#endif
