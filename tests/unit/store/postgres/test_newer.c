/* Connection settings with an old libpq, and the warnings about TLS. No test opens a connection. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/postgres/target.h"

#define URL "postgres://app@127.0.0.1/app?"
#define CA  "sslrootcert=/dev/null"

static int version_15(void)
{
    return 150000;
}

static void load_as_version_15(void)
{
    assert_int_equal(clearenv(), 0);
    assert_int_equal(libpq_load(&(struct error){0}), EA_OK);
    libpq.libVersion = version_15;
}

/* `expected` is a part of the error, or of "MODE, no warning", or of "MODE, PARAMETER: WARNING". */
static void expect(const char *url, const char *tls_ca, const char *expected)
{
    struct pg_target target;
    struct error error = ERROR_NONE;
    char outcome[600];
    if (pg_target_init(&target, &(struct postgres_options){.url = url, .tls_ca = tls_ca}, true, &error) ==
        EA_OK) {
        const char *mode = "default";
        for (size_t i = 0; i < target.n_parameters; i++) {
            mode = strcmp(target.keywords[i], "sslmode") == 0 ? target.values[i] : mode;
        }
        const struct pg_url_warning *warning = &target.url.warnings[0];
        bool warns = target.url.n_warnings > 0;
        assert_in_range(target.url.n_warnings, 0, 1);
        (void)snprintf(outcome, sizeof outcome, "%s, %s: %s", mode, warns ? warning->parameter : "no warning",
                       warns ? warning->message : "");
    } else {
        (void)snprintf(outcome, sizeof outcome, "%s", error.text);
    }
    pg_target_fini(&target);
    if (strstr(outcome, expected) == NULL || strstr(outcome, "S3CRET") != NULL) {
        fail_msg("%s: expected \"%s\", got \"%s\"", url, expected, outcome);
    }
}

static void newer_parameter_works_or_names_its_version(void **state)
{
    static const char *const rows[][2] = {
        {"gssdelegation=1", "default, no warning"},
        {"load_balance_hosts=random", "default, no warning"},
        {"load_balance_hosts=yes", "invalid value"},
        {"require_auth=scram-sha-256", "\"require_auth\" requires libpq 16 or later, but version 15"},
        {"require_auth=", "default, no warning"},
        {"sslcertmode=allow", "default, no warning"},
        {"sslcertmode=disable", "\"sslcertmode\" requires libpq 16"},
        {"sslcertmode=require", "\"sslcertmode\" requires libpq 16"},
        {"sslnegotiation=postgres", "default, no warning"},
        {"sslnegotiation=direct", "require, no warning"},
        {"sslnegotiation=drect", "invalid value"},
        {"max_protocol_version=latest", "default, no warning"},
        {"min_protocol_version=3.0", "default, no warning"},
        {"min_protocol_version=3.2", "ignoring a setting that requires libpq 18"},
        {"sslkeylogfile=keys", "ignoring a setting that requires libpq 18"},
        {"oauth_issuer=a", "\" requires libpq 18"},
        {"oauth_scope=a", "\" requires libpq 18"},
        {"oauth_client_id=a", "\" requires libpq 18"},
        {"oauth_client_secret=S3CRET", "\" requires libpq 18"},
        {"scram_client_key=S3CRET=", "\" requires libpq 18"},
        {"scram_server_key=S3CRET=", "\" requires libpq 18"},
        {"gssdelegation=1?sslmode=require", "invalid value"},
    };
    load_as_version_15();
    for (size_t i = 0; i < 2 * ARRAY_LENGTH(rows); i++) {
        char url[200];
        (void)snprintf(url, sizeof url, "%s%s", i % 2 == 0 ? URL : "host=127.0.0.1 user=app ",
                       rows[i / 2][0]);
        expect(url, NULL, rows[i / 2][1]);
    }
}

static void tls_is_not_weakened_silently(void **state)
{
    /* The URL, a variable and its value, and the outcome. */
    static const char *const rows[][4] = {
        {"jdbc:" URL "sslNegotiation=direct", NULL, NULL, "require, no warning"},
        {URL "sslnegotiation=%64irect&sslmode=allow", NULL, NULL, "require, no warning"},
        {"user=app sslnegotiation = 'direct'", NULL, NULL, "require, no warning"},
        {"user=app gssdelegation= sslmode=require", NULL, NULL, "invalid value"},
        {URL "sslnegotiation=direct&" CA, "PGSSLMODE", "verify-full", "default, no warning"},
        {URL "sslnegotiation=direct", "PGSSLMODE", "disable", "conflicts with sslmode=disable"},
        {URL, "PGREQUIREAUTH", "md5", "PGREQUIREAUTH: ignoring a setting that requires libpq 16"},
        {URL, "PGSSLCERTMODE", "disable", "PGSSLCERTMODE: ignoring"},
        {URL, "PGLOADBALANCEHOSTS", "random", "no warning"},
        {URL, "PGTARGETSESSIONATTRS", "leader", "invalid target_session_attrs"},
        {URL "sslmode=require", "PGSSLNEGOTIATION", "direct", "no warning"},
        {URL CA, NULL, NULL, "verify-full, no warning"},
        {URL CA "&sslmode=allow", NULL, NULL, "a CA is set"},
        {URL CA, "PGSSLMODE", "disable", "a CA is set"},
        {URL CA, "PGSSLMODE", "verify-full", "no warning"},
        {URL CA "&useSSL=true", NULL, NULL, "verify-full, no warning"},
        {URL, "PGSSLROOTCERT", "/dev/null", "a CA is set"},
        {URL "sslmode=disable", "PGSSLROOTCERT", "/dev/null", "no warning"},
        {URL "ssl=true", NULL, NULL, "verify-full, no warning"},
        {URL "ssl=true&sslaccept=accept_invalid_certs", NULL, NULL, "require, no warning"},
        {URL "ssl=false&" CA, NULL, NULL, "default, sslrootcert: a CA is set"},
        {URL "ssl=true&sslmode=", NULL, NULL, "verify-full, no warning"},
        {URL "ssl=1&" CA, "PGSSLMODE", "require", "verify-full, no warning"},
        {URL CA, "PGSSLMODE", "", "verify-full, no warning"},
        {URL CA, "PGSSLMODE", "verify-ca", "default, no warning"},
        {URL CA "&sslmode=require", NULL, NULL, "require, no warning"},
        {"user=app " CA, NULL, NULL, "verify-full, no warning"},
        {URL "ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory", NULL, NULL,
         "require, no warning"},
        {URL "ssl=require", "PGSSLMODE", "verify-full", "overrides a stricter default"},
        {URL "ssl=true&sslmode=require", "PGSSLMODE", "verify-full", "no warning"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        load_as_version_15();
        assert_true(rows[i][1] == NULL || setenv(rows[i][1], rows[i][2], 1) == 0);
        expect(rows[i][0], NULL, rows[i][3]);
    }
    load_as_version_15();
    expect(URL, "/dev/null", "verify-full, no warning");
    expect(URL "ssl=require", "/dev/null", "overrides a stricter default");
    expect(URL "sslmode=prefer", "/dev/null", "a CA is set");
    /* If the real libpq is 17 or later, it reads the variable and rejects the default sslmode. */
    PQconninfoOption *known = libpq.conninfoParse("sslnegotiation=direct", NULL);
    assert_int_equal(setenv("PGSSLNEGOTIATION", "direct", 1), 0);
    expect(URL, NULL, known != NULL ? "weak sslmode" : "PGSSLNEGOTIATION: ignoring");
    libpq.conninfoFree(known);
}

static void an_empty_variable_is_unset(void **state)
{
    /* The URL, an empty variable, another one and its value, the outcome, and the value that remains. */
    static const char *const rows[][6] = {
        {URL, "PGSSLMODE", "PGUSER", "a", "prefer, no warning", ""},
        {URL, "PGSSLMODE", "PGREQUIRESSL", "1", "require, no warning", ""},
        {"host=127.0.0.1 sslmode=disable", "PGSSLMODE", "PGUSER", "a", "disable, no warning", ""},
        {URL, "PGTARGETSESSIONATTRS", "PGCHANNELBINDING", "", "default, no warning", ""},
        {URL, "PGTZ", "PGUSER", "a", "default, no warning", NULL},
        {URL, "PGSERVICE", "PGUSER", "a", "default, no warning", NULL},
        {URL, "PGSERVICEFILE", "PGSERVICE", "", "default, no warning", ""},
        {URL, "PGSERVICEFILE", "PGSERVICE", "missing", "definition of service", NULL},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        load_as_version_15();
        assert_true(setenv(rows[i][1], "", 1) == 0 && setenv(rows[i][2], rows[i][3], 1) == 0);
        expect(rows[i][0], NULL, rows[i][4]);
        assert_int_equal(getenv(rows[i][1]) != NULL, rows[i][5] != NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_empty_variable_is_unset),
        cmocka_unit_test(newer_parameter_works_or_names_its_version),
        cmocka_unit_test(tls_is_not_weakened_silently),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
