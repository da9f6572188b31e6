#include "config/row.h"

#include <stddef.h>

#include "base/mem.h"
#include "config/suggest.h"

const struct config_choice config_choices_env[] = {
    {"production", CONFIG_PRODUCTION, false},
    {"development", CONFIG_DEVELOPMENT, false},
    {"test", CONFIG_TEST, false},
    {"staging", CONFIG_PRODUCTION, true},
    {"benchmark", CONFIG_PRODUCTION, true},
    {NULL, 0, false},
};
const struct config_choice config_choices_log_level[] = {
    {"debug", LOG_DEBUG, false},     {"info", LOG_INFO, false},
    {"warning", LOG_WARNING, false}, {"error", LOG_ERROR, false},
    {"panic", LOG_PANIC, false},     {"fatal", LOG_FATAL, false},
    {"trace", LOG_DEBUG, true},      {"warn", LOG_WARNING, true},
    {"dpanic", LOG_PANIC, true},     {NULL, 0, false},
};
static const struct config_choice config_choices_log_format[] = {
    {"json", LOG_FORMAT_JSON, false},
    {"text", LOG_FORMAT_TEXT, false},
    {NULL, 0, false},
};
static const struct config_choice config_choices_sync[] = {
    {"process", CONFIG_SYNC_PROCESS, false},
    {"power", CONFIG_SYNC_POWER, false},
    {NULL, 0, false},
};

static const struct config_choice config_choices_redis_mode[] = {
    {"single", CONFIG_REDIS_SINGLE, false},
    {"sharding", CONFIG_REDIS_SHARDING, false},
    {"cluster", CONFIG_REDIS_CLUSTER, false},
    {NULL, 0, false},
};

static const struct config_choice config_choices_state[] = {
    {"active", CONFIG_ACTIVE, false},
    {"standby", CONFIG_STANDBY, false},
    {NULL, 0, false},
};

static const struct config_choice config_choices_redis_layout[] = {
    {"auto", CONFIG_REDIS_AUTO},
    {"flat", CONFIG_REDIS_FLAT, false},
    {"kind", CONFIG_REDIS_KIND, false},
    {NULL, 0, false},
};

const struct config_group config_groups[] = {
#define GROUP(title_, text_) {.title = (title_), .text = (text_), .line = __LINE__},
#include "config/config.def"
};
const size_t config_group_count = ARRAY_LENGTH(config_groups);

const struct config_unsupported config_unsupported_settings[] = {
#define UNSUPPORTED(variable_, key_, rejection_) \
    {.variable = (variable_), .key = (key_), .rejection = (rejection_)},
#include "config/config.def"
};
const size_t config_unsupported_count = ARRAY_LENGTH(config_unsupported_settings);

const struct config_alias config_aliases[] = {
#define ALIAS(variable_, member, note_) \
    {.variable = (variable_), .setting = CONFIG_SETTING_##member, .note = (note_)},
#include "config/config.def"
    {.variable = NULL},
};

const struct config_row config_rows[CONFIG_SETTING_COUNT] = {
#define SETTING(type_, member, variable_, key_, fallback_, help_, ...) \
    {.line = __LINE__,                                                 \
     .type = CONFIG_TYPE_##type_,                                      \
     .offset = offsetof(struct config, member),                        \
     .size = sizeof(((struct config *)NULL)->member),                  \
     .variable = (variable_),                                          \
     .key = (key_),                                                    \
     .fallback = (fallback_),                                          \
     .help = (help_),                                                  \
     __VA_ARGS__},
#include "config/config.def"
};

const struct config_row *config_row_by_key(struct str key)
{
    if (str_eq(key, STR("store"))) {
        return &config_rows[CONFIG_SETTING_store_urls];
    }
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        if (str_eq(key, str_of(config_rows[i].key))) {
            return &config_rows[i];
        }
    }
    return NULL;
}

const struct config_row *config_row_by_variable(struct str variable)
{
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        if (str_eq(variable, str_of(config_rows[i].variable))) {
            return &config_rows[i];
        }
    }
    return NULL;
}

const struct config_alias *config_alias_by_variable(struct str variable)
{
    for (const struct config_alias *alias = config_aliases; alias->variable != NULL; alias++) {
        if (str_eq(variable, str_of(alias->variable))) {
            return alias;
        }
    }
    return NULL;
}

const struct config_unsupported *config_unsupported_by_key(struct str key)
{
    for (size_t i = 0; i < config_unsupported_count; i++) {
        if (str_eq(key, str_of(config_unsupported_settings[i].key))) {
            return &config_unsupported_settings[i];
        }
    }
    return NULL;
}

const struct config_unsupported *config_unsupported_by_variable(struct str variable)
{
    for (size_t i = 0; i < config_unsupported_count; i++) {
        if (str_eq(variable, str_of(config_unsupported_settings[i].variable))) {
            return &config_unsupported_settings[i];
        }
    }
    return NULL;
}

const struct config_group *config_group_of(const struct config_row *row)
{
    const struct config_group *group = &config_groups[0];
    for (size_t i = 0; i < config_group_count && config_groups[i].line < row->line; i++) {
        group = &config_groups[i];
    }
    return group;
}

static bool is_inside(const char *key, struct str prefix)
{
    struct str whole = str_of(key);
    return whole.n > prefix.n + 1 && str_starts(whole, prefix) && whole.p[prefix.n] == '.';
}

bool config_key_is_group(struct str prefix)
{
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        if (is_inside(config_rows[i].key, prefix)) {
            return true;
        }
    }
    for (size_t i = 0; i < config_unsupported_count; i++) {
        if (is_inside(config_unsupported_settings[i].key, prefix)) {
            return true;
        }
    }
    return false;
}

const char *config_suggest_key(struct str key)
{
    struct suggestion suggestion = {.wanted = key};
    suggestion_consider(&suggestion, "store");
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        suggestion_consider(&suggestion, config_rows[i].key);
    }
    return suggestion.name;
}

const char *config_suggest_variable(struct str variable)
{
    struct suggestion suggestion = {.wanted = variable};
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        suggestion_consider(&suggestion, config_rows[i].variable);
    }
    return suggestion.name;
}
