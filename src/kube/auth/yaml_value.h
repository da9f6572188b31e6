/*
 * What kubeconfigs need of YAML, as kubectl reads it. Internal to kube/. Deciding code.
 */
#pragma once

#include <jansson.h>
#include <yaml.h>

#include "base/error.h"
#include "base/str.h"

/* The first document of the text that has anything in it; an empty one if none has. `name` is for messages. EA_CONFIG;
 * else yaml_document_delete() it. */
enum err kube_yaml_load(yaml_document_t *doc, struct str text, const char *name,
                        struct error *error) EA_MUST_CHECK;

/* The text of a scalar; empty for all else. */
struct str kube_yaml_scalar(const yaml_node_t *node);

/* The value of a key of a mapping, its own or one that it merges (<<); NULL if there is none. */
yaml_node_t *kube_yaml_child(yaml_document_t *doc, yaml_node_t *node, const char *key);

/* A value as JSON; json_decref() it. NULL: it is none, or nested too deeply. */
json_t *kube_yaml_json(yaml_document_t *doc, yaml_node_t *node);

/* true, yes, on and their opposites, in any case. False if it is no such word. */
bool kube_yaml_bool(struct str text, bool *out) EA_MUST_CHECK;
