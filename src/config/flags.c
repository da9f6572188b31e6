#include "config/flags.h"

#include "config/option.h"

/* The maximum length of a flag's name. Every known key is shorter. */
#define KEY_BYTES_MAX 64
#define SHOWN_BYTES   64

static const struct {
    const char *text;
    enum config_action action;
} actions[] = {
    {"--help", CONFIG_HELP},          {"-h", CONFIG_HELP},
    {"--version", CONFIG_VERSION},    {"-V", CONFIG_VERSION},
    {"--print-config", CONFIG_PRINT}, {"--check-config", CONFIG_CHECK},
    {"--probe", CONFIG_PROBE},
};

/* Returns CONFIG_RUN if the argument is not one of the action flags. */
static enum config_action action_of(const char *argument)
{
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        if (strcmp(argument, actions[i].text) == 0) {
            return actions[i].action;
        }
    }
    return CONFIG_RUN;
}

static enum err fail_unknown(struct str name, struct error *error)
{
    char shown[SHOWN_BYTES];
    option_format_argument(name, shown, sizeof shown);
    const char *suggestion = config_suggest_key(name);
    if (suggestion != NULL) {
        return error_set(error, EA_CONFIG, "unknown flag --%s; did you mean --%s?", shown, suggestion);
    }
    return error_set(error, EA_CONFIG, "unknown flag --%s; see --help", shown);
}

static struct str normalize_key(struct str name, char out[KEY_BYTES_MAX])
{
    if (name.n > KEY_BYTES_MAX) {
        return STR("");
    }
    for (size_t i = 0; i < name.n; i++) {
        out[i] = name.p[i] == '-' ? '_' : name.p[i];
    }
    return str_from(out, name.n);
}

/* Parses the flag at argv[*at], and advances *at past the flag and its value. */
static enum err parse_flag(int argc, char **argv, int *at, const struct flags_sink *sink, struct error *error)
{
    struct str name;
    struct str value = str_of(option_split(argv[(*at)++] + 2, &name));
    char key_bytes[KEY_BYTES_MAX];
    struct str key = normalize_key(name, key_bytes);
    const struct config_row *row = config_row_by_key(key);
    const struct config_unsupported *unsupported = config_unsupported_by_key(key);
    if (row == NULL && unsupported == NULL) {
        return fail_unknown(name, error);
    }
    if (value.p == NULL) {
        if (*at < argc && strncmp(argv[*at], "--", 2) != 0) {
            value = str_of(argv[(*at)++]);
        } else if (row != NULL && row->type == CONFIG_TYPE_BOOL) {
            value = STR("true");
        } else {
            return error_set(error, EA_CONFIG, "--%s: missing value; use --%s=<value>",
                             row ? row->key : unsupported->key, row ? row->key : unsupported->key);
        }
    }
    if (row == NULL) {
        return sink->unsupported(sink->arg, unsupported, value, error);
    }
    sink->setting(sink->arg, row, value);
    return EA_OK;
}

enum err flags_parse(int argc, char **argv, const struct flags_sink *sink, enum config_action *action,
                     struct error *error)
{
    *action = CONFIG_RUN;
    for (int i = 1; i < argc; i++) {
        enum config_action wanted = action_of(argv[i]);
        if (wanted == CONFIG_HELP || wanted == CONFIG_VERSION) {
            *action = wanted;
            return EA_OK;
        }
    }
    for (int i = 1; i < argc;) {
        enum config_action wanted = action_of(argv[i]);
        if (wanted != CONFIG_RUN) {
            /* --print-config also validates the configuration, so it overrides --check-config. */
            if (*action != CONFIG_PRINT) {
                *action = wanted;
            }
            i++;
            continue;
        }
        if (strncmp(argv[i], "--", 2) != 0 || argv[i][2] == '\0') {
            char shown[SHOWN_BYTES];
            option_format_argument(str_of(argv[i]), shown, sizeof shown);
            return error_set(error, EA_CONFIG, "unexpected argument \"%s\"; flags have the form --key=value",
                             shown);
        }
        enum err e = parse_flag(argc, argv, &i, sink, error);
        if (e != EA_OK) {
            return e;
        }
    }
    return EA_OK;
}
