#include "http/h1/parser.h"

#include <assert.h>
#include <llhttp.h>

static_assert(sizeof(llhttp_t) <= H1_LLHTTP_BYTES, "H1_LLHTTP_BYTES is too small for this llhttp");

/* What one call of llhttp_execute() works on; llhttp_t.data points to it during the call. */
struct h1_parse_context {
    struct str target;
    struct str name;
    struct str value;
    h1_on_field *on_field;
    h1_on_piece *on_piece;
    uint64_t *allowance; /* for chunks that have not begun */
    void *user;
    enum http_fault fault; /* of a callback */
    bool head_done;
    bool last_chunk;
    bool message_done;
    bool coded;
};

static llhttp_t *state_of(struct h1_llhttp *parser)
{
    return (llhttp_t *)(void *)parser->state;
}

/* All pieces of a slice come out of one buffer, side by side. */
static void extend_slice(struct str *s, const char *at, size_t n)
{
    if (s->p == NULL) {
        s->p = at;
    }
    s->n = (size_t)(at - s->p) + n;
}

static int stop(struct h1_parse_context *context, enum http_fault fault)
{
    context->fault = fault;
    return fault == FAULT_NONE ? HPE_OK : HPE_USER;
}

static int on_url(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_parse_context *context = llhttp->data;
    extend_slice(&context->target, at, n);
    return HPE_OK;
}

static int on_header_field(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_parse_context *context = llhttp->data;
    extend_slice(&context->name, at, n);
    return HPE_OK;
}

static int on_header_value(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_parse_context *context = llhttp->data;
    extend_slice(&context->value, at, n);
    return HPE_OK;
}

static int on_header_value_complete(llhttp_t *llhttp)
{
    struct h1_parse_context *context = llhttp->data;
    struct str name = context->name;
    struct str value = context->value;
    context->name = context->value = (struct str){NULL, 0};
    while (value.n > 0 && (value.p[value.n - 1] == ' ' || value.p[value.n - 1] == '\t')) {
        value.n--;
    }
    if (context->on_field == NULL) {
        return HPE_OK;
    }
    context->fault = context->on_field(context->user, name, value);
    return context->fault == FAULT_NONE ? HPE_OK : -1;
}

static int on_headers_complete(llhttp_t *llhttp)
{
    struct h1_parse_context *context = llhttp->data;
    context->head_done = true;
    return HPE_PAUSED;
}

static int on_body(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_parse_context *context = llhttp->data;
    return stop(context, context->on_piece(context->user, str_from(at, n)));
}

static int on_chunk_header(llhttp_t *llhttp)
{
    struct h1_parse_context *context = llhttp->data;
    if (llhttp->content_length > *context->allowance) {
        return stop(context, FAULT_BODY_TOO_LARGE);
    }
    *context->allowance -= llhttp->content_length;
    context->last_chunk = llhttp->content_length == 0;
    return context->last_chunk ? HPE_PAUSED : HPE_OK;
}

static int on_message_complete(llhttp_t *llhttp)
{
    struct h1_parse_context *context = llhttp->data;
    context->message_done = true;
    return HPE_PAUSED;
}

static const llhttp_settings_t settings = {
    .on_url = on_url,
    .on_header_field = on_header_field,
    .on_header_value = on_header_value,
    .on_header_value_complete = on_header_value_complete,
    .on_headers_complete = on_headers_complete,
    .on_body = on_body,
    .on_chunk_header = on_chunk_header,
    .on_message_complete = on_message_complete,
};

static enum llhttp_errno execute(llhttp_t *llhttp, struct h1_parse_context *context, const char *bytes,
                                 size_t n)
{
    llhttp->data = context;
    enum llhttp_errno result = llhttp_execute(llhttp, bytes, n);
    llhttp->data = NULL;
    return result;
}

static enum http_fault head_fault(const struct h1_parse_context *context, const llhttp_t *llhttp,
                                  enum llhttp_errno result)
{
    if (context->fault != FAULT_NONE) {
        return context->fault;
    }
    switch (result) {
    case HPE_INVALID_METHOD:
    case HPE_INVALID_CONSTANT:
        return FAULT_BAD_LINE;
    case HPE_INVALID_URL:
        return FAULT_BAD_TARGET;
    case HPE_INVALID_VERSION:
        return FAULT_BAD_VERSION;
    case HPE_INVALID_CONTENT_LENGTH:
    case HPE_UNEXPECTED_CONTENT_LENGTH:
        return (llhttp->flags & F_TRANSFER_ENCODING) != 0 ? FAULT_LENGTH_AND_CODING : FAULT_BAD_LENGTH;
    case HPE_INVALID_TRANSFER_ENCODING:
        return (llhttp->flags & F_CONTENT_LENGTH) != 0 ? FAULT_LENGTH_AND_CODING : FAULT_BAD_CODING;
    default:
        return context->target.p == NULL ? FAULT_BAD_LINE : FAULT_BAD_FIELD;
    }
}

enum http_fault h1_llhttp_head(struct h1_llhttp *parser, const char *bytes, size_t n, size_t method_bytes,
                               struct h1_llhttp_head *head, h1_on_field *on_field, void *user)
{
    llhttp_t *llhttp = state_of(parser);
    struct h1_parse_context context = {.on_field = on_field, .user = user};
    llhttp_init(llhttp, HTTP_REQUEST, &settings);
    enum llhttp_errno result = HPE_OK;
    if (method_bytes > 0) {
        result = execute(llhttp, &context, "PUT", 3);
    }
    if (result == HPE_OK) {
        result = execute(llhttp, &context, bytes + method_bytes, n - method_bytes);
    }
    if (!context.head_done) {
        return head_fault(&context, llhttp, result);
    }
    head->target = context.target;
    head->length = llhttp->content_length;
    head->major = llhttp->http_major;
    head->minor = llhttp->http_minor;
    head->keep_alive = llhttp_should_keep_alive(llhttp) != 0;
    head->coded = (llhttp->flags & F_TRANSFER_ENCODING) != 0;
    head->chunked = (llhttp->flags & F_CHUNKED) != 0;
    llhttp_resume(llhttp);
    return FAULT_NONE;
}

size_t h1_llhttp_chunks(struct h1_llhttp *parser, const char *bytes, size_t n, uint64_t *capacity,
                        h1_on_piece *on_piece, void *user, bool *last, enum http_fault *fault)
{
    llhttp_t *llhttp = state_of(parser);
    struct h1_parse_context context = {.on_piece = on_piece, .allowance = capacity, .user = user};
    enum llhttp_errno result = execute(llhttp, &context, bytes, n);
    *last = context.last_chunk && result == HPE_PAUSED;
    *fault = FAULT_NONE;
    if (result == HPE_OK) {
        return n;
    }
    size_t used = (size_t)(llhttp_get_error_pos(llhttp) - bytes);
    if (*last) {
        llhttp_resume(llhttp);
    } else {
        *fault = context.fault != FAULT_NONE ? context.fault : FAULT_BAD_CHUNK;
    }
    return used;
}

enum http_fault h1_llhttp_trailers(struct h1_llhttp *parser, const char *bytes, size_t n, bool *end)
{
    llhttp_t *llhttp = state_of(parser);
    struct h1_parse_context context = {.user = NULL};
    enum llhttp_errno result = execute(llhttp, &context, bytes, n);
    *end = context.message_done;
    return result == HPE_OK || context.message_done ? FAULT_NONE : FAULT_BAD_FIELD;
}
