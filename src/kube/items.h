/*
 * An incremental parser for Kubernetes list responses. It parses each element of the top-level array "items"
 * as soon as that element is complete. The rest of the document (kind and metadata) is called the envelope,
 * and is parsed at the end. A large list is therefore never in memory at once, and a loop iteration decodes
 * only the bytes that have just arrived.
 *
 * Pure logic. The caller owns the struct and uses it on one thread.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/str.h"

/*
 * The maximum size of one item. etcd limits an object to 1.5 MiB of protobuf, and its JSON form can be
 * larger.
 */
#define KUBE_ITEM_BYTES_MAX     ((size_t)4 * 1024 * 1024)
#define KUBE_ENVELOPE_BYTES_MAX ((size_t)64 * 1024)
#define KUBE_DEPTH_MAX          64

struct kube_items {
    struct buf item;     /* The text received so far of the current item. */
    struct buf envelope; /* The document's text, except for the elements of the array "items". */
    unsigned depth;      /* The number of open braces and brackets. */
    bool in_items;       /* True inside the array "items". */
    bool after_item;     /* True after an item, where a comma must precede the next one. */
    bool in_string;
    bool in_escape;       /* True after a backslash in a string. */
    bool after_items_key; /* True if the root object's most recent key or string value was "items". */
    size_t string_at;     /* The offset in `envelope` of the root object's most recent key or string value. */
    size_t n;             /* The number of items parsed so far. */
};

/* Call kube_items_init() before each document, and kube_items_fini() after it. */
void kube_items_init(struct kube_items *items);
void kube_items_fini(struct kube_items *items);

/*
 * Parses the next bytes, and calls on_item for each item that they complete. The object is valid only during
 * that call. To stop parsing, on_item sets *error and returns false. Returns EA_PROTOCOL for invalid JSON and
 * EA_TOO_LARGE if a limit is exceeded.
 */
enum err kube_items_feed(struct kube_items *items, struct str bytes,
                         bool (*on_item)(void *arg, json_t *object), void *arg, struct error *error);

/*
 * Call this after the last byte. Stores the document without its items in *envelope, which the caller
 * releases with json_decref(). Returns EA_PROTOCOL if the document is incomplete.
 */
enum err kube_items_end(struct kube_items *items, json_t **envelope, struct error *error);

/*
 * Parses one complete JSON document. Returns EA_PROTOCOL if it is invalid, too deeply nested or has duplicate
 * keys.
 */
enum err kube_json_parse(struct str text, json_t **out, struct error *error);
