#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "config/cpu_quota.h"

#define V1 "sys/fs/cgroup/cpu/"
#define V2 "sys/fs/cgroup/"

static void write_file(const char *root, const char *name, const char *text)
{
    char path[256];
    (void)snprintf(path, sizeof path, "%s/%s", root, name);
    for (char *slash = strchr(path + strlen(root), '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    FILE *file = fopen(path, "w");
    assert_true(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *position)
{
    return remove(path);
}

static void the_lowest_quota_of_the_hierarchy_applies(void **state)
{
    static const struct {
        unsigned cpus;
        const char *groups;
        const char *files[4]; /* pairs of a name and its text */
    } rows[] = {
        {1, "0::/\n", {V2 "cpu.max", "10000 100000\n"}},
        {2, "0::/\n", {V2 "cpu.max", "200000 100000\n"}},
        {3, "0::/\n", {V2 "cpu.max", "200001 100000\n"}},
        {0, "0::/\n", {V2 "cpu.max", "max 100000\n"}},
        {0, "0::/\n", {V2 "cpu.max", "5 0\n"}},
        {0, "0::/a\n", {NULL}},
        {2, "0::/a/b:c\n", {V2 "a/b:c/cpu.max", "4 1\n", V2 "a/cpu.max", "2 1\n"}},
        {2, "0::/a/b\n", {V2 "a/b/cpu.max", "2 1\n", V2 "a/cpu.max", "4 1\n"}},
        {4, "0::/a/b\n", {V2 "a/b/cpu.max", "max 1\n", V2 "a/cpu.max", "4 1\n"}},
        {2,
         "3:cpu,cpuacct:/a\n0::/b\n",
         {V1 "a/cpu.cfs_quota_us", "150000\n", V1 "a/cpu.cfs_period_us", "100000\n"}},
        {1,
         "0::/b\n3:cpu:/docker/1\n",
         {V1 "cpu.cfs_quota_us", "50000\n", V1 "cpu.cfs_period_us", "100000\n"}},
        {0, "3:cpu:/\n", {V1 "cpu.cfs_quota_us", "-1\n", V1 "cpu.cfs_period_us", "100000\n"}},
        {0, "3:cpu:/\n", {V1 "cpu.cfs_quota_us", "50000\n"}},
        {0, "4:cpuset:/\n2:cpuacct:/\n", {V1 "cpu.cfs_quota_us", "1\n", V1 "cpu.cfs_period_us", "1\n"}},
        {0, "", {V2 "cpu.max", "1 1\n"}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char root[] = "/tmp/election-cgroup-XXXXXX";
        assert_non_null(mkdtemp(root));
        write_file(root, "proc/self/cgroup", rows[i].groups);
        for (size_t n = 0; n < 4 && rows[i].files[n] != NULL; n += 2) {
            write_file(root, rows[i].files[n], rows[i].files[n + 1]);
        }
        unsigned cpus = cpu_quota_read(root);
        assert_int_equal(nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
        if (cpus != rows[i].cpus) {
            fail_msg("row %zu: %u CPUs", i, cpus);
        }
    }
}

static void a_quota_is_rounded_up(void **state)
{
    struct rng rng;
    rng_seed(&rng, 7);
    for (unsigned i = 0; i < 1000; i++) {
        unsigned quota = (unsigned)rng_range(&rng, 1, 10000000);
        unsigned period = (unsigned)rng_range(&rng, 1, 1000000);
        char text[32];
        (void)snprintf(text, sizeof text, "%u %u\n", quota, period);
        uint64_t cpus = cpu_quota_parse(str_of(text));
        assert_true(cpus * period >= quota && (cpus - 1) * period < quota);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_lowest_quota_of_the_hierarchy_applies),
        cmocka_unit_test(a_quota_is_rounded_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
