#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "base/secret.h"

static void check_shown(const char *url, const char *shown)
{
    struct buf out = BUF_EMPTY;
    secret_add_url(&out, str_of(url));
    buf_add(&out, "", 1);
    assert_string_equal(out.p, shown);
    buf_fini(&out);
}

static void a_right_url_keeps_all_but_its_password(void **state)
{
    check_shown("redis://host", "redis://host");
    check_shown("REDISS://user:pw@db.example:7001/12?addr=[::1]:7002&db=3",
                "REDISS://user:***@db.example:7001/12?addr=[::1]:7002&db=3");
    check_shown("redis://:pw@[fe80::1%25eth0]:1", "redis://:***@[fe80::1%25eth0]:1");
    check_shown("10.0.0.1:6379", "10.0.0.1:6379");
    check_shown("", "");
}

static void a_wrong_url_shows_no_password_either(void **state)
{
    check_shown("redis://secret@host", "redis://***@host");
    check_shown("redis://:secret", "redis://***");
    check_shown("redis://:my,secret,word@host:1", "redis://:***@host:1");
    check_shown("redis://:se/cr#et@host", "redis://:***@host");
    check_shown("redis://host?password=secret", "redis://host?password=***");
    check_shown("redis://host?password=sec@ret", "redis://***");
    check_shown("redis://host?password=s&ec=r&e=t", "redis://host?password=***&***&***");
    check_shown("redis://host?sentinelPassword=s&ecre=t", "redis://host?sentinelPassword=***&***");
    check_shown("postgres://host?user=u&password=s&ecre=t&sslmode=require",
                "postgres://host?user=***&password=***&***&sslmode=require");
    check_shown("postgres://host?pwd=s&ecre=t", "postgres://host?pwd=***&***");
    check_shown("postgres://host?oauth_client_secret=a&b=c", "postgres://host?oauth_client_secret=***&***");
    check_shown("redis://host?secret", "redis://host?***");
    check_shown("redis://host/secret", "redis://host/***");
    check_shown("redis://host#secret", "redis://host#***");
    check_shown("redis://user:pw@host:secret", "redis://user:***@host:***");
    check_shown("redis://se cret", "redis://***");
    check_shown("redis://[::1]secret", "redis://***");
    check_shown("secret://word", "***");
    check_shown("user:secret@host", "user:***@host");
}

static void a_password_parameter_is_found_after_any_separator(void **state)
{
    static const struct {
        const char *text;
        bool expected;
    } rows[] = {
        {"db;password=x", true},
        {"db;Password = x", true},
        {"db,pwd=x", true},
        {"passwd=x", true},
        {"db sslpassword=x", true},
        {"db?oauth_client_secret=x", true},
        {"db%3Bpassword%3Dx", true},
        {"db%3bpassword%3dx", true},
        {"", false},
        {"password", false},
        {"passwords=1", false},
        {"/run/secret/ca.pem", false},
        {"-c password_encryption=md5", false},
        {"-c app.jwt_secret=x", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(secret_has_parameter(str_of(rows[i].text)), rows[i].expected);
        assert_int_equal(secret_is_likely(str_of(rows[i].text)), rows[i].expected);
    }
    check_shown("postgres://db/app%3Bpassword%3Dsecret", "postgres://db/***");
    check_shown("postgres://db?host=a%3Bpassword%3Dsecret", "postgres://db?host=***");
    check_shown("postgres://db?user=a;password=s&ecre=t", "postgres://db?user=***&***");
    check_shown("postgres://db?a;password=s&ecre=t", "postgres://db?***&***");
}

static void a_masked_url_is_known(void **state)
{
    assert_true(secret_is_masked(STR("redis://:***@host")));
    assert_true(secret_is_masked(STR("redis://host?password=***")));
    assert_true(secret_is_masked(STR("redis://host?password=***&***")));
    assert_true(secret_is_masked(STR("redis://host?password=***&username=***")));
    assert_false(secret_is_masked(STR("redis://:a***@host")));
    assert_false(secret_is_masked(STR("redis://host")));
    assert_false(secret_is_masked(STR("")));
}

static void a_list_is_split_where_urls_begin(void **state)
{
    struct str rest = STR("redis://:a,b;c@d:1, rediss://e;REDIS://f redis://g,h");
    static const char *const urls[] = {"redis://:a,b;c@d:1", "rediss://e", "REDIS://f", "redis://g,h"};
    struct str url;
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        assert_true(secret_next_url(&rest, &url));
        assert_true(str_eq(url, str_of(urls[i])));
    }
    assert_false(secret_next_url(&rest, &url));
}

/* A secret anywhere behind a colon, before an @, or as a value: it is never shown, and what is shown is plain. */
static void random_urls_show_no_secret(void **state)
{
    static const char *const bits[] = {"redis://", "a",  "host", ":", "@",    "/", "?",  "#", "=",
                                       "&",        "[",  "]",    ",", "%",    " ", "\n", "x", "password",
                                       "addr",     "db", "1",    ";", "\xff", "'", "\""};
    uint64_t random = 7;
    for (int round = 0; round < 200000; round++) {
        struct buf url = BUF_EMPTY;
        struct buf shown = BUF_EMPTY;
        random = random * 6364136223846793005U + 1442695040888963407U;
        for (uint64_t i = 0, n = (random >> 60) + 1; i < n; i++) {
            random = random * 6364136223846793005U + 1442695040888963407U;
            buf_add_str(&url, str_of(bits[(random >> 33) % (sizeof bits / sizeof bits[0])]));
        }
        buf_add_str(&url, STR(":s3cr!t@host"));
        secret_add_url(&shown, buf_str(&url));
        assert_null(memmem(shown.p, shown.n, "s3cr", 4));
        for (size_t i = 0; i < shown.n; i++) {
            assert_true(shown.p[i] > ' ' && shown.p[i] <= '~' && shown.p[i] != ',');
        }
        buf_fini(&url);
        buf_fini(&shown);
    }
}

static void arguments_are_masked_in_place_and_copied(void **state)
{
    static const char *const rows[][2] = {
        {"program", "program"},
        {"--store=postgres://app:hunter2@db/app", "--store=postgres://app:***@db/app"},
        {"redis://:hunter2@a,redis://:hunter2@b", "redis://:***@a,redis://:***@b"},
        {"--redis.urls=redis://a?sentinel_password=hunter2", "--redis.urls=redis://a?sentinel_password=***"},
        {"--store=password = hunter2 host=db", "--store=***"},
        {"redis://:p@host", "redis://:***@ho"},
        {"valkey://:hunter2@a,valkeys://:hunter2@b", "valkey://:***@a,valkeys://:***@b"},
        {"postgres://db?oauth_client_secret=hunter2", "postgres://db?oauth_client_secret=***"},
        {"host=db scram_client_key=hunter2", "***"},
        {"--bearer=hunter2", "--bearer=***"},
        {"--bearer", "--bearer"},
        {"--hunter2=x", "***"},
        {"--store=postgres://db/app?pool=5", "--store=postgres://db/app?pool=5"},
        {"user@host", "user@host"},
        {"", ""},
    };
    char arguments[sizeof rows / sizeof rows[0]][64];
    char *argv[sizeof rows / sizeof rows[0]];
    int argc = sizeof rows / sizeof rows[0];
    for (int i = 0; i < argc; i++) {
        argv[i] = memcpy(arguments[i], rows[i][0], strlen(rows[i][0]) + 1);
    }
    char **copy = secret_hide_arguments(argc, argv);
    for (int i = 0; i < argc; i++) {
        assert_string_equal(copy[i], rows[i][0]);
        assert_string_equal(argv[i], rows[i][1]);
        assert_null(memmem(argv[i], strlen(rows[i][0]), "hunter2", 7));
    }
    assert_null(copy[argc]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_right_url_keeps_all_but_its_password),
        cmocka_unit_test(a_wrong_url_shows_no_password_either),
        cmocka_unit_test(a_password_parameter_is_found_after_any_separator),
        cmocka_unit_test(a_masked_url_is_known),
        cmocka_unit_test(a_list_is_split_where_urls_begin),
        cmocka_unit_test(random_urls_show_no_secret),
        cmocka_unit_test(arguments_are_masked_in_place_and_copied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
