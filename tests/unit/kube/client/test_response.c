#include "../rig.h"

#include <string.h>

#include "base/mem.h"
#include "kube/client/internal.h"
#include "kube/timestamp.h"

static void statuses_mean_errors(void **state)
{
    static const struct {
        long status;
        enum err err;
        bool is_retryable;
    } rows[] = {{200, EA_OK, false},          {201, EA_OK, false},
                {400, EA_INVALID, false},     {401, EA_UNAUTHENTICATED, false},
                {403, EA_DENIED, false},      {404, EA_NOT_FOUND, false},
                {409, EA_HELD, false},        {410, EA_UNAVAILABLE, false},
                {429, EA_EXHAUSTED, true},    {500, EA_UNAVAILABLE, true},
                {501, EA_UNAVAILABLE, false}, {503, EA_UNAVAILABLE, true},
                {302, EA_UNAVAILABLE, false}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct kube_status_class verdict = kube_classify_status(rows[i].status);
        assert_int_equal(verdict.err, rows[i].err);
        assert_int_equal(verdict.is_retryable, rows[i].is_retryable);
    }
}

static void the_servers_words_are_kept_but_printable(void **state)
{
    struct kube_request request = {.what = "list pods"};
    kube_set_status_error(&request, EA_DENIED, 403,
                          STR("{\"message\":\"User \\\"bob\\\" cannot\\nlist\",\"reason\":\"Forbidden\"}"));
    assert_string_equal(request.error.text, "list pods: User \"bob\" cannot\\nlist");
    assert_string_equal(request.reason, "Forbidden");
    kube_set_status_error(&request, EA_UNAVAILABLE, 502, STR("<html>bad gateway</html>"));
    assert_string_equal(request.error.text, "list pods: the API server returned status 502");
}

#define FORBIDDEN(cause) "{\"message\":\"leases.coordination.k8s.io \\\"x\\\" is forbidden: " cause "\"}"

static void a_denial_is_classified_by_its_message(void **state)
{
    static const struct {
        const char *body;
        int status;
        enum kube_denial denial;
    } rows[] = {
        {FORBIDDEN("exceeded quota: q, requested: count/leases.coordination.k8s.io=1"), 403,
         KUBE_DENIAL_QUOTA},
        {FORBIDDEN("status unknown for quota: q"), 403, KUBE_DENIAL_QUOTA},
        {FORBIDDEN("cannot set an ownerRef on a resource you can't delete: , <nil>"), 403, KUBE_DENIAL_OWNER},
        {FORBIDDEN("User cannot create resource"), 403, KUBE_DENIAL_OTHER},
        {FORBIDDEN("exceeded quota: q"), 500, KUBE_DENIAL_OTHER},
        {"{}", 403, KUBE_DENIAL_OTHER},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct kube_request request = {.what = "create leases"};
        kube_set_status_error(&request, kube_classify_status(rows[i].status).err, rows[i].status,
                              str_of(rows[i].body));
        assert_int_equal(request.denial, rows[i].denial);
    }
}

static void pauses_grow_and_differ_and_obey(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned n = 1; n < 100; n++) {
        int64_t us = kube_backoff_us(n, 0, &rng);
        assert_true(us >= 50000 && us <= 10000000);
        assert_true(n < 10 || us >= 5000000);
    }
    int64_t told_us = kube_backoff_us(1, 7000000, &rng);
    assert_true(told_us >= 7000000 && told_us <= 8000000);
    assert_int_equal(kube_retry_after_us(0), 0);
    assert_int_equal(kube_retry_after_us(7), 7000000);
    assert_int_equal(kube_retry_after_us(INT64_MAX), 60000000);
}

static void times_are_written_with_microseconds(void **state)
{
    char text[KUBE_TIME_BYTES];
    kube_time_format((struct wall){1795525809123456}, text);
    assert_string_equal(text, "2026-11-24T13:10:09.123456Z");
}

static enum err plugin(const char *json, struct kube_plugin_output *out, struct error *error)
{
    return kube_plugin_parse_output(str_of(json), "client.authentication.k8s.io/v1", (struct wall){0}, out,
                                    error);
}

static void a_plugins_answer_is_read(void **state)
{
    struct kube_plugin_output out;
    struct error error = ERROR_NONE;
    assert_int_equal(
        plugin("{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\"status\":"
               "{\"token\":\"t\",\"expirationTimestamp\":\"1970-01-01T00:01:00Z\"}}",
               &out, &error),
        EA_OK);
    assert_int_equal(out.token.n, 1);
    assert_int_equal(out.expires_in_us, 60000000);
    kube_plugin_output_fini(&out);
}

static void a_plugins_nonsense_is_refused(void **state)
{
#define HEAD "{\"apiVersion\":\"client.authentication.k8s.io/v1\",\"kind\":\"ExecCredential\",\"status\":"
    static const char *const rows[] = {
        "",
        "{}",
        "{\"apiVersion\":\"client.authentication.k8s.io/"
        "v1beta1\",\"kind\":\"ExecCredential\",\"status\":{\"token\":\"t\"}}",
        HEAD "{}}",
        HEAD "{\"token\":1}}",
        HEAD "{\"token\":\"a\\nb\"}}",
        HEAD "{\"clientCertificateData\":\"c\"}}",
        HEAD "{\"token\":\"t\",\"expirationTimestamp\":\"soon\"}}",
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct kube_plugin_output out;
        struct error error = ERROR_NONE;
        assert_int_equal(plugin(rows[i], &out, &error), EA_PROTOCOL);
        kube_plugin_output_fini(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(statuses_mean_errors),
        cmocka_unit_test(the_servers_words_are_kept_but_printable),
        cmocka_unit_test(a_denial_is_classified_by_its_message),
        cmocka_unit_test(pauses_grow_and_differ_and_obey),
        cmocka_unit_test(times_are_written_with_microseconds),
        cmocka_unit_test(a_plugins_answer_is_read),
        cmocka_unit_test(a_plugins_nonsense_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
