#include "config/cpu_quota.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"

#define GROUPS_BYTES 8192
#define NUMBER_BYTES 48

static bool has_cpu_controller(struct str controllers)
{
    struct str name;
    while (str_split(&controllers, ',', &name)) {
        if (str_eq(name, STR("cpu"))) {
            return true;
        }
    }
    return false;
}

bool cpu_quota_parse_group(struct str text, struct str *path, bool *is_v2)
{
    bool is_found = false;
    struct str line;
    /* Each line is "ID:CONTROLLERS:PATH". On a host that mounts both versions, v1 owns the controllers it lists. */
    while (str_split(&text, '\n', &line)) {
        struct str id;
        struct str controllers;
        if (!str_split(&line, ':', &id) || !str_split(&line, ':', &controllers) ||
            !str_starts(line, STR("/")) || (controllers.n > 0 && !has_cpu_controller(controllers))) {
            continue;
        }
        *path = line;
        *is_v2 = controllers.n == 0;
        is_found = true;
        if (!*is_v2) {
            break;
        }
    }
    return is_found;
}

unsigned cpu_quota_parse(struct str text)
{
    struct str first;
    uint64_t quota;
    uint64_t period;
    if (!str_split(&text, ' ', &first) || !str_to_u64(str_trim(first), &quota) ||
        !str_to_u64(str_trim(text), &period) || period == 0) {
        return 0;
    }
    uint64_t cpus = quota / period + (quota % period != 0);
    return cpus < UINT_MAX ? (unsigned)cpus : UINT_MAX;
}

/* Returns the number of bytes read, which is 0 if the file does not exist. */
static size_t read_number(const char *mount, struct str group, const char *file, char *out)
{
    char path[PATH_MAX];
    int length = snprintf(path, sizeof path, "%s%.*s/%s", mount, STR_ARG(group), file);
    ssize_t n = length < (int)sizeof path ? file_read_head(path, out, NUMBER_BYTES) : -1;
    return n > 0 ? (size_t)n : 0;
}

static unsigned read_group(const char *mount, struct str group, bool is_v2)
{
    char text[2 * NUMBER_BYTES + 1];
    size_t n = read_number(mount, group, is_v2 ? "cpu.max" : "cpu.cfs_quota_us", text);
    if (!is_v2) {
        text[n++] = ' ';
        n += read_number(mount, group, "cpu.cfs_period_us", text + n);
    }
    return cpu_quota_parse(str_from(text, n));
}

unsigned cpu_quota_read(const char *root)
{
    char path[PATH_MAX];
    char groups[GROUPS_BYTES];
    struct str group;
    bool is_v2;
    (void)snprintf(path, sizeof path, "%s/proc/self/cgroup", root);
    ssize_t n = file_read_head(path, groups, sizeof groups);
    if (n <= 0 || !cpu_quota_parse_group(str_from(groups, (size_t)n), &group, &is_v2)) {
        return 0;
    }
    (void)snprintf(path, sizeof path, "%s/sys/fs/cgroup%s", root, is_v2 ? "" : "/cpu");
    /*
     * The walk up to the root also serves a container without a cgroup namespace. It sees the host's path for
     * its group, but has that group mounted as the root.
     */
    unsigned lowest = 0;
    for (;;) {
        unsigned cpus = read_group(path, group, is_v2);
        lowest = cpus != 0 && (lowest == 0 || cpus < lowest) ? cpus : lowest;
        if (group.n == 0) {
            return lowest;
        }
        group.n = (size_t)((const char *)memrchr(group.p, '/', group.n) - group.p);
    }
}
