#include "net/tls/identity.h"

#include <string.h>
#include <time.h>

#include <uv.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/stamp.h"

enum { CA, CERT, KEY, FILES };

struct tls_identity {
    /* Do not use the file names in `options`, which may dangle. `files` holds copies. */
    struct tls_options options;
    char *files[FILES];
    char *owner;
    uv_mutex_t lock; /* Protects the following fields. */
    struct stamp stamps[FILES];
    struct tls_context *context;
    int64_t retry_at_s; /* The Unix time at which a rejected certificate becomes valid, or 0. */
};

static void stat_files(const struct tls_identity *identity, struct stamp stamps[FILES])
{
    for (unsigned i = 0; i < FILES; i++) {
        stamps[i] = stamp_of(identity->files[i]);
    }
}

static bool have_changed(const struct tls_identity *identity, const struct stamp stamps[FILES])
{
    bool changed = false;
    for (unsigned i = 0; i < FILES; i++) {
        changed = changed || !stamp_equal(&stamps[i], &identity->stamps[i]);
    }
    return changed;
}

static enum err read_files(const struct tls_identity *identity, struct tls_context **out, struct error *error)
{
    struct tls_options options = identity->options;
    options.ca_file = identity->files[CA];
    options.cert_file = identity->files[CERT];
    options.key_file = identity->files[KEY];
    enum err err = tls_context_new(out, &options, error);
    if (err != EA_OK) {
        return error_wrap(error, "%s", identity->owner);
    }
    char subject[256];
    if (tls_context_has_ambiguous_crl(*out, subject, sizeof subject)) {
        log_warning("tls",
                    "CRL also matches a CA that did not sign it, so that CA's clients will be rejected; "
                    "give each CA its own subject, or add an authority key identifier to the CRL",
                    LOG_TEXT("file", identity->files[CA]), LOG_TEXT("subject", subject));
    }
    return EA_OK;
}

static enum err check_expiry(const struct tls_identity *identity, const struct tls_context *context,
                             struct error *error)
{
    return tls_context_is_expired(context)
               ? error_set(error, EA_CONFIG, "%s: certificate \"%s\" has expired; renew it", identity->owner,
                           identity->files[CERT])
               : EA_OK;
}

/* Replaces the context with one built from the current files. The caller must hold the lock. */
static void reload_locked(struct tls_identity *identity, const struct stamp stamps[FILES])
{
    struct tls_context *fresh;
    struct error error = ERROR_NONE;
    int64_t now_s = time(NULL);
    identity->retry_at_s = 0;
    memcpy(identity->stamps, stamps, sizeof identity->stamps);
    enum err err = read_files(identity, &fresh, &error);
    /*
     * Do not replace a valid certificate with an invalid one. If the current certificate is invalid too,
     * accept the new files, because they may update the CA or the revocation list.
     */
    if (err == EA_OK && !tls_context_is_expired(identity->context) &&
        tls_context_valid_from(identity->context) <= now_s) {
        err = check_expiry(identity, fresh, &error);
        if (err == EA_OK && tls_context_valid_from(fresh) > now_s) {
            identity->retry_at_s = tls_context_valid_from(fresh);
            err = error_set(
                &error, EA_CONFIG, "%s: certificate \"%s\" is not yet valid; it will be loaded in %lld s",
                identity->owner, identity->files[CERT], (long long)(identity->retry_at_s - now_s));
        }
        if (err != EA_OK) {
            tls_context_release(fresh);
        }
    }
    if (err != EA_OK) {
        log_warning("tls", "cannot reload TLS files; the previous ones remain in use",
                    LOG_TEXT("why", error.text));
        return;
    }
    tls_context_release(identity->context);
    identity->context = fresh;
    log_info("tls", "TLS files reloaded; new connections use them", LOG_TEXT("setting", identity->owner));
}

enum err tls_identity_new(struct tls_identity **out, const struct tls_options *options, const char *owner,
                          struct error *error)
{
    const char *const files[FILES] = {
        [CA] = options->ca_file, [CERT] = options->cert_file, [KEY] = options->key_file};
    struct tls_identity *identity = mem_zalloc(sizeof *identity);
    *out = NULL;
    identity->options = *options;
    identity->owner = mem_dup(owner, strlen(owner) + 1);
    for (unsigned i = 0; i < FILES; i++) {
        identity->files[i] = files[i] != NULL ? mem_dup(files[i], strlen(files[i]) + 1) : NULL;
    }
    int failed = uv_mutex_init(&identity->lock);
    if (failed != 0) {
        tls_identity_free(identity);
        return error_set(error, EA_IO, "cannot create mutex: %s", uv_strerror(failed));
    }
    stat_files(identity, identity->stamps);
    enum err err = read_files(identity, &identity->context, error);
    if (err != EA_OK) {
        uv_mutex_destroy(&identity->lock);
        tls_identity_free(identity);
        return err;
    }
    *out = identity;
    return EA_OK;
}

void tls_identity_free(struct tls_identity *identity)
{
    if (identity == NULL) {
        return;
    }
    if (identity->context != NULL) { /* The context is NULL if tls_identity_new() failed. */
        tls_context_release(identity->context);
        uv_mutex_destroy(&identity->lock);
    }
    for (unsigned i = 0; i < FILES; i++) {
        mem_free(identity->files[i]);
    }
    mem_free(identity->owner);
    mem_free(identity);
}

struct tls_context *tls_identity_acquire(struct tls_identity *identity)
{
    struct stamp stamps[FILES];
    uv_mutex_lock(&identity->lock);
    stat_files(identity, stamps);
    if (have_changed(identity, stamps) || (identity->retry_at_s != 0 && time(NULL) >= identity->retry_at_s)) {
        reload_locked(identity, stamps);
    }
    struct tls_context *context = identity->context;
    tls_context_hold(context);
    uv_mutex_unlock(&identity->lock);
    return context;
}

void tls_identity_reload(struct tls_identity *identity)
{
    struct stamp stamps[FILES];
    uv_mutex_lock(&identity->lock);
    stat_files(identity, stamps);
    reload_locked(identity, stamps);
    uv_mutex_unlock(&identity->lock);
}

enum err tls_identity_check_expiry(struct tls_identity *identity, struct error *error)
{
    struct tls_context *context = tls_identity_acquire(identity);
    enum err err = check_expiry(identity, context, error);
    tls_context_release(context);
    return err;
}
