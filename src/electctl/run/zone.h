/* Time zones. The C library silently uses UTC for a zone that it cannot load. */
#pragma once

#include "base/error.h"

/* EA_CONFIG unless `name`, a value of TZ, is a zone file or a POSIX rule. NULL selects the system's zone. */
enum err zone_check(const char *name, struct error *error) EA_MUST_CHECK;

/* Calls `function` with localtime_r() set to that zone, and leaves the environment unchanged. No other thread may be running. */
void zone_call(const char *name, void (*function)(void *arg), void *arg);
