/*
 * Validates and applies time zones. Validation is needed because the C library silently uses UTC for a zone
 * that it cannot load. Call these functions before starting any thread.
 */
#pragma once

#include "base/error.h"

/*
 * Returns EA_CONFIG unless `name`, a value of TZ, is a zone file or a POSIX rule. NULL means the system's
 * zone.
 */
enum err zone_check(const char *name, struct error *error) EA_MUST_CHECK;

/*
 * Calls `function` with `name` as the local time zone, then restores the previous zone. No other thread may
 * be running.
 */
void zone_call(const char *name, void (*function)(void *arg), void *arg);
