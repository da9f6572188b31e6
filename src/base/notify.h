/*
 * What a service manager is told (sd_notify(3)) and wants to hear; without one: nothing. A few lines, so no library.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* So long a word may wait that must not be lost: whoever misses it takes the program for hanging. */
#define NOTIFY_PATIENCE_MS 200

/* "READY=1", "STATUS=..."; lines. A manager that is busy has room for a few messages only: it is waited for so long, and false says
 * that it took none. */
bool notify_send(const char *state, int timeout_ms);

/* How often it wants to hear "WATCHDOG=1" from this process, in microseconds; 0: never. */
int64_t notify_watchdog_us(void);
