/*
 * Validates and applies time zones. Validation is needed because the C library silently uses UTC for a zone
 * that it cannot load. Call these functions before starting any thread.
 */
#pragma once

#include "base/error.h"

/*
 * Checks that `name`, a value of TZ, is a zone file or a POSIX rule. Returns EA_CONFIG if it is neither. NULL
 * means the system's zone.
 */
enum err zone_check(const char *name, struct error *error);

/* Returns true for a name such as GMT+3, which is behind UTC as a POSIX rule, but ahead of UTC in Java. */
bool zone_has_ambiguous_sign(const char *name);

/*
 * Calls `function` with `name` as the local time zone, then restores the previous zone. The process must be
 * single-threaded during this call.
 */
void zone_call(const char *name, void (*function)(void *arg), void *arg);
