/*
 * Helpers for reading kubeconfig files with libyaml, following kubectl's behavior. Private to src/kube. Pure
 * logic, usable on any thread. The caller owns the document, and nodes and scalars point into it.
 */
#pragma once

#include <jansson.h>
#include <yaml.h>

#include "base/error.h"
#include "base/str.h"

/*
 * Loads the first nonempty document, or an empty one if there is none. `name` is used in error messages.
 * Fails with EA_CONFIG. On success, release `doc` with yaml_document_delete().
 */
enum err kube_yaml_load(yaml_document_t *doc, struct str text, const char *name, struct error *error);

/* Returns the text of a scalar, or an empty string for any other node. */
struct str kube_yaml_scalar(const yaml_node_t *node);

/* Returns the value of `key` in a mapping, following merge keys (<<), or NULL. */
yaml_node_t *kube_yaml_child(yaml_document_t *doc, yaml_node_t *node, const char *key);

/*
 * Converts a node to JSON, which the caller releases with json_decref(). Returns NULL if the node is missing,
 * too large or too deeply nested.
 */
json_t *kube_yaml_json(yaml_document_t *doc, yaml_node_t *node);

/* Parses true/false, yes/no or on/off, ignoring case. Returns false for any other text. */
[[nodiscard]] bool kube_yaml_bool(struct str text, bool *out);
