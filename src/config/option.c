#include "config/option.h"

#include <stdio.h>
#include <string.h>

#include "base/env.h"
#include "base/mem.h"
#include "base/secret.h"
#include "config/suggest.h"
#include "config/value.h"

#define SHOWN_BYTES 80
#define HOURS_BYTES 24

struct option_target option_new(const struct option *table)
{
    const struct option *end = table;
    while (end->value.key != NULL) {
        end++;
    }
    return (struct option_target){.table = table, .values = mem_zalloc(end->value.size)};
}

static void *member_of(const struct option_target *target, const struct option *option)
{
    return (char *)target->values + option->value.offset;
}

void option_free(struct option_target *target)
{
    for (const struct option *o = target->table; o->value.key != NULL; o++) {
        config_value_fini(&o->value, member_of(target, o));
    }
    mem_free(target->values);
    mem_free(target->arguments);
    *target = (struct option_target){.table = target->table};
}

const char *option_split(const char *text, struct str *name)
{
    *name = str_from(text, strcspn(text, "="));
    return text[name->n] == '=' ? text + name->n + 1 : NULL;
}

void option_format_argument(struct str argument, char *out, size_t capacity)
{
    struct buf masked = BUF_EMPTY;
    if (secret_is_likely(argument)) {
        secret_add_url(&masked, argument);
        argument = buf_str(&masked);
    }
    str_escape(argument, out, capacity);
    buf_fini(&masked);
}

/* Turns "7d" into "168h". */
static struct str expand_days(struct str text, char hours[HOURS_BYTES])
{
    uint64_t days;
    if (!str_ends(text, STR("d")) || !str_to_u64(str_from(text.p, text.n - 1), &days) || days > UINT32_MAX) {
        return text;
    }
    (void)snprintf(hours, HOURS_BYTES, "%lluh", (unsigned long long)days * 24);
    return str_of(hours);
}

static enum err set_value(struct option_target *target, const struct option *option, const char *name,
                          const char *value, struct error *error)
{
    void *member = member_of(target, option);
    config_value_fini(&option->value, member); /* If an option is repeated, the last value applies. */
    memset(member, 0, option->value.size);
    struct str text = config_value_trim(&option->value, str_of(value));
    char hours[HOURS_BYTES];
    enum err err = config_value_parse(
        &option->value, option->value.type == CONFIG_TYPE_DURATION ? expand_days(text, hours) : text, member,
        error);
    if (err != EA_OK) {
        char shown[SHOWN_BYTES];
        option_format_argument(text, shown, sizeof shown);
        return error_wrap(error, "%s \"%s\"", name, shown);
    }
    target->given |= UINT64_C(1) << (option - target->table);
    return EA_OK;
}

static enum err fail_unknown(struct option_target *const *targets, size_t n, struct str name,
                             struct error *error)
{
    char shown[SHOWN_BYTES];
    struct suggestion suggestion = {.wanted = name};
    str_escape(name, shown, sizeof shown);
    for (size_t i = 0; i < n; i++) {
        for (const struct option *o = targets[i]->table; o->value.key != NULL; o++) {
            suggestion_consider(&suggestion, o->value.key);
        }
    }
    const char *dashes = name.n > 1 ? "--" : "-";
    return suggestion.name != NULL
               ? error_set(error, EA_CONFIG, "%s%s: no such option; did you mean --%s?", dashes, shown,
                           suggestion.name)
               : error_set(error, EA_CONFIG, "%s%s: no such option; see --help", dashes, shown);
}

/* An underscore can replace a hyphen, as in the agent's flags. */
static bool is_spelling_of(struct str name, const char *key)
{
    bool matches = name.n == strlen(key);
    for (size_t i = 0; matches && i < name.n; i++) {
        matches = name.p[i] == key[i] || (name.p[i] == '_' && key[i] == '-');
    }
    return matches;
}

static void add_argument(struct option_target *target, const struct option *option, const char *value)
{
    target->arguments = mem_realloc(target->arguments, (target->n_arguments + 1) * sizeof *target->arguments);
    target->arguments[target->n_arguments++] = (struct option_argument){option, value};
}

const char *option_argument(const struct option_target *target, const char *key, size_t index)
{
    for (size_t i = 0; i < target->n_arguments; i++) {
        if (strcmp(target->arguments[i].option->value.key, key) == 0 && index-- == 0) {
            return target->arguments[i].value;
        }
    }
    return NULL;
}

enum err option_read(struct option_target *const *targets, size_t n, char *const *argv, int *at,
                     struct error *error)
{
    const char *argument = argv[*at];
    bool is_long = argument[1] == '-';
    struct str name = str_from(argument + 1, 1);
    const char *value = NULL;
    if (is_long) {
        value = option_split(argument + 2, &name);
    } else if (argument[2] != '\0') {
        value = argument + 2 + (argument[2] == '='); /* accepts -k=job and -kjob */
    }
    for (size_t i = 0; i < n; i++) {
        for (const struct option *o = targets[i]->table; o->value.key != NULL; o++) {
            if (is_long ? !is_spelling_of(name, o->value.key) : name.p[0] != o->letter) {
                continue;
            }
            char shown[SHOWN_BYTES];
            snprintf(shown, sizeof shown, "%s%.*s", is_long ? "--" : "-", STR_ARG(name));
            if (value == NULL && o->value.type == CONFIG_TYPE_BOOL) {
                value = "true";
            } else if (value == NULL && argv[*at + 1] == NULL) {
                return error_set(error, EA_CONFIG, "%s requires a value: %s", shown, o->argument);
            } else if (value == NULL) {
                value = argv[++*at];
            }
            add_argument(targets[i], o, value);
            return set_value(targets[i], o, shown, value, error);
        }
    }
    return fail_unknown(targets, n, name, error);
}

enum err option_complete(struct option_target *target, char *const *env, struct error *error)
{
    enum err err = EA_OK;
    for (const struct option *o = target->table; o->value.key != NULL && err == EA_OK; o++) {
        const char *set = o->value.variable != NULL ? env_get(env, str_of(o->value.variable)) : NULL;
        if ((target->given >> (o - target->table) & 1) != 0) {
            continue;
        }
        if (set != NULL && set[0] != '\0') {
            err = set_value(target, o, o->value.variable, set, error);
            target->inherited |= UINT64_C(1) << (o - target->table);
        } else if (o->value.fallback != NULL) {
            err = set_value(target, o, o->value.key, o->value.fallback, error);
            /* A default does not count as supplied by the user. */
            target->given &= ~(UINT64_C(1) << (o - target->table));
        }
    }
    return err;
}

enum err option_inherit(struct option_target *target, const char *key, const char *variable, char *const *env,
                        struct error *error)
{
    const char *set = env_get(env, str_of(variable));
    for (const struct option *o = target->table; o->value.key != NULL && set != NULL && set[0] != '\0'; o++) {
        if (strcmp(o->value.key, key) == 0 && option_source(target, key) == OPTION_DEFAULT) {
            target->inherited |= UINT64_C(1) << (o - target->table);
            return set_value(target, o, variable, set, error);
        }
    }
    return EA_OK;
}

enum option_source option_source(const struct option_target *target, const char *key)
{
    for (const struct option *o = target->table; o->value.key != NULL; o++) {
        uint64_t bit = UINT64_C(1) << (o - target->table);
        if (strcmp(o->value.key, key) == 0 && (target->given & bit) != 0) {
            return (target->inherited & bit) != 0 ? OPTION_VARIABLE : OPTION_ARGUMENT;
        }
    }
    return OPTION_DEFAULT;
}
