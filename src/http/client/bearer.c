#include "http/client/bearer.h"

#include <errno.h>
#include <string.h>

#include "base/file.h"
#include "base/log.h"
#include "base/mem.h"
#include "http/client/client.h"

#define TOKEN_BYTES_MAX 4096

/* Rejects whitespace and control characters, which could inject other headers into the request. */
enum err http_check_token(struct str token, struct error *error)
{
    bool is_allowed = token.n <= TOKEN_BYTES_MAX;
    for (size_t i = 0; is_allowed && i < token.n; i++) {
        is_allowed = token.p[i] > ' ' && token.p[i] < 0x7f;
    }
    if (!is_allowed) {
        return error_set(
            error, EA_CONFIG,
            "invalid bearer token: must be at most %d printable ASCII characters, without spaces or newlines",
            TOKEN_BYTES_MAX);
    }
    return EA_OK;
}

static void erase(char *token)
{
    if (token != NULL) {
        explicit_bzero(token, strlen(token));
        mem_free(token);
    }
}

static enum err set_token(struct http_bearer *bearer, struct str token, struct error *error)
{
    enum err err = http_check_token(token, error);
    if (err == EA_OK) {
        erase(bearer->token);
        bearer->token = mem_text(token);
        bearer->generation++;
    }
    return err;
}

static enum err set_from_contents(struct http_bearer *bearer, struct str text, struct error *error)
{
    const struct str byte_order_mark = STR("\xEF\xBB\xBF");
    if (str_starts(text, STR("\xFF\xFE")) || str_starts(text, STR("\xFE\xFF"))) {
        return error_set(error, EA_CONFIG, "the file is encoded as UTF-16; save it as UTF-8");
    }
    if (str_starts(text, byte_order_mark)) {
        text = str_from(text.p + byte_order_mark.n, text.n - byte_order_mark.n);
    }
    while (text.n > 0 && (unsigned char)text.p[text.n - 1] <= ' ') {
        text.n--;
    }
    return text.n > 0 ? set_token(bearer, str_trim(text), error)
                      : error_set(error, EA_CONFIG, "the file is empty");
}

static enum err load(struct http_bearer *bearer, struct error *error)
{
    char bytes[2 * TOKEN_BYTES_MAX];
    bearer->stamp = stamp_of(bearer->file);
    ssize_t n = file_read_head(bearer->file, bytes, sizeof bytes);
    enum err err = n >= 0 ? set_from_contents(bearer, str_from(bytes, (size_t)n), error)
                          : error_set(error, EA_CONFIG, "%s", strerrordesc_np(errno));
    explicit_bzero(bytes, sizeof bytes);
    return err == EA_OK ? EA_OK : error_wrap(error, "cannot load bearer token file \"%s\"", bearer->file);
}

enum err http_bearer_init(struct http_bearer *bearer, struct str token, const char *file, struct error *error)
{
    *bearer = (struct http_bearer){.file = file != NULL ? mem_text(str_of(file)) : NULL};
    return file != NULL ? load(bearer, error) : set_token(bearer, token, error);
}

void http_bearer_fini(struct http_bearer *bearer)
{
    erase(bearer->token);
    mem_free(bearer->file);
}

void http_bearer_reload(struct http_bearer *bearer)
{
    struct stamp now = stamp_of(bearer->file);
    if (bearer->file != NULL && !stamp_equal(&now, &bearer->stamp)) {
        struct error error = ERROR_NONE;
        if (load(bearer, &error) == EA_OK) {
            log_info("auth", "bearer token reloaded", LOG_TEXT("file", bearer->file));
        } else {
            log_warning("auth", "cannot reload bearer token; the previous one remains in use",
                        LOG_TEXT("why", error.text));
        }
    }
}
