#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "auth/auth.h"

static bool same_token(const char *field)
{
    static const unsigned char one[] = {0x76, 0x92, 0xc3, 0xad, 0x35, 0x40, 0xbb, 0x80};
    struct auth_caller caller = {.has_token = false};
    bool taken = auth_read_token(&caller, str_of(field));
    assert_int_equal(taken, caller.has_token);
    return taken && memcmp(caller.digest, one, sizeof one) == 0;
}

static void the_token_comes_as_a_bearer_or_as_a_password(void **state)
{
    assert_true(same_token("Bearer one"));
    assert_true(same_token("bearer   one "));
    assert_true(same_token("Basic eDpvbmU="));     /* x:one */
    assert_true(same_token("basic Om9uZQ=="));     /* :one */
    assert_true(same_token("Basic dXNlcjpvbmU=")); /* user:one */
    assert_false(same_token("Bearer two"));
}

static void what_is_no_token_is_none(void **state)
{
    static const char *const fields[] = {
        "",       " ",           "Bearer",    "Bearer ",        "one",        "Digest one",
        "Basic ", "Basic eDpvb", "Basic ===", "Basic eHl6eA==", "Basic ****", "Basic ===="};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        struct auth_caller caller = {.has_token = false};
        assert_false(auth_read_token(&caller, str_of(fields[i])));
        assert_false(caller.has_token);
    }
}

static void a_new_token_is_let_in_by_its_line(void **state)
{
    char tokens[2][AUTH_TOKEN_BYTES];
    for (int i = 0; i < 2; i++) {
        struct buf line = BUF_EMPTY;
        struct buf field = BUF_EMPTY;
        struct auth *auth;
        struct auth_caller caller = {.names = STR("")};
        assert_int_equal(auth_make_token(tokens[i], &line, STR("observer *"), NULL), EA_OK);
        assert_int_equal(strlen(tokens[i]), AUTH_TOKEN_BYTES - 2);
        assert_int_equal(auth_new(&auth, buf_str(&line), "tokens", NULL), EA_OK);
        buf_format(&field, "Bearer %s", tokens[i]);
        assert_true(auth_read_token(&caller, buf_str(&field)));
        assert_true(auth_identify(auth, &caller));
        auth_release(auth);
        buf_fini(&line);
        buf_fini(&field);
    }
    assert_string_not_equal(tokens[0], tokens[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_token_comes_as_a_bearer_or_as_a_password),
        cmocka_unit_test(what_is_no_token_is_none),
        cmocka_unit_test(a_new_token_is_let_in_by_its_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
