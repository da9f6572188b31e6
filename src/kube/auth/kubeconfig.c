/*
 * Extracts the cluster and user of the current context from the text of kubeconfig files. Pure logic: files
 * that the text refers to are read later.
 */
#include <string.h>

#include "base/mem.h"
#include "kube/auth/access.h"
#include "kube/auth/yaml_value.h"

#define EXEC_EXTENSION "client.authentication.k8s.io/exec"

struct kubeconfig_docs {
    yaml_document_t docs[KUBE_KUBECONFIGS_MAX];
    const struct kubeconfig_text *texts;
    size_t n;
};

/* A YAML mapping, with the file that it came from, which is needed for relative paths and error messages. */
struct kubeconfig_map {
    yaml_document_t *doc;
    yaml_node_t *node;
    const struct kubeconfig_text *text;
};

/* --- values --- */

/*
 * Copies the string value of `key` to *out. Sets *out to NULL if the value is absent, empty or `null`.
 * Returns EA_CONFIG if the value is not a string. Also rejects control characters, because they could be used
 * to inject an HTTP header.
 */
static enum err get_text(const struct kubeconfig_map *map, const char *key, char **out, struct error *error)
{
    yaml_node_t *node = kube_yaml_child(map->doc, map->node, key);
    struct str s = kube_yaml_scalar(node);
    *out = NULL;
    /* A YAML block scalar ends with a newline. */
    while (s.n > 0 && (s.p[s.n - 1] == '\n' || s.p[s.n - 1] == '\r')) {
        s.n--;
    }
    if (node == NULL) {
        return EA_OK;
    }
    bool plain = node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    if (plain && (s.n == 0 || str_eq(s, STR("null")) || str_eq(s, STR("~")))) {
        return EA_OK;
    }
    if (node->type != YAML_SCALAR_NODE || !str_is_utf8(s) || str_has_control(s) ||
        s.n > KUBE_TOKEN_BYTES_MAX) {
        return error_set(error, EA_CONFIG, "%s: %s must be a line of text", map->text->name, key);
    }
    if (s.n > 0) {
        *out = mem_text(s);
    }
    return EA_OK;
}

static enum err get_path(const struct kubeconfig_map *map, const char *key, char **out, struct error *error)
{
    enum err err = get_text(map, key, out, error);
    if (err == EA_OK && *out != NULL && (*out)[0] != '/') {
        struct buf path = BUF_EMPTY;
        buf_format(&path, "%s/%s", map->text->directory, *out);
        buf_add(&path, "", 1);
        mem_free(*out);
        *out = path.p;
    }
    return err;
}

static enum err get_data(const struct kubeconfig_map *map, const char *key, struct buf *out,
                         struct error *error)
{
    struct str s = kube_yaml_scalar(kube_yaml_child(map->doc, map->node, key));
    if (s.n > 0 && !kube_base64_decode(s, out)) {
        return error_set(error, EA_CONFIG, "%s: %s is not base64", map->text->name, key);
    }
    return EA_OK;
}

static enum err get_bool(const struct kubeconfig_map *map, const char *key, bool *out, struct error *error)
{
    char *text;
    enum err err = get_text(map, key, &text, error);
    *out = false;
    if (err == EA_OK && text != NULL && !kube_yaml_bool(str_of(text), out)) {
        err = error_set(error, EA_CONFIG, "%s: %s must be true or false", map->text->name, key);
    }
    mem_free(text);
    return err;
}

/* --- contexts and clusters --- */

/*
 * Looks up a named entry in a top-level list of the kubeconfig. For example, with `list` "clusters" and
 * `inner` "cluster", finds the cluster called `name` and stores its "cluster" mapping in *out. Searches the
 * files in order and uses the first match. Returns false if nothing matches.
 */
static bool find_named(struct kubeconfig_docs *docs, const char *list, struct str name, const char *inner,
                       struct kubeconfig_map *out)
{
    for (size_t i = 0; i < docs->n; i++) {
        yaml_document_t *doc = &docs->docs[i];
        yaml_node_t *all = kube_yaml_child(doc, yaml_document_get_root_node(doc), list);
        if (all == NULL || all->type != YAML_SEQUENCE_NODE) {
            continue;
        }
        for (yaml_node_item_t *p = all->data.sequence.items.start; p < all->data.sequence.items.top; p++) {
            yaml_node_t *item = yaml_document_get_node(doc, *p);
            yaml_node_t *at = kube_yaml_child(doc, item, inner);
            if (str_eq(kube_yaml_scalar(kube_yaml_child(doc, item, "name")), name) && at != NULL &&
                at->type == YAML_MAPPING_NODE) {
                *out = (struct kubeconfig_map){doc, at, &docs->texts[i]};
                return true;
            }
        }
    }
    return false;
}

static enum err missing_entry(const char *what, struct str name, struct error *error)
{
    char message[64] = "the kubeconfig has no ";
    strncat(message, what, sizeof message - strlen(message) - 1);
    return error_set_str(error, EA_CONFIG, message, name);
}

static enum err check_server(struct kube_access *access, const struct kubeconfig_map *map,
                             struct error *error)
{
    struct str s = str_of(access->server);
    for (char *c = access->server; *c != '\0' && *c != ':'; c++) {
        *c = ascii_lower(*c);
    }
    bool scheme = str_starts(s, STR("https://")) || str_starts(s, STR("http://"));
    if (!scheme || strpbrk(access->server, " \"\\#?@") != NULL) {
        return error_set_str(error, EA_CONFIG, "the kubeconfig's server is not a valid URL", s);
    }
    while (s.n > 0 && s.p[s.n - 1] == '/') {
        access->server[--s.n] = '\0';
    }
    return EA_OK;
}

/*
 * Finds the entry named EXEC_EXTENSION in the cluster's `extensions` list, and saves its value as JSON. Only
 * the credential plugin interprets that value.
 */
static void read_exec_config(struct kube_access *access, const struct kubeconfig_map *map)
{
    yaml_node_t *all = kube_yaml_child(map->doc, map->node, "extensions");
    if (all == NULL || all->type != YAML_SEQUENCE_NODE) {
        return;
    }
    for (yaml_node_item_t *p = all->data.sequence.items.start; p < all->data.sequence.items.top; p++) {
        yaml_node_t *item = yaml_document_get_node(map->doc, *p);
        if (access->exec_config == NULL &&
            str_eq(kube_yaml_scalar(kube_yaml_child(map->doc, item, "name")), STR(EXEC_EXTENSION))) {
            access->exec_config = kube_yaml_json(map->doc, kube_yaml_child(map->doc, item, "extension"));
        }
    }
}

static enum err read_cluster(struct kube_access *access, const struct kubeconfig_map *map,
                             struct error *error)
{
    read_exec_config(access, map);
    enum err err = get_text(map, "server", &access->server, error);
    if (err == EA_OK && access->server == NULL) {
        return error_set(error, EA_CONFIG, "%s: the cluster has no server", map->text->name);
    }
    if (err == EA_OK) {
        err = check_server(access, map, error);
    }
    if (err == EA_OK) {
        err = get_text(map, "proxy-url", &access->proxy, error);
    }
    if (err == EA_OK) {
        err = get_text(map, "tls-server-name", &access->server_name, error);
    }
    if (err == EA_OK) {
        err = get_bool(map, "insecure-skip-tls-verify", &access->insecure, error);
    }
    if (err == EA_OK) {
        err = get_path(map, "certificate-authority", &access->ca_file, error);
    }
    if (err == EA_OK) {
        err = get_data(map, "certificate-authority-data", &access->ca, error);
    }
    return err;
}

/* --- plugins --- */

static enum err add_args(struct kube_plugin *plugin, const struct kubeconfig_map *map, struct error *error)
{
    yaml_node_t *args = kube_yaml_child(map->doc, map->node, "args");
    size_t n = 1;
    if (args == NULL || args->type != YAML_SEQUENCE_NODE) {
        return EA_OK;
    }
    for (yaml_node_item_t *p = args->data.sequence.items.start; p < args->data.sequence.items.top; p++) {
        struct str arg = kube_yaml_scalar(yaml_document_get_node(map->doc, *p));
        if (n > KUBE_EXEC_ARGS_MAX || (arg.n > 0 && memchr(arg.p, '\0', arg.n) != NULL)) {
            return error_set(error, EA_CONFIG, "%s: exec.args must be a list of at most %d strings",
                             map->text->name, KUBE_EXEC_ARGS_MAX);
        }
        plugin->argv[n++] = mem_text(arg);
    }
    return EA_OK;
}

static enum err add_env(struct kube_plugin *plugin, const struct kubeconfig_map *map, struct error *error)
{
    yaml_node_t *env = kube_yaml_child(map->doc, map->node, "env");
    size_t n = 0;
    if (env == NULL || env->type != YAML_SEQUENCE_NODE) {
        return EA_OK;
    }
    for (yaml_node_item_t *p = env->data.sequence.items.start; p < env->data.sequence.items.top; p++) {
        yaml_node_t *item = yaml_document_get_node(map->doc, *p);
        struct str name = kube_yaml_scalar(kube_yaml_child(map->doc, item, "name"));
        struct str value = kube_yaml_scalar(kube_yaml_child(map->doc, item, "value"));
        if (n == KUBE_EXEC_ARGS_MAX || name.n == 0 || memchr(name.p, '=', name.n) != NULL ||
            memchr(name.p, '\0', name.n) != NULL || (value.n > 0 && memchr(value.p, '\0', value.n) != NULL)) {
            return error_set(error, EA_CONFIG, "%s: exec.env must be at most %d pairs of name and value",
                             map->text->name, KUBE_EXEC_ARGS_MAX);
        }
        struct buf pair = BUF_EMPTY;
        buf_add_str(&pair, name);
        buf_add(&pair, "=", 1);
        buf_add_str(&pair, value);
        buf_add(&pair, "", 1);
        plugin->env[n++] = pair.p;
    }
    return EA_OK;
}

/* Rejects a credential plugin that requires user input, because plugins are run without a terminal. */
static enum err check_interactive(const struct kubeconfig_map *map, struct error *error)
{
    char *mode;
    enum err err = get_text(map, "interactiveMode", &mode, error);
    if (err == EA_OK && mode != NULL && strcmp(mode, "Always") == 0) {
        err = error_set(error, EA_CONFIG,
                        "%s: exec.interactiveMode Always is not supported; use a non-interactive plugin",
                        map->text->name);
    } else if (err == EA_OK && mode != NULL && strcmp(mode, "Never") != 0 &&
               strcmp(mode, "IfAvailable") != 0) {
        err = error_set(error, EA_CONFIG, "%s: exec.interactiveMode must be Never, IfAvailable or Always",
                        map->text->name);
    }
    mem_free(mode);
    return err;
}

static enum err read_plugin(struct kube_access *access, const struct kubeconfig_map *user,
                            struct error *error)
{
    struct kubeconfig_map map = {user->doc, kube_yaml_child(user->doc, user->node, "exec"), user->text};
    if (map.node == NULL || map.node->type != YAML_MAPPING_NODE) {
        return EA_OK;
    }
    struct kube_plugin *plugin = access->plugin = mem_zalloc(sizeof *plugin);
    enum err err = get_text(&map, "apiVersion", &plugin->api_version, error);
    if (err == EA_OK && (plugin->api_version == NULL ||
                         (strcmp(plugin->api_version, "client.authentication.k8s.io/v1") != 0 &&
                          strcmp(plugin->api_version, "client.authentication.k8s.io/v1beta1") != 0))) {
        err = error_set(error, EA_CONFIG,
                        "%s: exec.apiVersion must be client.authentication.k8s.io/v1 or v1beta1",
                        map.text->name);
    }
    if (err == EA_OK) {
        err = get_text(&map, "command", &plugin->argv[0], error);
    }
    if (err == EA_OK && plugin->argv[0] == NULL) {
        err = error_set(error, EA_CONFIG, "%s: exec has no command", map.text->name);
    }
    /* A command with a slash is relative to the kubeconfig file. Other commands are searched for in PATH. */
    if (err == EA_OK && plugin->argv[0] != NULL && strchr(plugin->argv[0], '/') != NULL) {
        mem_free(plugin->argv[0]);
        err = get_path(&map, "command", &plugin->argv[0], error);
    }
    if (err == EA_OK) {
        err = check_interactive(&map, error);
    }
    if (err == EA_OK) {
        err = get_bool(&map, "provideClusterInfo", &plugin->cluster_info, error);
    }
    if (err == EA_OK) {
        err = add_args(plugin, &map, error);
    }
    return err == EA_OK ? add_env(plugin, &map, error) : err;
}

static enum err read_user(struct kube_access *access, const struct kubeconfig_map *map, struct error *error)
{
    static const char *const unsupported[] = {"auth-provider", "as"};
    for (size_t i = 0; i < ARRAY_LENGTH(unsupported); i++) {
        if (kube_yaml_child(map->doc, map->node, unsupported[i]) != NULL) {
            return error_set(error, EA_CONFIG,
                             "%s: the user's %s is not supported; use exec, a token or a certificate",
                             map->text->name, unsupported[i]);
        }
    }
    enum err err = get_text(map, "token", &access->token, error);
    if (err == EA_OK) {
        err = get_path(map, "tokenFile", &access->token_file, error);
    }
    if (err == EA_OK) {
        err = get_text(map, "username", &access->user, error);
    }
    if (err == EA_OK) {
        err = get_text(map, "password", &access->password, error);
    }
    if (err == EA_OK) {
        err = get_path(map, "client-certificate", &access->cert_file, error);
    }
    if (err == EA_OK) {
        err = get_data(map, "client-certificate-data", &access->cert, error);
    }
    if (err == EA_OK) {
        err = get_path(map, "client-key", &access->key_file, error);
    }
    if (err == EA_OK) {
        err = get_data(map, "client-key-data", &access->key, error);
    }
    return err == EA_OK ? read_plugin(access, map, error) : err;
}

static enum err read_context(struct kube_access *access, struct kubeconfig_docs *docs, struct error *error)
{
    struct str name = {NULL, 0};
    struct kubeconfig_map context;
    struct kubeconfig_map map;
    for (size_t i = 0; i < docs->n && name.n == 0; i++) {
        name = kube_yaml_scalar(
            kube_yaml_child(&docs->docs[i], yaml_document_get_root_node(&docs->docs[i]), "current-context"));
    }
    if (name.n == 0) {
        return error_set(error, EA_CONFIG, "%s: current-context is not set", docs->texts[0].name);
    }
    if (!find_named(docs, "contexts", name, "context", &context)) {
        return missing_entry("context", name, error);
    }
    struct str cluster = kube_yaml_scalar(kube_yaml_child(context.doc, context.node, "cluster"));
    struct str user = kube_yaml_scalar(kube_yaml_child(context.doc, context.node, "user"));
    if (!find_named(docs, "clusters", cluster, "cluster", &map)) {
        return missing_entry("cluster", cluster, error);
    }
    enum err err = read_cluster(access, &map, error);
    if (err == EA_OK) {
        err = get_text(&context, "namespace", &access->ns, error);
    }
    if (err == EA_OK && access->ns == NULL) {
        access->ns = mem_text(STR("default"));
    }
    if (err == EA_OK && user.n > 0) {
        err = find_named(docs, "users", user, "user", &map) ? read_user(access, &map, error)
                                                            : missing_entry("user", user, error);
    }
    return err;
}

/* --- documents --- */

enum err kubeconfig_read(struct kube_access *access, const struct kubeconfig_text *texts, size_t n,
                         struct error *error)
{
    struct kubeconfig_docs docs = {.texts = texts};
    enum err err = EA_OK;
    while (docs.n < n && err == EA_OK) {
        err = kube_yaml_load(&docs.docs[docs.n], texts[docs.n].text, texts[docs.n].name, error);
        docs.n += err == EA_OK;
    }
    if (err == EA_OK) {
        err = read_context(access, &docs, error);
    }
    for (size_t i = 0; i < docs.n; i++) {
        yaml_document_delete(&docs.docs[i]);
    }
    return err;
}
