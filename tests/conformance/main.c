/* One suite, every store: conformance ROW [TEST...] runs it against one row of rows.c, without the named tests. */
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "bench.h"

#define TESTS_MAX 64 /* of a suite */

static unsigned n_excluded;
static char **omitted;

static bool is_omitted(const char *test)
{
    for (char **name = omitted; *name != NULL; name++) {
        if (strcmp(*name, test) == 0) {
            return true;
        }
    }
    return false;
}

static const struct exclusion *exclusion_of(const struct row *row, const char *test)
{
    for (const struct exclusion *e = row->excluded; e != NULL && e->test != NULL; e++) {
        if (strcmp(e->test, test) == 0) {
            return e;
        }
    }
    return NULL;
}

static int run_suite(const struct row *row, const char *what, struct suite suite)
{
    char name[64];
    struct CMUnitTest tests[TESTS_MAX];
    size_t n = 0;
    (void)snprintf(name, sizeof name, "%s: %s", row->name, what);
    for (size_t i = 0; i < suite.n; i++) {
        const struct exclusion *exclusion = exclusion_of(row, suite.tests[i].name);
        if (exclusion == NULL) {
            assert_true(n < TESTS_MAX);
            tests[n] = suite.tests[i];
            n += !is_omitted(suite.tests[i].name);
        } else {
            n_excluded++;
            (void)printf("not for %s: %s: %s\n", row->name, exclusion->test, exclusion->reason);
        }
    }
    (void)fflush(stdout);
    return _cmocka_run_group_tests(name, tests, n, NULL, NULL);
}

/* An exclusion of a test that is not there (any more) hides nothing, or the wrong thing. */
static int check_exclusions(const struct row *row)
{
    unsigned n = 0;
    for (const struct exclusion *e = row->excluded; e != NULL && e->test != NULL; e++) {
        n++;
    }
    if (n != n_excluded) {
        (void)fprintf(stderr, "%s: %u tests are excluded, %u were found\n", row->name, n, n_excluded);
    }
    return n != n_excluded;
}

int main(int argc, char **argv)
{
    static const struct {
        const char *what;
        struct suite (*suite)(void);
    } suites[] = {
        {"campaign", suite_campaign},       {"extend", suite_extend}, {"resign", suite_resign},
        {"handover", suite_handover},       {"reads", suite_reads},   {"events", suite_events},
        {"limits", suite_limits},           {"lanes", suite_workers}, {"options", suite_options},
        {"attachments", suite_attachments}, {"waits", suite_waits},
    };
    const struct row *row = argc >= 2 ? row_find(argv[1]) : NULL;
    if (row == NULL) {
        (void)fprintf(stderr, "usage: conformance ROW [TEST-TO-OMIT...] (see rows.c)\n");
        return 2;
    }
    omitted = argv + 2;
    const char *missing = row_missing();
    if (missing != NULL) {
        (void)fprintf(stderr, "rows.c has no row for the store %s\n", missing);
        return 1;
    }
    log_set_level(row->plan != NULL ? LOG_ERROR : LOG_WARNING); /* empty servers are news to the store */
    bench_choose(row);
    int failed = 0;
    for (size_t i = 0; i < ARRAY_LENGTH(suites); i++) {
        failed += run_suite(row, suites[i].what, suites[i].suite());
    }
    failed += row->plan != NULL ? run_suite(row, "servers", suite_servers()) : 0;
    failed += row->survives ? run_suite(row, "restart", suite_restart())
                            : run_suite(row, "restart", suite_forgetful());
    failed += row->survives ? run_suite(row, "options", suite_kept_options()) : 0;
    failed += check_exclusions(row);
    bench_dismiss();
    return failed == 0 ? 0 : 1;
}
