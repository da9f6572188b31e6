#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "support.h"

static const char *const all[] = {"embedded", "memory", "redis", "kubernetes", "postgres", NULL};

static void redis_urls_are_split(void **state)
{
    struct loaded l;
    expect_loaded(
        &l, .drivers = all,
        .env =
            LIST("EA_STORE=redis://:a,b@r1, unix:///run/r.sock,rediss://s1?master_name=m&addr=s2:26379\n"));
    assert_string_equal(l.config->driver, "redis");
    assert_int_equal(l.config->redis_urls.n, 3);
    assert_string_equal(l.config->redis_urls.items[0], "redis://:a,b@r1");
    assert_string_equal(l.config->redis_urls.items[1], "unix:///run/r.sock");
    assert_string_equal(l.config->redis_urls.items[2], "rediss://s1?master_name=m&addr=s2:26379");
    assert_int_equal(l.warnings.n, 0);
    loaded_fini(&l);
}

static void postgres_url_stays_whole_in_every_source(void **state)
{
#define URL "postgresql://app:a,b@db1:5432,db2/app?sslmode=require"
    const struct load_options sources[] = {
        {.drivers = all, .env = LIST("EA_STORE=\"" URL "\"")},
        {.drivers = all, .dotenv = "EA_STORE=" URL},
        {.drivers = all, .flags = LIST("--store", URL)},
        {.drivers = all, .yaml = "store: " URL},
        {.drivers = all, .yaml = "store:\n  holdoff: 30s\n  url: " URL},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(sources); i++) {
        struct loaded l;
        load(&l, &sources[i]);
        assert_string_equal(l.error.text, "");
        assert_string_equal(l.config->driver, "postgres");
        assert_string_equal(l.config->store_urls.items[0], URL);
        loaded_fini(&l);
    }
}

static void other_stores_are_selected_by_name(void **state)
{
    struct loaded l;
    expect_loaded(&l, .env = LIST("EA_STORE=embedded:///my data"));
    assert_string_equal(l.config->embedded_path, "/my data");
    loaded_fini(&l);
    expect_loaded(&l, .drivers = all, .env = LIST("EA_STORE=kubernetes:jobs", "EA_DRIVER=kubernetes"));
    assert_string_equal(l.config->kube_lease_namespace, "jobs");
    loaded_fini(&l);
    expect_loaded(&l, .drivers = all, .env = LIST("EA_STORE=Memory"));
    assert_string_equal(l.config->driver, "memory");
    loaded_fini(&l);
    expect_loaded(&l, .env = LIST("EA_STORE="));
    assert_true(warned(&l, "EA_STORE is empty, so this agent uses the embedded store"));
    loaded_fini(&l);
}

static void conflicts_name_both_settings(void **state)
{
    expect_error("EA_STORE: conflicts with EA_DRIVER; set only one of them",
                 .env = LIST("EA_STORE=redis://a", "EA_DRIVER=embedded"));
    expect_error("EA_STORE: conflicts with EA_REDIS_URLS; set only one of them",
                 .env = LIST("EA_STORE=redis://a", "EA_REDIS_URLS=redis://b"));
    expect_error("EA_STORE: conflicts with EA_REDIS_URLS; set only one of them",
                 .env = LIST("EA_STORE=postgres://a", "EA_REDIS_URLS=redis://b"));
    expect_error("EA_STORE: conflicts with EA_EMBEDDED_PATH; set only one of them",
                 .env = LIST("EA_STORE=embedded:/a", "EA_EMBEDDED_PATH=/b"));
    expect_error("EA_STORE: only Redis URLs can form a list; for several PostgreSQL hosts, use "
                 "postgres://HOST1,HOST2/DATABASE",
                 .env = LIST("EA_STORE=redis://a,postgres://b"));
    expect_error("driver postgres requires a URL; set EA_STORE=postgres://USER@HOST/DATABASE", .drivers = all,
                 .env = LIST("EA_DRIVER=postgres"));
}

static void stray_space_does_not_select_another_database(void **state)
{
    expect_error("EA_EMBEDDED_PATH begins or ends with a space, which becomes part of the value; correct it, "
                 "or set embedded.path in the YAML file if this is intended",
                 .env = LIST("EA_EMBEDDED_PATH=/db "));
    struct loaded l;
    expect_loaded(&l, .env = LIST("EA_STORE=embedded:/db "));
    assert_string_equal(l.config->embedded_path, "/db");
    loaded_fini(&l);
    expect_loaded(&l, .yaml = "embedded.path: '/db '");
    assert_string_equal(l.config->embedded_path, "/db ");
    loaded_fini(&l);
}

static void printed_configuration_loads_again(void **state)
{
    static const char *const cases[][2] = {
        {"EA_STORE=" URL, "postgresql://app:***@db1:5432,db2/app?sslmode=require"},
        {"EA_STORE=redis://s?master_name=m&password=x", "redis://s?master_name=m&password=***"},
        {"EA_STORE=unix://:x@/run/r.sock?db=1", "unix://:***@/run/r.sock?db=1"},
        {"EA_STORE=embedded:/a,b", "embedded:/a,b"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(cases); i++) {
        struct loaded l;
        struct buf yaml = BUF_EMPTY;
        expect_loaded(&l, .drivers = all, .env = LIST(cases[i][0]));
        config_print(l.config, &yaml);
        buf_add(&yaml, "", 1);
        loaded_fini(&l);
        assert_non_null(strstr(yaml.p, cases[i][1]));
        expect_loaded(&l, .drivers = all, .env = LIST(cases[i][0]), .yaml = yaml.p);
        assert_string_equal(l.config->store_urls.items[0], strchr(cases[i][0], '=') + 1);
        loaded_fini(&l);
        buf_fini(&yaml);
    }
}

static void random_passwords_are_never_shown(void **state)
{
    static const char *const around[][2] = {
        {"postgres://app:", "@db1,db2/app"},
        {"postgres://db/app?password=", "&sslmode=require"},
        {"redis://s?master_name=m&password=", ""},
        {"unix://:", "@/run/r.sock"},
        {"mysql://app:", "@db"},
        {"host=db password=", ""},
    };
    static const char alphabet[] = "ZZZZ,;:/?#@&% '\"[]";
    unsigned seed = 1;
    for (size_t i = 0; i < 3000; i++) {
        char password[9] = "";
        for (size_t k = 0; k + 1 < sizeof password; k++) {
            password[k] = alphabet[(size_t)rand_r(&seed) % (sizeof alphabet - 1)];
        }
        const char *const *parts = around[i % ARRAY_LENGTH(around)];
        char variable[128];
        snprintf(variable, sizeof variable, "EA_STORE=%s%s%s", parts[0], password, parts[1]);
        struct loaded l;
        load(&l, &(const struct load_options){.drivers = all, .env = LIST(variable)});
        buf_add_str(&l.warnings, str_of(l.error.text));
        if (l.e == EA_OK) {
            config_print(l.config, &l.warnings);
        }
        if (memchr(l.warnings.p, 'Z', l.warnings.n) != NULL) {
            fail_msg("password shown for %s", variable);
        }
        loaded_fini(&l);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(redis_urls_are_split),
        cmocka_unit_test(postgres_url_stays_whole_in_every_source),
        cmocka_unit_test(other_stores_are_selected_by_name),
        cmocka_unit_test(conflicts_name_both_settings),
        cmocka_unit_test(stray_space_does_not_select_another_database),
        cmocka_unit_test(printed_configuration_loads_again),
        cmocka_unit_test(random_passwords_are_never_shown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
