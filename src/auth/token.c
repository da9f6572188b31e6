/* Reads bearer tokens from requests and generates new ones. The agent stores only their SHA-256 digests. */
#include <stdio.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "auth/auth.h"

/* The maximum length of a bearer token. Longer ones are rejected without being hashed. */
#define TOKEN_BYTES_MAX 1024

/*
 * The number of random bytes in a generated token. A token this long cannot be brute-forced from its digest,
 * so plain SHA-256 is sufficient and no slow password hash is needed.
 */
#define SECRET_BYTES 32
#define PREFIX       "ea_" /* Lets secret scanners recognize a leaked token. */

static bool set_token_digest(struct auth_caller *caller, struct str token)
{
    if (token.n == 0 || token.n > TOKEN_BYTES_MAX) {
        return false;
    }
    SHA256((const unsigned char *)token.p, token.n, caller->digest);
    caller->has_token = true;
    return true;
}

/* Uses the password in "Basic BASE64(user:password)" (RFC 7617) as the token. */
static bool read_basic_password(struct auth_caller *caller, struct str encoded)
{
    unsigned char text[TOKEN_BYTES_MAX];
    size_t padding = 0;
    if (encoded.n == 0 || encoded.n % 4 != 0 || encoded.n / 4 * 3 > sizeof text) {
        return false;
    }
    while (padding < 2 && encoded.p[encoded.n - 1 - padding] == '=') {
        padding++;
    }
    int n = EVP_DecodeBlock(text, (const unsigned char *)encoded.p, (int)encoded.n);
    const unsigned char *colon = n > 0 ? memchr(text, ':', (size_t)n - padding) : NULL;
    bool taken =
        colon != NULL &&
        set_token_digest(caller, str_from((const char *)colon + 1, (size_t)(text + n - colon) - 1 - padding));
    OPENSSL_cleanse(text, sizeof text);
    return taken;
}

bool auth_read_token(struct auth_caller *caller, struct str authorization)
{
    struct str value = str_trim(authorization);
    const char *space = value.n > 0 ? memchr(value.p, ' ', value.n) : NULL;
    if (space == NULL) {
        return false;
    }
    struct str scheme = str_from(value.p, (size_t)(space - value.p));
    struct str rest = str_trim(str_from(space, value.n - scheme.n));
    if (str_eq_nocase(scheme, STR("Bearer"))) {
        return set_token_digest(caller, rest);
    }
    return str_eq_nocase(scheme, STR("Basic")) && read_basic_password(caller, rest);
}

enum err auth_make_token(char token[AUTH_TOKEN_BYTES], struct buf *line, struct str rule, struct error *error)
{
    unsigned char secret[SECRET_BYTES];
    unsigned char encoded[SECRET_BYTES / 3 * 4 + 5];
    struct auth_caller caller = {.has_token = false};
    if (RAND_bytes(secret, sizeof secret) != 1) {
        return error_set(error, EA_IO, "cannot generate a token: the random number generator failed");
    }
    (void)EVP_EncodeBlock(encoded, secret, sizeof secret);
    (void)snprintf(token, AUTH_TOKEN_BYTES, "%s%.43s", PREFIX, (const char *)encoded);
    /* Convert to base64url (RFC 4648, section 5), which needs no quoting. */
    for (char *c = token; *c != '\0'; c++) {
        if (*c == '+') {
            *c = '-';
        } else if (*c == '/') {
            *c = '_';
        }
    }
    (void)set_token_digest(&caller, str_of(token));
    for (size_t i = 0; i < AUTH_DIGEST_BYTES; i++) {
        buf_format(line, "%02x", caller.digest[i]);
    }
    buf_format(line, " %.*s\n", STR_ARG(rule));
    OPENSSL_cleanse(secret, sizeof secret);
    OPENSSL_cleanse(encoded, sizeof encoded);
    return EA_OK;
}
