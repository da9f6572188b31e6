/* The agent's warnings about its store and its listeners. */
#include "fixture.h"

#include <stdio.h>
#include <string.h>

#include "agent/internal.h"

#define HOST "192.0.2.1"

static bool is_local;

/* The linker substitutes these two functions, so that the test opens no socket. */
void fake_host(const struct listener *listener,
               char out[LISTENER_HOST_BYTES]) __asm__("__wrap_listener_host");
void fake_host(const struct listener *listener, char out[LISTENER_HOST_BYTES])
{
    (void)snprintf(out, LISTENER_HOST_BYTES, HOST);
}

bool fake_is_local(const struct listener *listener) __asm__("__wrap_listener_is_local");
bool fake_is_local(const struct listener *listener)
{
    return is_local;
}

static void a_change_of_the_store_is_logged_once(void **state)
{
    static const struct {
        const char *line; /* For the second status. NULL if nothing is logged. */
        struct store_status statuses[2];
        bool is_private;
        bool is_monitor;
    } rows[] = {
        {NULL, {{STORE_STARTING}, {STORE_STARTING}}},
        {NULL, {{STORE_UP}, {STORE_CLOSING}}},
        {"warning store: store is unavailable", {{STORE_STARTING}, {STORE_DOWN}}},
        {"warning store: store is unavailable", {{STORE_UP}, {STORE_STARTING}}},
        {"info store: store is available", {{STORE_DOWN}, {STORE_UP}}},
        {"warning store: store is available", {{STORE_DOWN}, {STORE_UP}}, .is_private = true},
        {"info store: store is available", {{STORE_STARTING}, {STORE_UP}}, .is_private = true},
        {"warning store: store is empty", {{STORE_UP}, {STORE_UP, "no tables"}}, .is_monitor = true},
        {NULL, {{STORE_UP}, {STORE_UP}}, .is_monitor = true},
        {NULL, {{STORE_UP}, {STORE_UP, "no tables"}}},
        {"info store: store identified", {{STORE_UP}, {STORE_UP, .id = "1"}}},
        {"warning store: store ID changed", {{STORE_UP, .id = "1"}, {STORE_UP, .id = "2"}}},
        {NULL, {{STORE_UP, .id = "1"}, {STORE_UP, .id = "1"}}},
        {NULL, {{STORE_UP, .id = "1"}, {STORE_UP}}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct store_log log = {"fake", .is_private = rows[i].is_private, .is_monitor = rows[i].is_monitor};
        fixture_init();
        store_log_status(&log, &rows[i].statuses[0]);
        buf_clear(&fixture.log);
        store_log_status(&log, &rows[i].statuses[1]);
        assert_row(i, count_logged("store: ") == (rows[i].line != NULL));
        assert_row(i, rows[i].line == NULL || count_logged(rows[i].line) == 1);
        fixture_fini();
    }
}

static void an_exposed_address_is_reported_once(void **state)
{
    static const struct {
        const char *bind;
        bool is_local, is_private, is_monitor, is_passed, is_default;
        bool has_tokens, has_ca, is_optional;
        bool is_open, overrides; /* The expected warnings. */
    } rows[] = {
        {"::", .is_open = true},
        {"::", .is_local = true},
        {"::", .is_private = true},
        {"::", .is_monitor = true},
        {"::", .has_tokens = true},
        {"::", .has_ca = true},
        {"::", .has_ca = true, .is_optional = true, .is_open = true},
        {"127.0.0.1", .has_tokens = true, .is_passed = true, .overrides = true},
        {"127.0.0.1", .has_tokens = true},
        {"::", .has_tokens = true, .is_passed = true},
        {"0.0.0.0", .has_tokens = true, .is_passed = true},
        {HOST, .has_tokens = true, .is_passed = true},
        {"localhost", .has_tokens = true, .is_passed = true, .overrides = true},
        {"localhost", .is_default = true, .is_passed = true, .is_open = true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char file[] = "file";
        struct config config = {.bind = (char *)rows[i].bind,
                                .auth_tokens_file = rows[i].has_tokens ? file : NULL,
                                .tls_client_ca = rows[i].has_ca ? file : NULL,
                                .tls_client_optional = rows[i].is_optional};
        config.origin[CONFIG_SETTING_bind] = rows[i].is_default ? NULL : file;
        struct agent_worker worker = {.n_listeners = 2};
        const struct private_port port = {0};
        const struct agent agent = {.config = &config,
                                    .workers = &worker,
                                    .private_port = rows[i].is_private ? &port : NULL,
                                    .is_monitor = rows[i].is_monitor,
                                    .n_passed = rows[i].is_passed};
        fixture_init();
        is_local = rows[i].is_local;
        agent_log_listeners(&agent, 1, 2, 3);
        assert_row(i, count_logged("without authentication") == rows[i].is_open);
        assert_row(i, count_logged("overrides bind") == rows[i].overrides);
        fixture_fini();
    }
}

static void ports_on_localhost_are_reported(void **state)
{
    static const struct {
        const char *level, *ports; /* NULL if nothing is logged. */
        const char *bind;
        int http, admin;
        int passed[2];
        bool is_explicit, is_private, is_monitor;
    } rows[] = {
        {"warning", "1,2,3", "localhost", 2, 3},
        {"warning", "1", "localhost", 1, CONFIG_NO_PORT},
        {"warning", "3", "localhost", 2, 3, .passed = {1, 2}},
        {NULL, NULL, "localhost", 2, CONFIG_NO_PORT, .passed = {1, 2}},
        {"info", "1,2,3", "localhost", 2, 3, .is_explicit = true},
        {"info", "3", "localhost", 1, 3, .passed = {1}, .is_private = true},
        {"info", "3", "localhost", 2, 3, .is_monitor = true},
        {NULL, NULL, "127.0.0.1", 2, 3, .is_explicit = true},
        {NULL, NULL, "::", 2, 3},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char origin[] = "EA_BIND";
        char line[256];
        struct config config = {.bind = (char *)rows[i].bind,
                                .grpc_enable = !rows[i].is_monitor,
                                .http_enable = !rows[i].is_monitor};
        config.origin[CONFIG_SETTING_bind] = rows[i].is_explicit ? origin : NULL;
        struct agent_worker worker = {.n_listeners = 0};
        const struct private_port port = {0};
        const struct agent agent = {.config = &config,
                                    .workers = &worker,
                                    .private_port = rows[i].is_private ? &port : NULL,
                                    .is_monitor = rows[i].is_monitor,
                                    .passed = {{.port = rows[i].passed[0]}, {.port = rows[i].passed[1]}},
                                    .n_passed = rows[i].passed[0] != 0 ? 2 : 0};
        fixture_init();
        agent_log_listeners(&agent, 1, rows[i].http, rows[i].admin);
        assert_row(i, count_logged(LOCALHOST_NOTICE) == (rows[i].level != NULL));
        if (rows[i].level != NULL) {
            (void)snprintf(line, sizeof line, "%s agent: " LOCALHOST_NOTICE " ports=\"%s\"", rows[i].level,
                           rows[i].ports);
            assert_row(i, count_logged(line) == 1);
        }
        fixture_fini();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_of_the_store_is_logged_once),
        cmocka_unit_test(an_exposed_address_is_reported_once),
        cmocka_unit_test(ports_on_localhost_are_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
