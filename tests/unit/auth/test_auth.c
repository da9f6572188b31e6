#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "auth/auth.h"

/* Digests of the tokens "one" and "two". */
#define ONE "7692c3ad3540bb803c020b3aee66cd8887123234ea0c6e7143c0add73ff431ed"
#define TWO "3fc4ccfe745870e2c0d99f71f30ff0656c8dedd41cc1d7d3d376b0dbe685e2f3"

static struct auth *rules(const char *text)
{
    struct auth *auth;
    struct error error = ERROR_NONE;
    if (auth_new(&auth, str_of(text), "tokens", &error) != EA_OK) {
        fail_msg("%s", error.text);
    }
    return auth;
}

static struct auth_caller with_token(const char *token)
{
    struct auth_caller caller = {.names = STR("")};
    struct buf field = BUF_EMPTY;
    buf_format(&field, "Bearer %s", token);
    assert_true(auth_read_token(&caller, buf_str(&field)));
    buf_fini(&field);
    return caller;
}

static struct auth_caller with_cert(const char *names)
{
    return (struct auth_caller){.names = str_of(names)};
}

static enum auth_decision ask(const struct auth *auth, const struct auth_caller *caller, enum auth_role role,
                              const char *kind, const char *election, const char *candidate, bool bind)
{
    enum auth_role as;
    struct auth_action wish = {
        .role = role, .kind = str_of(kind), .election = str_of(election), .candidate = str_of(candidate)};
    enum auth_decision verdict = auth_authorize(auth, caller, &wish, bind, &as);
    assert_true(verdict == AUTH_ALLOWED ? as >= role : as == AUTH_NOBODY);
    return verdict;
}

static void a_caller_may_what_one_of_its_lines_allows(void **state)
{
    struct auth *auth = rules("# who may\n\n" ONE " candidate orders\n" ONE
                              "  observer\t* bill-* # and looks\r\n" TWO " admin *\n");
    struct auth_caller one = with_token("one");
    struct auth_caller two = with_token("two");
    struct auth_caller other = with_token("three");
    assert_true(auth_identify(auth, &one));
    assert_false(auth_identify(auth, &other));
    assert_int_equal(ask(auth, &one, AUTH_CANDIDATE, "orders", "any", "a", false), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &one, AUTH_OBSERVER, "orders", "any", NULL, false), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &one, AUTH_ADMIN, "orders", "any", NULL, false), AUTH_DENIED);
    assert_int_equal(ask(auth, &one, AUTH_CANDIDATE, "others", "bill-1", "a", false), AUTH_DENIED);
    assert_int_equal(ask(auth, &one, AUTH_OBSERVER, "others", "bill-1", NULL, false), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &one, AUTH_OBSERVER, "others", "pay", NULL, false), AUTH_DENIED);
    assert_int_equal(ask(auth, &two, AUTH_ADMIN, "others", "pay", "a", true), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &other, AUTH_OBSERVER, "orders", "any", NULL, false), AUTH_DENIED);
    auth_release(auth);
}

static void who_sees_some_elections_sees_no_list_of_all(void **state)
{
    struct auth *auth = rules(ONE " observer * bill-*\n");
    struct auth_caller one = with_token("one");
    assert_int_equal(ask(auth, &one, AUTH_OBSERVER, "a", "bill-*", NULL, false), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &one, AUTH_OBSERVER, "a", "bill-x*", NULL, false), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &one, AUTH_OBSERVER, "a", "bil*", NULL, false), AUTH_DENIED);
    assert_int_equal(ask(auth, &one, AUTH_OBSERVER, "a", "*", NULL, false), AUTH_DENIED);
    auth_release(auth);
}

static void bound_a_caller_acts_under_its_own_name_only(void **state)
{
    struct auth *auth = rules(ONE " candidate * * as=worker-*\n" TWO
                                  " candidate *\ncert:*.workers candidate *\ncert:boss admin *\n");
    struct auth_caller one = with_token("one");
    struct auth_caller two = with_token("two");
    struct auth_caller worker = with_cert("spiffe://x/y\na.workers\n");
    struct auth_caller boss = with_cert("boss\n");
    assert_int_equal(ask(auth, &one, AUTH_CANDIDATE, "k", "e", "worker-7", true), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &one, AUTH_CANDIDATE, "k", "e", "other", true), AUTH_NAME_DENIED);
    assert_int_equal(ask(auth, &one, AUTH_CANDIDATE, "k", "e", "other", false), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &two, AUTH_CANDIDATE, "k", "e", "two", true), AUTH_NAME_DENIED);
    assert_int_equal(ask(auth, &two, AUTH_OBSERVER, "k", "e", NULL, true), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &worker, AUTH_CANDIDATE, "k", "e", "a.workers", true), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &worker, AUTH_CANDIDATE, "k", "e", "spiffe://x/y", true), AUTH_ALLOWED);
    assert_int_equal(ask(auth, &worker, AUTH_CANDIDATE, "k", "e", "b.workers", true), AUTH_NAME_DENIED);
    assert_int_equal(ask(auth, &worker, AUTH_CANDIDATE, "k", "e", "*", true), AUTH_NAME_DENIED);
    assert_int_equal(ask(auth, &worker, AUTH_CANDIDATE, "k", "e", "", true), AUTH_NAME_DENIED);
    assert_int_equal(ask(auth, &boss, AUTH_CANDIDATE, "k", "e", "anybody", true), AUTH_ALLOWED);
    auth_release(auth);
}

static void a_pattern_of_many_stars_ends(void **state)
{
    struct auth *auth = rules("cert:*a*a*a*a*a*a*a*a*a*b observer *\n");
    char names[2001];
    memset(names, 'a', 2000);
    names[1999] = '\n';
    names[2000] = '\0';
    struct auth_caller caller = with_cert(names);
    assert_false(auth_identify(auth, &caller));
    auth_release(auth);
}

static void a_wrong_line_is_named_and_not_shown(void **state)
{
    static const struct {
        const char *text;
        const char *words;
    } cases[] = {
        {"# x\nmy-secret-token admin *\n", "tokens:2: expected the SHA-256 of a token"},
        {ONE "0 admin *\n", "tokens:1: expected"},
        {"cert: admin *\n", "expected a certificate name"},
        {ONE " root *\n", "tokens:1: expected a role: observer, candidate or admin"},
        {ONE "\n", "expected a role"},
        {ONE " admin\n", "expected a kind"},
        {ONE " admin # all\n", "expected a kind"},
        {ONE " admin as=x\n", "expected a kind"},
        {ONE " admin * * *\n", "expected at most"},
        {ONE " admin * as=\n", "expected at most"},
        {ONE " admin * as=a as=b\n", "expected at most"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct auth *auth;
        struct error error = ERROR_NONE;
        assert_int_equal(auth_new(&auth, str_of(cases[i].text), "tokens", &error), EA_CONFIG);
        assert_null(auth);
        assert_null(strstr(error.text, "secret"));
        if (strstr(error.text, cases[i].words) == NULL) {
            fail_msg("\"%s\" does not say \"%s\"", error.text, cases[i].words);
        }
    }
}

static void a_caller_is_shown_without_its_token(void **state)
{
    struct auth *auth = rules(ONE " observer *\ncert:boss admin *\n");
    const struct auth_action wish = {.role = AUTH_ADMIN};
    char shown[AUTH_SHOWN_BYTES];
    struct auth_caller one = with_token("one");
    struct auth_caller cert = with_cert("a.workers\nb\n");
    struct auth_caller nobody = with_cert("");
    auth_format_caller(auth, &one, &wish, shown);
    assert_string_equal(shown, "token 7692c3ad");
    auth_format_caller(auth, &cert, &wish, shown);
    assert_string_equal(shown, "a.workers");
    auth_format_caller(auth, &nobody, &wish, shown);
    assert_string_equal(shown, "nobody");
    one.names = STR("other\nboss\n");
    auth_format_caller(auth, &one, &wish, shown);
    assert_string_equal(shown, "boss");
    auth_release(auth);
}

static void what_stands_behind_a_nul_is_not_left_out_in_silence(void **state)
{
    static const char text[] = "# who may\0\n" ONE " admin *\n";
    struct auth *auth;
    struct error error = ERROR_NONE;
    assert_int_equal(auth_new(&auth, str_from(text, sizeof text - 1), "tokens", &error), EA_CONFIG);
    assert_string_equal(error.text, "tokens: file contains NUL characters; save it as plain text");
    assert_null(auth);
}

static void only_dns_names_ignore_case(void **state)
{
    struct auth *auth = rules("cert:API.example.com admin *\ncert:*.Jobs.example admin *\ncert:root admin *\n"
                              "cert:spiffe://a.example/app admin *\n");
    static const struct {
        const char *names;
        bool known;
    } rows[] = {
        {"api.EXAMPLE.com\n", true}, {"x\nw1.JOBS.example\n", true},     {"root\n", true},
        {"Root\n", false},           {"spiffe://a.example/app\n", true}, {"spiffe://a.example/App\n", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct auth_caller caller = with_token("unknown");
        caller.names = str_of(rows[i].names);
        assert_int_equal(auth_identify(auth, &caller), rows[i].known);
        assert_false(caller.has_token);
    }
    auth_release(auth);
}

static void a_label_is_shown_before_the_identity(void **state)
{
    char shown[AUTH_SHOWN_BYTES];
    struct auth *auth = rules(ONE " observer * label=reader\n" ONE " admin orders * as=x label=ops\n" ONE
                                  " candidate billing\ncert:a admin * label=by-name\n");
    struct auth_caller one = with_token("one");
    struct auth_caller cert = with_cert("a\n");
    const struct auth_action wish = {.role = AUTH_CANDIDATE, .kind = STR("orders"), .election = STR("e")};
    auth_format_caller(auth, &one, &wish, shown);
    assert_string_equal(shown, "ops (token 7692c3ad)");
    auth_format_caller(auth, &cert, &wish, shown);
    assert_string_equal(shown, "by-name (a)");
    auth_release(auth);
    assert_int_equal(auth_new(&auth, STR(ONE " admin * label="), "tokens", NULL), EA_CONFIG);
    assert_int_equal(auth_new(&auth, STR(ONE " admin label=ops"), "tokens", NULL), EA_CONFIG);
}

static void note_line(void *lines, unsigned line, const char *problem)
{
    buf_format(lines, "%u ", line);
}

static void rules_that_cannot_work_are_reported(void **state)
{
    struct buf lines = BUF_EMPTY;
    struct auth *auth = rules(
        "cert:a candidate orders,billing\ncert:a candidate 'orders*'\n\ncert:a candidate orders/nightly\n"
        "cert:a candidate a.B_c-1* any,'name'\ncert:a admin * as=x\ncert:a candidate * as=x\n");
    auth_lint(auth, true, note_line, &lines);
    auth_lint(auth, false, note_line, &lines);
    assert_true(str_eq(buf_str(&lines), STR("1 2 4 6 1 2 4 6 7 ")));
    buf_fini(&lines);
    auth_release(auth);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_stands_behind_a_nul_is_not_left_out_in_silence),
        cmocka_unit_test(a_caller_may_what_one_of_its_lines_allows),
        cmocka_unit_test(who_sees_some_elections_sees_no_list_of_all),
        cmocka_unit_test(bound_a_caller_acts_under_its_own_name_only),
        cmocka_unit_test(a_pattern_of_many_stars_ends),
        cmocka_unit_test(a_wrong_line_is_named_and_not_shown),
        cmocka_unit_test(a_caller_is_shown_without_its_token),
        cmocka_unit_test(a_label_is_shown_before_the_identity),
        cmocka_unit_test(rules_that_cannot_work_are_reported),
        cmocka_unit_test(only_dns_names_ignore_case),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
