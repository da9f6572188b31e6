/*
 * Loads and refreshes the client's credential, which has one of three sources:
 *
 *  - The kubeconfig.
 *  - A token file. The client reloads the file when it changes.
 *  - A plugin. The client runs it again when the credential expires or the API server rejects it.
 */
#include <jansson.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "kube/client/internal.h"
#include "kube/items.h"

/*
 * The client refreshes a plugin's credential this long before it expires. A short-lived credential, valid for
 * at most 2 * EXPIRY_MARGIN_US, is instead used until it expires.
 */
#define EXPIRY_MARGIN_US INT64_C(10000000)
/* The minimum time for which a credential is used, so that the plugin does not run for every request. */
#define MIN_USE_US INT64_C(1000000)

/*
 * Returns true if the token can be sent in an HTTP header: it has only visible ASCII characters and is not
 * too long.
 */
static bool is_token(struct str token)
{
    for (size_t i = 0; i < token.n; i++) {
        if (token.p[i] <= ' ' || token.p[i] > '~') {
            return false;
        }
    }
    return token.n > 0 && token.n <= KUBE_TOKEN_BYTES_MAX;
}

static void set_bearer(struct kube *kube, struct str token)
{
    struct buf *bearer = &kube->credential.bearer;
    kube_wipe(bearer);
    if (token.n > 0) {
        /* Reserve the full size, because reallocation would leave a copy of the token in freed memory. */
        (void)buf_reserve(bearer, token.n + 32);
        buf_add_str(bearer, STR("Authorization: Bearer "));
        buf_add_str(bearer, token);
        buf_add(bearer, "", 1);
    }
}

/* --- from a file --- */

static enum err read_token(struct kube *kube, struct error *error)
{
    struct buf text = BUF_EMPTY;
    enum err err = kube_read_file(kube->access.token_file, KUBE_TOKEN_BYTES_MAX, &text, error);
    struct str token = buf_str(&text);
    if (str_starts(token, STR("\xef\xbb\xbf"))) { /* Skip a UTF-8 byte order mark. */
        token = str_from(token.p + 3, token.n - 3);
    }
    token = str_trim(token);
    if (err == EA_OK && !is_token(token)) {
        err = error_set(error, EA_UNAUTHENTICATED, "%s does not contain a valid token",
                        kube->access.token_file);
    }
    if (err == EA_OK) {
        set_bearer(kube, token);
    }
    kube_wipe(&text);
    return err;
}

static enum err get_from_text(struct kube *kube, struct error *error)
{
    struct str token = str_of(kube->access.token);
    if (!is_token(token)) {
        return error_set(error, EA_UNAUTHENTICATED, "the kubeconfig's token is invalid");
    }
    set_bearer(kube, token);
    return EA_OK;
}

/*
 * Reloads the token file if it has changed. If the file is unreadable, for example while it is being
 * replaced, the previous token remains in use.
 */
static enum err get_from_file(struct kube *kube, struct error *error)
{
    struct kube_credential *credential = &kube->credential;
    struct stamp stamp = stamp_of(kube->access.token_file);
    if (credential->is_loaded && stamp_equal(&stamp, &credential->file_stamp)) {
        return EA_OK;
    }
    struct error reason = ERROR_NONE;
    enum err err = read_token(kube, &reason);
    if (err == EA_OK) {
        credential->file_stamp = stamp;
        credential->is_loaded = true;
    } else if (credential->bearer.n > 0) {
        log_warning("kube", "cannot reload the Kubernetes token; using the previous one",
                    LOG_TEXT("why", reason.text));
        err = EA_OK;
    } else if (kube->access.token != NULL) {
        err = get_from_text(kube, error);
    } else {
        *error = reason;
    }
    return err;
}

/* --- from a plugin --- */

void kube_plugin_output_fini(struct kube_plugin_output *output)
{
    kube_wipe(&output->token);
    kube_wipe(&output->cert);
    kube_wipe(&output->key);
}

static enum err invalid_output(const char *what, struct error *error)
{
    return error_set(error, EA_PROTOCOL, "the credential plugin's output %s", what);
}

static enum err read_text(const json_t *status, const char *key, struct buf *out, struct error *error)
{
    const json_t *value = json_object_get(status, key);
    if (value == NULL || json_is_null(value)) {
        return EA_OK;
    }
    if (!json_is_string(value)) {
        return invalid_output("has a value that is not a string", error);
    }
    buf_add(out, json_string_value(value), json_string_length(value));
    return EA_OK;
}

static enum err read_status(const json_t *status, struct wall now, struct kube_plugin_output *out,
                            struct error *error)
{
    const char *expires = json_string_value(json_object_get(status, "expirationTimestamp"));
    struct wall at;
    enum err err = read_text(status, "token", &out->token, error);
    if (err == EA_OK) {
        err = read_text(status, "clientCertificateData", &out->cert, error);
    }
    if (err == EA_OK) {
        err = read_text(status, "clientKeyData", &out->key, error);
    }
    if (err != EA_OK) {
        return err;
    }
    if (out->token.n > 0 && !is_token(buf_str(&out->token))) {
        return invalid_output("has an invalid token", error);
    }
    if ((out->cert.n > 0) != (out->key.n > 0)) {
        return invalid_output("must have both a certificate and its key", error);
    }
    if (out->token.n == 0 && out->cert.n == 0) {
        return invalid_output("has neither a token nor a certificate", error);
    }
    if (expires != NULL) {
        if (!wall_parse(str_of(expires), &at)) {
            return invalid_output("has an invalid expirationTimestamp", error);
        }
        out->expires_in_us = at.us - now.us;
    }
    return EA_OK;
}

enum err kube_plugin_parse_output(struct str json, const char *api_version, struct wall now,
                                  struct kube_plugin_output *out, struct error *error)
{
    json_t *doc;
    *out = (struct kube_plugin_output){.expires_in_us = INT64_MAX};
    if (kube_json_parse(json, &doc, NULL) != EA_OK) {
        return invalid_output("is not valid JSON", error);
    }
    const char *version = json_string_value(json_object_get(doc, "apiVersion"));
    const char *kind = json_string_value(json_object_get(doc, "kind"));
    enum err err;
    if (kind == NULL || strcmp(kind, "ExecCredential") != 0 || version == NULL ||
        strcmp(version, api_version) != 0) {
        err = invalid_output("is not an ExecCredential of the requested version", error);
    } else {
        err = read_status(json_object_get(doc, "status"), now, out, error);
    }
    json_decref(doc);
    return err;
}

static void store_plugin_output(struct kube *kube, struct kube_plugin_output *parsed)
{
    struct kube_credential *credential = &kube->credential;
    struct mono now = loop_now(kube->loop);
    set_bearer(kube, buf_str(&parsed->token));
    kube_wipe(&credential->cert);
    kube_wipe(&credential->key);
    credential->cert = parsed->cert;
    credential->key = parsed->key;
    parsed->cert = BUF_EMPTY;
    parsed->key = BUF_EMPTY;
    credential->is_loaded = true;
    int64_t use_us = parsed->expires_in_us > 2 * EXPIRY_MARGIN_US ? parsed->expires_in_us - EXPIRY_MARGIN_US
                                                                  : parsed->expires_in_us;
    if (use_us < MIN_USE_US) {
        use_us = MIN_USE_US;
    }
    credential->expires = parsed->expires_in_us == INT64_MAX ? MONO_NEVER : mono_add_us(now, use_us);
}

void kube_credential_exec_done(struct kube *kube, enum err err, struct str output, const struct error *error)
{
    struct kube_plugin_output parsed = {.expires_in_us = 0};
    struct error reason = *error;
    kube->credential.exec = NULL;
    if (err == EA_OK) {
        err = kube_plugin_parse_output(output, kube->access.plugin->api_version, loop_wall(kube->loop),
                                       &parsed, &reason);
    }
    if (err == EA_OK && parsed.expires_in_us <= 0) {
        err = error_set(&reason, EA_UNAUTHENTICATED, "the credential plugin returned an expired credential");
    }
    if (err == EA_OK) {
        store_plugin_output(kube, &parsed);
        kube_plugin_output_fini(&parsed);
        kube_transfers_resume(kube);
    } else {
        kube_plugin_output_fini(&parsed);
        kube_transfers_fail(kube, &reason);
    }
}

static enum err get_from_plugin(struct kube *kube)
{
    struct kube_credential *credential = &kube->credential;
    if (credential->exec != NULL) {
        return EA_AGAIN;
    }
    if (credential->is_loaded && mono_before(loop_now(kube->loop), credential->expires)) {
        return EA_OK;
    }
    credential->exec = kube_exec_start(kube);
    return EA_AGAIN;
}

/* --- from any source --- */

enum err kube_credential_get(struct kube *kube, struct error *error)
{
    const struct kube_access *access = &kube->access;
    if (access->plugin != NULL) {
        return get_from_plugin(kube);
    }
    if (access->token_file != NULL) {
        return get_from_file(kube, error);
    }
    if (access->token != NULL && !kube->credential.is_loaded) {
        enum err err = get_from_text(kube, error);
        kube->credential.is_loaded = err == EA_OK;
        return err;
    }
    return EA_OK;
}

void kube_credential_invalidate(struct kube *kube)
{
    kube->credential.is_loaded = false;
}

void kube_credential_fini(struct kube *kube)
{
    kube_wipe(&kube->credential.bearer);
    kube_wipe(&kube->credential.cert);
    kube_wipe(&kube->credential.key);
}
