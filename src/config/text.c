#include "config/text.h"

#include <stdbool.h>
#include <stdint.h>

#define REPLACEMENT 0xfffdU

enum encoding { UTF_8, UTF_16_LITTLE, UTF_16_BIG };

/*
 * Detects the encoding. Without a byte order mark, UTF-16 is recognized by the zero byte in a leading ASCII
 * character.
 */
static enum encoding detect_encoding(const struct buf *text)
{
    if (text->n < 2) {
        return UTF_8;
    }
    uint8_t a = (uint8_t)text->p[0];
    uint8_t b = (uint8_t)text->p[1];
    if ((a == 0xff && b == 0xfe) || (a != 0 && b == 0)) {
        return UTF_16_LITTLE;
    }
    return (a == 0xfe && b == 0xff) || (a == 0 && b != 0) ? UTF_16_BIG : UTF_8;
}

static void add_utf8(struct buf *out, uint32_t c)
{
    char bytes[4];
    size_t n = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;
    static const uint8_t heads[] = {0, 0, 0xc0, 0xe0, 0xf0};
    for (size_t i = n - 1; i > 0; i--) {
        bytes[i] = (char)(0x80 | (c & 0x3f));
        c >>= 6;
    }
    bytes[0] = (char)(heads[n] | c);
    buf_add(out, bytes, n);
}

static uint32_t unit_at(const struct buf *text, size_t at, enum encoding order)
{
    uint32_t a = (uint8_t)text->p[at];
    uint32_t b = (uint8_t)text->p[at + 1];
    return order == UTF_16_LITTLE ? a | b << 8 : a << 8 | b;
}

static void from_utf16(struct buf *text, enum encoding order)
{
    struct buf out = BUF_EMPTY;
    size_t at = unit_at(text, 0, order) == 0xfeff ? 2 : 0;
    while (at + 1 < text->n) {
        uint32_t c = unit_at(text, at, order);
        at += 2;
        if (c >= 0xd800 && c < 0xe000) {
            uint32_t low = c < 0xdc00 && at + 1 < text->n ? unit_at(text, at, order) : 0;
            bool pair = low >= 0xdc00 && low < 0xe000;
            c = pair ? 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00) : REPLACEMENT;
            at += pair ? 2 : 0;
        }
        add_utf8(&out, c);
    }
    if (at < text->n) {
        add_utf8(&out, REPLACEMENT);
    }
    buf_fini(text);
    *text = out;
}

/* Converts CRLF to LF. A lone CR is treated as a line ending only if the file contains no LF. */
static void unify_lines(struct buf *text)
{
    bool cr_only = text->n > 0 && memchr(text->p, '\n', text->n) == NULL;
    size_t n = 0;
    for (size_t i = 0; i < text->n; i++) {
        char c = text->p[i];
        if (c == '\r' && !cr_only && i + 1 < text->n && text->p[i + 1] == '\n') {
            continue;
        }
        text->p[n++] = c == '\r' && cr_only ? '\n' : c;
    }
    text->n = n;
}

void text_normalize(struct buf *text)
{
    enum encoding order = detect_encoding(text);
    if (order != UTF_8) {
        from_utf16(text, order);
    } else if (str_starts(buf_str(text), STR("\xef\xbb\xbf"))) {
        text->n -= 3;
        memmove(text->p, text->p + 3, text->n);
    }
    unify_lines(text);
}

unsigned text_line_of(struct str text, size_t offset)
{
    unsigned line = 1;
    for (size_t i = 0; i < text.n && i < offset; i++) {
        line += text.p[i] == '\n';
    }
    return line;
}
