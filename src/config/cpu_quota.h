/* The CPU quota of the process's control group, in cgroup v1 or v2. Any thread may call these functions. */
#pragma once

#include "base/str.h"

/*
 * Returns the lowest quota of the control group and its ancestors, rounded up to whole CPUs, or 0 if there is
 * none. `root` is "" except in tests, and is prepended to the paths in /proc and /sys.
 */
unsigned cpu_quota_read(const char *root);

/* Finds the group of the CPU controller in the text of /proc/self/cgroup. Returns false if there is none. */
bool cpu_quota_parse_group(struct str text, struct str *path, bool *is_v2);

/* Parses "QUOTA PERIOD", the format of cpu.max, into whole CPUs. Returns 0 for no limit or invalid text. */
unsigned cpu_quota_parse(struct str text);
