#include "http/exchange.h"

#include <assert.h>

#include "base/mem.h"
#include "http/conn.h"
#include "http/incomplete.h"

static const char *const methods[] = {
    [HTTP_METHOD_GET] = "GET",         [HTTP_METHOD_HEAD] = "HEAD",   [HTTP_METHOD_POST] = "POST",
    [HTTP_METHOD_PUT] = "PUT",         [HTTP_METHOD_PATCH] = "PATCH", [HTTP_METHOD_DELETE] = "DELETE",
    [HTTP_METHOD_OPTIONS] = "OPTIONS", [HTTP_METHOD_OTHER] = "OTHER",
};

const char *http_method_name(enum http_method method)
{
    return (unsigned)method <= HTTP_METHOD_OTHER ? methods[method] : "OTHER";
}

enum http_method http_method_find(struct str name)
{
    for (enum http_method method = HTTP_METHOD_GET; method < HTTP_METHOD_OTHER; method++) {
        if (str_eq(name, str_of(methods[method]))) {
            return method;
        }
    }
    return HTTP_METHOD_OTHER;
}

enum http_header http_header_find(struct str name)
{
    /*
     * Bit N is set if a known header name has length N. This rejects most unknown headers without a string
     * comparison.
     */
#define H(id, text) | (UINT32_C(1) << (sizeof(text) - 1))
    static const uint32_t lengths = 0
#include "http/headers.def"
        ;
#undef H
    if (name.n > 31 || (lengths >> name.n & 1) == 0) {
        return HTTP_HEADER_COUNT;
    }
#define H(id, text)                                                                  \
    if (name.n == sizeof(text) - 1 && memcmp(name.p, text, sizeof(text) - 1) == 0) { \
        return HTTP_##id;                                                            \
    }
#include "http/headers.def"
#undef H
    return HTTP_HEADER_COUNT;
}

/*
 * Returns true if the response is complete or the client has disconnected. No more output can be sent then.
 */
static bool is_done(const struct exchange *ex)
{
    return ex->finished || ex->gone;
}

static void check_fields(const struct http_field *fields, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct str value = fields[i].value;
        /* A line break in a value would allow header injection. */
        for (size_t at = 0; at < value.n; at++) {
            assert(value.p[at] != '\r' && value.p[at] != '\n' && value.p[at] != '\0');
        }
    }
}

void exchange_respond(struct exchange *ex, int status, const struct http_field *fields, size_t n,
                      struct str body)
{
    if (is_done(ex)) {
        return;
    }
    assert(!ex->started);
    check_fields(fields, n);
    ex->started = true;
    ex->finished = true;
    ex->ops->respond(ex, status, fields, n, body);
}

void exchange_start(struct exchange *ex, int status, const struct http_field *fields, size_t n)
{
    if (is_done(ex)) {
        return;
    }
    assert(!ex->started);
    check_fields(fields, n);
    ex->started = true;
    ex->ops->start(ex, status, fields, n);
}

size_t exchange_write(struct exchange *ex, struct str bytes)
{
    if (is_done(ex)) {
        return 0;
    }
    assert(ex->started);
    return ex->ops->write(ex, bytes);
}

void exchange_finish(struct exchange *ex, const struct http_field *trailers, size_t n)
{
    if (is_done(ex)) {
        return;
    }
    check_fields(trailers, n);
    ex->finished = true;
    ex->ops->finish(ex, trailers, n);
}

void exchange_set_ack_timeout(struct exchange *ex, int64_t ms)
{
    if (!is_done(ex) && ex->ops->set_ack_timeout != NULL) {
        ex->ops->set_ack_timeout(ex, ms);
    }
}

void exchange_discard_request(struct exchange *ex)
{
    assert(!ex->started);
    if (ex->ops->discard_request == NULL) {
        return;
    }
    char *caller = ex->caller.n > 0 ? mem_dup(ex->caller.p, ex->caller.n) : NULL;
    ex->ops->discard_request(ex);
    if (caller != NULL) {
        ex->caller = arena_str(&ex->arena, str_from(caller, ex->caller.n));
        mem_free(caller);
    }
}

void exchange_consumed(struct exchange *ex, size_t n)
{
    if (!ex->gone && n > 0) {
        ex->ops->consumed(ex, n);
    }
}

void exchange_hold(struct exchange *ex)
{
    assert(ex->holds < UINT32_MAX);
    if (ex->holds++ == 0) {
        http_server_held(ex->server, 1);
    }
}

void exchange_release(struct exchange *ex)
{
    assert(ex->holds > 0);
    if (--ex->holds > 0) {
        return;
    }
    struct http_server *server = ex->server;
    if (is_done(ex)) {
        ex->ops->released(ex);
    }
    http_server_held(server, -1);
}

void http_exchange_drain(struct exchange *ex)
{
    if (!is_done(ex) && ex->on_drain != NULL) {
        ex->on_drain(ex);
    }
}

void http_exchange_detach(struct exchange *ex)
{
    http_incomplete_forget(ex);
    ex->stream = NULL;
    ex->conn_caller = NULL;
    /* The log names the caller of an operation that completes later, such as a handover. */
    if (ex->names.n > 0) {
        ex->names = arena_str(&ex->arena, ex->names);
    }
}

void http_exchange_gone(struct exchange *ex)
{
    assert(!is_done(ex));
    ex->gone = true;
    /*
     * Take a reference, so that the exchange survives if the callback releases the handler's own references.
     */
    exchange_hold(ex);
    if (ex->on_gone != NULL) {
        ex->on_gone(ex);
    }
    exchange_release(ex);
}

/* Copies *s to `to` and points *s at the copy. Returns the address after the copy. */
static char *relocate(struct str *s, char *to)
{
    if (s->n > 0) {
        memcpy(to, s->p, s->n);
        s->p = to;
    } else if (s->p != NULL) {
        s->p = ""; /* Keep an empty value distinct from an absent one, which has p == NULL. */
    }
    return to + s->n;
}

void exchange_keep(struct exchange *ex)
{
    if (ex->stable) {
        return;
    }
    size_t n = ex->path.n + ex->query.n + ex->host.n + ex->body.n;
    for (int i = 0; i < HTTP_HEADER_COUNT; i++) {
        n += ex->header[i].n;
    }
    char *to = arena_alloc(&ex->arena, n);
    to = relocate(&ex->path, to);
    to = relocate(&ex->query, to);
    to = relocate(&ex->host, to);
    for (int i = 0; i < HTTP_HEADER_COUNT; i++) {
        to = relocate(&ex->header[i], to);
    }
    relocate(&ex->body, to);
    ex->stable = true;
}
