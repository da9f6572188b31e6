#include "../support.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <openssl/bio.h>

static struct certificates certificates;

static int setup_group(void **state)
{
    certificates_make(&certificates);
    return 0;
}

static int teardown_group(void **state)
{
    certificates_remove(&certificates);
    return 0;
}

static void good_files_make_a_context(void **state)
{
    struct tls_options options = {.server = true,
                                  .cert_file = certificates.server,
                                  .key_file = certificates.server_key,
                                  .ca_file = certificates.ca,
                                  .alpn = {"h2", "http/1.1"}};
    struct tls_context *context;

    assert_int_equal(tls_context_new(&context, &options, NULL), EA_OK);
    tls_context_release(context);
    options = (struct tls_options){.server = false}; /* trusts what the system trusts */
    assert_int_equal(tls_context_new(&context, &options, NULL), EA_OK);
    tls_context_release(context);
}

static void a_bad_file_is_named_with_the_reason(void **state)
{
    const char *const missing = "/nowhere/x.pem";
    const char *const cert = certificates.server;
    const char *const key = certificates.server_key;
    const struct {
        struct tls_options options;
        const char *text;
    } cases[] = {
        {{.server = true}, "a TLS server needs a certificate"},
        {{.server = true, .cert_file = cert}, "needs a key"},
        {{.server = true, .cert_file = missing, .key_file = key},
         "cannot load certificate \"/nowhere/x.pem\": No such file or directory"},
        {{.server = true, .cert_file = key, .key_file = key}, "server.key\": no PEM certificate"},
        {{.server = true, .cert_file = cert, .key_file = missing},
         "cannot load key \"/nowhere/x.pem\": No such file or directory"},
        {{.server = true, .cert_file = cert, .key_file = certificates.client_key},
         "client.key\": it does not match"},
        {{.server = true, .cert_file = cert, .key_file = key, .ca_file = missing},
         "cannot load CA file \"/nowhere/x.pem\": No such file or directory"},
        {{.server = false, .ca_file = key}, "cannot load CA file"},
        {{.server = true, .cert_file = cert, .key_file = key, .alpn = {""}}, "invalid ALPN protocol name"},
    };

    for (size_t i = 0; i < ARRAY_LENGTH(cases); i++) {
        struct tls_context *context;
        struct error error = ERROR_NONE;

        assert_int_equal(tls_context_new(&context, &cases[i].options, &error), EA_CONFIG);
        assert_null(context);
        if (strstr(error.text, cases[i].text) == NULL) {
            fail_msg("\"%s\" does not say \"%s\"", error.text, cases[i].text);
        }
    }
}

static void reloading_uses_up_no_bio_index(void **state)
{
    struct tls_context *context;
    int before = BIO_get_new_index();

    assert_int_equal(tls_context_new(&context, &(struct tls_options){.ca_file = certificates.ca}, NULL),
                     EA_OK);
    tls_context_release(context);
    assert_int_equal(BIO_get_new_index(), before + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(good_files_make_a_context),
        cmocka_unit_test(a_bad_file_is_named_with_the_reason),
        cmocka_unit_test(reloading_uses_up_no_bio_index),
    };

    return cmocka_run_group_tests(tests, setup_group, teardown_group);
}
