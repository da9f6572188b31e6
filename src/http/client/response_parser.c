#include "http/client/response_parser.h"

/*
 * Appends as much as fits. Truncation is harmless, because every header name and content type that we look
 * for fits.
 */
static void append_truncated(char to[HTTP_RESPONSE_TEXT_BYTES], size_t *n, const char *at, size_t more)
{
    size_t capacity = HTTP_RESPONSE_TEXT_BYTES - 1 - *n;
    size_t take = more < capacity ? more : capacity;
    memcpy(to + *n, at, take);
    *n += take;
    to[*n] = '\0';
}

static int on_begin(llhttp_t *llhttp)
{
    struct http_response_parser *parser = llhttp->data;
    parser->name_bytes = parser->type_bytes = 0;
    parser->name[0] = parser->type[0] = '\0';
    parser->in_value = false;
    return HPE_OK;
}

static int on_field(llhttp_t *llhttp, const char *at, size_t n)
{
    struct http_response_parser *parser = llhttp->data;
    if (parser->in_value) {
        parser->in_value = false;
        parser->name_bytes = 0;
    }
    append_truncated(parser->name, &parser->name_bytes, at, n);
    return HPE_OK;
}

static int on_value(llhttp_t *llhttp, const char *at, size_t n)
{
    struct http_response_parser *parser = llhttp->data;
    parser->in_value = true;
    if (str_eq_nocase(str_from(parser->name, parser->name_bytes), STR("content-type"))) {
        append_truncated(parser->type, &parser->type_bytes, at, n);
    }
    return HPE_OK;
}

static int on_head(llhttp_t *llhttp)
{
    struct http_response_parser *parser = llhttp->data;
    parser->status = llhttp->status_code >= 200 ? llhttp->status_code : 0;
    return HPE_OK;
}

static int on_body(llhttp_t *llhttp, const char *at, size_t n)
{
    struct http_response_parser *parser = llhttp->data;
    parser->piece(parser->user, str_from(at, n));
    return HPE_OK;
}

static int on_complete(llhttp_t *llhttp)
{
    struct http_response_parser *parser = llhttp->data;
    parser->complete = parser->status != 0;
    parser->keep_alive = parser->complete && llhttp_should_keep_alive(llhttp) != 0;
    return parser->complete ? HPE_PAUSED : HPE_OK;
}

static const llhttp_settings_t settings = {
    .on_message_begin = on_begin,
    .on_header_field = on_field,
    .on_header_value = on_value,
    .on_headers_complete = on_head,
    .on_body = on_body,
    .on_message_complete = on_complete,
};

void http_response_parser_init(struct http_response_parser *parser,
                               void (*piece)(void *user, struct str piece), void *user)
{
    *parser = (struct http_response_parser){.piece = piece, .user = user};
    llhttp_init(&parser->llhttp, HTTP_RESPONSE, &settings);
}

enum err http_response_parser_read(struct http_response_parser *parser, struct str bytes)
{
    llhttp_t *llhttp = &parser->llhttp;
    llhttp->data = parser; /* Set on every call, because the caller may have moved the struct. */
    enum llhttp_errno result = llhttp_execute(llhttp, bytes.p, bytes.n);
    /* Extra bytes after the response make the connection unsafe to reuse. */
    parser->keep_alive = parser->keep_alive && llhttp_get_error_pos(llhttp) == bytes.p + bytes.n;
    if (result == HPE_OK || parser->complete) {
        return EA_OK;
    }
    return EA_PROTOCOL;
}

enum err http_response_parser_read_status(struct http_response_parser *parser, struct str bytes)
{
    size_t capacity = HTTP_STATUS_PREFIX_BYTES - parser->line_bytes;
    size_t take = bytes.n < capacity ? bytes.n : capacity;
    memcpy(parser->line + parser->line_bytes, bytes.p, take);
    parser->line_bytes += take;
    if (parser->line_bytes < HTTP_STATUS_PREFIX_BYTES) {
        return EA_OK;
    }
    uint64_t status;
    if (memcmp(parser->line, "HTTP/1.", 7) != 0 || parser->line[8] != ' ' ||
        !str_to_u64(str_from(parser->line + 9, 3), &status)) {
        return EA_PROTOCOL;
    }
    parser->status = (int)status;
    parser->complete = true;
    return EA_OK;
}

enum err http_response_parser_finish(struct http_response_parser *parser)
{
    llhttp_t *llhttp = &parser->llhttp;
    llhttp->data = parser;
    if (!parser->complete) {
        (void)llhttp_finish(llhttp);
    }
    return parser->complete ? EA_OK : EA_CLOSED;
}
