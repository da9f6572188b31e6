#include "api/codec/json_writer.h"

#include <assert.h>

void json_writer_init(struct json_writer *json, struct arena *arena, char *buffer, size_t buffer_bytes)
{
    *json = (struct json_writer){.p = buffer, .cap = buffer_bytes, .arena = arena};
}

static char *reserve(struct json_writer *json, size_t n)
{
    if (n > json->cap - json->n) {
        size_t cap = json->cap * 2 > json->n + n ? json->cap * 2 : json->n + n;
        char *p = arena_alloc(json->arena, cap);
        if (json->n > 0) {
            memcpy(p, json->p, json->n);
        }
        json->p = p;
        json->cap = cap;
    }
    return json->p + json->n;
}

static void put(struct json_writer *json, const char *p, size_t n)
{
    if (n > 0) {
        memcpy(reserve(json, n), p, n);
        json->n += n;
    }
}

static void put_key(struct json_writer *json, const char *key)
{
    size_t n = key != NULL ? strlen(key) : 0;
    char *at = reserve(json, n + 4);
    if (json->needs_comma) {
        *at++ = ',';
    }
    json->needs_comma = true;
    if (key != NULL) {
        *at++ = '"';
        /* A quote follows the key, not a NUL. NOLINTNEXTLINE(bugprone-not-null-terminated-result) */
        memcpy(at, key, n);
        at += n;
        *at++ = '"';
        *at++ = ':';
    }
    json->n = (size_t)(at - json->p);
}

static void open_level(struct json_writer *json, const char *key, bool array)
{
    assert(json->arrays >> 63 == 0);
    put_key(json, key);
    put(json, array ? "[" : "{", 1);
    json->arrays = json->arrays << 1 | (array ? 1U : 0U);
    json->needs_comma = false;
}

void json_writer_object(struct json_writer *json, const char *key)
{
    open_level(json, key, false);
}

void json_writer_array(struct json_writer *json, const char *key)
{
    open_level(json, key, true);
}

void json_writer_end(struct json_writer *json)
{
    put(json, (json->arrays & 1) != 0 ? "]" : "}", 1);
    json->arrays >>= 1;
    json->needs_comma = true;
}

void json_writer_text(struct json_writer *json, const char *key, struct str value)
{
    put_key(json, key);
    put(json, "\"", 1);
    while (value.n > 0) {
        size_t used = str_plain(value);
        put(json, value.p, used);
        if (used < value.n) {
            size_t written = 0;
            used += str_json_next(str_from(value.p + used, value.n - used),
                                  reserve(json, STR_ESCAPED_BYTES_MAX), &written);
            json->n += written;
        }
        value = str_from(value.p + used, value.n - used);
    }
    put(json, "\"", 1);
}

void json_writer_int(struct json_writer *json, const char *key, int64_t value)
{
    put_key(json, key);
    if (value < 0) {
        put(json, "-", 1);
    }
    uint64_t size = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    json->n += str_from_u64(size, reserve(json, 20));
}

void json_writer_bool(struct json_writer *json, const char *key, bool value)
{
    put_key(json, key);
    if (value) {
        put(json, "true", 4);
    } else {
        put(json, "false", 5);
    }
}

void json_writer_token(struct json_writer *json, const char *key, uint64_t value)
{
    put_key(json, key);
    put(json, "\"", 1);
    json->n += str_from_u64(value, reserve(json, 20));
    put(json, "\"", 1);
}

void json_writer_end_line(struct json_writer *json)
{
    put(json, "\n", 1);
}
