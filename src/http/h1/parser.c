/*
 * This parser is stricter than llhttp 8 in strict mode. It rejects the constructs below. Servers and proxies
 * interpret them differently, which enables request smuggling (RFC 9112, 11.2).
 *
 *   - a CR or LF that is not part of a CRLF, and folded header lines
 *   - repeated spaces in the request line, and RTSP/1.1 or HTTP/0.9 request lines
 *   - a fragment in the request target
 *   - an empty header name
 *   - transfer codings other than "chunked"
 */
#include "http/h1/parser.h"

#include <string.h>

#define NAME_BYTES_MAX 24
/*
 * Repeated headers are joined into a comma-separated list in the arena. Each repetition copies the whole
 * list, so memory use grows quadratically. This constant limits that memory for one request.
 */
#define JOINED_BYTES_MAX ((size_t)16 * 1024)

/*
 * The bytes of chunk framing allowed per byte of content. One-byte chunks need 5. The limit keeps a client
 * from sending endless chunk extensions.
 */
#define OVERHEAD_PER_BYTE 8

/* The state of llhttp's callbacks. llhttp_t.data points to it during llhttp_execute(). */
struct h1_parse_context {
    enum http_fault fault; /* The fault with which a callback stopped the parser. */
    bool head_done;
    bool message_done;

    /* --- the head --- */
    struct str *header; /* NULL while parsing trailers, which are discarded. */
    struct arena *arena;
    struct str target;
    struct str name; /* `name` and `value` hold the header being parsed. */
    struct str value;
    struct str host;
    struct str expect;
    struct str coding;
    size_t joined; /* The arena bytes used so far to join repeated headers. */

    /* --- chunks --- */
    struct h1_body *body;
    const struct http_limits *limits;
    h1_on_piece *on_piece;
    void *user;
    const char *counted_to; /* Input before this position has been counted as content or overhead. */
};

/* --- scanning --- */

bool h1_is_token_char(uint8_t c)
{
    static const bool token[256] = {
        ['0' ... '9'] = true, ['A' ... 'Z'] = true, ['a' ... 'z'] = true, ['!'] = true,  ['#'] = true,
        ['$'] = true,         ['%'] = true,         ['&'] = true,         ['\''] = true, ['*'] = true,
        ['+'] = true,         ['-'] = true,         ['.'] = true,         ['^'] = true,  ['_'] = true,
        ['`'] = true,         ['|'] = true,         ['~'] = true,
    };
    return token[c];
}

/* Returns how many bytes can be added to the current line before it exceeds a size limit. */
static size_t line_capacity(const struct h1_scan *scan, const struct http_limits *limits)
{
    size_t limit = limits->request_line_bytes;
    size_t used = scan->line_bytes;
    if (scan->line > 0) {
        limit = limits->header_bytes;
        used += scan->field_bytes + 2;
    }
    return limit > used ? limit - used : 0;
}

static enum http_fault line_begin(const struct h1_scan *scan, uint8_t first)
{
    if (first == '\r') {
        return FAULT_NONE;
    }
    if (first == '\n') {
        return FAULT_LONE_LF;
    }
    if (scan->line == 0) {
        return h1_is_token_char(first) ? FAULT_NONE : FAULT_NOT_HTTP;
    }
    return first == ' ' || first == '\t' ? FAULT_FOLDED : FAULT_NONE;
}

/* Handles the CRLF at the end of a line. */
static enum http_fault line_end(struct h1_scan *scan, const struct http_limits *limits)
{
    scan->cr = false;
    if (scan->line_bytes == 0) {
        if (scan->line > 0) {
            scan->done = true;
        } else if (++scan->empty_lines > H1_EMPTY_LINES_MAX) {
            return FAULT_EMPTY_LINES;
        }
        return FAULT_NONE;
    }
    if (scan->line > 0) {
        scan->field_bytes += scan->line_bytes + 2;
        if (scan->line > limits->header_count) {
            return FAULT_TOO_MANY_FIELDS;
        }
    }
    scan->line++;
    scan->line_bytes = 0;
    return FAULT_NONE;
}

/*
 * Consumes the text of a line through its CR, or up to the first invalid byte. Returns the number of bytes
 * consumed.
 */
static size_t line_text(struct h1_scan *scan, const struct http_limits *limits, const uint8_t *bytes,
                        size_t n, enum http_fault *fault)
{
    /*
     * Search at most one byte past the size limit. Otherwise a line that is too long and also has a stray LF
     * would get different errors depending on how the input is split into reads.
     */
    size_t capacity = line_capacity(scan, limits);
    size_t span = n <= capacity ? n : capacity + 1;
    const uint8_t *cr = memchr(bytes, '\r', span);
    size_t text = cr != NULL ? (size_t)(cr - bytes) : span;
    const uint8_t *lf = memchr(bytes, '\n', text);
    if (lf != NULL) {
        *fault = FAULT_LONE_LF;
        return (size_t)(lf - bytes);
    }
    if (text > capacity) {
        *fault = scan->line == 0 ? FAULT_LINE_TOO_LONG : FAULT_FIELDS_TOO_LARGE;
        return capacity;
    }
    scan->line_bytes += (uint32_t)text;
    scan->cr = cr != NULL;
    return text + scan->cr;
}

size_t h1_scan(struct h1_scan *scan, const struct http_limits *limits, const uint8_t *bytes, size_t n,
               enum http_fault *fault)
{
    size_t at = 0;
    *fault = FAULT_NONE;
    while (at < n && !scan->done && *fault == FAULT_NONE) {
        if (scan->cr) {
            if (bytes[at] != '\n') {
                *fault = FAULT_LONE_CR;
                break;
            }
            *fault = line_end(scan, limits);
            at++;
            continue;
        }
        if (scan->line_bytes == 0) {
            *fault = line_begin(scan, bytes[at]);
        }
        if (*fault == FAULT_NONE) {
            at += line_text(scan, limits, bytes + at, n - at, fault);
        }
    }
    return at;
}

/* --- header fields --- */

/* Adds a value to a header. Repeated headers are joined into a comma-separated list (RFC 9110, 5.3). */
static enum http_fault join_field(struct h1_parse_context *context, struct str *list, struct str value)
{
    if (list->p == NULL) {
        *list = value;
        return FAULT_NONE;
    }
    context->joined += list->n + 2 + value.n;
    if (context->joined > JOINED_BYTES_MAX) {
        return FAULT_LISTS_TOO_LARGE;
    }
    char *joined = arena_alloc(context->arena, list->n + 2 + value.n);
    memcpy(joined, list->p, list->n);
    joined[list->n] = ',';
    joined[list->n + 1] = ' ';
    if (value.n > 0) {
        memcpy(joined + list->n + 2, value.p, value.n);
    }
    *list = str_from(joined, list->n + 2 + value.n);
    return FAULT_NONE;
}

static enum http_fault store_field(struct h1_parse_context *context, struct str name, struct str value)
{
    if (name.n == 0) {
        return FAULT_BAD_FIELD;
    }
    if (value.p == NULL) {
        value.p = ""; /* Keep an empty value distinct from an absent header, which has p == NULL. */
    }
    if (name.n > NAME_BYTES_MAX) {
        return FAULT_NONE;
    }
    /*
     * Convert the name to lowercase by setting bit 0x20. This also changes some punctuation, but never into a
     * character that occurs in a known header name.
     */
    char lower[NAME_BYTES_MAX];
    for (size_t i = 0; i < name.n; i++) {
        lower[i] = (char)(name.p[i] | 0x20);
    }
    struct str lower_name = str_from(lower, name.n);
    enum http_header id = http_header_find(lower_name);
    if (id != HTTP_HEADER_COUNT) {
        return join_field(context, &context->header[id], value);
    } else if (str_eq(lower_name, STR("host"))) {
        bool duplicate = context->host.p != NULL;
        context->host = value;
        return duplicate ? FAULT_TWO_HOSTS : FAULT_NONE;
    } else if (str_eq(lower_name, STR("expect"))) {
        return join_field(context, &context->expect, value);
    } else if (str_eq(lower_name, STR("transfer-encoding"))) {
        return join_field(context, &context->coding, value);
    }
    return FAULT_NONE;
}

/* --- llhttp's callbacks --- */

/*
 * Extends *s by the next piece from llhttp. The pieces are adjacent, because the head is parsed from one
 * buffer.
 */
static void extend_slice(struct str *s, const char *at, size_t n)
{
    if (s->p == NULL) {
        s->p = at;
    }
    s->n = (size_t)(at - s->p) + n;
}

static int stop_on_fault(struct h1_parse_context *context, enum http_fault fault)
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
    if (context->header == NULL) {
        return HPE_OK;
    }
    context->fault = store_field(context, name, value);
    return context->fault == FAULT_NONE ? HPE_OK : -1;
}

static int on_headers_complete(llhttp_t *llhttp)
{
    struct h1_parse_context *context = llhttp->data;
    context->head_done = true;
    return HPE_PAUSED;
}

/*
 * Adds the bytes from context->counted_to up to `at` to body->overhead. Returns a fault if the overhead
 * exceeds its limit.
 */
static enum http_fault count_overhead(struct h1_parse_context *context, const char *at)
{
    struct h1_body *body = context->body;
    body->overhead += (size_t)(at - context->counted_to);
    context->counted_to = at;
    uint64_t limit = context->limits->header_bytes + OVERHEAD_PER_BYTE * body->content;
    return body->overhead > limit ? FAULT_CHUNK_OVERHEAD : FAULT_NONE;
}

static int on_body(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_parse_context *context = llhttp->data;
    enum http_fault fault = count_overhead(context, at);
    if (fault != FAULT_NONE) {
        return stop_on_fault(context, fault);
    }
    context->body->content += n;
    context->counted_to = at + n;
    return stop_on_fault(context, context->on_piece(context->user, str_from(at, n)));
}

static int on_chunk_header(llhttp_t *llhttp)
{
    struct h1_parse_context *context = llhttp->data;
    if (llhttp->content_length > context->body->allowance) {
        return stop_on_fault(context, FAULT_BODY_TOO_LARGE);
    }
    context->body->allowance -= llhttp->content_length;
    context->body->in_trailers = llhttp->content_length == 0;
    return context->body->in_trailers ? HPE_PAUSED : HPE_OK;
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

/* --- target and host --- */

/* The characters allowed in a host name (RFC 3986, 3.2.2). */
static const bool reg_name_char[256] = {
    ['0' ... '9'] = true, ['A' ... 'Z'] = true, ['a' ... 'z'] = true, ['-'] = true, ['.'] = true,
    ['_'] = true,         ['~'] = true,         ['%'] = true,         ['!'] = true, ['$'] = true,
    ['&'] = true,         ['\''] = true,        ['('] = true,         [')'] = true, ['*'] = true,
    ['+'] = true,         [','] = true,         [';'] = true,         ['='] = true,
};

/* Returns true if `host` is empty or is a valid host with an optional port (RFC 9110, 7.2). */
static bool is_host(struct str host)
{
    size_t at = 0;
    if (host.n > 0 && host.p[0] == '[') {
        for (at = 1; at < host.n && host.p[at] != ']'; at++) {
            char c = host.p[at];
            if (c != ':' && c != '.' && !(c >= '0' && c <= '9') &&
                !((c | 0x20) >= 'a' && (c | 0x20) <= 'f')) {
                return false;
            }
        }
        if (at == host.n) {
            return false;
        }
        at++;
    } else {
        for (; at < host.n && host.p[at] != ':'; at++) {
            if (!reg_name_char[(uint8_t)host.p[at]]) {
                return false;
            }
        }
    }
    if (at == host.n) {
        return true;
    }
    if (host.p[at] != ':') {
        return false;
    }
    for (at++; at < host.n; at++) {
        if (host.p[at] < '0' || host.p[at] > '9') {
            return false;
        }
    }
    return true;
}

/*
 * Splits the request target into host, path and query. Accepts a path, an absolute http or https URI, or "*"
 * (RFC 9112, 3.2). Returns false for anything else.
 */
static bool split_target(struct h1_head *head, struct str target)
{
    if (memchr(target.p, '#', target.n) != NULL) {
        return false;
    }
    if (str_eq(target, STR("*"))) {
        head->path = target;
        return head->method == HTTP_METHOD_OPTIONS;
    }
    if (target.p[0] != '/') {
        size_t scheme = 0;
        if (target.n > 7 && str_eq_nocase(str_from(target.p, 7), STR("http://"))) {
            scheme = 7;
        } else if (target.n > 8 && str_eq_nocase(str_from(target.p, 8), STR("https://"))) {
            scheme = 8;
        }
        struct str rest = str_from(target.p + scheme, target.n - scheme);
        size_t n = 0;
        while (n < rest.n && rest.p[n] != '/' && rest.p[n] != '?') {
            n++;
        }
        head->host = str_from(rest.p, n);
        /* Reject an empty host (RFC 9110, 4.2.1). is_host() also rejects "user@host" (RFC 9110, 4.2.4). */
        if (scheme == 0 || n == 0 || !is_host(head->host)) {
            return false;
        }
        target = str_from(rest.p + n, rest.n - n);
    }
    const char *query_mark = target.n > 0 ? memchr(target.p, '?', target.n) : NULL;
    head->path = target;
    if (query_mark != NULL) {
        head->path.n = (size_t)(query_mark - target.p);
        head->query = str_from(query_mark + 1, target.n - head->path.n - 1);
    }
    if (head->path.n == 0) {
        /* For OPTIONS, an absolute URI without a path or query means the whole server (RFC 9112, 3.2.4). */
        head->path = head->method == HTTP_METHOD_OPTIONS && query_mark == NULL ? STR("*") : STR("/");
    }
    return true;
}

/* --- the head --- */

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

/*
 * Returns the method at the start of the request line. The method must be followed by exactly one space.
 * Returns an empty string if the line does not have that form.
 */
static struct str method_of(struct str line)
{
    size_t n = 0;
    while (n < line.n && h1_is_token_char((uint8_t)line.p[n])) {
        n++;
    }
    bool well_formed = n > 0 && n + 1 < line.n && line.p[n] == ' ' && line.p[n + 1] != ' ';
    return str_from(line.p, well_formed ? n : 0);
}

/*
 * Requires HTTP/1.0 or HTTP/1.1 after a single space. llhttp alone would also accept "RTSP/1.1", several
 * spaces or no version.
 */
static enum http_fault check_version(const llhttp_t *llhttp, struct str target, const char *end)
{
    const char *at = target.p + target.n;
    if (end - at < 9 || memcmp(at, " HTTP/", 6) != 0) {
        return FAULT_BAD_LINE;
    }
    return llhttp->http_major == 1 && llhttp->http_minor <= 1 ? FAULT_NONE : FAULT_BAD_VERSION;
}

/* Allows only "chunked" as the Transfer-Encoding, and only in HTTP/1.1 (RFC 9112, 6.1 and 6.3). */
static enum http_fault check_coding(const llhttp_t *llhttp, struct str coding)
{
    if ((llhttp->flags & F_TRANSFER_ENCODING) == 0) {
        return FAULT_NONE;
    }
    if (llhttp->http_minor == 0) {
        return FAULT_BAD_CODING;
    }
    if (!str_eq_nocase(coding, STR("chunked"))) {
        return FAULT_UNKNOWN_CODING;
    }
    return (llhttp->flags & F_CHUNKED) != 0 ? FAULT_NONE : FAULT_BAD_CODING;
}

enum http_fault h1_head_parse(struct h1_head *head, llhttp_t *llhttp, const uint8_t *bytes, size_t n,
                              struct str header[HTTP_HEADER_COUNT], struct arena *arena)
{
    struct str text = str_from(bytes, n);
    /* Skip leading empty lines. h1_scan() has limited their number. */
    while (text.n > 0 && text.p[0] == '\r') {
        text = str_from(text.p + 2, text.n - 2);
    }
    struct str method = method_of(text);
    if (method.n == 0) {
        return FAULT_BAD_LINE;
    }
    if (str_eq(method, STR("CONNECT"))) {
        return FAULT_CONNECT;
    }
    *head = (struct h1_head){.method = http_method_find(method)};

    struct h1_parse_context context = {.header = header, .arena = arena};
    llhttp_init(llhttp, HTTP_REQUEST, &settings);
    enum llhttp_errno result = HPE_OK;
    if (head->method == HTTP_METHOD_OTHER) {
        /* llhttp rejects methods that it does not know, so give it a known one instead. */
        result = execute(llhttp, &context, "PUT", 3);
        text = str_from(text.p + method.n, text.n - method.n);
    }
    if (result == HPE_OK) {
        result = execute(llhttp, &context, text.p, text.n);
    }
    if (!context.head_done) {
        return head_fault(&context, llhttp, result);
    }
    llhttp_resume(llhttp);

    enum http_fault fault = check_version(llhttp, context.target, text.p + text.n);
    if (fault == FAULT_NONE && !split_target(head, context.target)) {
        fault = FAULT_BAD_TARGET;
    }
    if (fault == FAULT_NONE) {
        fault = check_coding(llhttp, context.coding);
    }
    if (fault == FAULT_NONE && context.host.p == NULL && llhttp->http_minor == 1) {
        fault = FAULT_NO_HOST;
    }
    if (fault == FAULT_NONE && !is_host(context.host)) {
        fault = FAULT_BAD_HOST;
    }
    if (fault != FAULT_NONE) {
        return fault;
    }
    /* A host in the request target overrides the Host header (RFC 9112, 3.2.2). */
    if (head->host.p == NULL) {
        head->host = context.host;
    }
    head->expect = llhttp->http_minor == 1 ? context.expect : (struct str){NULL, 0};
    head->length = llhttp->content_length;
    head->chunked = (llhttp->flags & F_CHUNKED) != 0;
    head->keep_alive = llhttp_should_keep_alive(llhttp) != 0;
    head->minor = llhttp->http_minor;
    return FAULT_NONE;
}

/* --- the body --- */

void h1_body_init(struct h1_body *body, const struct h1_head *head)
{
    *body = (struct h1_body){
        .remaining = head->length,
        .allowance = UINT64_MAX,
        .chunked = head->chunked,
        .done = !head->chunked && head->length == 0,
        .scan = H1_SCAN_TRAILERS,
    };
}

static size_t read_fixed_length(struct h1_body *body, const uint8_t *bytes, size_t n, h1_on_piece *on_piece,
                                void *user, enum http_fault *fault)
{
    size_t take = n < body->remaining ? n : (size_t)body->remaining;
    body->remaining -= take;
    body->done = body->remaining == 0;
    *fault = on_piece(user, str_from(bytes, take));
    return take;
}

static size_t read_chunks(struct h1_body *body, llhttp_t *llhttp, const struct http_limits *limits,
                          const uint8_t *bytes, size_t n, h1_on_piece *on_piece, void *user,
                          enum http_fault *fault)
{
    const char *text = (const char *)bytes;
    struct h1_parse_context context = {
        .body = body, .limits = limits, .on_piece = on_piece, .user = user, .counted_to = text};
    size_t used = n;
    if (execute(llhttp, &context, text, n) != HPE_OK) {
        used = (size_t)(llhttp_get_error_pos(llhttp) - text);
        if (body->in_trailers) {
            llhttp_resume(llhttp);
        } else {
            *fault = context.fault != FAULT_NONE ? context.fault : FAULT_BAD_CHUNK;
        }
    }
    /*
     * Count the chunk framing that follows the last piece of content. Skip this if llhttp stopped before the
     * end of that piece, which happens when on_piece returns a fault.
     */
    if (text + used >= context.counted_to && count_overhead(&context, text + used) != FAULT_NONE) {
        *fault = FAULT_CHUNK_OVERHEAD;
    }
    return used;
}

static size_t read_trailers(struct h1_body *body, llhttp_t *llhttp, const struct http_limits *limits,
                            const uint8_t *bytes, size_t n, enum http_fault *fault)
{
    size_t used = h1_scan(&body->scan, limits, bytes, n, fault);
    struct h1_parse_context context = {.header = NULL};
    enum llhttp_errno result = execute(llhttp, &context, (const char *)bytes, used);
    body->done = context.message_done;
    if (result != HPE_OK && !body->done) {
        *fault = FAULT_BAD_FIELD;
    } else if (*fault == FAULT_NONE && body->done != body->scan.done) {
        *fault = FAULT_BAD_CHUNK;
    }
    return used;
}

size_t h1_body_read(struct h1_body *body, llhttp_t *llhttp, const struct http_limits *limits,
                    const uint8_t *bytes, size_t n, h1_on_piece *on_piece, void *user, enum http_fault *fault)
{
    size_t used = 0;
    *fault = FAULT_NONE;
    while (used < n && !body->done && *fault == FAULT_NONE) {
        const uint8_t *at = bytes + used;
        if (!body->chunked) {
            used += read_fixed_length(body, at, n - used, on_piece, user, fault);
        } else if (!body->in_trailers) {
            used += read_chunks(body, llhttp, limits, at, n - used, on_piece, user, fault);
        } else {
            used += read_trailers(body, llhttp, limits, at, n - used, fault);
        }
    }
    return used;
}
