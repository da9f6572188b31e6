/*
 * The status page: files of web/ that the program carries. They ask the API like any other client, so that whoever may
 * not see something there doesn't see it here.
 */
#include <string.h>

#include "api/embedded.h"
#include "api/services.h"
#include "api/transport/rest.h"
#include "base/mem.h"

/* Nothing from outside, no code or style but that of the files, no frame around it. */
#define POLICY                                                                                      \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

static const struct embedded_web *find(struct str path)
{
    const char *slash = memrchr(path.p, '/', path.n); /* a path begins with one */
    struct str name = str_from(slash + 1, (size_t)(path.p + path.n - slash) - 1);
    for (size_t i = 0; i < embedded_n_web; i++) {
        if (str_eq(embedded_web[i].name, name.n > 0 ? name : STR("index.html"))) {
            return &embedded_web[i];
        }
    }
    return NULL;
}

void page_status(struct exchange *ex, struct api_lane *lane)
{
    const struct embedded_web *file = find(ex->path);
    if (file == NULL) {
        rest_fail(ex, 404, EA_UNKNOWN_METHOD, STR("no such path"));
        return;
    }
    const struct http_field fields[] = {
        {STR("content-type"), file->type},
        {STR("etag"), file->etag},
        {STR("cache-control"), STR("no-cache")}, /* kept, but asked about: another version has another page */
        {STR("content-security-policy"), STR(POLICY)},
        {STR("x-content-type-options"), STR("nosniff")},
        {STR("referrer-policy"), STR("no-referrer")},
    };
    bool known = str_eq(ex->header[HTTP_IF_NONE_MATCH], file->etag);
    exchange_answer(ex, known ? 304 : 200, fields, ARRAY_LENGTH(fields), known ? STR("") : file->bytes);
}
