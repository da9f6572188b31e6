/*
 * Opens and closes the client. Runs libcurl's multi interface on the event loop, with uv_poll handles and a
 * uv_timer.
 *
 * Only the callbacks that receive response bytes (easy.c) run inside a libcurl call. Other callbacks, such as
 * `done`, run after libcurl has returned, so they can send and cancel requests.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "kube/client/internal.h"

extern char **environ;

/*
 * The maximum number of connections to the API server. Each watch occupies one, and requests beyond the limit
 * wait in libcurl's queue. Idle connections stay open, so that a burst of requests needs no new TLS
 * handshakes.
 */
#define CONNECTIONS_MAX 64

struct polled_socket {
    uv_poll_t poll;
    struct kube *kube;
    curl_socket_t fd;
};

/* --- completed transfers --- */

static void complete_transfers(struct kube *kube)
{
    CURLMsg *message;
    int left;
    while (!kube->closing && (message = libcurl.multi_info_read(kube->multi, &left)) != NULL) {
        struct kube_transfer *transfer = NULL;
        if (message->msg == CURLMSG_DONE) {
            CURLcode code = message->data.result;
            (void)libcurl.easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, (char **)(void *)&transfer);
            kube_transfer_complete(transfer, code); /* This invalidates `message`. */
        }
    }
}

static void run_curl(struct kube *kube, curl_socket_t fd, int what)
{
    int running;
    loop_enter(kube->loop);
    if (!kube->closing) {
        (void)libcurl.multi_socket_action(kube->multi, fd, what, &running);
        complete_transfers(kube);
    }
}

/* --- sockets --- */

static void on_sock_closed(uv_handle_t *handle)
{
    struct polled_socket *sock = handle->data;
    struct kube *kube = sock->kube;
    mem_free(sock);
    kube_release(kube);
}

static void on_poll(uv_poll_t *handle, int status, int events)
{
    struct polled_socket *sock = handle->data;
    int what = ((events & UV_READABLE) != 0 ? CURL_CSELECT_IN : 0) |
               ((events & UV_WRITABLE) != 0 ? CURL_CSELECT_OUT : 0);
    /*
     * On a poll error, report the socket as readable and writable, so that libcurl uses it and finds the
     * error.
     */
    if (status < 0) {
        what = CURL_CSELECT_IN | CURL_CSELECT_OUT;
    }
    run_curl(sock->kube, sock->fd, what);
}

static struct polled_socket *watch_socket(struct kube *kube, curl_socket_t fd)
{
    struct polled_socket *sock = mem_zalloc(sizeof *sock);
    if (uv_poll_init_socket(loop_uv(kube->loop), &sock->poll, fd) != 0) {
        mem_free(sock);
        return NULL;
    }
    sock->poll.data = sock;
    sock->kube = kube;
    sock->fd = fd;
    kube->handles++;
    (void)libcurl.multi_assign(kube->multi, fd, sock);
    return sock;
}

static int on_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *socket_arg)
{
    struct kube *kube = arg;
    struct polled_socket *sock = socket_arg;
    if (what == CURL_POLL_REMOVE) {
        if (sock != NULL) {
            (void)libcurl.multi_assign(kube->multi, fd, NULL);
            /* libuv stops polling the descriptor immediately, so libcurl can close it. */
            uv_close((uv_handle_t *)&sock->poll, on_sock_closed);
        }
        return 0;
    }
    if (sock == NULL) {
        sock = watch_socket(kube, fd);
    }
    int events =
        ((what & CURL_POLL_IN) != 0 ? UV_READABLE : 0) | ((what & CURL_POLL_OUT) != 0 ? UV_WRITABLE : 0);
    return sock != NULL && uv_poll_start(&sock->poll, events, on_poll) == 0 ? 0 : -1;
}

/* --- libcurl's timer --- */

static void on_curl_timeout(uv_timer_t *timer)
{
    run_curl(timer->data, CURL_SOCKET_TIMEOUT, 0);
}

static int set_curl_timer(CURLM *multi, long timeout_ms, void *arg)
{
    struct kube *kube = arg;
    if (uv_is_closing((uv_handle_t *)&kube->timer)) {
        return 0;
    }
    if (timeout_ms < 0) {
        (void)uv_timer_stop(&kube->timer);
    } else {
        (void)uv_timer_start(&kube->timer, on_curl_timeout, (uint64_t)timeout_ms, 0);
    }
    return 0;
}

/* --- opening and closing --- */

static char **copy_env(const struct kube_options *options)
{
    const char *const *env = options->env != NULL ? options->env : (const char *const *)environ;
    size_t n = 0;
    while (env != NULL && env[n] != NULL) {
        n++;
    }
    char **copy = mem_zalloc((n + 1) * sizeof *copy);
    for (size_t i = 0; i < n; i++) {
        copy[i] = mem_text(str_of(env[i]));
    }
    return copy;
}

/* CURLOPT_CAINFO_BLOB is new in libcurl 7.77. */
static enum err write_ca_file(struct kube *kube, struct error *error)
{
    const struct buf *ca = &kube->access.ca;
    if (ca->n == 0 || libcurl_is_at_least(7, 77)) {
        return EA_OK;
    }
    kube->ca_fd = memfd_create("kube-ca", MFD_CLOEXEC);
    if (kube->ca_fd < 0 || write(kube->ca_fd, ca->p, ca->n) != (ssize_t)ca->n) {
        return error_set_errno(error, EA_IO, errno, "cannot pass certificate-authority-data to libcurl");
    }
    return EA_OK;
}

static enum err set_up_curl(struct kube *kube, struct error *error)
{
    enum err err = write_ca_file(kube, error);
    if (err != EA_OK) {
        return err;
    }
    /* curl_global_init() is reference-counted. run_close() makes the matching curl_global_cleanup() call. */
    if (libcurl.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        return error_set(error, EA_NOMEM, "cannot initialize libcurl");
    }
    kube->multi = libcurl.multi_init();
    if (kube->multi == NULL) {
        libcurl.global_cleanup();
        return error_set(error, EA_NOMEM, "cannot create a libcurl client");
    }
    (void)libcurl.multi_setopt(kube->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    (void)libcurl.multi_setopt(kube->multi, CURLMOPT_SOCKETDATA, kube);
    (void)libcurl.multi_setopt(kube->multi, CURLMOPT_TIMERFUNCTION, set_curl_timer);
    (void)libcurl.multi_setopt(kube->multi, CURLMOPT_TIMERDATA, kube);
    (void)libcurl.multi_setopt(kube->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, (long)CONNECTIONS_MAX);
    (void)libcurl.multi_setopt(kube->multi, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_MAX);
    (void)uv_timer_init(loop_uv(kube->loop), &kube->timer);
    kube->timer.data = kube;
    kube->handles++;
    return EA_OK;
}

static void free_all(struct kube *kube)
{
    if (kube->ca_fd >= 0) {
        (void)close(kube->ca_fd);
    }
    kube_credential_fini(kube);
    kube_resolver_fini(kube);
    kube_access_fini(&kube->access);
    for (size_t i = 0; kube->env != NULL && kube->env[i] != NULL; i++) {
        mem_free(kube->env[i]);
    }
    mem_free(kube->env);
    mem_free(kube->user_agent);
    mem_free(kube);
}

enum err kube_open(struct kube **out, const struct kube_options *options, struct error *error)
{
    struct kube *kube = mem_zalloc(sizeof *kube);
    *out = NULL;
    kube->loop = options->loop;
    kube->ca_fd = -1;
    list_init(&kube->pod_lists);
    list_init(&kube->pod_lookups);
    kube->backoff.enabled = options->shares_backoff;
    kube->user_agent = mem_text(str_of(options->user_agent != NULL ? options->user_agent : "election-agent"));
    enum err err = kube_access_load(&kube->access, options, error);
    if (err == EA_OK) {
        err = libcurl_load(error);
    }
    if (err == EA_OK) {
        err = kube_resolver_init(kube, options, error);
    }
    if (err == EA_OK) {
        err = set_up_curl(kube, error);
    }
    if (err != EA_OK) {
        free_all(kube);
        return err;
    }
    if (kube->access.plugin != NULL) {
        kube->env = copy_env(options);
    }
    *out = kube;
    return EA_OK;
}

void kube_release(struct kube *kube)
{
    assert(kube->handles > 0);
    kube->handles--;
    if (kube->closing && kube->handles == 0) {
        free_all(kube);
    }
}

void kube_handle_closed(uv_handle_t *handle)
{
    kube_release(handle->data);
}

/*
 * Completes kube_close(). It is deferred to the end of the loop iteration, because kube_close() may be called
 * while libcurl is on the stack.
 */
static void run_close(struct loop *loop, struct loop_task *task)
{
    struct kube *kube = CONTAINER_OF(task, struct kube, close_task);
    if (kube->spare != NULL) {
        libcurl.easy_cleanup(kube->spare);
    }
    (void)libcurl.multi_cleanup(kube->multi);
    libcurl.global_cleanup();
    kube_resolver_cancel(kube);
    if (kube->credential.exec != NULL) {
        kube_exec_cancel(kube->credential.exec);
    }
    uv_close((uv_handle_t *)&kube->timer, kube_handle_closed);
}

void kube_close(struct kube *kube)
{
    assert(kube->transfers == NULL);
    kube->closing = true;
    loop_timer_stop(kube->loop, &kube->backoff.timer);
    kube->close_task.run = run_close;
    loop_at_end(kube->loop, LOOP_STAGE_FREE, &kube->close_task);
}

const char *kube_namespace(const struct kube *kube)
{
    return kube->access.ns;
}

const char *kube_server(const struct kube *kube)
{
    return kube->access.server;
}

bool kube_skips_verification(const struct kube *kube)
{
    return kube->access.insecure;
}

struct loop *kube_loop(const struct kube *kube)
{
    return kube->loop;
}

struct list *kube_pod_lists(struct kube *kube)
{
    return &kube->pod_lists;
}

struct list *kube_pod_lookups(struct kube *kube)
{
    return &kube->pod_lookups;
}
