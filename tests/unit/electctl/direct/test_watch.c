/* The definitions in this file replace direct.c, so that the store can fail between any two requests. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/direct/watch.h"

struct watch_row {
    const char *kind;
    const char *election;
    /*
     * The result of each request: a leader (L), a leader and another page (P), not found (N), a hold-off (H) or a
     * failure (F). During each wait, the store is idle (.) or down (d), or k/e expires (e), or it has lost the events of
     * k/e (l) or of all elections (a).
     */
    const char *script;
    const char *actions; /* The watch is stopped after the last one. If there is none, it must fail. */
};

static const char *script;
static struct direct_observer *watcher;
static bool has_next_page;

struct direct_observer *direct_observe(struct direct *direct, struct direct_observer *observer)
{
    watcher = observer;
    return NULL;
}

void direct_warn_if_missing(struct direct *direct) {}

static char next_step(const char *allowed)
{
    if (*script == '\0' || strchr(allowed, *script) == NULL) {
        fail_msg("expected one of %s at \"%s\"", allowed, script);
    }
    return *script++;
}

void direct_election(struct direct *direct, const struct election_request *request,
                     const struct agent_request_fields *fields, struct ctl_response *response)
{
    char step = next_step("LPNHF");
    assert_int_equal(request->after.n > 0, has_next_page);
    has_next_page = step == 'P';
    response_fini(response);
    response->result = step == 'F' ? EA_UNAVAILABLE : step == 'N' ? EA_NOT_FOUND : EA_OK;
    response->json = step == 'L' || step == 'P'
                         ? json_pack("{s:s,s:[{s:s}],s:s}", "leader", "a", "leaders", "election", "e",
                                     "next_page_token", has_next_page ? "e" : "")
                         : json_pack("{s:s}", "blocked", step == 'H' ? "hold_off" : "");
}

bool direct_wait(struct direct *direct, int64_t ms)
{
    char step = next_step(".dela");
    if (step == 'e') {
        watcher->on_event(watcher, &(struct election_event){
                                       .action = ACTION_EXPIRED, .kind = STR("k"), .election = STR("e")});
    } else if (step == 'l' || step == 'a') {
        watcher->on_lagged(watcher, str_of(step == 'l' ? "k" : ""), str_of(step == 'l' ? "e" : ""));
    }
    return step != 'd';
}

static bool expect_action(void *user, const json_t *event)
{
    struct str *rest = user;
    struct str action;
    if (!str_split(rest, ' ', &action) || !str_eq(action, str_of(object_text(event, "action")))) {
        fail_msg("unexpected event %s before \"%s\"", object_text(event, "action"), script);
    }
    return rest->n > 0;
}

static void a_snapshot_is_emitted_whole_and_repeated_after_a_gap(void **state)
{
    static const struct watch_row rows[] = {
        {"k", "e", "L.e", "leads expired"},
        {"k", "e", "N", "vacant"},
        {"k", "e", "H", ""},
        {"k", "e", "F", ""},
        {"k", "", "PLe", "leads leads complete expired"},
        {"k", "", "PL", "leads"},
        {"k", "", "PF", ""},
        {"*", "", "PLLLe", "leads leads complete expired"},
        {"*", "", "PLF", ""},
        {"k", "e", "LlL.e", "leads lagged leads expired"},
        {"k", "other", "LelaN", "leads lagged vacant"},
        {"other", "e", "LelaN", "leads lagged vacant"},
        {"k", "e", "LdFlHeNdF.", "leads error lagged vacant error"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct ctl_response response = {0};
        struct str rest = str_of(rows[i].actions);
        script = rows[i].script;
        direct_watch(NULL, (struct election_name){str_of(rows[i].kind), str_of(rows[i].election)},
                     expect_action, &rest, &response);
        assert_string_equal(script, "");
        assert_int_equal(rest.n, 0);
        assert_int_equal(response.result, rows[i].actions[0] != '\0' ? EA_OK : EA_UNAVAILABLE);
        assert_null(watcher);
        response_fini(&response);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_snapshot_is_emitted_whole_and_repeated_after_a_gap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
