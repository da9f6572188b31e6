/*
 * Paged lists of Kubernetes objects, and watches that report every change after an initial list. The caller
 * owns a kube_list. A watch is allocated by kube_watch_start() and released by kube_watch_stop(). All
 * functions run on the client's loop thread.
 */
#pragma once

#include <jansson.h>

#include "kube/items.h"
#include "kube/kube.h"

#define KUBE_PATH_BYTES    1024
#define KUBE_VERSION_BYTES 64 /* The buffer size for a resourceVersion, which is an opaque string. */

/*
 * A request for all pages of a collection. Objects are decoded one at a time as they arrive, so a long list
 * neither uses much memory nor stalls the loop. Zero the struct before use, and keep it valid until `done`.
 */
struct kube_list {
    /* --- input --- */
    const char *what; /* The prefix of error messages, such as "list pods". */
    /* The collection's path without a query, at most KUBE_PATH_BYTES. Must outlive the list. */
    const char *path;
    const char *selector; /* An optional labelSelector, not escaped. Must outlive the list. */
    const char *field;    /* An optional fieldSelector, not escaped. Must outlive the list. */
    unsigned page_size;   /* 0 selects KUBE_PAGE_SIZE. */
    bool no_retry;
    struct mono deadline;
    /*
     * Called for each listed object. `object` is valid only during the call. The callback runs inside
     * libcurl, so it must not call the Kubernetes client. To abort the list, the callback sets list->error
     * and returns false.
     */
    bool (*item)(struct kube_list *list, json_t *object);
    void (*done)(struct kube_list *list);
    void *user;

    /*
     * The result. If `status` is 410, the `continue` token expired between two pages, and the caller must
     * restart the list. If `err` is EA_TOO_LARGE, the list exceeded KUBE_LIST_ITEMS_MAX or
     * KUBE_LIST_BYTES_MAX.
     */
    enum err err;
    int status;
    struct error error;
    char version[KUBE_VERSION_BYTES]; /* The list's resourceVersion, from which a watch can continue. */

    /* --- private --- */
    struct kube *kube;
    struct kube_request request;
    struct kube_items items;
    char *next; /* The `continue` token, or NULL on the first page. */
    size_t n_items;
    size_t n_bytes;
};

#define KUBE_PAGE_SIZE      100 /* About 1 MB per page, for pods of 10 KB. */
#define KUBE_LIST_ITEMS_MAX 100000
#define KUBE_LIST_BYTES_MAX ((size_t)512 * 1024 * 1024)

/* Requests the first page. `item` and `done` are never called from inside this function. */
void kube_list_start(struct kube *kube, struct kube_list *list);

/* Cancels the list without calling `done`. Does nothing if the list is complete. */
void kube_list_cancel(struct kube_list *list);

/* Appends the selectors to a path that already has a query. Each may be NULL or empty. */
void kube_add_selectors(struct buf *path, const char *label_selector, const char *field_selector);

enum kube_event {
    /* A full list begins, and each listed object follows as KUBE_ADDED. The event has no object. */
    KUBE_LISTING,
    KUBE_ADDED,    /* An object was created or listed. It may have been reported before. */
    KUBE_MODIFIED, /* An object has changed. There may have been no KUBE_ADDED for it. */
    KUBE_DELETED,  /* An object was deleted. The event carries its last state. */
    /* The list is complete, so objects that it omitted no longer exist. The event has no object. */
    KUBE_SYNCED,
    /* The watch failed (see kube_watch_error()) and is being retried. The event has no object. */
    KUBE_BROKEN,
    KUBE_RESUMED, /* The watch works again and has missed no change. The event has no object. */
};

struct kube_watch;

struct kube_watch_options {
    const char *what;     /* The prefix of error messages, such as "watch leases". */
    const char *path;     /* The collection's path. It is copied, as are the selectors. */
    const char *selector; /* An optional labelSelector. */
    const char *field;    /* An optional fieldSelector, such as "metadata.name=x". */
    /* Receives each event. It is never called from inside kube_watch_start(), and it may stop the watch. */
    void (*on_event)(void *user, enum kube_event event, json_t *object);
    void *user;
};

/*
 * Lists the collection, then watches it from the list's resourceVersion. When the stream ends or its
 * connection may be dead, the watch reconnects from the last resourceVersion that it received. Failures are
 * retried with backoff, respecting Retry-After.
 *
 * The watch lists the collection again after a 410 Gone. It also does so after an outage of 30 s or more,
 * because etcd may have been restored from a backup meanwhile.
 */
struct kube_watch *kube_watch_start(struct kube *kube, const struct kube_watch_options *options);

/* No events are delivered after this call. It may be called from on_event. */
void kube_watch_stop(struct kube_watch *watch);

struct loop *kube_watch_loop(const struct kube_watch *watch);

/*
 * Forces a new list. Use it when the reported objects may be wrong, for example after etcd was restored from
 * a backup.
 */
void kube_watch_relist(struct kube_watch *watch);

/* Returns the reason for KUBE_BROKEN. Its text is empty while the watch works. */
const struct error *kube_watch_error(const struct kube_watch *watch);
