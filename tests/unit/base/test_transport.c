/* Tests base/transport.c, and the URL schemes that select a transport for Redis. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/redis_url.h"
#include "base/transport.h"

static void only_verified_and_local_connections_are_safe(void **state)
{
    static const struct {
        const char *host;
        const char *text;
        enum transport_security security;
        bool is_safe;
    } rows[] = {
        {"db", "not encrypted", TRANSPORT_PLAINTEXT, false},
        {"192.0.2.127", "not encrypted", TRANSPORT_PLAINTEXT, false},
        {"127.example", "not encrypted", TRANSPORT_PLAINTEXT, false},
        {"2001:db8::1", "not encrypted", TRANSPORT_PLAINTEXT, false},
        {"127.0.0.2", "local connection is not encrypted", TRANSPORT_PLAINTEXT, true},
        {"::1", "local", TRANSPORT_PLAINTEXT, true},
        {"localhost", "local", TRANSPORT_PLAINTEXT, true},
        {"unix:/run/redis.sock", "local", TRANSPORT_PLAINTEXT, true},
        {"", "local", TRANSPORT_PLAINTEXT, true},
        {"localhost", "certificate is not verified", TRANSPORT_TLS_UNVERIFIED, false},
        {"db", "host name is not verified", TRANSPORT_TLS_CA_VERIFIED, false},
        {"db", "host name are verified", TRANSPORT_TLS_VERIFIED, true},
        {"db", "GSSAPI", TRANSPORT_GSSAPI, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct transport_finding finding = transport_describe(rows[i].security, rows[i].host, "the fix");
        assert_int_equal(finding.is_safe, rows[i].is_safe);
        assert_non_null(strstr(finding.text, rows[i].text));
        assert_int_equal(strstr(finding.text, "; the fix") == NULL, rows[i].is_safe);
    }
}

static void scheme_selects_the_transport(void **state)
{
    static const struct {
        const char *url;
        enum redis_scheme scheme;
    } rows[] = {
        {"redis://a", REDIS_SCHEME_TCP},   {"valkey://a", REDIS_SCHEME_TCP}, {"rediss://a", REDIS_SCHEME_TLS},
        {"VALKEYS://a", REDIS_SCHEME_TLS}, {"unix:///a", REDIS_SCHEME_UNIX}, {"valkey:/", REDIS_SCHEME_NONE},
        {"", REDIS_SCHEME_NONE},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(redis_url_scheme(str_of(rows[i].url)), rows[i].scheme);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_verified_and_local_connections_are_safe),
        cmocka_unit_test(scheme_selects_the_transport),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
