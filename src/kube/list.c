/* Lists a collection page by page. See struct kube_list in watch.h. */
#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "kube/watch.h"

static void request_page(struct kube_list *list);

static void finish_list(struct kube_list *list, enum err err)
{
    list->err = err;
    list->error.code = err;
    kube_items_fini(&list->items);
    mem_free(list->next);
    list->next = NULL;
    list->done(list);
}

static bool on_item(void *arg, json_t *object)
{
    struct kube_list *list = arg;
    if (++list->n_items > KUBE_LIST_ITEMS_MAX) {
        (void)error_set(&list->request.error, EA_TOO_LARGE, "%s: there are more than %d objects", list->what,
                        KUBE_LIST_ITEMS_MAX);
        return false;
    }
    if (!list->item(list, object)) {
        list->request.error = list->error;
        return false;
    }
    return true;
}

static bool on_body(struct kube_request *request, struct str bytes)
{
    struct kube_list *list = CONTAINER_OF(request, struct kube_list, request);
    list->n_bytes += bytes.n;
    if (list->n_bytes > KUBE_LIST_BYTES_MAX) {
        request->err = error_set(&request->error, EA_TOO_LARGE, "%s: there are more than %zu bytes",
                                 list->what, KUBE_LIST_BYTES_MAX);
        return false;
    }
    request->err = kube_items_feed(&list->items, bytes, on_item, list, &request->error);
    return request->err == EA_OK;
}

/* Reads the list's resourceVersion and the `continue` token for the next page. */
static enum err read_envelope(struct kube_list *list, bool *more)
{
    json_t *envelope;
    enum err err = kube_items_end(&list->items, &envelope, &list->error);
    if (err != EA_OK) {
        return err;
    }
    const json_t *meta = json_object_get(envelope, "metadata");
    const char *version = json_string_value(json_object_get(meta, "resourceVersion"));
    const char *next = json_string_value(json_object_get(meta, "continue"));
    if (version == NULL || strlen(version) >= sizeof list->version) {
        err = error_set(&list->error, EA_PROTOCOL, "%s: the list has no resourceVersion", list->what);
    } else {
        memcpy(list->version, version, strlen(version) + 1);
    }
    mem_free(list->next);
    *more = next != NULL && next[0] != '\0';
    list->next = NULL;
    if (*more) {
        list->next = mem_dup(next, strlen(next) + 1);
    }
    json_decref(envelope);
    return err;
}

static void on_page(struct kube_request *request)
{
    struct kube_list *list = CONTAINER_OF(request, struct kube_list, request);
    bool more = false;
    list->status = request->status;
    if (request->err != EA_OK) {
        list->error = request->error;
        finish_list(list, request->err);
        return;
    }
    enum err err = read_envelope(list, &more);
    kube_items_fini(&list->items);
    kube_items_init(&list->items);
    if (err == EA_OK && more) {
        request_page(list);
    } else {
        finish_list(list, err);
    }
}

void kube_add_selectors(struct buf *path, const char *label_selector, const char *field_selector)
{
    if (label_selector != NULL && label_selector[0] != '\0') {
        buf_add_str(path, STR("&labelSelector="));
        buf_add_url_component(path, str_of(label_selector));
    }
    if (field_selector != NULL && field_selector[0] != '\0') {
        buf_add_str(path, STR("&fieldSelector="));
        buf_add_url_component(path, str_of(field_selector));
    }
}

static void request_page(struct kube_list *list)
{
    struct buf path = BUF_EMPTY;
    buf_format(&path, "%s?limit=%u", list->path, list->page_size != 0 ? list->page_size : KUBE_PAGE_SIZE);
    kube_add_selectors(&path, list->selector, list->field);
    if (list->next != NULL) {
        buf_add_str(&path, STR("&continue="));
        buf_add_url_component(&path, str_of(list->next));
    }
    list->request = (struct kube_request){
        .method = KUBE_GET,
        .what = list->what,
        .path = buf_str(&path),
        .deadline = list->deadline,
        .no_retry = list->no_retry,
        .on_body = on_body,
        .done = on_page,
    };
    kube_send(list->kube, &list->request);
    buf_fini(&path);
}

void kube_list_start(struct kube *kube, struct kube_list *list)
{
    assert(list->what != NULL && list->path != NULL && list->item != NULL && list->done != NULL);
    list->kube = kube;
    list->next = NULL;
    list->n_items = 0;
    list->n_bytes = 0;
    list->status = 0;
    list->error = ERROR_NONE;
    kube_items_init(&list->items);
    request_page(list);
}

void kube_list_cancel(struct kube_list *list)
{
    if (list->request.transfer != NULL) {
        kube_cancel(list->kube, &list->request);
        kube_items_fini(&list->items);
        mem_free(list->next);
        list->next = NULL;
    }
}
