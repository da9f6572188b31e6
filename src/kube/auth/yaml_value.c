#include "kube/auth/yaml_value.h"

#include <stdlib.h>
#include <string.h>

#define NODES_MAX     20000 /* The maximum number of YAML nodes in one document. */
#define DOCUMENTS_MAX 16
#define DEPTH_MAX     16
/*
 * The maximum number of JSON values that kube_yaml_json() produces. Without a limit, YAML aliases could
 * expand a short document into a huge one.
 */
#define JSON_VALUES_MAX 4096

static bool is_plain(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
}

static bool is_null(struct str text)
{
    return text.n == 0 || str_eq_nocase(text, STR("null")) || str_eq(text, STR("~"));
}

struct str kube_yaml_scalar(const yaml_node_t *node)
{
    return node != NULL && node->type == YAML_SCALAR_NODE
               ? str_from(node->data.scalar.value, node->data.scalar.length)
               : str_from(NULL, 0);
}

/* --- documents --- */

static bool has_content(yaml_document_t *doc)
{
    yaml_node_t *root = yaml_document_get_root_node(doc);
    return root != NULL && !(is_plain(root) && is_null(kube_yaml_scalar(root)));
}

enum err kube_yaml_load(yaml_document_t *doc, struct str text, const char *name, struct error *error)
{
    yaml_parser_t parser;
    enum err err = EA_OK;
    if (yaml_parser_initialize(&parser) == 0) {
        return error_set(error, EA_NOMEM, "cannot create a YAML parser");
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)text.p, text.n);
    for (unsigned i = 0; i < DOCUMENTS_MAX; i++) {
        if (yaml_parser_load(&parser, doc) == 0) {
            err = error_set(error, EA_CONFIG, "%s:%zu: %s", name, parser.problem_mark.line + 1,
                            parser.problem != NULL ? parser.problem : "is not valid YAML");
            break;
        }
        /* A document without a root marks the end of the input. */
        bool last = yaml_document_get_root_node(doc) == NULL;
        if (doc->nodes.top - doc->nodes.start > NODES_MAX) {
            err = error_set(error, EA_CONFIG, "%s has more than %d values", name, NODES_MAX);
            yaml_document_delete(doc);
            break;
        }
        if (last || has_content(doc) || i + 1 == DOCUMENTS_MAX) {
            break;
        }
        yaml_document_delete(doc);
    }
    yaml_parser_delete(&parser);
    return err;
}

/* --- values --- */

static yaml_node_t *direct_child(yaml_document_t *doc, const yaml_node_t *node, const char *key)
{
    for (yaml_node_pair_t *p = node->data.mapping.pairs.start; p < node->data.mapping.pairs.top; p++) {
        if (str_eq(kube_yaml_scalar(yaml_document_get_node(doc, p->key)), str_of(key))) {
            return yaml_document_get_node(doc, p->value);
        }
    }
    return NULL;
}

static yaml_node_t *find_merged_child(yaml_document_t *doc, yaml_node_t *node, const char *key,
                                      unsigned depth)
{
    if (node == NULL || depth == 0) {
        return NULL;
    }
    /* The value of a merge key (<<) can be a list of mappings. Use the first mapping that contains `key`. */
    if (node->type == YAML_SEQUENCE_NODE && depth < DEPTH_MAX) {
        yaml_node_t *found = NULL;
        for (yaml_node_item_t *p = node->data.sequence.items.start;
             p < node->data.sequence.items.top && p - node->data.sequence.items.start < DEPTH_MAX &&
             found == NULL;
             p++) {
            yaml_node_t *item = yaml_document_get_node(doc, *p);
            found = item != NULL && item->type == YAML_MAPPING_NODE ? direct_child(doc, item, key) : NULL;
        }
        return found;
    }
    if (node->type != YAML_MAPPING_NODE) {
        return NULL;
    }
    yaml_node_t *found = direct_child(doc, node, key);
    return found != NULL ? found : find_merged_child(doc, direct_child(doc, node, "<<"), key, depth - 1);
}

yaml_node_t *kube_yaml_child(yaml_document_t *doc, yaml_node_t *node, const char *key)
{
    return find_merged_child(doc, node, key, DEPTH_MAX);
}

bool kube_yaml_bool(struct str text, bool *out)
{
    static const char *const names[] = {"false", "true", "no", "yes", "off", "on"};
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (str_eq_nocase(text, str_of(names[i]))) {
            *out = i % 2 == 1;
            return true;
        }
    }
    return false;
}

/* --- JSON --- */

static json_t *json_of_scalar(const yaml_node_t *node)
{
    struct str text = kube_yaml_scalar(node);
    int64_t integer;
    bool boolean;
    if (!is_plain(node)) {
        return json_stringn(text.p, text.n);
    }
    if (is_null(text)) {
        return json_null();
    }
    if (kube_yaml_bool(text, &boolean)) {
        return json_boolean(boolean);
    }
    if (str_to_i64(text, &integer)) {
        return json_integer(integer);
    }
    char *end; /* strtod() is safe here because libyaml terminates scalars with NUL. */
    double real = strtod(text.p, &end);
    bool number = end == text.p + text.n && strspn(text.p, "+-.0123456789eE") == text.n;
    json_t *value = number ? json_real(real) : NULL;
    return value != NULL ? value : json_stringn(text.p, text.n);
}

static json_t *json_of(yaml_document_t *doc, yaml_node_t *node, unsigned depth, unsigned *remaining)
{
    if (node == NULL || depth == 0 || *remaining == 0) {
        return NULL;
    }
    --*remaining;
    if (node->type == YAML_SCALAR_NODE) {
        return json_of_scalar(node);
    }
    int failed = 0;
    bool list = node->type == YAML_SEQUENCE_NODE;
    json_t *all = list ? json_array() : json_object();
    if (list) {
        for (yaml_node_item_t *p = node->data.sequence.items.start;
             p < node->data.sequence.items.top && failed == 0; p++) {
            failed = json_array_append_new(
                all, json_of(doc, yaml_document_get_node(doc, *p), depth - 1, remaining));
        }
    } else {
        for (yaml_node_pair_t *p = node->data.mapping.pairs.start;
             p < node->data.mapping.pairs.top && failed == 0; p++) {
            struct str key = kube_yaml_scalar(yaml_document_get_node(doc, p->key));
            json_t *value = json_of(doc, yaml_document_get_node(doc, p->value), depth - 1, remaining);
            failed = json_object_setn_new(all, key.p != NULL ? key.p : "", key.n, value);
        }
    }
    if (failed != 0) {
        json_decref(all);
        return NULL;
    }
    return all;
}

json_t *kube_yaml_json(yaml_document_t *doc, yaml_node_t *node)
{
    unsigned remaining = JSON_VALUES_MAX;
    return json_of(doc, node, DEPTH_MAX, &remaining);
}
