#include "electctl/target.h"

#include "client/setting_names.h"

struct target_options {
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

static const struct config_word mode_words[] = {{"single", ELECTION_REDIS_SINGLE, false},
                                                {"sharding", ELECTION_REDIS_SHARDING, false},
                                                {"cluster", ELECTION_REDIS_CLUSTER, false},
                                                {NULL, 0, false}};
static const struct config_word layout_words[] = {{"auto", ELECTION_REDIS_AUTO, false},
                                                  {"flat", ELECTION_REDIS_FLAT, false},
                                                  {"kind", ELECTION_REDIS_KIND, false},
                                                  {NULL, 0, false}};

const struct option options_store[] = {
    OPTION(TEXT, struct target_options, store, 0, "store", "URL,...", NULL,
           "Connect directly to this store, given as in the agent's EA_STORE", .variable = "ELECTCTL_STORE",
           .flags = CONFIG_TRIMMED),
    OPTION(TEXT, struct target_options, redis, 0, "redis", "URL,...", NULL, "Alias for --store",
           .variable = "ELECTCTL_REDIS", .flags = CONFIG_TRIMMED),
    OPTION(TEXT, struct target_options, prefix, 0, "key-prefix", "TEXT", "ela",
           "Prefix of the Redis keys or PostgreSQL tables. Must match the agents' key_prefix",
           .variable = "ELECTCTL_KEY_PREFIX"),
    OPTION(DURATION, struct target_options, holdoff_us, 0, "store-holdoff", "TIME", "0",
           "Minimum wait for lost leases to expire after a store failover", .high = CONFIG_HOUR_US),
    OPTION(ENUM(mode), struct target_options, mode, 0, "redis-mode", "MODE", "single",
           "Topology behind each Redis URL", .words = mode_words, .variable = "ELECTCTL_REDIS_MODE"),
    OPTION(TEXT, struct target_options, redis_prefix, 0, "redis-prefix", "TEXT", NULL,
           "Alias for --key-prefix"),
    OPTION(ENUM(layout), struct target_options, layout, 0, "redis-layout", "LAYOUT", "auto", "Key layout",
           .words = layout_words),
    OPTION(TEXT, struct target_options, server_name, 0, "redis-server-name", "NAME", NULL,
           "Name to verify in Redis TLS certificates (default: the URL's host)"),
    OPTION(BOOL, struct target_options, allow_eviction, 0, "redis-allow-eviction", NULL, NULL,
           "Accept any eviction policy. Unsafe: an evicted lease allows two leaders"),
    OPTION_END(struct target_options)};

static enum option_source source_of(const struct call *call, const char *key)
{
    return option_source(&call->options[OPTIONS_STORE], key);
}

static bool uses_alias(const struct call *call)
{
    return source_of(call, "redis") > source_of(call, "store");
}

static const char *url_name(const struct call *call, bool alias)
{
    if (source_of(call, alias ? "redis" : "store") == OPTION_VARIABLE) {
        return alias ? "ELECTCTL_REDIS" : "ELECTCTL_STORE";
    }
    return alias ? "--redis" : "--store";
}

static enum err conflict(const char *first, const char *second, struct error *error)
{
    return error_set(error, EA_CONFIG, "%s conflicts with %s; set only one of them", first, second);
}

enum err target_store(struct election_config *config, const struct call *call, struct error *error)
{
    const struct target_options *options = call->options[OPTIONS_STORE].values;
    const struct shared *shared = call->shared;
    election_config_init(config);
    config->project = call->n_words > 0 ? call->words[0] : "electctl";
    config->kind = shared->kind;
    config->store = uses_alias(call) ? options->redis : options->store;
    config->store_holdoff_ms = options->holdoff_us / 1000;
    config->redis_mode = (enum election_redis_mode)options->mode;
    config->redis_prefix = options->redis_prefix != NULL ? options->redis_prefix : options->prefix;
    config->redis_layout = (enum election_redis_layout)options->layout;
    config->redis_allow_eviction = options->allow_eviction;
    config->redis_tls_server_name = options->server_name;
    config->redis_tls_ca = config->agent_tls_ca = shared->tls_ca;
    config->redis_tls_cert = config->agent_tls_cert = shared->tls_cert;
    config->redis_tls_key = config->agent_tls_key = shared->tls_key;
    config->agent_token = shared->bearer;
    if (source_of(call, "redis") == source_of(call, "store") &&
        !str_eq(str_of(options->redis), str_of(options->store))) {
        return conflict(url_name(call, false), url_name(call, true), error);
    }
    if (source_of(call, "key-prefix") == OPTION_ARGUMENT &&
        strcmp(options->prefix, config->redis_prefix) != 0) {
        return conflict("--key-prefix", "--redis-prefix", error);
    }
    return EA_OK;
}

enum err target_select(struct election_config *config, const struct call *call, const char *agent,
                       struct error *error)
{
    enum err err = target_store(config, call, error);
    enum option_source store = source_of(call, uses_alias(call) ? "redis" : "store");
    enum option_source host =
        agent != NULL ? OPTION_ARGUMENT : option_source(&call->options[OPTIONS_SHARED], "host");
    if (store == OPTION_ARGUMENT && host == OPTION_ARGUMENT) {
        return conflict(url_name(call, uses_alias(call)), agent != NULL ? "--agent" : "--host", error);
    }
    /* With both variables set, `run` uses the store and other commands use the agent. */
    if (store > host || (store == OPTION_VARIABLE && host == store && call->command->run == command_run)) {
        return err;
    }
    config->store = NULL;
    config->agent = agent != NULL ? agent : call->shared->host;
    return EA_OK;
}

void target_translate(const struct call *call, char *out, size_t bytes, const char *message)
{
    const char *url = url_name(call, uses_alias(call));
    const struct words_pair anywhere[] = {{"redis_urls", url},
                                          {"redis_mode", "--redis-mode"},
                                          {"redis_prefix", source_of(call, "redis-prefix") == OPTION_ARGUMENT
                                                               ? "--redis-prefix"
                                                               : "--key-prefix"},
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
    /* These are also ordinary words, so they are replaced only as the subject of the message. */
    const struct words_pair subjects[] = {{"store:", url},
                                          {"project:", "election"},
                                          {"kind:", "--kind"},
                                          {"metadata:", "--metadata"},
                                          {NULL, NULL}};
    char text[ELECTION_TEXT_BYTES];
    const char *rest = text;
    size_t n = 0;
    words_translate(text, sizeof text, message);
    for (const struct words_pair *subject = subjects; subject->from != NULL; subject++) {
        if (str_starts(str_of(text), str_of(subject->from))) {
            words_replace(out, bytes, subject->to, anywhere);
            n = strlen(out);
            rest = text + strlen(subject->from) - 1;
        }
    }
    words_replace(out + n, bytes - n, rest, anywhere);
}

int target_fail(const struct call *call, const struct error *error)
{
    struct error translated = {.code = error->code};
    target_translate(call, translated.text, sizeof translated.text, error->text);
    return command_fail(&translated);
}
