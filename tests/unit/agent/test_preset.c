/* The settings that `election-agent monitor` and `election-agent exec` change or reject. */
#include "fixture.h"

#include <string.h>

#include "../config/support.h"
#include "agent/exec.h"
#include "agent/preset.h"

#define STORE "EA_STORE=postgres://app@db.invalid/app"

typedef enum err preset_function(struct config *config, const struct config_io *io, struct error *error);

struct preset_row {
    const char *env[3];
    const char *expected; /* A part of the summary that check_rows() builds. */
};

static void add_warning(void *summary, const char *text)
{
    buf_format(summary, "warning: %s\n", text);
}

static void check_rows(preset_function *apply, const struct preset_row *rows, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct loaded loaded;
        struct buf summary = BUF_EMPTY;
        expect_loaded(&loaded, .env = rows[i].env,
                      .drivers = LIST("embedded", "memory", "redis", "postgres", "kubernetes"));
        struct config *config = loaded.config;
        enum err err =
            apply(config, &(struct config_io){.warn = add_warning, .arg = &summary}, &loaded.error);
        assert_row(i, (summary.n > 0) == (strstr(rows[i].expected, "no effect") != NULL));
        if (err == EA_OK) {
            buf_format(&summary, "bind=%s admin=%d grpc=%d http=%d threads=%u kube=%d log=%s", config->bind,
                       config->admin_port, config->grpc_enable, config->http_enable, config->threads,
                       config->kube_enable, log_level_name(config->log_level));
        } else {
            assert_int_equal(err, EA_CONFIG);
            buf_format(&summary, "%s", loaded.error.text);
        }
        buf_add(&summary, "", 1);
        if (strstr(summary.p, rows[i].expected) == NULL) {
            fail_msg("row %zu: expected \"%s\" in: %s", i, rows[i].expected, summary.p);
        }
        buf_fini(&summary);
        loaded_fini(&loaded);
    }
}

static void monitor_serves_only_the_admin_port_for_a_shared_store(void **state)
{
    static const struct preset_row rows[] = {
        {{STORE}, "bind=localhost admin=9780 grpc=0 http=0 threads=1 kube=0 log=info"},
        {{"EA_STORE=redis://db.invalid"}, "admin=9780"},
        {{"EA_DRIVER=kubernetes"}, "admin=9780"},
        {{NULL}, "monitor requires the application's store"},
        {{"EA_DRIVER=memory"}, "monitor requires the application's store"},
        {{STORE, "EA_ADMIN_PORT=1234"}, "admin=1234"},
        {{STORE, "EA_ADMIN_PORT=none"}, "EA_ADMIN_PORT: monitor requires a port"},
    };
    check_rows(preset_apply_monitor, rows, ARRAY_LENGTH(rows));
}

static void exec_requires_an_explicit_store(void **state)
{
    static const struct preset_row rows[] = {
        {{STORE}, "bind=localhost admin=-1 grpc=1 http=1 threads=1 kube=0 log=warning"},
        {{"EA_DRIVER=embedded"}, "grpc=1 http=1"},
        {{"EA_REDIS_URLS=redis://db.invalid"}, "grpc=1 http=1"},
        {{NULL}, "exec requires a store"},
        {{STORE, "EA_LOG_LEVEL=info"}, "log=info"},
    };
    check_rows(exec_configure, rows, ARRAY_LENGTH(rows));
}

static void an_explicit_setting_is_kept_or_reported(void **state)
{
    static const struct preset_row rows[] = {
        {{STORE, "EA_BIND=0.0.0.0"}, "bind=0.0.0.0"},
        {{STORE, "EA_DEFAULT_BIND=::"}, "bind=localhost"},
        {{STORE, "EA_DEFAULT_BIND=unix:/nonexistent"}, "bind=localhost"},
        {{STORE, "EA_AUTH_TOKENS_FILE=tokens"}, "bind=localhost"},
        {{STORE, "EA_THREADS=3"}, "threads=3"},
        {{STORE, "EA_KUBE_ENABLE=true"}, "kube=1"},
        {{STORE, "EA_BIND=unix:/nonexistent"}, "cannot listen on a Unix socket"},
        {{STORE, "EA_GRPC_ENABLE=false"}, "EA_GRPC_ENABLE has no effect"},
        {{STORE, "EA_HTTP_ENABLE=false"}, "EA_HTTP_ENABLE has no effect"},
        {{STORE, "EA_GRPC_PORT=1"}, "EA_GRPC_PORT has no effect"},
        {{STORE, "EA_HTTP_PORT=1"}, "EA_HTTP_PORT has no effect"},
    };
    check_rows(preset_apply_monitor, rows, ARRAY_LENGTH(rows));
    check_rows(exec_configure, rows, ARRAY_LENGTH(rows));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(monitor_serves_only_the_admin_port_for_a_shared_store),
        cmocka_unit_test(exec_requires_an_explicit_store),
        cmocka_unit_test(an_explicit_setting_is_kept_or_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
