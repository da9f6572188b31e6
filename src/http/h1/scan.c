#include "http/h1/scan.h"

#include <string.h>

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

/* Bytes that the current line may still have. */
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

/* CRLF was seen. */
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

/* Takes bytes of a line up to its CR, or up to the first that is wrong. */
static size_t line_text(struct h1_scan *scan, const struct http_limits *limits, const uint8_t *bytes,
                        size_t n, enum http_fault *fault)
{
    /* One byte more than fits is looked at, so that the first thing wrong is what is told. */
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
