#include "store/redis/conn/resp.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <hiredis/hiredis.h>

#define DEPTH_MAX 7 /* the maximum nesting of arrays */

/* --- Callbacks through which the hiredis reader creates values --- */

/*
 * Rejects a reply that is not valid RESP2, by returning NULL to hiredis. hiredis 1.x also parses RESP3 types,
 * which a server never sends on a RESP2 connection.
 */
static void *reject_type(const redisReadTask *task)
{
    struct resp_reader *reader = task->privdata;
    reader->not_resp2 = true;
    return NULL;
}

static bool is_resp2(int type)
{
    return type == REDIS_REPLY_STRING || type == REDIS_REPLY_ARRAY || type == REDIS_REPLY_INTEGER ||
           type == REDIS_REPLY_NIL || type == REDIS_REPLY_STATUS || type == REDIS_REPLY_ERROR;
}

/*
 * Allocates memory for part of a reply. Returns NULL if the reply exceeds the memory limit, which hiredis
 * treats as an allocation failure.
 */
static void *allocate(const redisReadTask *task, size_t n)
{
    struct resp_reader *reader = task->privdata;
    if (n > RESP_MEMORY_MAX - reader->memory) {
        return NULL;
    }
    reader->memory += n;
    return arena_alloc(&reader->arena, n);
}

static struct resp_value *value_slot(const redisReadTask *task)
{
    if (task->parent != NULL) {
        struct resp_value *array = task->parent->obj;
        assert(array->type == RESP_ARRAY && (size_t)task->idx < array->n);
        return &array->items[task->idx];
    }
    return allocate(task, sizeof(struct resp_value));
}

static void *create_string(const redisReadTask *task, char *p, size_t n)
{
    if (!is_resp2(task->type)) {
        return reject_type(task);
    }
    struct resp_value *value = value_slot(task);
    char *copy = value != NULL ? allocate(task, n) : NULL;
    if (copy == NULL) {
        return NULL;
    }
    memcpy(copy, p, n);
    *value = (struct resp_value){
        .type = task->type == REDIS_REPLY_ERROR    ? RESP_ERROR
                : task->type == REDIS_REPLY_STATUS ? RESP_STATUS
                                                   : RESP_STRING,
        .str = {copy, n},
    };
    return value;
}

/*
 * hiredis 1.x passes array sizes as size_t. It also needs callbacks for the RESP3 types double and bool.
 * Without them, it would return a small integer in place of the reply pointer.
 */
#if HIREDIS_MAJOR >= 1
typedef size_t elements;

static void *create_double(const redisReadTask *task, double number, char *digits, size_t n)
{
    return reject_type(task);
}

static void *create_bool(const redisReadTask *task, int value)
{
    return reject_type(task);
}
#else
typedef int elements;
#endif

static void *create_array(const redisReadTask *task, elements n)
{
    const struct resp_reader *reader = task->privdata;
    if (!is_resp2(task->type) ||
        reader->hiredis->ridx > DEPTH_MAX) { /* newer versions of hiredis have no depth limit */
        return reject_type(task);
    }
    struct resp_value *value = value_slot(task);
    size_t count = (size_t)n;
    if (value == NULL || count > RESP_MEMORY_MAX / sizeof *value) {
        return NULL;
    }
    struct resp_value *items = allocate(task, count * sizeof *items);
    if (items == NULL) {
        return NULL;
    }
    memset(items, 0, count * sizeof *items);
    *value = (struct resp_value){.type = RESP_ARRAY, .items = items, .n = count};
    return value;
}

static void *create_integer(const redisReadTask *task, long long integer)
{
    struct resp_value *value = value_slot(task);
    if (value != NULL) {
        *value = (struct resp_value){.type = RESP_INTEGER, .integer = integer};
    }
    return value;
}

static void *create_nil(const redisReadTask *task)
{
    struct resp_value *value = value_slot(task);
    if (value != NULL) {
        *value = (struct resp_value){.type = RESP_NIL};
    }
    return value;
}

static void free_object(void *object)
{
    (void)object; /* the arena owns all values */
}

static redisReplyObjectFunctions functions = {
    .createString = create_string,
    .createArray = create_array,
    .createInteger = create_integer,
    .createNil = create_nil,
#if HIREDIS_MAJOR >= 1
    .createDouble = create_double,
    .createBool = create_bool,
#endif
    .freeObject = free_object,
};

/* --- The reader --- */

static void open_reader(struct resp_reader *reader)
{
    reader->memory = 0;
    reader->not_resp2 = false;
    reader->hiredis = redisReaderCreateWithFunctions(&functions);
    if (reader->hiredis != NULL) {
        reader->hiredis->privdata = reader;
    }
}

static void close_reader(struct resp_reader *reader)
{
    if (reader->hiredis != NULL) {
        redisReaderFree(reader->hiredis);
        reader->hiredis = NULL;
    }
}

void resp_reader_init(struct resp_reader *reader)
{
    arena_init(&reader->arena, reader->block, sizeof reader->block);
    open_reader(reader);
}

void resp_reader_fini(struct resp_reader *reader)
{
    close_reader(reader);
    arena_fini(&reader->arena);
}

void resp_reader_reset(struct resp_reader *reader)
{
    close_reader(reader);
    arena_reset(&reader->arena);
    open_reader(reader);
}

enum err resp_reader_feed(struct resp_reader *reader, const void *bytes, size_t n, struct error *error)
{
    if (reader->hiredis == NULL) { /* open_reader() ran out of memory */
        return error_set(error, EA_NOMEM, "out of memory");
    }
    if (redisReaderFeed(reader->hiredis, bytes, n) != REDIS_OK) {
        return error_set(error, EA_PROTOCOL, "cannot buffer the reply");
    }
    if (reader->hiredis->len - reader->hiredis->pos > RESP_BYTES_MAX + n) {
        return error_set(error, EA_PROTOCOL, "a reply is larger than %zu bytes", RESP_BYTES_MAX);
    }
    return EA_OK;
}

enum err resp_reader_next(struct resp_reader *reader, const struct resp_value **out, struct error *error)
{
    void *reply = NULL;
    /*
     * Free the previous reply, unless hiredis is in the middle of one (ridx >= 0), whose values the arena
     * holds.
     */
    if (reader->hiredis->ridx == -1) {
        arena_reset(&reader->arena);
        reader->memory = 0;
    }
    *out = NULL;
    if (redisReaderGetReply(reader->hiredis, &reply) != REDIS_OK) {
        if (reader->not_resp2) {
            return error_set(error, EA_PROTOCOL, "protocol error: reply is not RESP2");
        }
        if (reader->hiredis->err == REDIS_ERR_OOM) {
            return error_set(error, EA_PROTOCOL, "a reply is larger than the limit");
        }
        return error_set_str(error, EA_PROTOCOL, "protocol error: not a Redis reply",
                             str_of(reader->hiredis->errstr));
    }
    *out = reply;
    return EA_OK;
}

/* --- Encoding commands --- */

/* The space for a type character, a length in decimal and CRLF. */
#define LENGTH_BYTES 24

static char *put_length(char *p, char mark, size_t n)
{
    *p++ = mark;
    if (n < 10) {
        *p++ = (char)('0' + n);
    } else {
        p += str_from_u64(n, p);
    }
    *p++ = '\r';
    *p++ = '\n';
    return p;
}

void resp_begin(struct buf *out, size_t n)
{
    char *p = buf_reserve(out, LENGTH_BYTES);
    out->n += (size_t)(put_length(p, '*', n) - p);
}

void resp_add(struct buf *out, struct str arg)
{
    char *p = buf_reserve(out, LENGTH_BYTES + arg.n + 2);
    char *at = put_length(p, '$', arg.n);
    if (arg.n > 0) {
        memcpy(at, arg.p, arg.n);
    }
    at += arg.n;
    *at++ = '\r';
    *at++ = '\n';
    out->n += (size_t)(at - p);
}

struct str resp_format_u64(uint64_t number, char out[RESP_NUMBER_BYTES])
{
    return (struct str){out, str_from_u64(number, out)};
}

struct str resp_format_i64(int64_t number, char out[RESP_NUMBER_BYTES])
{
    uint64_t magnitude = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    size_t sign = number < 0;
    out[0] = '-';
    return (struct str){out, sign + str_from_u64(magnitude, out + sign)};
}

void resp_add_u64(struct buf *out, uint64_t arg)
{
    char digits[RESP_NUMBER_BYTES];
    resp_add(out, resp_format_u64(arg, digits));
}

void resp_add_i64(struct buf *out, int64_t arg)
{
    char digits[RESP_NUMBER_BYTES];
    resp_add(out, resp_format_i64(arg, digits));
}

void resp_command(struct buf *out, struct resp_argv argv)
{
    resp_begin(out, argv.n);
    for (size_t i = 0; i < argv.n; i++) {
        resp_add(out, argv.items[i]);
    }
}

/* --- Reading values --- */

bool resp_to_u64(const struct resp_value *value, uint64_t *out)
{
    if (value->type == RESP_INTEGER && value->integer >= 0) {
        *out = (uint64_t)value->integer;
        return true;
    }
    return value->type == RESP_STRING && str_to_u64(value->str, out);
}

bool resp_to_i64(const struct resp_value *value, int64_t *out)
{
    if (value->type == RESP_INTEGER) {
        *out = value->integer;
        return true;
    }
    return value->type == RESP_STRING && str_to_i64(value->str, out);
}
