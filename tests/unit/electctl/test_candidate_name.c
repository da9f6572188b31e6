#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/candidate_name.h"
#include "electctl/output.h"

#define OLD    "a.00000000000000aa"
#define NEW    "a.00000000000000bb"
#define NOW_US INT64_C(1700000000000000)
#define NEVER  (-1)

struct name_row {
    const char *resolved; /* The result for the name "a". */
    struct {
        const char *name;
        int64_t age_ms;
        bool leading;
    } candidates[2];
    struct {
        const char *action;
        const char *leader;
        int64_t age_ms;
        const char *previous;
    } event;
    bool warns;
};

static json_t *time_of(int64_t age_ms)
{
    return output_json_time((struct wall){age_ms == NEVER ? 0 : NOW_US - age_ms * 1000});
}

static json_t *new_info(const struct name_row *row)
{
    json_t *candidates = json_array();
    for (size_t i = 0; i < ARRAY_LENGTH(row->candidates) && row->candidates[i].name != NULL; i++) {
        (void)json_array_append_new(candidates, json_pack("{s:s,s:o,s:b}", "name", row->candidates[i].name,
                                                          "last_seen", time_of(row->candidates[i].age_ms),
                                                          "leading", row->candidates[i].leading));
    }
    return json_pack("{s:o,s:[{s:s?,s:s?,s:s?,s:o}]}", "candidates", candidates, "events", "action",
                     row->event.action, "leader", row->event.leader, "previous", row->event.previous, "at",
                     time_of(row->event.age_ms));
}

static void a_short_name_resolves_to_the_running_process(void **state)
{
    static const struct name_row rows[] = {
        {"a"},
        {"a", {{"a"}, {NEW}}},
        {"a", {{"b"}}, .warns = true},
        {"a", {{"b", 0, true}}},
        {"a", {{"b", 26000}}},
        {OLD, {{OLD, 25000}}},
        {"a", {{OLD, 26000}}},
        {OLD, {{OLD, 26000, true}}},
        {OLD, {{OLD, NEVER}}},
        {OLD, {{OLD, 5000}, {"b"}}},
        {NEW, {{OLD, 1001}, {NEW}}},
        {"ambiguous", {{OLD, 1000}, {NEW}}},
        {"ambiguous", {{OLD, NEVER}, {NEW}}},
        {NEW, {{OLD}, {NEW}}, {"resigned", OLD}},
        {NEW, {{OLD}, {NEW, 5000}}, {"expired", OLD}},
        {NEW, {{OLD}, {NEW}}, {"handed_over", NEW, 0, OLD}},
        {"ambiguous", {{OLD}, {NEW}}, {"elected", OLD}},
        {"ambiguous", {{OLD}, {NEW}}, {"resigned", OLD, 1}},
        {"ambiguous", {{OLD, 0, true}, {NEW}}, {"resigned", OLD}},
        {OLD, {{OLD}, {"b"}}, {"resigned", OLD}},
        {OLD, {{OLD}, {NEW, 26000}}, {"resigned", OLD}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char printed[512] = "";
        json_t *info = new_info(&rows[i]);
        FILE *saved = stderr;
        stderr = fmemopen(printed, sizeof printed, "w");
        const char *resolved = candidate_name_resolve(info, "a", (struct wall){NOW_US});
        (void)fclose(stderr);
        stderr = saved;
        assert_int_equal(resolved == NULL, strstr(printed, "one of: " OLD ", " NEW) != NULL);
        resolved = resolved != NULL ? resolved : "ambiguous";
        if (strcmp(resolved, rows[i].resolved) != 0 ||
            (strstr(printed, "warning") != NULL) != rows[i].warns) {
            fail_msg("row %zu: %s; %s", i, resolved, printed);
        }
        json_decref(info);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_short_name_resolves_to_the_running_process),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
