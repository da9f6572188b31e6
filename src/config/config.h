/*
 * The agent's configuration. Each setting is one row of config.def, from which the parser, --help,
 * --print-config and docs/reference/configuration.md are derived.
 *
 * The caller owns the struct that config_load() returns. Any thread may read it. A reload creates a second
 * struct, and config_diff() reports which of its changes can be applied without a restart.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/log.h"
#include "base/str.h"

#define CONFIG_MS_US     INT64_C(1000)
#define CONFIG_SECOND_US (1000 * CONFIG_MS_US)
#define CONFIG_HOUR_US   (3600 * CONFIG_SECOND_US)
/*
 * The longest term that can be configured, 24 days. The API transmits terms as milliseconds in an int32,
 * which overflows before 25 days.
 */
#define CONFIG_TERM_MAX_US (24 * 24 * CONFIG_HOUR_US)
#define CONFIG_BUCKETS_MAX 32
#define CONFIG_NO_PORT     (-1) /* the value of a port that is set to `none` */

#define CONFIG_MONITOR_PORT 9780 /* the default admin.port of `election-agent monitor` */

enum config_env { CONFIG_PRODUCTION, CONFIG_DEVELOPMENT, CONFIG_TEST, CONFIG_ENV_COUNT };
enum config_sync { CONFIG_SYNC_PROCESS, CONFIG_SYNC_POWER };
enum config_redis_mode { CONFIG_REDIS_SINGLE, CONFIG_REDIS_SHARDING, CONFIG_REDIS_CLUSTER };
enum config_state { CONFIG_ACTIVE, CONFIG_STANDBY };
enum config_redis_layout { CONFIG_REDIS_AUTO, CONFIG_REDIS_FLAT, CONFIG_REDIS_KIND };

/* A list of strings, owned by the struct config. */
struct config_list {
    char **items;
    size_t n;
};

/* Upper bounds of a histogram's buckets, in seconds and in ascending order. */
struct config_buckets {
    double *seconds;
    size_t n;
};

/*
 * The C type for each type in config.def. Strings are owned by the struct config. They are NUL-terminated
 * UTF-8 without control characters, or NULL if the setting has no value.
 */
#define CONFIG_C_TEXT      char *
#define CONFIG_C_PATH      char *
#define CONFIG_C_ADDRESS   char   */* such as "::", "localhost" or "unix:/path" */
#define CONFIG_C_DRIVER    char    */* one of the names in config_io.drivers */
#define CONFIG_C_LIST      struct config_list
#define CONFIG_C_BUCKETS   struct config_buckets
#define CONFIG_C_COUNT     uint32_t /* 0 if the setting is `none` */
#define CONFIG_C_PORT      int      /* CONFIG_NO_PORT if the setting is `none` */
#define CONFIG_C_BOOL      bool
#define CONFIG_C_DURATION  int64_t /* in microseconds; always a multiple of 1000 */
#define CONFIG_C_ENUM(tag) enum tag

enum config_setting {
#define SETTING(type, member, ...) CONFIG_SETTING_##member,
#include "config/config.def"
    CONFIG_SETTING_COUNT
};

/* The members are in the order of config.def, whatever padding that causes. */
/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding) */
struct config {
#define SETTING(type, member, ...) CONFIG_C_##type member;
#include "config/config.def"
    /*
     * The source of each value, such as "EA_GRPC_PORT", "agent.yaml:3" or "--grpc.port". NULL for a default.
     */
    char *origin[CONFIG_SETTING_COUNT];
};

struct config_io {
    char **env; /* NULL-terminated array of "NAME=value"; NULL for an empty environment */
    int argc;
    char **argv;
    const char *dotenv; /* Path of the .env file, or NULL to read none. The file need not exist. */
    /* NULL-terminated names of the stores in this build. If NULL, only "embedded" is accepted. */
    const char *const *drivers;
    unsigned processors; /* number of CPUs, for the default of `threads`; 0 to detect it */
    /* Optional. Receives each warning, such as an unknown EA_ variable, as printable text. */
    void (*warn)(void *arg, const char *text);
    void *arg;
};

enum config_action { CONFIG_RUN, CONFIG_HELP, CONFIG_VERSION, CONFIG_PRINT, CONFIG_CHECK, CONFIG_PROBE };

/*
 * Reads .env, the environment, the YAML file and the flags, each overriding the previous ones, and validates
 * the result. Overridden values are not validated, so a flag can replace an invalid variable. Blocks on file
 * I/O.
 *
 * On failure, returns EA_CONFIG with the source, name, value and expected form, and sets *out to NULL. *out
 * is also NULL for CONFIG_HELP and CONFIG_VERSION, which read only the flags.
 */
enum err config_load(struct config **out, const struct config_io *io, enum config_action *action,
                     struct error *error);
/* Does nothing if `config` is NULL. */
void config_free(struct config *config);

/* Returns true if every client of the API needs a bearer token or a client certificate. */
bool config_requires_credentials(const struct config *config);

/* Returns true if `bind` is `localhost`, by default or explicitly. */
bool config_binds_localhost(const struct config *config);

/*
 * Appends the output of --print-config: YAML that loads to the same configuration, except that secrets are
 * masked.
 */
void config_print(const struct config *config, struct buf *out);

/* Appends the output of --help. */
void config_help(const char *program, struct buf *out);

/*
 * Calls `row` for each setting whose value differs between `running` and `fresh`. `reloadable` is true if the
 * setting can change without a restart.
 */
void config_diff(const struct config *running, const struct config *fresh,
                 void (*row)(void *arg, const char *key, bool reloadable), void *arg);

/* Applies a reload by swapping the reloadable settings of `running` and `fresh`. */
void config_apply_reload(struct config *running, struct config *fresh);
