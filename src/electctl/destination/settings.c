#include "electctl/destination/settings.h"

#include <stdio.h>

#include "base/postgres_url.h"
#include "client/setting_names.h"
#include "client/settings.h"
#include "electctl/destination/destination.h"
#include "store/postgres/options.h"

struct store_settings {
    char *store;
    char *redis;
    int64_t holdoff_us;
    int mode;
    char *prefix;
    char *redis_prefix;
    int layout;
    char *server_name;
    bool allow_eviction;
};

static const struct config_choice mode_choices[] = {{"single", ELECTION_REDIS_SINGLE, false},
                                                    {"sharding", ELECTION_REDIS_SHARDING, false},
                                                    {"cluster", ELECTION_REDIS_CLUSTER, false},
                                                    {NULL, 0, false}};
static const struct config_choice layout_choices[] = {{"auto", ELECTION_REDIS_AUTO, false},
                                                      {"flat", ELECTION_REDIS_FLAT, false},
                                                      {"kind", ELECTION_REDIS_KIND, false},
                                                      {NULL, 0, false}};

const struct option options_store[] = {
    OPTION(TEXT, struct store_settings, store, 0, "store", "URL,...", NULL,
           "Connect directly to this store, given as in the agent's EA_STORE", .variable = "ELECTCTL_STORE",
           .flags = CONFIG_TRIMMED),
    OPTION(TEXT, struct store_settings, redis, 0, "redis", "URL,...", NULL, "Alias for --store",
           .variable = "ELECTCTL_REDIS", .flags = CONFIG_TRIMMED),
    OPTION(TEXT, struct store_settings, prefix, 0, "key-prefix", "TEXT", "ela",
           "Prefix of the Redis keys or PostgreSQL tables. Must match the agents' key_prefix",
           .variable = "ELECTCTL_KEY_PREFIX"),
    OPTION(DURATION, struct store_settings, holdoff_us, 0, "store-holdoff", "TIME", "0",
           "Minimum wait for lost leases to expire after a store failover", .high = CONFIG_HOUR_US),
    OPTION(ENUM(mode), struct store_settings, mode, 0, "redis-mode", "MODE", "single",
           "Topology behind each Redis URL", .choices = mode_choices, .variable = "ELECTCTL_REDIS_MODE"),
    OPTION(TEXT, struct store_settings, redis_prefix, 0, "redis-prefix", "TEXT", NULL,
           "Alias for --key-prefix"),
    OPTION(ENUM(layout), struct store_settings, layout, 0, "redis-layout", "LAYOUT", "auto", "Key layout",
           .choices = layout_choices),
    OPTION(TEXT, struct store_settings, server_name, 0, "redis-server-name", "NAME", NULL,
           "Name to verify in Redis TLS certificates (default: the URL's host)"),
    OPTION(BOOL, struct store_settings, allow_eviction, 0, "redis-allow-eviction", NULL, NULL,
           "Accept any eviction policy. Unsafe: an evicted lease allows two leaders"),
    OPTION_END(struct store_settings)};

static enum option_source source_of(const struct invocation *invocation, const char *key)
{
    return option_source(&invocation->options[OPTIONS_STORE], key);
}

static bool uses_alias(const struct invocation *invocation)
{
    return source_of(invocation, "redis") > source_of(invocation, "store");
}

static const char *url_name(const struct invocation *invocation, bool alias)
{
    if (invocation->destination == DESTINATION_REPLICA_STORE) {
        return "EA_STORE";
    }
    if (source_of(invocation, alias ? "redis" : "store") == OPTION_VARIABLE) {
        return alias ? "ELECTCTL_REDIS" : "ELECTCTL_STORE";
    }
    return alias ? "--redis" : "--store";
}

enum option_source settings_store_source(const struct invocation *invocation)
{
    return source_of(invocation, uses_alias(invocation) ? "redis" : "store");
}

const char *settings_store_name(const struct invocation *invocation)
{
    return url_name(invocation, uses_alias(invocation));
}

static enum err conflict(const char *first, const char *second, struct error *error)
{
    return error_set(error, EA_CONFIG, "%s conflicts with %s; set only one of them", first, second);
}

enum err settings_for_store(struct election_config *config, const struct invocation *invocation,
                            struct error *error)
{
    const struct store_settings *options = invocation->options[OPTIONS_STORE].values;
    const struct global_options *global = invocation->global;
    election_config_init(config);
    config->project = invocation->n_args > 0 ? invocation->args[0] : "electctl";
    config->kind = global->kind;
    config->store = uses_alias(invocation) ? options->redis : options->store;
    config->store_holdoff_ms = options->holdoff_us / 1000;
    config->redis_mode = (enum election_redis_mode)options->mode;
    config->redis_prefix = options->redis_prefix != NULL ? options->redis_prefix : options->prefix;
    if (!settings_has_prefix(invocation)) {
        config->redis_prefix = drivers_default_prefix;
    }
    config->redis_layout = (enum election_redis_layout)options->layout;
    config->redis_allow_eviction = options->allow_eviction;
    config->redis_tls_server_name = options->server_name;
    config->redis_tls_ca = config->agent_tls_ca = global->tls_ca;
    config->redis_tls_cert = config->agent_tls_cert = global->tls_cert;
    config->redis_tls_key = config->agent_tls_key = global->tls_key;
    config->agent_token = global->bearer;
    if (source_of(invocation, "redis") == source_of(invocation, "store") &&
        !str_eq(str_of(options->redis), str_of(options->store))) {
        return conflict(url_name(invocation, false), url_name(invocation, true), error);
    }
    if (source_of(invocation, "key-prefix") == OPTION_ARGUMENT &&
        strcmp(options->prefix, config->redis_prefix) != 0) {
        return conflict("--key-prefix", "--redis-prefix", error);
    }
    return EA_OK;
}

static void print_warning(const char *parameter, const char *message)
{
    (void)fprintf(stderr, "electctl: warning: parameter \"%s\": %s\n", parameter, message);
}

/* The store logs these warnings too, but electctl hides its log. It reports an invalid URL when it is opened. */
static void warn_about_url(const struct election_config *config)
{
    const struct postgres_options options = {.url = config->store,
                                             .tls_ca = config->redis_tls_ca,
                                             .tls_cert = config->redis_tls_cert,
                                             .tls_key = config->redis_tls_key};
    if (postgres_url_form(str_of(config->store), NULL) != POSTGRES_FORM_NONE) {
        postgres_list_warnings(&options, print_warning);
    }
}

bool settings_has_prefix(const struct invocation *invocation)
{
    return source_of(invocation, "key-prefix") != OPTION_DEFAULT ||
           source_of(invocation, "redis-prefix") != OPTION_DEFAULT;
}

enum err settings_for_destination(struct election_config *config, const struct invocation *invocation,
                                  const char *agent, struct error *error)
{
    enum err err = settings_for_store(config, invocation, error);
    if (invocation->destination == DESTINATION_CONFLICT) {
        return conflict(settings_store_name(invocation), agent != NULL ? "--agent" : "--host", error);
    }
    if (destination_is_store(invocation->destination)) {
        warn_about_url(config);
        return err;
    }
    config->store = NULL;
    config->agent = agent != NULL ? agent : invocation->global->host;
    return EA_OK;
}

void settings_translate(const struct invocation *invocation, char *out, size_t bytes, const char *message)
{
    const char *url = settings_store_name(invocation);
    const struct name_replacement anywhere[] = {
        {"redis_urls", url},
        {"redis_mode", "--redis-mode"},
        {"redis_prefix",
         source_of(invocation, "redis-prefix") == OPTION_ARGUMENT ? "--redis-prefix" : "--key-prefix"},
        {"redis_layout", "--redis-layout"},
        {"redis_allow_eviction", "--redis-allow-eviction"},
        {"redis_tls_server_name", "--redis-server-name"},
        {"redis_tls_ca", "--tls-ca"},
        {"redis_tls_cert", "--tls-cert"},
        {"redis_tls_key", "--tls-key"},
        {"agent_token", "--bearer"},
        {"store_holdoff_ms", "--store-holdoff"},
        {"lease_ttl_ms", "--term"},
        {"node_id", "--candidate"},
        {"ELECTION_REDIS_FLAT", "--redis-layout flat"},
        {"ELECTION_REDIS_KIND", "--redis-layout kind"},
        {NULL, NULL}};
    /*
     * These setting names are also ordinary English words, so they are replaced only at the start of the
     * message.
     */
    const struct name_replacement subjects[] = {
        {"store:", url},     {"redis_tls:", "TLS"},       {"agent_tls:", "TLS"}, {"project:", "election"},
        {"kind:", "--kind"}, {"metadata:", "--metadata"}, {NULL, NULL}};
    char text[ELECTION_TEXT_BYTES];
    const char *rest = text;
    size_t n = 0;
    setting_names_translate(text, sizeof text, message);
    for (const struct name_replacement *subject = subjects; subject->from != NULL; subject++) {
        if (str_starts(str_of(text), str_of(subject->from))) {
            setting_names_replace(out, bytes, subject->to, anywhere);
            n = strlen(out);
            rest = text + strlen(subject->from) - 1;
        }
    }
    setting_names_replace(out + n, bytes - n, rest, anywhere);
}

int settings_fail(const struct invocation *invocation, const struct error *error)
{
    struct error translated = {.code = error->code};
    settings_translate(invocation, translated.text, sizeof translated.text, error->text);
    return command_fail(&translated);
}
