/* Opens and closes the Kubernetes store, and defines its operations. See internal.h. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/kubernetes/internal.h"
#include "store/kubernetes/options.h"

extern const struct store_ops store_kubernetes_ops;

static struct kubernetes *self_of(struct store *store)
{
    return CONTAINER_OF(store, struct kubernetes, cas.store);
}

static void publish(struct store *store, unsigned worker, struct str kind, struct str election,
                    struct str text)
{
    messages_publish(self_of(store), worker, text);
}

static void subscribe(struct store *store, unsigned mask)
{
    atomic_store(&self_of(store)->probe.wanted, true);
}

static void standby_state(struct store *store, struct standby_state_request *request)
{
    standby_state_submit(self_of(store), request);
}

/* --- opening and closing --- */

static void free_store(struct kubernetes *self)
{
    mem_free(self->ns);
    mem_free(self);
}

static enum err open_kube(struct kubernetes *self, const struct kubernetes_options *options,
                          struct error *error)
{
    enum err err = kube_open(&self->kube,
                             &(struct kube_options){
                                 .loop = self->cas.loop,
                                 .from = options->in_cluster ? KUBE_FROM_POD : KUBE_FROM_FILE,
                                 .kubeconfig = options->kubeconfig,
                                 .shares_backoff = true,
                             },
                             error);
    if (err == EA_NOT_ENABLED && options->in_cluster) {
        const struct error cause = *error;
        (void)error_set(error, err, "%s; to use a kubeconfig, set kube.in_cluster=false (EA_KUBE_IN_CLUSTER)",
                        cause.text);
    }
    if (err != EA_OK) {
        /*
         * A missing cluster configuration (EA_NOT_ENABLED) is a configuration error here, because this store
         * cannot work without one.
         */
        error->code = err == EA_NOT_ENABLED ? EA_CONFIG : err;
        return error_wrap(error, "driver kubernetes");
    }
    const char *ns = options->lease_namespace != NULL ? options->lease_namespace : kube_namespace(self->kube);
    if (ns == NULL) {
        kube_close(self->kube);
        return error_set(error, EA_CONFIG,
                         "driver kubernetes: the pod's service account has no namespace; set "
                         "kube.lease_namespace");
    }
    if (strlen(ns) > KUBE_NAMESPACE_BYTES_MAX) {
        kube_close(self->kube);
        return error_set(error, EA_CONFIG,
                         "driver kubernetes: the namespace has %zu bytes, at most %d are allowed", strlen(ns),
                         KUBE_NAMESPACE_BYTES_MAX);
    }
    self->ns = mem_text(str_of(ns));
    return EA_OK;
}

static enum err check_options(const struct store_options *options, struct error *error)
{
    struct kubernetes self = {.cas.loop = options->workers[0]};
    enum err err = open_kube(&self, options->driver_options, error);
    if (err == EA_OK) {
        kube_close(self.kube);
    }
    mem_free(self.ns);
    return err;
}

static enum err open_store(struct store **out, const struct store_options *options, struct error *error)
{
    assert(options->n_workers > 0 && options->workers != NULL && options->driver_options != NULL);
    struct kubernetes *self = mem_zalloc(sizeof *self);
    enum err err = cas_open(&self->cas, &store_kubernetes_ops, &kubernetes_cas_backend, options,
                            "the Leases have not been listed yet", error);
    if (err == EA_OK) {
        err = open_kube(self, options->driver_options, error);
        if (err != EA_OK) {
            cas_close(&self->cas);
        }
    }
    if (err != EA_OK) {
        free_store(self);
        return err;
    }
    lease_feed_open(self);
    status_open(self);
    log_info("kubernetes", "opened", LOG_TEXT("server", kube_server(self->kube)),
             LOG_TEXT("namespace", self->ns));
    if (kube_skips_verification(self->kube)) {
        log_warning("kubernetes", "insecure-skip-tls-verify is set: the API server is not verified; set "
                                  "certificate-authority in the kubeconfig instead");
    }
    *out = &self->cas.store;
    return EA_OK;
}

static void close_store(struct store *store)
{
    struct kubernetes *self = self_of(store);
    self->cas.closing = true;
    status_close(self);
    kube_lease_watch_stop(self->watch);
    lease_scan_cancel(self);
    candidates_close(self);
    messages_close(self);
    standby_state_close(self);
    cas_close(&self->cas);
    kube_close(self->kube);
    free_store(self);
}

const struct store_ops store_kubernetes_ops = {
    .name = "kubernetes",
    .sharing = STORE_SHARED,
    .lists_tokens = true,
    .settings = kubernetes_settings,
    .open = open_store,
    .check = check_options,
    .submit = cas_submit,
    .status = cas_status,
    .count = cas_count,
    .peers = {.publish = publish, .subscribe = subscribe, .note_candidate = cas_note_candidate},
    .standby_state = standby_state,
    .close = close_store,
};
