/*
 * Loads the configuration from its sources. Each source overrides those to its left:
 *
 *     defaults < .env < environment < YAML file < flags
 *
 * The raw text and origin of each setting are collected first. Only the text that takes effect is parsed.
 */
#include "config/config.h"

#include <ctype.h>
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/env.h"
#include "base/mem.h"
#include "base/postgres_url.h"
#include "base/secret.h"
#include "config/check.h"
#include "config/cpu_quota.h"
#include "config/dotenv.h"
#include "config/file.h"
#include "config/flags.h"
#include "config/row.h"
#include "config/store_url.h"
#include "config/value.h"
#include "config/yaml_flat.h"

#define THREADS_DEFAULT_MAX 8
#define SHOWN_VALUE_BYTES   56
/* The buffer size for an origin, the text that names a value's source in messages: "PATH:LINE: KEY". */
#define ORIGIN_BYTES (CONFIG_SHOWN_PATH_BYTES + 80)

enum source { FROM_DOTENV, FROM_ENVIRONMENT, FROM_FILE, FROM_FLAG };

/* The unparsed value of a setting, from the source with the highest precedence so far. */
struct raw_setting {
    char *text; /* NULL if not set; may contain NUL bytes, so use `n` for its length */
    size_t n;
    enum source source;
    bool by_alias; /* set through an alias of the setting's variable */
    char origin[ORIGIN_BYTES];
};

struct config_loader {
    const struct config_io *io;
    struct raw_setting given[CONFIG_SETTING_COUNT];
    /*
     * The values from flags. They are kept apart from `given`, because flags are read first but override all
     * other sources.
     */
    struct raw_setting flags[CONFIG_SETTING_COUNT];
    const char *file; /* printable name of the file being read */
    /*
     * Describes an empty or misspelled variable that was apparently meant to select a store. Empty if there
     * is none.
     */
    char store_hint[ORIGIN_BYTES + 16];
    char misnamed_store_variable
        [ORIGIN_BYTES]; /* an unknown variable that holds a store URL; "" if there is none */
    bool in_cluster;    /* true if KUBERNETES_SERVICE_HOST is set */
    /* The first error in on_dotenv_entry(), saved here because that callback returns void. */
    enum err failed;
    struct error *error;
};

static void warn(const struct config_loader *loader, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void warn(const struct config_loader *loader, const char *format, ...)
{
    char text[2 * ORIGIN_BYTES + 256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (loader->io->warn != NULL) {
        loader->io->warn(loader->io->arg, text);
    }
}

/*
 * Returns true if `text` is a copy of the current value, `given`, in which the passwords are masked. The YAML
 * file contains such text if it was generated with --print-config. The caller must then keep the current
 * value, which has the real passwords.
 */
static bool is_masked_copy(const struct config_row *row, struct str text, const struct raw_setting *given)
{
    struct config_list list = {NULL, 0};
    if ((row->flags & CONFIG_MASKED) == 0 || given->text == NULL ||
        config_value_parse(row, str_from(given->text, given->n), &list, NULL) != EA_OK) {
        return false;
    }
    struct buf printed = BUF_EMPTY;
    config_value_print(row, &list, &printed);
    bool same = str_eq(text, buf_str(&printed));
    buf_fini(&printed);
    config_value_fini(row, &list);
    return same;
}

static bool selects_store(const struct config_row *row)
{
    return row == &config_rows[CONFIG_SETTING_store_urls] || row == &config_rows[CONFIG_SETTING_redis_urls];
}

/* Records the text of a setting, replacing any from an earlier source. An empty value counts as not set. */
static void record_value(struct config_loader *loader, struct raw_setting *table,
                         const struct config_row *row, struct str text, enum source source,
                         const char *origin)
{
    struct raw_setting *given = &table[row - config_rows];
    text = config_value_trim(row, text);
    if (text.n == 0) {
        if (selects_store(row)) {
            snprintf(loader->store_hint, sizeof loader->store_hint, "%s is empty", origin);
        }
        return;
    }
    if (is_masked_copy(row, text, given)) {
        return;
    }
    if (source == FROM_FILE && given->source == FROM_ENVIRONMENT && given->text != NULL &&
        !str_eq(text, str_from(given->text, given->n))) {
        warn(loader, "%s is overridden by %s", given->origin, origin);
    }
    mem_free(given->text);
    given->text = mem_text(text);
    given->n = text.n;
    given->source = source;
    snprintf(given->origin, sizeof given->origin, "%s", origin);
}

/* Warns about an unsupported setting, or rejects it if ignoring it would be unsafe. */
static enum err report_unsupported(struct config_loader *loader, const struct config_unsupported *unsupported,
                                   struct str value, const char *origin, struct error *error)
{
    if (unsupported->rejection != NULL && !config_value_is_false(value)) {
        return error_set(error, EA_CONFIG, "%s: %s", origin, unsupported->rejection);
    }
    warn(loader, "%s is not supported and has no effect", origin);
    return EA_OK;
}

/* Rejects a variable and its alias with different values, because the intended one cannot be determined. */
static enum err check_alias(const struct config_loader *loader, const struct raw_setting *given,
                            bool by_alias, struct str value, const char *origin)
{
    if (given->text == NULL || given->by_alias == by_alias || value.n == 0 ||
        str_eq(value, str_from(given->text, given->n))) {
        return EA_OK;
    }
    return error_set(loader->error, EA_CONFIG, "%s and %s are aliases with different values; set only one",
                     given->origin, origin);
}

static enum err record_setting(struct config_loader *loader, const struct config_row *row,
                               const struct config_alias *alias, struct str value, enum source source,
                               const char *origin)
{
    struct raw_setting *given = &loader->given[row - config_rows];
    value = config_value_trim(row, value);
    enum err e = check_alias(loader, given, alias != NULL, value, origin);
    if (e == EA_OK) {
        record_value(loader, loader->given, row, value, source, origin);
        if (value.n > 0) {
            given->by_alias = alias != NULL;
        }
    }
    if (e == EA_OK && alias != NULL && alias->note != NULL && value.n > 0) {
        warn(loader, "%s %s", origin, alias->note);
    }
    return e;
}

/*
 * Returns true if the value looks like a Redis or PostgreSQL URL. The test is lenient, because the value may
 * be quoted or written for another program.
 */
static bool resembles_store_url(struct str value)
{
    const char *end = memmem(value.p, value.n, "://", 3);
    char *scheme = mem_text(str_from(value.p, end != NULL ? (size_t)(end - value.p) : 0));
    bool found = strcasestr(scheme, "redis") != NULL || strcasestr(scheme, "postgres") != NULL ||
                 strcasestr(scheme, "valkey") != NULL || strcasestr(scheme, "unix") != NULL;
    mem_free(scheme);
    return found || postgres_url_form(value, NULL) != POSTGRES_FORM_NONE;
}

static void warn_unknown(struct config_loader *loader, struct str name, struct str value, const char *origin)
{
    if (resembles_store_url(value)) {
        snprintf(loader->misnamed_store_variable, sizeof loader->misnamed_store_variable, "%s", origin);
    }
    /*
     * An unknown variable is not an error, because Kubernetes adds variables for each Service to every
     * container, and their names can begin with EA_.
     */
    const char *suggestion = config_suggest_variable(name);
    if (suggestion == NULL) {
        warn(loader, "unknown variable %s", origin);
        return;
    }
    warn(loader, "unknown variable %s; did you mean %s?", origin, suggestion);
    if (selects_store(config_row_by_variable(str_of(suggestion)))) {
        snprintf(loader->store_hint, sizeof loader->store_hint, "%s is not a known setting", origin);
    }
}

/* Handles one variable from the environment or from .env. */
static enum err record_variable(struct config_loader *loader, struct str name, struct str value,
                                enum source source, const char *origin)
{
    if (str_eq(name, STR("KUBERNETES_SERVICE_HOST"))) {
        loader->in_cluster = loader->in_cluster || value.n > 0;
        return EA_OK;
    }
    if (!str_starts(name, STR("EA_"))) {
        return EA_OK;
    }
    const struct config_row *row = config_row_by_variable(name);
    const struct config_alias *alias = config_alias_by_variable(name);
    const struct config_unsupported *unsupported = config_unsupported_by_variable(name);
    if (row != NULL && row->type == CONFIG_TYPE_PORT && str_starts(value, STR("tcp://"))) {
        warn(loader,
             "%s is ignored: Kubernetes set it for a service (enableServiceLinks: false in the pod prevents "
             "it)",
             origin);
    } else if (row != NULL) {
        return record_setting(loader, row, NULL, value, source, origin);
    } else if (alias != NULL) {
        return record_setting(loader, &config_rows[alias->setting], alias, value, source, origin);
    } else if (value.n == 0) {
        return EA_OK;
    } else if (unsupported != NULL) {
        return report_unsupported(loader, unsupported, value, origin, loader->error);
    } else {
        warn_unknown(loader, name, value, origin);
    }
    return EA_OK;
}

/*
 * Escapes a variable name or key for a message. Cuts it at the first "/", "@" or ":", in case it is a URL
 * with a password.
 */
static void format_name(struct str name, char out[64])
{
    size_t n = 0;
    while (n < name.n && strchr("/@:", name.p[n]) == NULL) {
        n++;
    }
    size_t shown = str_escape(str_from(name.p, n), out, 60);
    if (n < name.n) {
        memcpy(out + shown, "...", 4);
    }
}

/* Formats an origin as "FILE:LINE: NAME", or as "NAME" if `file` is NULL. */
static void make_origin(char out[ORIGIN_BYTES], const char *file, unsigned line, struct str name)
{
    char shown[64];
    format_name(name, shown);
    if (file != NULL) {
        snprintf(out, ORIGIN_BYTES, "%s:%u: %s", file, line, shown);
    } else {
        snprintf(out, ORIGIN_BYTES, "%s", shown);
    }
}

static void on_dotenv_entry(void *arg, unsigned line, struct str name, struct str value)
{
    struct config_loader *loader = arg;
    char origin[ORIGIN_BYTES];
    /* Ignore this .env entry if the environment has a nonempty value for the same variable. */
    if (loader->failed != EA_OK || str_of(env_get(loader->io->env, name)).n > 0) {
        return;
    }
    make_origin(origin, loader->file, line, name);
    loader->failed = record_variable(loader, name, value, FROM_DOTENV, origin);
}

static bool get_variable(void *arg, struct str name, struct str *value)
{
    const struct config_loader *loader = arg;
    *value = str_of(env_get(loader->io->env, name));
    return value->p != NULL;
}

static void warn_unset(void *arg, unsigned line, struct str name, struct str missing)
{
    struct config_loader *loader = arg;
    char origin[ORIGIN_BYTES];
    char shown[64];
    make_origin(origin, loader->file, line, name);
    format_name(missing, shown);
    warn(loader,
         "%s refers to ${%s}, which is not set and expands to nothing; use single quotes for a literal value",
         origin, shown);
}

static void warn_unexpanded(void *arg, unsigned line, struct str name)
{
    struct config_loader *loader = arg;
    char origin[ORIGIN_BYTES];
    make_origin(origin, loader->file, line, name);
    warn(loader,
         "%s contains a $NAME without braces, which is not expanded; write ${NAME}, or use single quotes for "
         "a literal value",
         origin);
}

/*
 * Reads the .env file, if it exists. If .env is a directory, it is ignored, because that is a common name for
 * a Python virtual environment.
 */
static enum err read_dotenv(struct config_loader *loader)
{
    if (loader->io->dotenv == NULL) {
        return EA_OK;
    }
    const struct dotenv_reader reader = {on_dotenv_entry, get_variable, warn_unset, warn_unexpanded, loader};
    char shown[CONFIG_SHOWN_PATH_BYTES];
    config_file_format_path(loader->io->dotenv, shown);
    loader->file = shown;
    struct buf text = BUF_EMPTY;
    enum err e = config_file_read_utf8(loader->io->dotenv, &text, loader->error);
    if (e == EA_OK) {
        e = dotenv_parse(buf_str(&text), shown, &reader, loader->error);
        if (loader->failed != EA_OK) {
            e = loader->failed;
        }
    } else if (e == EA_NOT_FOUND) {
        *loader->error = (struct error)ERROR_NONE;
        e = EA_OK;
    } else {
        struct error first = *loader->error;
        e = error_set(loader->error, e,
                      "%s; if the file belongs to another program, start the agent in another directory",
                      first.text);
    }
    loader->file = NULL;
    buf_fini(&text);
    return e;
}

static enum err read_environment(struct config_loader *loader)
{
    for (char **env = loader->io->env; env != NULL && *env != NULL; env++) {
        const char *equals = strchr(*env, '=');
        if (equals == NULL) {
            continue;
        }
        char origin[ORIGIN_BYTES];
        struct str name = str_from(*env, (size_t)(equals - *env));
        make_origin(origin, NULL, 0, name);
        enum err e = record_variable(loader, name, str_of(equals + 1), FROM_ENVIRONMENT, origin);
        if (e != EA_OK) {
            return e;
        }
    }
    return EA_OK;
}

static enum err fail_unknown_key(const char *origin, struct str key, struct error *error)
{
    const char *suggestion = config_suggest_key(key);
    if (suggestion != NULL) {
        return error_set(error, EA_CONFIG, "%s: unknown key; did you mean %s?", origin, suggestion);
    }
    return error_set(error, EA_CONFIG, "%s: unknown key; see --help", origin);
}

static enum err on_yaml_entry(void *arg, const struct yaml_entry *entry, struct error *error)
{
    struct config_loader *loader = arg;
    char origin[ORIGIN_BYTES];
    make_origin(origin, loader->file, entry->line, entry->key);
    const struct config_unsupported *unsupported = config_unsupported_by_key(entry->key);
    if (unsupported != NULL) {
        return entry->value.n > 0 ? report_unsupported(loader, unsupported, entry->value, origin, error)
                                  : EA_OK;
    }
    const struct config_row *row = config_row_by_key(entry->key);
    if (row != NULL && (row->flags & CONFIG_NOT_IN_FILE) != 0) {
        return error_set(error, EA_CONFIG, "%s: cannot be set in the file; use %s or --%s", origin,
                         row->variable, row->key);
    }
    if ((row == NULL || entry->kind == YAML_EMPTY_MAP) && config_key_is_group(entry->key)) {
        return entry->kind == YAML_NULL || entry->kind == YAML_EMPTY_MAP
                   ? EA_OK
                   : error_set(error, EA_CONFIG, "%s: expected a map of settings", origin);
    }
    if (row == NULL) {
        return fail_unknown_key(origin, entry->key, error);
    }
    bool takes_list = row->type == CONFIG_TYPE_LIST || row->type == CONFIG_TYPE_BUCKETS;
    if (entry->kind == YAML_EMPTY_MAP || (entry->kind == YAML_LIST && !takes_list)) {
        return error_set(error, EA_CONFIG, "%s: expected one value, not a %s", origin,
                         entry->kind == YAML_LIST ? "list" : "map");
    }
    if (entry->has_comma && (row->flags & CONFIG_MASKED) == 0) {
        return error_set(error, EA_CONFIG, "%s: a list item cannot contain a comma", origin);
    }
    record_value(loader, loader->given, row, entry->value, FROM_FILE, origin);
    return EA_OK;
}

static const struct raw_setting *effective_value(const struct config_loader *loader,
                                                 enum config_setting setting)
{
    return loader->flags[setting].text != NULL ? &loader->flags[setting] : &loader->given[setting];
}

/* Also true if the text has only a byte order mark, as PowerShell writes for a command without output. */
static bool is_blank(struct str text)
{
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] > ' ' && text.p[i] <= '~') {
            return false;
        }
    }
    return true;
}

static enum err read_file(struct config_loader *loader)
{
    const struct raw_setting *path = effective_value(loader, CONFIG_SETTING_config_file);
    if (path->text == NULL) {
        return EA_OK;
    }
    char shown[CONFIG_SHOWN_PATH_BYTES];
    config_file_format_path(path->text, shown);
    loader->file = shown;
    struct buf text = BUF_EMPTY;
    enum err e = config_file_read(path->text, &text, loader->error);
    if (e == EA_OK) {
        if (is_blank(buf_str(&text))) { /* An empty file is often the result of a failed export. */
            warn(loader, "%s is empty; no settings were read from it", shown);
        }
        e = yaml_parse_flat(buf_str(&text), shown, on_yaml_entry, loader, loader->error);
    } else {
        (void)error_wrap(loader->error, "%s", path->origin);
        /* Unlike .env, this file was specified by the user, so a missing file is a configuration error. */
        e = EA_CONFIG;
        if (loader->error != NULL) {
            loader->error->code = e;
        }
    }
    loader->file = NULL;
    buf_fini(&text);
    return e;
}

static void on_flag(void *arg, const struct config_row *row, struct str value)
{
    struct config_loader *loader = arg;
    char origin[ORIGIN_BYTES];
    snprintf(origin, sizeof origin, "--%s", row->key);
    record_value(loader, loader->flags, row, value, FROM_FLAG, origin);
}

static enum err on_unsupported_flag(void *arg, const struct config_unsupported *unsupported, struct str value,
                                    struct error *error)
{
    if (value.n == 0) {
        return EA_OK;
    }
    char origin[ORIGIN_BYTES];
    snprintf(origin, sizeof origin, "--%s", unsupported->key);
    return report_unsupported(arg, unsupported, value, origin, error);
}

static unsigned default_threads(const struct config_io *io)
{
    unsigned n = io->processors;
    cpu_set_t set;
    if (n == 0 && sched_getaffinity(0, sizeof set, &set) == 0) {
        /* Threads beyond the quota cost CPU time, because each one forms its own smaller batches. */
        unsigned quota = cpu_quota_read("");
        n = (unsigned)CPU_COUNT(&set);
        n = quota != 0 && quota < n ? quota : n;
    }
    if (n == 0) {
        n = 1;
    }
    return n > THREADS_DEFAULT_MAX ? THREADS_DEFAULT_MAX : n;
}

/*
 * Returns the default value of a setting as text, or NULL if it has none. A computed default is written to
 * `scratch`.
 */
static const char *default_text(const struct config_loader *loader, const struct config_row *row,
                                enum config_env env, char scratch[16])
{
    if (row->offset == offsetof(struct config, threads)) {
        snprintf(scratch, 16, "%u", default_threads(loader->io));
        return scratch;
    }
    if (row->offset == offsetof(struct config, driver)) {
        return effective_value(loader, CONFIG_SETTING_redis_urls)->text != NULL ? "redis" : row->fallback;
    }
    return row->by_env[env] != NULL ? row->by_env[env] : row->fallback;
}

/*
 * Detects "${NAME}" or "$(NAME)", which suggests that a template, shell or Kubernetes failed to substitute a
 * variable.
 */
static bool has_reference(struct str text)
{
    for (size_t i = 0; i + 2 < text.n; i++) {
        if (text.p[i] == '$' && (text.p[i + 1] == '{' || text.p[i + 1] == '(')) {
            char end = text.p[i + 1] == '{' ? '}' : ')';
            size_t at = i + 2;
            while (at < text.n && (text.p[at] == '_' || isalnum((unsigned char)text.p[at]))) {
                at++;
            }
            if (at > i + 2 && at < text.n && text.p[at] == end) {
                return true;
            }
        }
    }
    return false;
}

/*
 * Warns about or rejects a value that is valid but probably unintended: one with quotes, spaces or an
 * unexpanded reference.
 */
static enum err check_suspicious_value(const struct config_loader *loader, const struct config_row *row,
                                       const struct raw_setting *given)
{
    struct str text = str_from(given->text, given->n);
    const char *warning = config_value_warning(row, text);
    bool is_variable_or_flag = given->source == FROM_ENVIRONMENT || given->source == FROM_FLAG;
    if (warning != NULL && is_variable_or_flag && (row->flags & CONFIG_UNQUOTED) != 0) {
        /*
         * All agents must have the same value for this setting, so reject surrounding quotes or spaces.
         * `docker run --env-file` keeps those characters, but other programs that read the same file remove
         * them. Agents that are started in different ways would get different values.
         */
        return error_set(loader->error, EA_CONFIG,
                         "%s %s; correct it, or set %s in the YAML file if this is intended", given->origin,
                         warning, row->key);
    }
    if (warning != NULL) {
        warn(loader, "%s %s", given->origin, warning);
    }
    if (given->source != FROM_DOTENV && has_reference(text)) {
        warn(
            loader,
            "%s contains a variable reference, which is used literally; references are expanded only in .env",
            given->origin);
    }
    return EA_OK;
}

static enum err resolve(const struct config_loader *loader, const struct config_row *row,
                        struct config *config)
{
    const struct raw_setting *given = effective_value(loader, (enum config_setting)(row - config_rows));
    char scratch[16];
    struct str text;
    if (given->text == NULL) {
        text = str_of(default_text(loader, row, config->env, scratch));
        return text.p != NULL ? config_value_parse(row, text, config_member(config, row), loader->error)
                              : EA_OK;
    }
    text = str_from(given->text, given->n);
    enum err e = check_suspicious_value(loader, row, given);
    if (e != EA_OK) {
        return e;
    }
    e = config_value_parse(row, text, config_member(config, row), loader->error);
    if (e == EA_OK) {
        config->origin[row - config_rows] = mem_text(str_of(given->origin));
        return EA_OK;
    }
    if ((row->flags & CONFIG_MASKED) != 0 || secret_is_likely(text)) {
        return error_wrap(loader->error, "%s", given->origin);
    }
    char shown[SHOWN_VALUE_BYTES];
    str_escape(text, shown, sizeof shown);
    return error_wrap(loader->error, "%s: \"%s\"", given->origin, shown);
}

static enum err resolve_all(const struct config_loader *loader, struct config *config)
{
    /* Resolve `env` first, because the defaults of other settings depend on it. */
    const struct config_row *env = &config_rows[CONFIG_SETTING_env];
    enum err e = resolve(loader, env, config);
    for (size_t i = 0; i < CONFIG_SETTING_COUNT && e == EA_OK; i++) {
        if (&config_rows[i] != env) {
            e = resolve(loader, &config_rows[i], config);
        }
    }
    return e;
}

static enum err collect(struct config_loader *loader)
{
    enum err e = read_dotenv(loader);
    if (e == EA_OK) {
        e = read_environment(loader);
    }
    if (e == EA_OK) {
        e = read_file(loader);
    }
    return e;
}

/*
 * Detects a failed attempt to select a store, such as a misspelled variable. Without a selected store, each
 * agent uses its own embedded store and elects its own leader. Returns an error if an unknown variable holds
 * a store URL. Weaker evidence causes only a warning.
 */
static enum err check_store_selected(const struct config_loader *loader, const struct config *config)
{
    if (config->origin[CONFIG_SETTING_driver] != NULL || config->redis_urls.n > 0 ||
        config->store_urls.n > 0) {
        return EA_OK;
    }
    if (loader->misnamed_store_variable[0] != '\0') {
        return error_set(loader->error, EA_CONFIG,
                         "no store is selected, but the unknown variable %s holds a store URL; rename it to "
                         "EA_STORE, or set EA_STORE=embedded if this agent shares no elections",
                         loader->misnamed_store_variable);
    }
    if (loader->store_hint[0] != '\0') {
        warn(loader,
             "%s, so this agent uses the embedded store and shares no elections with other agents; if that "
             "is intended, set EA_DRIVER=embedded",
             loader->store_hint);
    }
    return EA_OK;
}

enum err config_load(struct config **out, const struct config_io *io, enum config_action *action,
                     struct error *error)
{
    struct error local_error = ERROR_NONE;
    struct config_loader *loader = mem_zalloc(sizeof *loader);
    loader->io = io;
    loader->error = error != NULL ? error : &local_error;
    struct config *config = NULL;
    const struct flags_sink sink = {on_flag, on_unsupported_flag, loader};
    enum err e = flags_parse(io->argc, io->argv, &sink, action, loader->error);
    if (e != EA_OK || *action == CONFIG_HELP || *action == CONFIG_VERSION) {
        goto out;
    }
    e = collect(loader);
    if (e != EA_OK) {
        goto out;
    }
    config = mem_zalloc(sizeof *config);
    e = resolve_all(loader, config);
    if (e == EA_OK) {
        e = config_store_apply(config, loader->error);
    }
    if (e == EA_OK) {
        e = check_store_selected(loader, config);
    }
    if (e == EA_OK) {
        e = config_check(config, io, loader->in_cluster, loader->error);
    }
    if (e != EA_OK) {
        config_free(config);
        config = NULL;
    }
out:
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        mem_free(loader->given[i].text);
        mem_free(loader->flags[i].text);
    }
    mem_free(loader);
    *out = config;
    return e;
}

void config_free(struct config *config)
{
    if (config == NULL) {
        return;
    }
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        config_value_fini(&config_rows[i], config_member(config, &config_rows[i]));
        mem_free(config->origin[i]);
    }
    mem_free(config);
}
