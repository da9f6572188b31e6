#include "elector/options.h"

#include <assert.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/env.h"
#include "base/mem.h"
#include "config/option.h"
#include "config/suggest.h"
#include "config/value.h"
#include "elector/candidacy.h"
#include "http/client/client.h"

#define VARIABLE_BYTES        64
#define SHOWN_BYTES           80
#define AGENT_KIND_BYTES      63
#define AGENT_KIND_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
#define DURATION_MIN_S        INT64_C(2)
#define DURATION_MAX_S        INT64_C(3600)
#define SECOND_US             INT64_C(1000000)

enum type { TEXT, SECRET, NAME, ADDRESS, SECONDS, STRATEGY, BACKEND, LOG_FORMAT, LOG_LEVEL };

struct flag_row {
    enum type type;
    size_t offset;
    const char *flag;
    const char *fallback;
    const char *argument;
    const char *help;
};

static const struct flag_row rows[] = {
#define O(type, member, flag, fallback, argument, help) \
    {type, offsetof(struct options, member), flag, fallback, argument, help},
#include "elector/options.def"
#undef O
};

static void variable_of(const struct flag_row *row, char out[VARIABLE_BYTES])
{
    int n = snprintf(out, VARIABLE_BYTES, "ELECTOR_%s", row->flag);
    assert(n > 0 && n < VARIABLE_BYTES);
    for (char *p = out; *p != '\0'; p++) {
        *p = *p == '-' ? '_' : (char)(*p >= 'a' && *p <= 'z' ? *p - 'a' + 'A' : *p);
    }
}

/* --- warnings --- */

static void warn(struct options *options, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void warn(struct options *options, const char *format, ...)
{
    size_t n = strlen(options->warnings);
    va_list arguments;
    va_start(arguments, format);
    int more = vsnprintf(options->warnings + n, sizeof options->warnings - n, format, arguments);
    va_end(arguments);
    if (more < 0 || n + (size_t)more + 2 > sizeof options->warnings) {
        options->warnings[n] = '\0'; /* Drop a warning that does not fit, instead of truncating it. */
    } else {
        memcpy(options->warnings + n + (size_t)more, "\n", 2);
    }
}

/*
 * Returns true for a variable that Kubernetes injects to describe a Service. A Service named "elector"
 * produces ELECTOR_* variables that are not options.
 */
static bool is_service_variable(struct str name, struct str value)
{
    return str_starts(value, STR("tcp://")) || str_starts(value, STR("udp://")) ||
           memmem(name.p, name.n, "_SERVICE_", 9) != NULL || memmem(name.p, name.n, "_TCP_", 5) != NULL ||
           memmem(name.p, name.n, "_UDP_", 5) != NULL;
}

static void warn_unknown(struct options *options, struct str name)
{
    static const char *const applications[] = {"ELECTOR_GET_URL", "ELECTOR_SSE_URL", "ELECTOR_LEADER_URL",
                                               "ELECTOR_PATH"};
    char variables[ARRAY_LENGTH(rows)][VARIABLE_BYTES];
    char shown[SHOWN_BYTES];
    struct suggestion suggestion = {.wanted = name};
    for (size_t i = 0; i < ARRAY_LENGTH(applications); i++) {
        if (str_eq(name, str_of(applications[i]))) {
            return;
        }
    }
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        variable_of(&rows[i], variables[i]);
        if (str_eq(name, str_of(variables[i]))) {
            return;
        }
        suggestion_consider(&suggestion, variables[i]);
    }
    str_escape(name, shown, sizeof shown);
    warn(options, "unknown variable %s%s%s%s", shown, suggestion.name != NULL ? "; did you mean " : "",
         suggestion.name != NULL ? suggestion.name : "", suggestion.name != NULL ? "?" : "");
}

static void check_variables(struct options *options, char *const *env)
{
    for (size_t i = 0; env != NULL && env[i] != NULL; i++) {
        struct str rest = str_of(env[i]);
        struct str name;
        if (str_starts(rest, STR("ELECTOR_")) && str_split(&rest, '=', &name) && rest.n > 0 &&
            !is_service_variable(name, rest)) {
            warn_unknown(options, name);
        }
    }
}

/* --- values --- */

/* Where a value came from, for messages. */
struct value_source {
    const char *name; /* "--http" or "ELECTOR_HTTP" */
    const char *value;
};

static enum err bad_value(struct error *error, const struct value_source *source, const char *expected)
{
    char shown[SHOWN_BYTES];
    str_escape(str_of(source->value), shown, sizeof shown);
    return error_set(error, EA_CONFIG, "%s=\"%s\": %s", source->name, shown, expected);
}

static enum err read_text(char *out, size_t cap, const struct value_source *source, struct error *error)
{
    struct str text = str_of(source->value);
    if (text.n >= cap || !str_is_utf8(text) || str_has_control(text)) {
        return bad_value(error, source, "must be at most 1023 bytes of UTF-8 without control characters");
    }
    memcpy(out, text.p, text.n + 1);
    return EA_OK;
}

static enum err read_secret(char *out, const struct value_source *source, struct error *error)
{
    if (http_check_token(str_of(source->value), error) != EA_OK) {
        return error_wrap(error, "%s", source->name);
    }
    (void)snprintf(out, OPTIONS_SECRET_BYTES, "%s", source->value);
    return EA_OK;
}

static bool is_name_char(char c, bool inner)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (inner && (c == '-' || c == '.'));
}

/*
 * Reads a value that must be a valid Kubernetes object name. Checking it at startup gives a clearer error
 * than the API server would return later.
 */
static enum err read_name(char *out, const struct value_source *source, struct error *error)
{
    struct str name = str_of(source->value);
    bool good = name.n > 0 && name.n < OPTIONS_NAME_BYTES;
    for (size_t i = 0; good && i < name.n; i++) {
        bool inner = i > 0 && i + 1 < name.n && name.p[i - 1] != '.' && name.p[i + 1] != '.';
        good = is_name_char(name.p[i], inner || (name.p[i] == '-' && i > 0 && i + 1 < name.n &&
                                                 name.p[i - 1] != '.' && name.p[i + 1] != '.'));
    }
    if (!good) {
        return bad_value(error, source,
                         "a Kubernetes name must be 1 to 253 lower-case letters, digits, '-' and '.', and "
                         "begin and end with a letter or digit");
    }
    memcpy(out, name.p, name.n + 1);
    return EA_OK;
}

/* Reads a name for --backend=agent, which allows more characters than a Kubernetes name. */
static enum err read_agent_name(char *out, const struct value_source *source, struct error *error)
{
    struct str name = str_of(source->value);
    if (name.n == 0 || name.n >= OPTIONS_NAME_BYTES || !str_is_utf8(name) || str_has_control(name)) {
        return bad_value(error, source, "must be 1 to 253 bytes without control characters");
    }
    memcpy(out, name.p, name.n + 1);
    return EA_OK;
}

static enum err read_address(struct address *out, const struct value_source *source, struct error *error)
{
    assert(source->value != NULL);
    struct str text = str_of(source->value);
    struct str host;
    int32_t port;
    if (str_eq(text, STR("0"))) { /* "0" disables the listener, as in controller-runtime. */
        out->host[0] = '\0';
        out->port = 0;
        return EA_OK;
    }
    if (str_starts(text, STR("unix:/")) && text.n < sizeof out->host) {
        memcpy(out->host, text.p, text.n + 1);
        out->port = 0;
        return EA_OK;
    }
    if (strstr(source->value, "://") != NULL) {
        return bad_value(error, source, "expected host:port without a scheme, such as 0.0.0.0:6060");
    }
    if (str_split_host(text, &host, &port) != NULL || port < 0) {
        return bad_value(error, source,
                         "expected host:port with a port from 0 to 65535, such as 0.0.0.0:6060, or with an "
                         "IPv6 address in brackets, such as [::]:6060");
    }
    host = host.n > 0 ? host : STR("::");
    if (host.n >= sizeof out->host) {
        return bad_value(error, source, "the host is too long");
    }
    memcpy(out->host, host.p, host.n);
    out->host[host.n] = '\0';
    out->port = (uint16_t)port;
    return EA_OK;
}

static enum err read_seconds(int64_t *out, const struct value_source *source, struct error *error)
{
    int64_t us;
    if (!str_to_duration_us(str_of(source->value), &us) || us % SECOND_US != 0 ||
        us < DURATION_MIN_S * SECOND_US || us > DURATION_MAX_S * SECOND_US) {
        return bad_value(error, source, "expected whole seconds from 2s to 1h, such as 15s");
    }
    *out = us;
    return EA_OK;
}

static enum err read_choice(int *out, const char *first, const char *second,
                            const struct value_source *source, struct error *error)
{
    bool is_second = str_eq_nocase(str_of(source->value), str_of(second));
    if (!is_second && !str_eq_nocase(str_of(source->value), str_of(first))) {
        char expected[SHOWN_BYTES];
        snprintf(expected, sizeof expected, "expected %s or %s", first, second);
        return bad_value(error, source, expected);
    }
    *out = is_second;
    return EA_OK;
}

static enum err read_value(struct options *options, const struct flag_row *row,
                           const struct value_source *source, struct error *error)
{
    void *member = (char *)options + row->offset;
    int choice = 0;
    enum err err = EA_OK;
    switch (row->type) {
    case TEXT:
        return read_text(member, OPTIONS_TEXT_BYTES, source, error);
    case SECRET:
        return read_secret(member, source, error);
    case NAME:
        return options->backend == BACKEND_AGENT ? read_agent_name(member, source, error)
                                                 : read_name(member, source, error);
    case ADDRESS:
        return read_address(member, source, error);
    case SECONDS:
        return read_seconds(member, source, error);
    case STRATEGY:
        err = read_choice(&choice, "owner", "renew", source, error);
        *(enum lease_election_strategy *)member = choice ? LEASE_ELECTION_RENEW : LEASE_ELECTION_OWNER;
        return err;
    case BACKEND:
        err = read_choice(&choice, "kubernetes", "agent", source, error);
        *(enum backend *)member = choice ? BACKEND_AGENT : BACKEND_KUBERNETES;
        return err;
    case LOG_FORMAT:
        err = read_choice(&choice, "text", "json", source, error);
        *(enum log_format *)member = choice ? LOG_FORMAT_JSON : LOG_FORMAT_TEXT;
        return err;
    case LOG_LEVEL:
        for (const struct config_choice *level = config_choices_log_level; level->name != NULL; level++) {
            if (str_eq_nocase(str_of(source->value), str_of(level->name))) {
                *(enum log_level *)member = (enum log_level)level->value;
                return EA_OK;
            }
        }
        return bad_value(error, source, "expected debug, info, warning, error, panic or fatal");
    }
    return EA_OK;
}

/* --- flags --- */

static const struct flag_row *find_flag(struct str name)
{
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        if (str_eq(name, str_of(rows[i].flag))) {
            return &rows[i];
        }
    }
    return NULL;
}

static enum err unknown_flag(struct error *error, struct str name)
{
    char shown[SHOWN_BYTES];
    str_escape(name, shown, sizeof shown);
    struct suggestion suggestion = {.wanted = name};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        suggestion_consider(&suggestion, rows[i].flag);
    }
    return suggestion.name != NULL
               ? error_set(error, EA_CONFIG, "--%s: unknown flag; did you mean --%s?", shown, suggestion.name)
               : error_set(error, EA_CONFIG, "--%s: unknown flag; see --help", shown);
}

static bool is_set(const char *value)
{
    return value != NULL && str_trim(str_of(value)).n > 0; /* Manifests often use "" for "not set". */
}

/* Parses the command line. The value of the flag rows[i] is stored in given[i]. */
static enum err read_flags(const char **given, int argc, char *const *argv, enum options_action *action,
                           struct error *error)
{
    for (int i = 1; i < argc; i++) {
        struct str argument = str_of(argv[i]);
        if (str_eq(argument, STR("--help")) || str_eq(argument, STR("-h"))) {
            *action = OPTIONS_HELP;
            return EA_OK;
        }
        if (str_eq(argument, STR("--version"))) {
            *action = OPTIONS_VERSION;
            return EA_OK;
        }
        if (!str_starts(argument, STR("--"))) {
            return error_set_str(error, EA_CONFIG, "unexpected argument (flags begin with --)", argument);
        }
        struct str name;
        const char *value = option_split(argv[i] + 2, &name);
        const struct flag_row *row = find_flag(name);
        if (row == NULL) {
            return unknown_flag(error, name);
        }
        if (value == NULL && i + 1 == argc) {
            return error_set(error, EA_CONFIG, "--%s requires a value: --%s=%s", row->flag, row->flag,
                             row->argument);
        }
        value = value != NULL ? value : argv[++i];
        /* The kustomize component gives a default strategy, and then an annotation that may be missing. */
        if (is_set(value) || row->type != STRATEGY) {
            given[row - rows] = value;
        }
    }
    return EA_OK;
}

/* --- combining flags, variables and defaults --- */

/*
 * Trims a value by the same rules as the agent's settings, warns about stray quotes or spaces, and parses it.
 */
static enum err trim_and_read_value(struct options *options, const struct flag_row *row,
                                    struct value_source source, struct error *error)
{
    static const struct config_row free_text = {.type = CONFIG_TYPE_TEXT};
    static const struct config_row trimmed_text = {.type = CONFIG_TYPE_PORT};
    const struct config_row *kind = row->type == TEXT ? &free_text : &trimmed_text;
    char text[OPTIONS_SECRET_BYTES];
    struct str value = config_value_trim(kind, str_of(source.value));
    const char *warning = config_value_warning(kind, value);
    if (warning != NULL) {
        warn(options, "%s %s", source.name, warning);
    }
    /* A value too long for `text` stays untrimmed, and read_value() rejects it. */
    if (value.n < sizeof text) {
        memcpy(text, value.p, value.n);
        text[value.n] = '\0';
        source.value = text;
    }
    return read_value(options, row, &source, error);
}

static enum err default_pod_name(struct options *options, char *const *env, struct error *error)
{
    const char *name = env_get(env, STR("POD_NAME"));
    const struct flag_row *row = find_flag(STR("pod-name"));
    if (is_set(name)) {
        return trim_and_read_value(options, row, (struct value_source){"POD_NAME", name}, error);
    }
    char host[OPTIONS_NAME_BYTES];
    if (gethostname(host, sizeof host) != 0) {
        return error_set(error, EA_CONFIG, "cannot read a host name of at most %d bytes; set --pod-name",
                         OPTIONS_NAME_BYTES - 1);
    }
    host[sizeof host - 1] = '\0';
    return read_value(options, row, &(struct value_source){"the host name", host}, error);
}

static enum err check_health(const struct options *options, struct error *error)
{
    bool health = options->health_url[0] != '\0' || options->health_file[0] != '\0';
    if (health && options->strategy == LEASE_ELECTION_OWNER) {
        return error_set(error, EA_CONFIG, "--health-url and --health-file require --strategy=renew");
    }
    if (options->health_url[0] != '\0' && !str_starts(str_of(options->health_url), STR("http://"))) {
        return error_set(error, EA_CONFIG,
                         "--health-url must begin with http://, such as http://127.0.0.1:8080/healthz");
    }
    return EA_OK;
}

static enum err check_credentials(const struct options *options, struct error *error)
{
    bool tls =
        options->tls_ca[0] != '\0' || options->tls_cert[0] != '\0' || options->tls_server_name[0] != '\0';
    bool bearer = options->bearer[0] != '\0' || options->bearer_file[0] != '\0';
    if ((options->tls_cert[0] == '\0') != (options->tls_key[0] == '\0')) {
        return error_set(error, EA_CONFIG, "--tls-cert and --tls-key must be set together");
    }
    if (options->bearer[0] != '\0' && options->bearer_file[0] != '\0') {
        return error_set(error, EA_CONFIG, "--bearer and --bearer-file cannot be combined");
    }
    if ((tls || bearer) && options->backend != BACKEND_AGENT) {
        return error_set(error, EA_CONFIG, "--bearer, --bearer-file and --tls-* require --backend=agent");
    }
    if (tls && strstr(options->agent, "https://") == NULL) {
        return error_set(error, EA_CONFIG, "--tls-* requires --agent=https://HOST:PORT");
    }
    return EA_OK;
}

/* Validates the options for --backend=agent, so that mistakes are reported at startup. */
static enum err check_agent(struct options *options, struct error *error)
{
    if (options->agent[0] == '\0') {
        return error_set(error, EA_CONFIG,
                         "--backend=agent requires --agent=host:port, the HTTP address of an election agent");
    }
    if (options->election[0] == '\0') {
        return error_set(error, EA_CONFIG, "--election=NAME (or its variable) is required; see --help");
    }
    if (options->strategy == LEASE_ELECTION_OWNER) {
        return error_set(error, EA_CONFIG,
                         "--strategy=owner requires --backend=kubernetes; use --strategy=renew with agents");
    }
    const char *kind = options->election_namespace;
    if (strlen(kind) > AGENT_KIND_BYTES || kind[strspn(kind, AGENT_KIND_CHARACTERS)] != '\0') {
        return error_set(error, EA_CONFIG,
                         "--election-namespace: with --backend=agent this is the election's kind, which must "
                         "be at most %d letters, digits, '.', '_' and '-'",
                         AGENT_KIND_BYTES);
    }
    if (options->service[0] != '\0' || options->container[0] != '\0') {
        return error_set(error, EA_CONFIG, "--service and --container require --backend=kubernetes");
    }
    if (options->kubeconfig[0] != '\0') {
        warn(options, "--kubeconfig is ignored with --backend=agent");
    }
    return check_health(options, error);
}

static enum err check_combination(struct options *options, struct error *error)
{
    if (options->http.host[0] == '\0') {
        return error_set(error, EA_CONFIG,
                         "--http=0: the leader endpoint cannot be disabled; expected host:port");
    }
    if (options->backend == BACKEND_AGENT) {
        return check_agent(options, error);
    }
    if (options->agent[0] != '\0') {
        return error_set(error, EA_CONFIG, "--agent requires --backend=agent");
    }
    if (options->election[0] == '\0' || options->election_namespace[0] == '\0') {
        const char *flag = options->election[0] == '\0' ? "election" : "election-namespace";
        return error_set(error, EA_CONFIG, "--%s=NAME (or its variable) is required; see --help", flag);
    }
    return check_health(options, error);
}

/*
 * Returns the default value of a flag.
 *
 * If the --http host is "localhost", metrics default to port 29090 and probes to port 28080. Some platforms
 * inject another election sidecar with --http=localhost:PORT and expect those ports, which avoid the
 * application's ports. These defaults let elector replace that sidecar.
 */
static const char *default_of(const struct options *options, const struct flag_row *row)
{
    bool injected = str_eq_nocase(str_of(options->http.host), STR("localhost"));
    if (injected && row->offset == offsetof(struct options, metrics_address)) {
        return "0.0.0.0:29090";
    }
    if (injected && row->offset == offsetof(struct options, probe_address)) {
        return "0.0.0.0:28080";
    }
    if (options->backend == BACKEND_AGENT && row->type == STRATEGY) {
        return "renew";
    }
    return row->fallback;
}

static enum err read_option(struct options *options, const struct flag_row *row, const char *given,
                            char *const *env, struct error *error)
{
    char variable[VARIABLE_BYTES];
    char flag[VARIABLE_BYTES];
    variable_of(row, variable);
    snprintf(flag, sizeof flag, "--%s", row->flag);
    const char *set = env_get(env, str_of(variable));
    struct value_source source = {flag, given};
    if (!is_set(given)) {
        source = (struct value_source){variable, set};
        if (!is_set(set)) {
            source = (struct value_source){flag, default_of(options, row)};
            return source.value != NULL ? read_value(options, row, &source, error) : EA_OK;
        }
    }
    options->metrics_address_given |= row->offset == offsetof(struct options, metrics_address);
    return trim_and_read_value(options, row, source, error);
}

enum err options_read(struct options *options, int argc, char *const *argv, char *const *env,
                      enum options_action *action, struct error *error)
{
    const char *given[ARRAY_LENGTH(rows)] = {NULL};
    *options = (struct options){.election = ""};
    *action = OPTIONS_RUN;
    enum err err = read_flags(given, argc, argv, action, error);
    if (err != EA_OK || *action != OPTIONS_RUN) {
        return err;
    }
    check_variables(options, env);
    /* Parse --backend first, because it determines which election and pod names are valid. */
    for (int first = 1; first >= 0; first--) {
        for (size_t i = 0; i < ARRAY_LENGTH(rows) && err == EA_OK; i++) {
            if ((rows[i].type == BACKEND) == first) {
                err = read_option(options, &rows[i], given[i], env, error);
            }
        }
    }
    if (err == EA_OK) {
        err = check_combination(options, error);
    }
    if (err == EA_OK) {
        err = check_credentials(options, error);
    }
    if (err == EA_OK && options->pod_name[0] == '\0') {
        err = default_pod_name(options, env, error);
    }
    if (err == EA_OK && options->backend == BACKEND_AGENT &&
        strlen(options->pod_name) + CANDIDACY_SUFFIX_BYTES >= CANDIDACY_NAME_BYTES) {
        err = error_set(error, EA_CONFIG, "--pod-name: must be at most %d bytes with --backend=agent",
                        CANDIDACY_NAME_BYTES - CANDIDACY_SUFFIX_BYTES - 1);
    }
    return err;
}

void options_help(struct buf *out)
{
    buf_format(out, "elector is a sidecar that campaigns for its pod and reports the current leader over "
                    "HTTP.\n\nUsage:\n"
                    "    elector --election=NAME --election-namespace=NAME [FLAG...]\n"
                    "    elector --backend=agent --agent=HOST:PORT --election=NAME [FLAG...]\n\n");
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char variable[VARIABLE_BYTES];
        variable_of(&rows[i], variable);
        buf_format(out, "  --%s=%s\n      %s\n      %s", rows[i].flag, rows[i].argument, rows[i].help,
                   variable);
        if (rows[i].fallback != NULL) {
            buf_format(out, " (default: %s)", rows[i].fallback);
        }
        buf_format(out, "\n");
    }
    buf_format(out, "  --help, --version\n\nA flag overrides its environment variable.\n\n"
                    "Examples:\n"
                    "    # Use a Kubernetes Lease, and fail over when the leader stops renewing\n"
                    "    elector --election=billing --election-namespace=shop --strategy=renew\n\n"
                    "    # Route the Service billing-leader to the leader's pod\n"
                    "    elector --election=billing --election-namespace=shop --service=billing-leader\n\n"
                    "    # Use agents that require TLS and a bearer token\n"
                    "    elector --election=billing --backend=agent --agent=https://elections:8080 \\\n"
                    "        --tls-ca=ca.crt --bearer-file=token\n\n"
                    "    # Get the current leader\n"
                    "    curl localhost:6060\n");
}
