#include "api/codec/page_token.h"

#include "base/map.h"

#define CHECK_BYTES 4

static bool is_unreserved(struct str name)
{
    for (size_t i = 0; i < name.n; i++) {
        char c = name.p[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
              c == '_' || c == '-')) {
            return false;
        }
    }
    return true;
}

static void check_of(struct str name, unsigned char out[CHECK_BYTES])
{
    uint64_t hash = str_hash(name, 0);
    for (size_t i = 0; i < CHECK_BYTES; i++) {
        out[i] = (unsigned char)(hash >> (8 * i));
    }
}

static char *put_hex(char *out, const void *bytes, size_t n)
{
    static const char digits[] = "0123456789abcdef";
    const unsigned char *p = bytes;
    for (size_t i = 0; i < n; i++) {
        *out++ = digits[p[i] >> 4];
        *out++ = digits[p[i] & 15];
    }
    return out;
}

static int digit_of(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static bool take_hex(struct str digits, char *out)
{
    for (size_t i = 0; i < digits.n / 2; i++) {
        int high = digit_of(digits.p[2 * i]);
        int low = digit_of(digits.p[2 * i + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        out[i] = (char)(high << 4 | low);
    }
    return digits.n % 2 == 0;
}

struct str page_token_name(struct str token, struct arena *arena)
{
    if (token.n < 1 + 2 * CHECK_BYTES || token.p[0] != 'x') {
        return token;
    }
    char *bytes = arena_alloc(arena, token.n / 2 + 1);
    size_t n = token.n / 2 - CHECK_BYTES;
    unsigned char check[CHECK_BYTES];
    if (!take_hex(str_from(token.p + 1, token.n - 1), bytes)) {
        return token;
    }
    check_of(str_from(bytes, n), check);
    return memcmp(bytes + n, check, CHECK_BYTES) == 0 ? str_from(bytes, n) : token;
}

struct str page_token_of(struct str name, struct arena *arena)
{
    if (is_unreserved(name) && page_token_name(name, arena).p == name.p) {
        return arena_str(arena, name);
    }
    unsigned char check[CHECK_BYTES];
    check_of(name, check);
    size_t n = 1 + 2 * (name.n + CHECK_BYTES);
    char *token = arena_alloc(arena, n + 1);
    token[0] = 'x';
    *put_hex(put_hex(token + 1, name.p, name.n), check, CHECK_BYTES) = '\0';
    return str_from(token, n);
}
