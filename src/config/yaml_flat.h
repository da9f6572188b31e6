/*
 * Parses a YAML configuration file into flat entries: nested maps become dotted keys, and sequences become
 * comma-separated text. The depth and the number of keys are limited. Duplicate keys, anchors, aliases, tags
 * and multiple documents are rejected. The parser keeps no state between calls.
 */
#pragma once

#include "base/error.h"

#define YAML_DEPTH_MAX     8
#define YAML_KEYS_MAX      256
#define YAML_KEY_BYTES_MAX 256

enum yaml_kind {
    YAML_SCALAR,
    YAML_LIST,
    YAML_NULL,     /* a key without a value: `key:`, `key: ~` or `key: null` */
    YAML_EMPTY_MAP /* `key: {}`, which is reported so that a misspelled key is still detected */
};

struct yaml_entry {
    struct str key; /* full path, such as "grpc.port" */
    enum yaml_kind kind;
    struct str value; /* empty for YAML_NULL and YAML_EMPTY_MAP */
    bool has_comma;   /* an item of the YAML_LIST contains a comma, so `value` is ambiguous */
    unsigned line;    /* position of the key, starting at 1 */
    unsigned column;
};

/* The entry's strings are valid only during the call. Returning an error stops the parser. */
typedef enum err (*yaml_entry_fn)(void *arg, const struct yaml_entry *entry, struct error *error);

/*
 * Calls `entry` for each key. On a syntax error, returns EA_CONFIG with a message that starts with
 * "FILE:LINE:COLUMN".
 */
enum err yaml_parse_flat(struct str text, const char *file, yaml_entry_fn entry, void *arg,
                         struct error *error);
