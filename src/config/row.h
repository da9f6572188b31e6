/*
 * The rows of config.def as constant tables, for the configuration code and the documentation generator. Any
 * thread may use them.
 */
#pragma once

#include "config/config.h"

enum config_type {
    CONFIG_TYPE_TEXT,
    CONFIG_TYPE_PATH,
    CONFIG_TYPE_ADDRESS,
    CONFIG_TYPE_DRIVER,
    CONFIG_TYPE_LIST,
    CONFIG_TYPE_BUCKETS,
    CONFIG_TYPE_COUNT,
    CONFIG_TYPE_PORT,
    CONFIG_TYPE_BOOL,
    CONFIG_TYPE_DURATION,
    CONFIG_TYPE_CHOICE,
};
#define CONFIG_TYPE_ENUM(tag) CONFIG_TYPE_CHOICE

enum {
    CONFIG_RELOADABLE = 1,  /* can change on SIGHUP */
    CONFIG_OR_NONE = 2,     /* accepts the value `none` */
    CONFIG_NOT_IN_FILE = 4, /* cannot be set in the YAML file, and is omitted from --print-config */
    CONFIG_MASKED = 8,      /* a list of URLs whose passwords are masked in all output */
    CONFIG_TRIMMED = 16,    /* text from which surrounding spaces and quotes are removed */
    /*
     * Surrounding spaces or quotes are an error if the value comes from an environment variable or a flag.
     * This is for settings that must be identical on all agents. A stray quote on one agent would make that
     * agent elect a separate leader.
     */
    CONFIG_UNQUOTED = 32,
    CONFIG_ANY_TEXT = 64, /* may contain control characters, such as tabs; the caller validates the text */
};

struct config_choice {
    const char *name;
    int value;
    bool alias; /* an alternative spelling that is accepted but never printed or suggested */
};

/* The choices of the setting `env`, indexed by enum config_env. The array ends with a NULL name. */
extern const struct config_choice config_choices_env[];
extern const struct config_choice config_choices_log_level[]; /* the sidecar accepts the same names */

struct config_row {
    int line; /* line in config.def, used to find the GROUP above the row */
    enum config_type type;
    unsigned flags;
    size_t offset; /* offset of the member in struct config */
    size_t size;
    const char *variable;
    const char *key;
    const char *fallback; /* default value, or NULL if there is none */
    /*
     * Defaults that depend on the `env` setting, indexed by enum config_env. A NULL element selects
     * `fallback`.
     */
    const char *by_env[CONFIG_ENV_COUNT];
    const char *computed; /* describes a default that config_load() computes, for --help */
    const char *help;
    /*
     * The limits of the value. For a number, `low` and `high` are its minimum and maximum. The same applies
     * to a duration, in microseconds. For text, `high` is the maximum length in bytes. For a list, `high` is
     * the maximum number of items.
     */
    int64_t low;
    int64_t high;
    const struct config_choice *choices;
};

struct config_group {
    const char *title;
    const char *text;
    int line; /* line in config.def */
};

/* An alternative environment variable for a setting. */
struct config_alias {
    const char *variable;
    enum config_setting setting;
    const char *note; /* warning to log if the alias is used, or NULL */
};

struct config_unsupported {
    const char *variable;
    const char *key;
    /*
     * If not NULL, using the setting is an error with this message, because ignoring it would be unsafe. If
     * NULL, using it only causes a warning.
     */
    const char *rejection;
};

extern const struct config_row config_rows[CONFIG_SETTING_COUNT];
extern const struct config_group config_groups[];
extern const size_t config_group_count;
extern const struct config_unsupported config_unsupported_settings[];
extern const size_t config_unsupported_count;
extern const struct config_alias config_aliases[];

static inline void *config_member(struct config *config, const struct config_row *row)
{
    return (char *)config + row->offset;
}

static inline const void *config_member_const(const struct config *config, const struct config_row *row)
{
    return (const char *)config + row->offset;
}

/* These lookups return NULL if there is no match. */
const struct config_row *config_row_by_key(struct str key);
const struct config_row *config_row_by_variable(struct str variable);
const struct config_alias *config_alias_by_variable(struct str variable);
const struct config_unsupported *config_unsupported_by_key(struct str key);
const struct config_unsupported *config_unsupported_by_variable(struct str variable);
const struct config_group *config_group_of(const struct config_row *row);

/* Returns true if `prefix` names a YAML map of settings, such as "grpc" or "redis.tls". */
bool config_key_is_group(struct str prefix);

/* These functions return the known name that is closest to a misspelled one, or NULL if none is similar. */
const char *config_suggest_key(struct str key);
const char *config_suggest_variable(struct str variable);
