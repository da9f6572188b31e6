#include "api/codec/page_token.h"

#include "base/map.h"

#define CHECKSUM_BYTES 4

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

static void compute_checksum(struct str name, unsigned char out[CHECKSUM_BYTES])
{
    uint64_t hash = str_hash(name, 0);
    for (size_t i = 0; i < CHECKSUM_BYTES; i++) {
        out[i] = (unsigned char)(hash >> (8 * i));
    }
}

static char *encode_hex(char *out, const void *bytes, size_t n)
{
    static const char digits[] = "0123456789abcdef";
    const unsigned char *p = bytes;
    for (size_t i = 0; i < n; i++) {
        *out++ = digits[p[i] >> 4];
        *out++ = digits[p[i] & 15];
    }
    return out;
}

static bool decode_hex(struct str digits, char *out)
{
    for (size_t i = 0; i < digits.n / 2; i++) {
        int high = hex_value(digits.p[2 * i]);
        int low = hex_value(digits.p[2 * i + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        out[i] = (char)(high << 4 | low);
    }
    return digits.n % 2 == 0;
}

struct str page_token_name(struct str token, struct arena *arena)
{
    if (token.n < 1 + 2 * CHECKSUM_BYTES || token.p[0] != 'x') {
        return token;
    }
    char *bytes = arena_alloc(arena, token.n / 2 + 1);
    size_t n = token.n / 2 - CHECKSUM_BYTES;
    unsigned char checksum[CHECKSUM_BYTES];
    if (!decode_hex(str_from(token.p + 1, token.n - 1), bytes)) {
        return token;
    }
    compute_checksum(str_from(bytes, n), checksum);
    return memcmp(bytes + n, checksum, CHECKSUM_BYTES) == 0 ? str_from(bytes, n) : token;
}

struct str page_token_of(struct str name, struct arena *arena)
{
    if (is_unreserved(name) && page_token_name(name, arena).p == name.p) {
        return arena_str(arena, name);
    }
    unsigned char checksum[CHECKSUM_BYTES];
    compute_checksum(name, checksum);
    size_t n = 1 + 2 * (name.n + CHECKSUM_BYTES);
    char *token = arena_alloc(arena, n + 1);
    token[0] = 'x';
    *encode_hex(encode_hex(token + 1, name.p, name.n), checksum, CHECKSUM_BYTES) = '\0';
    return str_from(token, n);
}
