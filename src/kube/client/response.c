/*
 * Interprets the API server's responses: status codes, error messages and retry delays. Pure logic.
 */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/random.h"
#include "kube/client/internal.h"
#include "kube/items.h"

#define BACKOFF_FIRST_US  INT64_C(100000)
#define BACKOFF_MAX_US    INT64_C(10000000)
#define RETRY_AFTER_MAX_S 60

struct kube_status_class kube_classify_status(long status)
{
    static const struct {
        int status;
        struct kube_status_class result;
    } rows[] = {
        {400, {EA_INVALID, false}},     {401, {EA_UNAUTHENTICATED, false}}, {403, {EA_DENIED, false}},
        {404, {EA_NOT_FOUND, false}},   {405, {EA_INVALID, false}},         {409, {EA_HELD, false}},
        {410, {EA_UNAVAILABLE, false}}, {413, {EA_TOO_LARGE, false}},       {415, {EA_INVALID, false}},
        {422, {EA_INVALID, false}},     {429, {EA_EXHAUSTED, true}},        {501, {EA_UNAVAILABLE, false}},
    };
    if (status >= 200 && status < 300) {
        return (struct kube_status_class){EA_OK, false};
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (rows[i].status == status) {
            return rows[i].result;
        }
    }
    return (struct kube_status_class){EA_UNAVAILABLE, status >= 500};
}

/* Copies a message from the API server and escapes unprintable characters. Double quotes stay unescaped. */
static void escape_message(struct str text, char *out, size_t cap)
{
    size_t n = 0;
    while (text.n > 0) {
        char c[STR_ESCAPED_BYTES_MAX];
        size_t written = 1;
        size_t used = 1;
        if (text.p[0] == '"') {
            c[0] = '"';
        } else {
            used = str_escape_next(text, c, &written);
        }
        if (n + written >= cap) {
            break;
        }
        memcpy(out + n, c, written);
        n += written;
        text = str_from(text.p + used, text.n - used);
    }
    out[n] = '\0';
}

/* The Status object has the same reason for every 403, so only the message tells them apart. */
static enum kube_denial denial_of(const char *message)
{
    static const struct {
        const char *text;
        enum kube_denial denial;
    } rows[] = {
        {"is forbidden: exceeded quota", KUBE_DENIAL_QUOTA},
        {"is forbidden: status unknown for quota", KUBE_DENIAL_QUOTA}, /* The quota is new. */
        {"is forbidden: cannot set an ownerRef", KUBE_DENIAL_OWNER},
    };
    for (size_t i = 0; message != NULL && i < ARRAY_LENGTH(rows); i++) {
        if (strstr(message, rows[i].text) != NULL) {
            return rows[i].denial;
        }
    }
    return KUBE_DENIAL_OTHER;
}

void kube_set_status_error(struct kube_request *request, enum err err, long status, struct str body)
{
    char message[sizeof request->error.text] = "";
    struct error ignored;
    json_t *doc = NULL;
    if (kube_json_parse(body, &doc, &ignored) == EA_OK) {
        const char *text = json_string_value(json_object_get(doc, "message"));
        const char *reason = json_string_value(json_object_get(doc, "reason"));
        escape_message(str_of(text), message, sizeof message);
        escape_message(str_of(reason), request->reason, sizeof request->reason);
        request->denial = err == EA_DENIED ? denial_of(text) : KUBE_DENIAL_OTHER;
        json_decref(doc);
    }
    if (message[0] == '\0') {
        (void)snprintf(message, sizeof message, "the API server returned status %ld", status);
    }
    (void)error_set(&request->error, err, "%s: %s", request->what, message);
}

int64_t kube_retry_after_us(int64_t s)
{
    return (s < 0 ? 0 : s < RETRY_AFTER_MAX_S ? s : RETRY_AFTER_MAX_S) * INT64_C(1000000);
}

int64_t kube_backoff_us(unsigned attempts, int64_t retry_after_us, struct rng *rng)
{
    if (retry_after_us > 0) { /* Add jitter, because many clients may have received the same Retry-After. */
        return retry_after_us + rng_range(rng, 0, retry_after_us / 8);
    }
    return rng_backoff(rng, BACKOFF_FIRST_US, BACKOFF_MAX_US, attempts > 0 ? attempts - 1 : 0);
}
