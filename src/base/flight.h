/*
 * The flight recorder: a static ring buffer of the process's most recent events, such as state changes,
 * closed connections and slow loop iterations. It is written out when the process crashes, and on SIGUSR1.
 * Any thread may record an event. That costs one atomic addition, so the recorder is always on.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"

#define FLIGHT_RECORDS 4096

/* The maximum length of one line of a dump. */
#define FLIGHT_LINE_BYTES 160

/*
 * Records an event. `what` must be a string literal. `a` and `b` are details, such as an ID, a state or a
 * duration.
 */
void flight_note(struct mono now, const char *what, uint64_t a, uint64_t b);

/*
 * Appends the records as text, oldest first, one per line: "seconds.microseconds what a b". Records that
 * another thread is still writing are skipped.
 */
void flight_dump(struct buf *out);

/* Like flight_dump(), but writes to `fd` and is async-signal-safe. */
void flight_dump_fd(int fd);

/*
 * Installs handlers for SIGABRT, SIGSEGV, SIGBUS, SIGILL and SIGFPE that dump the recorder to stderr and then
 * let the signal end the process. Call it once, before other threads start. The calling thread gets an
 * alternate signal stack, so its stack overflows are dumped too. Those of other threads are not.
 */
void flight_install(void);
