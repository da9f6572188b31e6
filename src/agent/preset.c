#include "agent/preset.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"

enum err preset_apply_common(struct config *config, const struct config_io *io, const char *subcommand,
                             struct error *error)
{
    static const enum config_setting ignored[] = {CONFIG_SETTING_grpc_enable, CONFIG_SETTING_grpc_port,
                                                  CONFIG_SETTING_http_enable, CONFIG_SETTING_http_port};
    char *const *origin = config->origin;
    /* Credentials and default_bind change the default only for a shared agent. */
    if (origin[CONFIG_SETTING_bind] == NULL) {
        mem_free(config->bind);
        config->bind = mem_text(STR("localhost"));
    }
    if (str_starts(str_of(config->bind), STR("unix:"))) {
        return error_set(error, EA_CONFIG, "%s: %s cannot listen on a Unix socket",
                         origin[CONFIG_SETTING_bind], subcommand);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(ignored); i++) {
        if (origin[ignored[i]] != NULL) {
            char text[512];
            (void)snprintf(text, sizeof text,
                           "%s has no effect with %s; set admin.port for metrics and the status page",
                           origin[ignored[i]], subcommand);
            io->warn(io->arg, text);
        }
    }
    if (origin[CONFIG_SETTING_threads] == NULL) {
        config->threads = 1;
    }
    if (origin[CONFIG_SETTING_kube_enable] == NULL) {
        config->kube_enable = false;
    }
    return EA_OK;
}

enum err preset_apply_monitor(struct config *config, const struct config_io *io, struct error *error)
{
    if (strcmp(config->driver, "embedded") == 0 || strcmp(config->driver, "memory") == 0) {
        return error_set(error, EA_CONFIG,
                         "monitor requires the application's store, which must be PostgreSQL, Redis or "
                         "Kubernetes; set --store or EA_STORE, such as postgres://USER@HOST/DATABASE");
    }
    if (config->origin[CONFIG_SETTING_admin_port] == NULL) {
        config->admin_port = CONFIG_MONITOR_PORT;
    } else if (config->admin_port == CONFIG_NO_PORT) {
        return error_set(error, EA_CONFIG, "%s: monitor requires a port, got none",
                         config->origin[CONFIG_SETTING_admin_port]);
    }
    config->grpc_enable = config->http_enable = false;
    return preset_apply_common(config, io, "monitor", error);
}
