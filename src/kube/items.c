/*
 * Finds the boundaries of list items by tracking only brackets and strings. The JSON library (jansson) then
 * parses each item, and finally the rest of the document.
 */
#include "kube/items.h"

#include <assert.h>
#include <string.h>

#define ROOT_DEPTH  1 /* The nesting depth directly inside the root object. */
#define ITEMS_DEPTH 2 /* The nesting depth directly inside the array "items". */

void kube_items_init(struct kube_items *items)
{
    *items = (struct kube_items){.depth = 0};
}

void kube_items_fini(struct kube_items *items)
{
    buf_fini(&items->item);
    buf_fini(&items->envelope);
}

enum err kube_json_parse(struct str text, json_t **out, struct error *error)
{
    json_error_t at;
    /* Allow NUL, because annotations and the messages of crashed containers can contain any character. */
    *out = json_loadb(text.p, text.n, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &at);
    if (*out != NULL) {
        return EA_OK;
    }
    return error_set_str(error, EA_PROTOCOL, "the API server's response is not valid JSON", str_of(at.text));
}

/*
 * Inside the array "items", appends the bytes to items->item, but discards the commas and spaces between
 * elements. Outside that array, appends the bytes to items->envelope.
 */
static enum err store_bytes(struct kube_items *items, const char *from, const char *to, struct error *error)
{
    size_t n = (size_t)(to - from);
    struct buf *buf = items->in_items ? &items->item : &items->envelope;
    size_t max_bytes = items->in_items ? KUBE_ITEM_BYTES_MAX : KUBE_ENVELOPE_BYTES_MAX;
    if (items->in_items && items->depth <= ITEMS_DEPTH) {
        return EA_OK;
    }
    if (n > max_bytes - buf->n) {
        return error_set(error, EA_TOO_LARGE, "the API server's response has %s of more than %zu bytes",
                         items->in_items ? "an object" : "a frame", max_bytes);
    }
    buf_add(buf, from, n);
    return EA_OK;
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static enum err invalid_list(struct error *error)
{
    return error_set(error, EA_PROTOCOL, "the API server's response is not a list of objects");
}

/* Returns the position after the closing quote, or `end` if the string continues in the next chunk. */
static const char *skip_string(struct kube_items *items, const char *at, const char *end)
{
    for (; at < end; at++) {
        if (items->in_escape) {
            items->in_escape = false;
        } else if (*at == '\\') {
            items->in_escape = true;
        } else if (*at == '"') {
            items->in_string = false;
            return at + 1;
        }
    }
    return end;
}

static enum err finish_item(struct kube_items *items, bool (*on_item)(void *arg, json_t *object), void *arg,
                            struct error *error)
{
    json_t *object;
    enum err err = kube_json_parse(buf_str(&items->item), &object, error);
    if (err == EA_OK) {
        items->n++;
        items->after_item = true;
        err = on_item(arg, object) ? EA_OK : error->code;
        json_decref(object);
    }
    buf_clear(&items->item);
    return err;
}

/*
 * Handles an opening '{' or '['. Returns false if the nesting would exceed KUBE_DEPTH_MAX. Also returns false
 * for an element of "items" that is not an object or lacks its separating comma.
 */
static bool open_bracket(struct kube_items *items, char bracket)
{
    if (items->depth == KUBE_DEPTH_MAX ||
        (items->in_items && items->depth == ITEMS_DEPTH && (bracket != '{' || items->after_item))) {
        return false;
    }
    items->depth++;
    return true;
}

struct items_cursor {
    const char *from; /* The first byte not yet passed to store_bytes(). */
    const char *at;
    const char *end;
};

static enum err feed_open(struct kube_items *items, struct items_cursor *cursor, struct error *error)
{
    bool list = *cursor->at == '[' && items->depth == ROOT_DEPTH && items->after_items_key;
    if (items->in_items && items->depth == ITEMS_DEPTH) {
        cursor->from = cursor->at;
    }
    if (!open_bracket(items, *cursor->at)) {
        return invalid_list(error);
    }
    cursor->at++;
    if (!list) {
        return EA_OK;
    }
    enum err err = store_bytes(items, cursor->from, cursor->at, error);
    cursor->from = cursor->at;
    items->in_items = true;
    items->after_item = false;
    return err;
}

static enum err feed_close(struct kube_items *items, struct items_cursor *cursor,
                           bool (*on_item)(void *arg, json_t *object), void *arg, struct error *error)
{
    enum err err = EA_OK;
    if (items->depth == 0) {
        return invalid_list(error);
    }
    if (items->in_items && items->depth == ITEMS_DEPTH) { /* This bracket closes the array "items". */
        items->in_items = false;
        cursor->from = cursor->at;
    }
    cursor->at++;
    if (items->in_items && items->depth == ITEMS_DEPTH + 1) { /* This brace closes an item. */
        err = store_bytes(items, cursor->from, cursor->at, error);
        cursor->from = cursor->at;
        if (err == EA_OK) {
            err = finish_item(items, on_item, arg, error);
        }
    }
    items->depth--;
    return err;
}

static enum err feed_quote(struct kube_items *items, struct items_cursor *cursor, struct error *error)
{
    enum err err = EA_OK;
    bool outermost = items->depth == ROOT_DEPTH;
    if (!items->in_string) { /* This is an opening quote. */
        if (items->in_items && items->depth == ITEMS_DEPTH) {
            return invalid_list(error);
        }
        if (outermost) {
            err = store_bytes(items, cursor->from, cursor->at, error);
            cursor->from = cursor->at;
            items->string_at = items->envelope.n;
        }
        items->in_string = true;
        cursor->at++;
    }
    cursor->at = skip_string(items, cursor->at, cursor->end);
    if (err == EA_OK && outermost && !items->in_string) {
        err = store_bytes(items, cursor->from, cursor->at, error);
        cursor->from = cursor->at;
        struct str text =
            str_from(items->envelope.p + items->string_at, items->envelope.n - items->string_at);
        items->after_items_key = str_eq(text, STR("\"items\""));
    }
    return err;
}

enum err kube_items_feed(struct kube_items *items, struct str bytes,
                         bool (*on_item)(void *arg, json_t *object), void *arg, struct error *error)
{
    enum err err = EA_OK;
    assert(error != NULL);
    if (bytes.n == 0) { /* bytes.p may be NULL, which must not be used in arithmetic. */
        return EA_OK;
    }
    struct items_cursor cursor = {bytes.p, bytes.p, bytes.p + bytes.n};
    while (err == EA_OK && cursor.at < cursor.end) {
        char c = *cursor.at;
        if (items->in_string || c == '"') {
            err = feed_quote(items, &cursor, error);
        } else if (c == '{' || c == '[') {
            err = feed_open(items, &cursor, error);
        } else if (c == '}' || c == ']') {
            err = feed_close(items, &cursor, on_item, arg, error);
        } else if (items->in_items && items->depth == ITEMS_DEPTH && !is_blank(c)) {
            if (c != ',' || !items->after_item) {
                return invalid_list(error);
            }
            items->after_item = false;
            cursor.at++;
        } else {
            if (c == ',' && items->depth == ROOT_DEPTH) {
                items->after_items_key = false;
            }
            cursor.at++;
        }
    }
    return err == EA_OK ? store_bytes(items, cursor.from, cursor.at, error) : err;
}

enum err kube_items_end(struct kube_items *items, json_t **envelope, struct error *error)
{
    *envelope = NULL;
    enum err err =
        items->depth == 0 ? kube_json_parse(buf_str(&items->envelope), envelope, error) : invalid_list(error);
    if (err == EA_OK && !json_is_object(*envelope)) {
        json_decref(*envelope);
        *envelope = NULL;
        err = invalid_list(error);
    }
    return err;
}
