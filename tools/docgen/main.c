/*
 * Writes the configuration, metrics, errors and elector pages in docs/reference, and the lists in two manual pages, from
 * the tables the code is made of. electctl.c does so for electctl, file.c has what both do.
 */
#include <string.h>

#include "base/mem.h"
#include "config/config.h"
#include "config/row.h"
#include "config/show.h"
#include "config/value.h"
#include "docgen.h"
#include "metrics/family.h"
#include "metrics/metrics.h"

/* The first error that never goes over the wire under its own name (base/error.def). */
#define FIRST_INTERNAL_ERROR EA_NOMEM

static void add(struct buf *out, const char *text)
{
    buf_add_str(out, str_of(text));
}

/* The title, and that the document is generated from `table`. */
static void gen_docs_notice(struct buf *out, const char *title, const char *table)
{
    buf_format(out, "# %s\n\n<!-- Generated from %s by `make docs`. -->\n\n", title, table);
}

static const char configuration_head[] =
    "Every setting is available as an environment variable, a YAML key and a flag. Later sources in this\n"
    "table override earlier ones.\n"
    "\n"
    "| Source | Example |\n"
    "| --- | --- |\n"
    "| `.env` in the working directory | `EA_GRPC_PORT=50051` |\n"
    "| Environment | `EA_GRPC_PORT=50051` |\n"
    "| YAML file given by `EA_CONFIG_FILE` | `grpc: {port: 50051}` or `grpc.port: 50051` |\n"
    "| Flag | `--grpc.port=50051` or `--grpc.port 50051` |\n"
    "\n"
    "SIGHUP reloads `.env` and the YAML file. Settings marked ↻ take effect immediately. For any other\n"
    "change, the agent logs that a restart is required.\n"
    "\n"
    "## Validation\n"
    "\n"
    "```sh\n"
    "election-agent --check-config   # exit status 0 if valid, otherwise 78\n"
    "election-agent --print-config   # effective settings as YAML, with their sources; secrets masked\n"
    "```\n"
    "\n"
    "`--check-config` also parses URLs, reads the TLS files and the kubeconfig, and checks the embedded\n"
    "store's directory. Run it as the agent's user. Overridden values are not validated.\n"
    "\n"
    "An unknown key or flag, an invalid value or a conflict between settings stops the agent with exit\n"
    "status 78. An unknown `EA_` variable only causes a warning, because Kubernetes adds variables named\n"
    "after services. The [migration guide](../operations/migration.md#configuration-differences) lists\n"
    "the settings of arloliu/election-agent that cause a warning or are rejected.\n"
    "\n"
    "## Syntax\n"
    "\n"
    "- Durations need a unit: `300ms`, `10s`, `5m`, `1h30m`.\n"
    "- Lists are comma-separated. YAML sequences also work.\n"
    "- Booleans are `true` or `false`. `yes`, `no`, `on`, `off`, `1` and `0` are accepted.\n"
    "- An empty value is treated as unset. Trailing newlines are removed.\n"
    "- `.env` can be shared with other programs: only `EA_` lines must be valid. `${NAME}` and\n"
    "  `${NAME:-default}` are expanded outside single quotes. No other source expands variables.\n"
    "\n"
    "`man election-agent.yaml` has the rules for quotes, encodings and the YAML file.\n";

static void configuration_row(const struct config_row *row, struct buf *out)
{
    struct buf words = BUF_EMPTY;
    bool reloadable = (row->flags & CONFIG_RELOADABLE) != 0;
    buf_format(out, "- **`%s`**%s, `%s`: ", row->key, reloadable ? " ↻" : "", row->variable);
    config_value_expected(row, &words);
    buf_add_str(out, buf_str(&words));
    buf_clear(&words);
    config_format_default(row, &words);
    if (row->computed != NULL) {
        buf_format(out, " (default: %.*s)", (int)words.n, words.p);
    } else if (words.n > 0) {
        /* "443; 50051 in development": what is behind the first semicolon is words. */
        const char *semicolon = memchr(words.p, ';', words.n);
        int n = (int)(semicolon != NULL ? (size_t)(semicolon - words.p) : words.n);
        buf_format(out, " (default: `%.*s`%.*s)", n, words.p, (int)words.n - n, words.p + n);
    }
    buf_format(out, ". %s\n", row->help);
    buf_fini(&words);
}

/* A group's text also appears in the man page, so it refers to the manual by path. Markdown gets a link. */
static void configuration_group(const struct config_group *group, struct buf *out)
{
    buf_format(out, "\n## %s\n\n", group->title);
    const char *text = group->text;
    const char *path = strstr(text, "docs/");
    const char *suffix = path != NULL ? strstr(path, ".md") : NULL;
    if (suffix != NULL) {
        const char *page = path + strlen("docs/");
        int n = (int)(suffix - page);
        buf_format(out, "%.*s[%.*s.md](../%.*s.md)", (int)(path - text), text, n, page, n, page);
        text = suffix + strlen(".md");
    }
    buf_format(out, "%s\n\n", text);
}

static enum err write_configuration(struct buf *out)
{
    gen_docs_notice(out, "Configuration", "src/config/config.def");
    add(out, configuration_head);
    const struct config_group *group = NULL;
    for (size_t i = 0; i < CONFIG_SETTING_COUNT; i++) {
        if (config_group_of(&config_rows[i]) != group) {
            group = config_group_of(&config_rows[i]);
            configuration_group(group, out);
        }
        configuration_row(&config_rows[i], out);
    }
    return EA_OK;
}

static const char metrics_foot[] =
    "\n"
    "## Labels\n"
    "\n"
    "- **`agent`**, on every metric: the setting `name`\n"
    "- **`zone`**, on every metric: the setting `zone.name`, if there is one\n"
    "- **`status`**: `success`, `fail` (the store was unavailable; a lost campaign counts as a success)\n";

static const char metrics_label_notes[] =
    "- **`kind`**: the election kind; kinds beyond the first 100 are reported as `other`\n"
    "- **`reason`** of a vacancy: `hold_off`, `lock_delay`, `store_error`, `store_full`, `unknown`\n"
    "- **`election`**: the name of an election or job\n"
    "- **`store`**, **`store_id`**: the type of the store and its ID\n"
    "- **`type`** of dropped series: `leaderless_elections`, `changing_elections`, `groups`,\n"
    "  `vacant_groups`, `failing_jobs`, `healthy_jobs`\n"
    "- **`protocol`**: `http1`, `http2`\n"
    "- **`tls`**: `true`, `false`\n"
    "- **`node`**, **`operation`**: the store node and the operation sent to it\n"
    "- **`state`**: `up`, `recovering` or `down` for a store node; `ok`, `running`, `failed`, `overdue`\n"
    "  or `paused` for a job; `owned` or `vacant` for shards\n";

static void add_words(struct buf *out, const char *label, const char *const *words, size_t n)
{
    buf_format(out, "- **`%s`**: ", label);
    for (size_t i = 0; i < n; i++) {
        buf_format(out, "%s`%s`", i > 0 ? ", " : "", words[i]);
    }
    add(out, "\n");
}

/* "action,status" as `action`, `status`. */
static void add_labels(struct buf *out, struct str labels)
{
    const char *separator = "";
    for (struct str label; labels.n > 0 && str_split(&labels, ',', &label); separator = ", ") {
        buf_format(out, "%s`%.*s`", separator, STR_ARG(label));
    }
}

static enum err write_metrics(struct buf *out)
{
    static const char *const actions[] = {
#define A(name, label) (label),
        METRICS_ACTIONS(A)
#undef A
    };
    static const char *const reasons[] = {
#define R(name, label) (label),
        ELECTION_ACTIONS(R)
#undef R
    };
    gen_docs_notice(out, "Metrics", "src/metrics/metrics.def");
    add(out, "`GET /metrics` returns the Prometheus text format, or OpenMetrics 1.0 if the client accepts\n"
             "`application/openmetrics-text`. It is served on the HTTP listener, and on `admin.port` where "
             "that is set.\n"
             "\n");
    for (size_t i = 0; i < METRICS_FAMILY_COUNT; i++) {
        const struct metrics_family *family = &metrics_families[i];
        buf_format(out, "- **`%s`**, a %s", family->name, metrics_type_name(family->type));
        add(out, family->labels[0] != '\0' ? " by " : "");
        add_labels(out, str_of(family->labels));
        buf_format(out, ": %s\n", family->help);
    }
    add(out, metrics_foot);
    add_words(out, "action", actions, ARRAY_LENGTH(actions));
    add_words(out, "reason", reasons, ARRAY_LENGTH(reasons));
    add(out, metrics_label_notes);
    return EA_OK;
}

static const char *grpc_name(int code)
{
    static const char *const names[] = {
        "OK",        "CANCELLED",       "UNKNOWN",           "INVALID_ARGUMENT",   "DEADLINE_EXCEEDED",
        "NOT_FOUND", "ALREADY_EXISTS",  "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION",
        "ABORTED",   "OUT_OF_RANGE",    "UNIMPLEMENTED",     "INTERNAL",           "UNAVAILABLE",
        "DATA_LOSS", "UNAUTHENTICATED",
    };
    return code >= 0 && (size_t)code < ARRAY_LENGTH(names) ? names[code] : "UNKNOWN";
}

static void errors_wire(struct buf *out)
{
    add(out, "## API errors\n"
             "\n"
             "An HTTP error has the body `{\"code\":\"NOT_FOUND\",\"message\":\"...\"}`. Branch on the code "
             "or the\n"
             "status, because messages can change. gRPC returns the message in `grpc-message`.\n"
             "\n"
             "| Code | Meaning | gRPC | HTTP | Retry |\n"
             "| --- | --- | --- | --- | --- |\n");
    for (int e = EA_OK; e < FIRST_INTERNAL_ERROR; e++) {
        buf_format(out, "| `%s` | %s | %s (%d) | %d | %s |\n", err_name((enum err)e), err_text((enum err)e),
                   grpc_name(err_grpc((enum err)e)), err_grpc((enum err)e), err_http((enum err)e),
                   err_retryable((enum err)e) ? "yes" : "no");
    }
    add(out,
        "\n"
        "\"Retry\" means that the same request can succeed later or at another agent. Any other failure is\n"
        "reported as INTERNAL (13) or 500. Losing a campaign is not an error. An invalid URL returns "
        "`UNKNOWN_METHOD`. Errors in the HTTP request itself use the usual status, such as 408 for "
        "`DEADLINE` and 414 or 431 for `TOO_LARGE`.\n"
        "\n"
        "For compatibility with existing clients, a [standby agent](api.md#setstatus) does not always "
        "use the status in this table.\n");
}

/* Most rows of error.def are API errors, which never end a server. These are the ones that can. */
static void errors_exit(struct buf *out)
{
    static const struct {
        enum err error;
        const char *cause;
    } exits[] = {
        {EA_OK, "Graceful shutdown"},
        {EA_CORRUPT, "A file of the embedded store is damaged. It was not modified."},
        {EA_IO, "I/O error, such as a privileged port or too few file descriptors"},
        {EA_BUSY, "Another process is using a port or the embedded database."},
        {EA_CONFIG, "Invalid setting, or a file or address that cannot be used as configured"},
    };
    add(out, "\n## Exit codes\n\n"
             "These apply to `election-agent` and `elector`. [electctl](electctl.md#output-and-exit-status) "
             "and [`election-agent exec`](../guides/exec.md) have their own.\n\n"
             "| Status | Cause |\n"
             "| --- | --- |\n");
    for (size_t i = 0; i < ARRAY_LENGTH(exits); i++) {
        buf_format(out, "| %d | %s |\n", err_exit(exits[i].error), exits[i].cause);
    }
}

static enum err write_errors(struct buf *out)
{
    gen_docs_notice(out, "Errors", "src/base/error.def");
    errors_wire(out);
    errors_exit(out);
    return EA_OK;
}

static const struct gen_document documents[] = {
    {"reference/configuration.md", write_configuration},
    {"reference/metrics.md", write_metrics},
    {"reference/errors.md", write_errors},
    {NULL, NULL},
};

static const struct gen_document parts[] = {
    {"man/elector.1", gen_docs_man_elector},
    {"man/election-agent.yaml.5", gen_docs_man_settings},
    {NULL, NULL},
};

int main(int argc, char **argv)
{
    return gen_docs_main(argc, argv, documents, parts);
}
