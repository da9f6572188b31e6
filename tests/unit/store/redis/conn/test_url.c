/* store/redis/conn/url.c */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "base/redis_url.h"
#include "store/redis/conn/url.h"

static void expect_shown(const char *text, const char *expected)
{
    char shown[200];
    redis_url_redact(str_of(text), shown, sizeof shown);
    assert_string_equal(shown, expected);
}

static void expect_wrong(const char *text, const char *expected)
{
    struct redis_url url;
    struct error error = ERROR_NONE;
    assert_int_equal(redis_url_parse(&url, str_of(text), &error), EA_CONFIG);
    assert_string_equal(error.text, expected);
}

static void a_full_url_comes_apart(void **state)
{
    struct redis_url url;
    struct error error = ERROR_NONE;
    const char *text = "rediss://us%3Aer:p%40ss%2F%20w@db.example:7001/12?addr=[::1]:7002&addr=10.0.0.3";
    assert_int_equal(redis_url_parse(&url, str_of(text), &error), EA_OK);
    assert_true(url.tls);
    assert_string_equal(url.user, "us:er");
    assert_string_equal(url.password, "p@ss/ w");
    assert_int_equal(url.db, 12);
    assert_int_equal(url.n_servers, 3);
    assert_string_equal(url.servers[0].host, "db.example");
    assert_int_equal(url.servers[0].port, 7001);
    assert_string_equal(url.servers[0].text, "db.example:7001");
    assert_string_equal(url.servers[1].host, "::1");
    assert_string_equal(url.servers[1].text, "[::1]:7002");
    assert_string_equal(url.servers[2].text, "10.0.0.3:6379");
    redis_url_fini(&url);
}

static void a_short_url_means_the_defaults(void **state)
{
    struct redis_url url;
    assert_int_equal(redis_url_parse(&url, STR("redis://a/"), NULL), EA_OK);
    assert_false(url.tls);
    assert_null(url.user);
    assert_null(url.password);
    assert_int_equal(url.db, 0);
    assert_string_equal(url.servers[0].text, "a:6379");
    redis_url_fini(&url);
    assert_int_equal(redis_url_parse(&url, STR("redis://:pw@a"), NULL), EA_OK);
    assert_null(url.user);
    assert_string_equal(url.password, "pw");
    redis_url_fini(&url);
    assert_int_equal(redis_url_parse(&url, STR("REDIS://a?db=2&dial_timeout=5s&protocol=3"), NULL), EA_OK);
    assert_int_equal(url.db, 2);
    redis_url_fini(&url);
}

static void every_mistake_is_named(void **state)
{
    expect_wrong("http://a", "redis.urls: http://a: the URL must start with redis://, rediss://, valkey://, "
                             "valkeys:// or unix://");
    expect_wrong(
        "", "redis.urls: : the URL must start with redis://, rediss://, valkey://, valkeys:// or unix://");
    expect_wrong("redis://", "redis.urls: redis://: the host is missing");
    expect_wrong("redis://a b", "redis.urls: redis://***: the host is not a name or an address");
    expect_wrong("redis://a:0", "redis.urls: redis://a:0: the port must be a number from 1 to 65535");
    expect_wrong("redis://a:65536", "redis.urls: redis://a:65536: the port must be a number up to 65535");
    expect_wrong("redis://a:", "redis.urls: redis://a:: the port must be a number up to 65535");
    expect_wrong("redis://[::1", "redis.urls: redis://[::1: missing ] after the IPv6 address");
    expect_wrong("redis://[::1]7", "redis.urls: redis://***: only :port may follow the ] of an IPv6 address");
    expect_wrong("redis://a/x", "redis.urls: redis://a/***: the database must be a number from 0 to 65535");
    expect_wrong("redis://a?password=hun&ter2=x", "redis.urls: \"password\": an unknown parameter follows; "
                                                  "remove it, or write & in the password as %26");
    expect_wrong("redis://a?addr=", "redis.urls: redis://a?addr=: the host is missing");
    expect_wrong("redis://a#x", "redis.urls: redis://a#***: a # must be written as %23");
    expect_wrong("redis://user:@a", "redis.urls: redis://user:***@a: the password is empty");
    expect_wrong("redis://u:%zz@a",
                 "redis.urls: redis://u:***@a: user or password has a malformed percent-escape");
    expect_wrong("redis://u:%00@a",
                 "redis.urls: redis://u:***@a: user or password has a malformed percent-escape");
}

static void a_password_is_never_shown(void **state)
{
    expect_shown("redis://user:secret@host:1/0", "redis://user:***@host:1/0");
    expect_shown("redis://:secret@host", "redis://:***@host");
    expect_shown("redis://user:se@cret@host", "redis://user:***@host");
    expect_shown("redis://user:se/cr?et@host", "redis://user:***@host");
    expect_shown("user:secret@host", "user:***@host");
    expect_shown("redis://host?password=secret&addr=b", "redis://host?password=***&addr=b");
    expect_shown("redis://us\ner:secret@host", "redis://***:***@host");
    expect_wrong(
        "redis://u:a/secret@host",
        "redis.urls: redis://u:***@host: escape / ? # in credentials as %2F %3F %23, and any later @ as %40");
}

static void expect_refused(enum redis_mode mode, const char *const *texts, size_t n, const char *expected)
{
    struct redis_url urls[REDIS_NODES_MAX];
    struct error error = ERROR_NONE;
    size_t parsed;
    assert_int_equal(redis_urls_parse(urls, &parsed, texts, n, mode, &error), EA_CONFIG);
    assert_string_equal(error.text, expected);
    redis_urls_fini(urls, parsed);
}

static void what_cannot_be_a_quorum_is_refused(void **state)
{
    static const char *const two[] = {"redis://a", "redis://b"};
    static const char *const twice[] = {"redis://a", "redis://b", "redis://a:6379/1"};
    static const char *const itself[] = {"redis://a?addr=a"};
    static const char *const unequal[] = {"redis://a?addr=b", "redis://c", "redis://d?addr=e"};
    static const char *const group[] = {"redis://a?addr=b"};
    static const char *const database[] = {"redis://a/1"};
    static const char *const many[REDIS_NODES_MAX + 2] = {"redis://a"};
    expect_refused(REDIS_SINGLE, two, 2,
                   "redis.urls: the number of nodes must be odd (1, 3, 5, ...), got 2; add or remove one");
    expect_refused(REDIS_SINGLE, two, 0,
                   "redis.urls: no URL is set; the Redis store requires an odd number (1, 3, 5, ...)");
    expect_refused(REDIS_SINGLE, many, ARRAY_LENGTH(many), "redis.urls: 17 nodes; at most 15");
    expect_refused(REDIS_SINGLE, twice, 3, "redis.urls: a:6379 is listed twice, in URL 1 and in URL 3");
    expect_refused(REDIS_CLUSTER, itself, 1, "redis.urls: a:6379 is listed twice, in URL 1 and in URL 1");
    expect_refused(REDIS_SHARDING, unequal, 3,
                   "redis.urls: group 1 has 2 servers and group 2 has 1: all groups must have the same size");
    expect_refused(
        REDIS_SINGLE, group, 1,
        "redis.urls: redis://a?addr=b: addr= requires master_name, or redis.mode sharding or cluster");
    expect_refused(REDIS_CLUSTER, database, 1,
                   "redis.urls: redis://a/1: Redis Cluster supports database 0 only");
}

static void good_ones_are_taken_in_every_mode(void **state)
{
    static const char *const groups[] = {"redis://a?addr=b", "redis://c/3?addr=d", "redis://e?addr=f"};
    static const char *const one[] = {"redis://a"};
    struct redis_url urls[REDIS_NODES_MAX];
    size_t n;
    assert_int_equal(redis_urls_parse(urls, &n, groups, 3, REDIS_SHARDING, NULL), EA_OK);
    assert_int_equal(n, 3);
    redis_urls_fini(urls, n);
    for (enum redis_mode mode = REDIS_SINGLE; mode <= REDIS_CLUSTER; mode++) {
        assert_int_equal(redis_urls_parse(urls, &n, one, 1, mode, NULL), EA_OK);
        redis_urls_fini(urls, n);
    }
}

static void sentinel_and_unix_urls_are_parsed(void **state)
{
    struct redis_url url;
    assert_int_equal(
        redis_url_parse(&url, STR("rediss://u:p@s1:26379/2?master_name=m&addr=s2%3A26380&skip_verify=true"),
                        NULL),
        EA_OK);
    assert_true(url.skip_verify && url.db == 2 && url.servers[1].port == 26380);
    assert_string_equal(url.name, "s1:26379/m");
    assert_true(url.tls && url.sentinel_tls);
    assert_string_equal(url.password, "p");
    assert_string_equal(url.sentinel_user, "u");
    redis_url_fini(&url);
    assert_int_equal(
        redis_url_parse(&url, STR("rediss://:p@s?password=&sentinel_tls=false&master_name=m"), NULL), EA_OK);
    assert_true(url.tls && !url.sentinel_tls);
    assert_null(url.password);
    assert_string_equal(url.sentinel_password, "p");
    redis_url_fini(&url);
    assert_int_equal(redis_url_parse(&url, STR("unix://:p@/run/my%20redis.sock?db=3"), NULL), EA_OK);
    assert_string_equal(url.servers[0].host, "unix:/run/my redis.sock");
    assert_int_equal(url.db, 3);
    redis_url_fini(&url);
    static const char *const invalid[][2] = {
        {"unix://run/r.sock", "absolute"},
        {"unix://", "absolute"},
        {"unix:///r?addr=b", "cannot have"},
        {"redis://s?master_name=", "1 to 128"},
        {"redis://a?skip_verify=true", "requires rediss"},
        {"rediss://a?skip_verify=perhaps", "true or false"},
        {"rediss://a?sentinel_tls=false", "sentinel_tls requires master_name"},
        {"rediss://s?master_name=m&sentinel_tls=", "sentinel_tls must be true or false"},
        {"redis://s?master_name=%z", "percent-escape"},
        {"redis://a?ssl_ca_certs=f", "requires rediss"},
        {"redis://a?ssl_cert_reqs=required", "requires rediss"},
        {"redis://a?ssl_check_hostname=1", "requires rediss"},
        {"redis://a?ssl=on", "true or false"},
        {"redis://a?tls=false", "must be true"},
        {"unix:///r?ssl=true", "cannot use TLS"},
        {"rediss://a?ssl_cert_reqs=", "required, optional"},
        {"rediss://a?verifyPeer=false", "FULL, CA"},
        {"rediss://a?ssl_check_hostname=", "true or false"},
        {"rediss://a?ssl_cert_reqs=required&skip_verify=1", "both require"},
        {"rediss://a?skip_verify=0&verifyPeer=NONE", "both require"},
        {"rediss://a?ssl_check_hostname=1&ssl_cert_reqs=none", "both require"},
        {"rediss://a?verifyPeer=FULL&verifyPeer=CA", "both require"},
        {"rediss://a?ssl_keyfile=f", "requires ssl_certfile"},
        {"rediss://a?ssl_min_version=772", "\"ssl_min_version\": unsupported"},
        {"redis://a?sssl=true", "unsupported"},
        {"redis://a?sentinelMasterId=m", "unsupported"},
        {"redis://a?family=0?ssl=true", "write & between"},
        {"redis://a?timeout=5s;ssl=true", "write & between"},
        {"redis://a?hunter2", "?***: unsupported"},
        {"redis://:p@a?password=q", "twice"},
        {"redis://u:p@a?username=v", "twice"},
        {"redis://a?username=u", "password is empty"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(invalid); i++) {
        struct error error = ERROR_NONE;
        assert_int_equal(redis_url_parse(&url, str_of(invalid[i][0]), &error), EA_CONFIG);
        assert_non_null(strstr(error.text, invalid[i][1]));
    }
}

static void all_nodes_need_the_same_tls_parameters(void **state)
{
    static const char *const others[] = {"rediss://c?skip_verify=1", "rediss://c?verifyPeer=CA",
                                         "rediss://c?ssl_ca_certs=f", "rediss://c?ssl_certfile=f"};
    for (size_t i = 0; i < ARRAY_LENGTH(others); i++) {
        const char *const urls[] = {"redis://a", "rediss://b", others[i]};
        expect_refused(REDIS_SINGLE, urls, 3,
                       "redis.urls: all rediss:// URLs must have the same TLS parameters");
    }
}

static void tls_parameters_are_translated(void **state)
{
    static const char *const rows[][2] = {
        {"redis://a?ssl=false", "plain"},
        {"redis://a?family=0&ssl=True", "full"},
        {"redis://a?tls=true", "full"},
        {"redis://a?master_name=m&ssl=1", "full"},
        {"rediss://a?ssl=false", "full"},
        {"redis://a?ssl_cert_reqs=required&ssl=true", "full"},
        {"rediss://a?ssl_cert_reqs=optional", "full"},
        {"rediss://a?ssl_cert_reqs=CERT_REQUIRED&ssl_check_hostname=True", "full"},
        {"rediss://a?verifyPeer=FULL", "full"},
        {"rediss://a?verifyPeer=CA", "chain"},
        {"rediss://a?ssl_cert_reqs=required&ssl_check_hostname=False", "chain"},
        {"rediss://a?ssl_cert_reqs=none&ssl_check_hostname=False", "none"},
        {"rediss://a?ssl_cert_reqs=CERT_NONE", "none"},
        {"rediss://a?verifyPeer=NONE", "none"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct redis_url url;
        assert_int_equal(redis_url_parse(&url, str_of(rows[i][0]), NULL), EA_OK);
        const char *verified = url.skip_verify ? "none" : url.skip_host_name ? "chain" : "full";
        assert_string_equal(url.tls ? verified : "plain", rows[i][1]);
        assert_true(url.sentinel_tls == url.tls && redis_url_has_tls(str_of(rows[i][0])) == url.tls);
        redis_url_fini(&url);
    }
}

static void urls_of_other_clients_are_accepted(void **state)
{
    /* The result is user|password|database|unknown parameters. */
    static const char *const rows[][2] = {
        {"redis://a?", "||0|"},
        {"redis://a/1?socket_timeout=5&decode_responses=True&", "||1|"},
        {"redis://a?database=2&clientName=shop&timeout=5s", "||2|"},
        {"redis://a?client_name=a=b", "||0|"},
        {"redis://a?keyPrefix=shop&family=6&color=red", "||0|keyPrefix, color"},
        {"redis://p@a", "|p|0|"},
        {"redis://:@a", "||0|"},
        {"redis://default@a", "||0|"},
        {"redis://default:@a", "||0|"},
        {"redis://a?username=u&password=p&family=0", "u|p|0|"},
        {"redis://:p@a?username=u", "u|p|0|"},
        {"unix://u@/r.sock?db=3&password=p", "u|p|3|"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct redis_url url;
        char found[64];
        assert_int_equal(redis_url_parse(&url, str_of(rows[i][0]), NULL), EA_OK);
        (void)snprintf(found, sizeof found, "%s|%s|%u|%s", url.user != NULL ? url.user : "",
                       url.password != NULL ? url.password : "", url.db,
                       url.unknown != NULL ? url.unknown : "");
        assert_string_equal(found, rows[i][1]);
        redis_url_fini(&url);
    }
}

static void any_escaped_data_password_is_parsed_and_masked(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (int round = 0; round < 1000; round++) {
        char password[17] = "";
        char text[128] = "redis://s?master_name=m&password=";
        char shown[128];
        for (size_t i = 0, n = 1 + rng_below(&rng, 16); i < n; i++) {
            password[i] = (char)(1 + rng_below(&rng, 255));
            (void)snprintf(text + strlen(text), 4, "%%%02X", (unsigned char)password[i]);
        }
        struct redis_url url;
        assert_int_equal(redis_url_parse(&url, str_of(text), NULL), EA_OK);
        assert_string_equal(url.password, password);
        assert_null(url.sentinel_password);
        redis_url_fini(&url);
        redis_url_redact(str_of(text), shown, sizeof shown);
        assert_null(strchr(shown, '%'));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_full_url_comes_apart),
        cmocka_unit_test(a_short_url_means_the_defaults),
        cmocka_unit_test(every_mistake_is_named),
        cmocka_unit_test(sentinel_and_unix_urls_are_parsed),
        cmocka_unit_test(all_nodes_need_the_same_tls_parameters),
        cmocka_unit_test(tls_parameters_are_translated),
        cmocka_unit_test(urls_of_other_clients_are_accepted),
        cmocka_unit_test(any_escaped_data_password_is_parsed_and_masked),
        cmocka_unit_test(a_password_is_never_shown),
        cmocka_unit_test(what_cannot_be_a_quorum_is_refused),
        cmocka_unit_test(good_ones_are_taken_in_every_mode),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
