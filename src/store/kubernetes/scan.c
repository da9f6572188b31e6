/*
 * Lists all Leases for an export or a list of tokens (R18), because nothing shows whether the watch is up to date. The
 * list only tells the engine which Leases to read. Restarting the watch instead would fail other lists, and drop
 * messages.
 */
#include "core/checkpoint_page.h"
#include "store/kubernetes/internal.h"
#include "store/kubernetes/lease_record.h"

#define PAGE_SIZE  500
#define TIMEOUT_MS 60000

static bool on_item(struct kube_list *list, json_t *object)
{
    struct kubernetes *store = list->user;
    struct kube_lease lease;
    struct election_id id;
    struct error error = ERROR_NONE;
    const json_t *meta = json_object_get(object, "metadata");
    if (kube_lease_decode(&lease, object, &error) == EA_OK) {
        bool is_named =
            lease_name_read(str_of(lease.name), kube_lease_annotation(&lease, LEASE_KIND_ANNOTATION),
                            kube_lease_annotation(&lease, LEASE_ELECTION_ANNOTATION), &id);
        cas_cache_compare(&store->cas, lease.name, is_named ? &id : NULL, lease.version);
        kube_lease_fini(&lease);
    } else if (json_object_get(json_object_get(meta, "annotations"), LEASE_CHECKPOINT_ANNOTATION) != NULL) {
        (void)error_set(
            &list->error, EA_PROTOCOL,
            "cannot read the checkpoint in Lease \"%.*s\": %s; correct or delete the Lease with kubectl",
            STR_ARG(str_of(json_string_value(json_object_get(meta, "name")))), error.text);
        return false;
    }
    return true;
}

static void on_done(struct kube_list *list)
{
    struct kubernetes *store = list->user;
    buf_fini(&store->scan.path);
    store->scan.error = list->err == EA_OK ? ERROR_NONE : list->error;
    if (list->err == EA_OK) {
        cas_cache_compare_end(&store->cas);
        cas_catch_up_polled(&store->cas, store->scan.began);
    }
}

static void start(struct kubernetes *store)
{
    struct lease_scan *scan = &store->scan;
    kube_lease_add_path(&scan->path, store->ns);
    buf_add(&scan->path, "", 1);
    scan->began = loop_now(store->cas.loop);
    scan->list = (struct kube_list){.what = "list leases",
                                    .path = scan->path.p,
                                    .page_size = PAGE_SIZE,
                                    .deadline = mono_add_ms(scan->began, TIMEOUT_MS),
                                    .item = on_item,
                                    .done = on_done,
                                    .user = store};
    cas_cache_compare_begin(&store->cas);
    kube_list_start(store->kube, &scan->list);
}

const char *lease_scan_poll(struct cas_store *cas)
{
    struct kubernetes *store = kubernetes_of(cas);
    if (store->scan.path.n == 0 && cas->load_began.us == MONO_NEVER.us) {
        start(store);
    }
    return store->scan.error.code != EA_OK ? store->scan.error.text
                                           : "still " CHECKPOINT_SCAN_TEXT
                                             " the Leases; retry in a few seconds";
}

void lease_scan_cancel(struct kubernetes *store)
{
    if (store->scan.path.n > 0) {
        kube_list_cancel(&store->scan.list);
        buf_fini(&store->scan.path);
    }
}
