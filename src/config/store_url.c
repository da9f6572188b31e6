#include "config/store_url.h"

#include "base/mem.h"
#include "base/postgres_url.h"
#include "base/redis_url.h"
#include "base/secret.h"
#include "config/value.h"

static const struct store_scheme {
    const char *name;
    const char *driver;
    bool is_url; /* SCHEME://..., as opposed to NAME[:ARGUMENT] */
    const struct config_row *argument;
} schemes[] = {
    {"kubernetes", "kubernetes", false, &config_rows[CONFIG_SETTING_kube_lease_namespace]},
    {"embedded", "embedded", false, &config_rows[CONFIG_SETTING_embedded_path]},
    {"memory", "memory", false, NULL},
};

/*
 * Returns the scheme of a store.url value, or NULL if it is unknown. For a store that is not
 * a URL, sets *rest to the text after "NAME:" or "NAME://".
 */
static const struct store_scheme *find_scheme(struct str text, struct str *rest)
{
    static const struct store_scheme postgres = {"postgres", "postgres", true, NULL};
    static const struct store_scheme redis = {"redis", "redis", true, NULL};
    struct str name = STR("");
    *rest = text;
    if (redis_url_scheme(text) != REDIS_SCHEME_NONE) {
        return &redis;
    }
    if (postgres_url_form(text, NULL) != POSTGRES_FORM_NONE) {
        return &postgres;
    }
    str_split(&text, ':', &name);
    bool slashes = str_starts(text, STR("//"));
    *rest = slashes ? str_from(text.p + 2, text.n - 2) : str_trim(text);
    for (size_t i = 0; i < ARRAY_LENGTH(schemes); i++) {
        const struct store_scheme *scheme = &schemes[i];
        if (str_eq_nocase(name, str_of(scheme->name))) {
            bool valid = scheme->argument != NULL || rest->n == 0;
            return valid ? scheme : NULL;
        }
    }
    return NULL;
}

bool config_store_is_name(struct str text)
{
    struct str rest;
    const struct store_scheme *scheme = find_scheme(text, &rest);
    return scheme != NULL && !scheme->is_url;
}

static enum err fail_conflict(const char *origin, struct error *error)
{
    return error_set(error, EA_CONFIG, "conflicts with %s; set only one of them", origin);
}

static enum err set_text(struct config *config, const struct config_row *row, struct str text,
                         struct error *error)
{
    char **member = config_member(config, row);
    const char *origin = config->origin[row - config_rows];
    text = config_value_trim(row, text);
    if (origin != NULL) {
        return str_eq(text, str_of(*member)) ? EA_OK : fail_conflict(origin, error);
    }
    const char *warning = config_value_warning(row, text);
    if (warning != NULL) {
        return error_set(error, EA_CONFIG, "%s %s", row->key, warning);
    }
    config_value_fini(row, member);
    return config_value_parse(row, text, member, error) == EA_OK ? EA_OK : error_wrap(error, "%s", row->key);
}

static enum err set_redis_urls(struct config *config, bool is_redis, struct error *error)
{
    const struct config_list *urls = &config->store_urls;
    if (config->redis_urls.n > 0) {
        return is_redis &&
                       config_value_equal(&config_rows[CONFIG_SETTING_redis_urls], urls, &config->redis_urls)
                   ? EA_OK
                   : fail_conflict(config->origin[CONFIG_SETTING_redis_urls], error);
    }
    if (is_redis) {
        config->redis_urls = (struct config_list){mem_alloc(urls->n * sizeof(char *)), urls->n};
        for (size_t i = 0; i < urls->n; i++) {
            config->redis_urls.items[i] = mem_text(str_of(urls->items[i]));
        }
    }
    return EA_OK;
}

static enum err apply(struct config *config, struct error *error)
{
    const struct config_list *urls = &config->store_urls;
    const struct store_scheme *scheme;
    struct str rest;
    size_t i = 0;
    do {
        scheme = find_scheme(str_of(urls->items[i]), &rest);
        if (scheme == NULL) {
            /* The value is not echoed: text that is not a known URL cannot be masked reliably. */
            return error_set(error, EA_CONFIG,
                             "unknown store; expected a " REDIS_SCHEME_NAMES
                             ", unix://, postgres:// or postgresql:// "
                             "URL, kubernetes[:NAMESPACE], embedded[:DIRECTORY] or memory");
        }
        if (!scheme->is_url && (secret_has_parameter(rest) || secret_has_credentials(rest))) {
            return error_set(error, EA_CONFIG,
                             "the text after \"%s:\" seems to contain a password; remove it, or give a "
                             "directory in embedded.path",
                             scheme->name);
        }
        if (urls->n > 1 && strcmp(scheme->driver, "redis") != 0) {
            return error_set(error, EA_CONFIG,
                             "only Redis URLs can form a list; for several PostgreSQL hosts, use "
                             "postgres://HOST1,HOST2/DATABASE");
        }
    } while (++i < urls->n);

    enum err e = set_text(config, &config_rows[CONFIG_SETTING_driver], str_of(scheme->driver), error);
    if (e == EA_OK) {
        e = set_redis_urls(config, strcmp(scheme->driver, "redis") == 0, error);
    }
    if (e == EA_OK && scheme->argument != NULL && rest.n > 0) {
        e = set_text(config, scheme->argument, rest, error);
    }
    return e;
}

enum err config_store_apply(struct config *config, struct error *error)
{
    if (config->store_urls.n == 0 || apply(config, error) == EA_OK) {
        return EA_OK;
    }
    return error_wrap(error, "%s", config->origin[CONFIG_SETTING_store_urls]);
}
