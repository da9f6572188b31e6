/* Sets libcurl's options for one transfer, and stores the response bytes that libcurl receives. */
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "kube/client/internal.h"
#include "net/tls/system_cas.h"

#define CONNECT_TIMEOUT_MS 5000L
#define KEEPALIVE_S        15L
/* How long sent data can stay unacknowledged before the kernel closes the connection (TCP_USER_TIMEOUT). */
#define UNACKED_MS       20000U
#define ERROR_BODY_BYTES ((size_t)64 * 1024)

static bool reject_large_response(struct kube_transfer *t)
{
    struct kube_request *request = t->request;
    size_t max_bytes = request->response_bytes_max != 0 ? request->response_bytes_max : KUBE_BODY_BYTES;
    request->err = error_set(&request->error, EA_TOO_LARGE, "%s: the response has more than %zu bytes",
                             request->what, max_bytes);
    return false;
}

static bool store_body(struct kube_transfer *t, struct str bytes)
{
    struct kube_request *request = t->request;
    long status = 0;
    (void)libcurl.easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
    bool is_success = status >= 200 && status < 300;
    if (is_success && request->on_body != NULL) {
        return request->on_body(request, bytes);
    }
    size_t max_bytes = request->response_bytes_max != 0 ? request->response_bytes_max : KUBE_BODY_BYTES;
    if (!is_success) {
        max_bytes = ERROR_BODY_BYTES;
    }
    if (bytes.n > max_bytes - t->response.n) {
        /* An oversized error response is truncated instead of rejected. */
        return is_success ? reject_large_response(t) : true;
    }
    buf_add_str(&t->response, bytes);
    return true;
}

static size_t on_bytes(char *p, size_t size, size_t n, void *arg)
{
    kube_transfer_note_data(arg);
    return store_body(arg, str_from(p, size * n)) ? size * n : 0;
}

/*
 * Called for each header line. At the empty line that ends the headers of a 2xx response, calls on_body with
 * no bytes to signal that the body begins.
 */
static size_t on_head(char *p, size_t size, size_t n, void *arg)
{
    struct kube_transfer *t = arg;
    struct kube_request *request = t->request;
    long status = 0;
    kube_transfer_note_data(t);
    if (!str_eq(str_from(p, size * n), STR("\r\n")) || request->on_body == NULL) {
        return size * n;
    }
    (void)libcurl.easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
    bool is_success = status >= 200 && status < 300;
    return !is_success || request->on_body(request, str_from(NULL, 0)) ? size * n : 0;
}

static int on_new_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
    unsigned ms = UNACKED_MS;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof ms);
    (void)fcntl(fd, F_SETFD, FD_CLOEXEC); /* A credential plugin must not inherit the socket. */
    return CURL_SOCKOPT_OK;
}

static int on_send(void *arg, char *peer_ip, char *local_ip, int peer_port, int local_port)
{
    struct kube_transfer *t = arg;
    t->sends++;
    return CURL_PREREQFUNC_OK;
}

/*
 * Replaces on_send() before libcurl 7.80. Headers that are written in several parts count several times, which
 * is safe: the request is then only treated as possibly applied.
 */
static int on_trace(CURL *easy, curl_infotype type, char *p, size_t n, void *arg)
{
    struct kube_transfer *t = arg;
    t->sends += type == CURLINFO_HEADER_OUT && !str_starts(str_from(p, n), STR("CONNECT "));
    return 0;
}

struct easy_setter {
    CURL *easy;
    bool failed;
};

#define SET(setter, option, value) \
    ((setter)->failed = libcurl.easy_setopt((setter)->easy, option, value) != CURLE_OK || (setter)->failed)

static void set_blob(struct easy_setter *s, CURLoption option, const struct buf *data)
{
    struct curl_blob blob = {.data = data->p, .len = data->n, .flags = CURL_BLOB_COPY};
    SET(s, option, &blob);
}

static void set_tls(struct easy_setter *s, const struct kube *kube)
{
    const struct kube_access *access = &kube->access;
    const struct kube_credential *credential = &kube->credential;
    SET(s, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    SET(s, CURLOPT_SSL_VERIFYPEER, access->insecure ? 0L : 1L);
    SET(s, CURLOPT_SSL_VERIFYHOST, access->insecure ? 0L : 2L);
    /* Do not cache the CA file, so that a replaced file applies to the next connection. */
    if (libcurl_is_at_least(7, 87)) { /* Older versions have no cache. */
        SET(s, CURLOPT_CA_CACHE_TIMEOUT, 0L);
    }
    if (access->ca.n > 0 || access->ca_file != NULL) {
        SET(s, CURLOPT_CAPATH, NULL); /* Trust only this CA, and not the system's. */
    }
    if (kube->ca_fd >= 0) {
        char path[32];
        (void)snprintf(path, sizeof path, "/proc/self/fd/%d", kube->ca_fd);
        SET(s, CURLOPT_CAINFO, path);
    } else if (access->ca.n > 0) {
        set_blob(s, CURLOPT_CAINFO_BLOB, &access->ca);
    } else if (access->ca_file != NULL) {
        SET(s, CURLOPT_CAINFO, access->ca_file);
    } else {
        const char *system_file = tls_ca_file_override();
        if (system_file != NULL) {
            SET(s, CURLOPT_CAINFO, system_file);
        }
    }
    if (credential->cert.n > 0 || access->cert.n > 0) {
        set_blob(s, CURLOPT_SSLCERT_BLOB, credential->cert.n > 0 ? &credential->cert : &access->cert);
    } else if (access->cert_file != NULL) {
        SET(s, CURLOPT_SSLCERT, access->cert_file);
    }
    if (credential->key.n > 0 || access->key.n > 0) {
        set_blob(s, CURLOPT_SSLKEY_BLOB, credential->key.n > 0 ? &credential->key : &access->key);
    } else if (access->key_file != NULL) {
        SET(s, CURLOPT_SSLKEY, access->key_file);
    }
}

static void set_connection(struct easy_setter *s, const struct kube *kube)
{
    const struct kube_access *access = &kube->access;
    SET(s, CURLOPT_NOSIGNAL, 1L);
    if (libcurl_is_at_least(7, 85)) { /* Only a precaution: kube_open() accepts no other scheme. */
        SET(s, CURLOPT_PROTOCOLS_STR, "http,https");
    }
    SET(s, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    /*
     * Without a proxy, pass an empty string, which stops libcurl from reading http_proxy and similar
     * variables.
     */
    SET(s, CURLOPT_PROXY, access->proxy != NULL ? access->proxy : "");
    SET(s, CURLOPT_NOPROXY, "");
    SET(s, CURLOPT_CONNECTTIMEOUT_MS, CONNECT_TIMEOUT_MS);
    SET(s, CURLOPT_MAXAGE_CONN, kube_connection_idle_max_s(&kube->retirement, loop_now(kube->loop)));
    SET(s, CURLOPT_TCP_KEEPALIVE, 1L);
    SET(s, CURLOPT_TCP_KEEPIDLE, KEEPALIVE_S);
    SET(s, CURLOPT_TCP_KEEPINTVL, KEEPALIVE_S);
    SET(s, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
    if (kube->access.user != NULL && kube->credential.bearer.n == 0) {
        SET(s, CURLOPT_HTTPAUTH, (long)CURLAUTH_BASIC);
        SET(s, CURLOPT_USERNAME, access->user);
        SET(s, CURLOPT_PASSWORD, access->password != NULL ? access->password : "");
    }
}

static void set_method(struct easy_setter *s, struct kube_transfer *t)
{
    static const char *const verbs[] = {"GET", "POST", "PUT", "PATCH"};
    SET(s, CURLOPT_CUSTOMREQUEST, verbs[t->request->method]);
    if (t->body.n > 0) {
        SET(s, CURLOPT_POSTFIELDS, t->body.p);
        SET(s, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)t->body.n);
    }
}

static bool append_line(struct curl_slist **list, const char *line)
{
    struct curl_slist *extended = libcurl.slist_append(*list, line);
    if (extended != NULL) {
        *list = extended;
    }
    return extended != NULL;
}

static bool set_lists(struct easy_setter *s, struct kube_transfer *t)
{
    const struct kube *kube = t->kube;
    const char *type = t->request->method == KUBE_PATCH ? "Content-Type: application/merge-patch+json"
                                                        : "Content-Type: application/json";
    struct buf line = BUF_EMPTY;
    bool ok = append_line(&t->headers, "Accept: application/json") && append_line(&t->headers, "Expect:") &&
              (t->body.n == 0 || append_line(&t->headers, type));
    /*
     * If the kubeconfig sets tls-server-name, that name replaces the host in the request's URL. Set the Host
     * header explicitly, so that it still contains the API server's real host.
     */
    if (kube->access.server_name != NULL) {
        const char *host = strstr(kube->access.server, "://") + 3;
        buf_format(&line, "Host: %.*s", (int)strcspn(host, "/"), host);
        buf_add(&line, "", 1);
        ok = ok && append_line(&t->headers, line.p);
        buf_fini(&line);
    }
    if (kube->credential.bearer.n > 0) {
        ok = ok && append_line(&t->headers, kube->credential.bearer.p);
    }
    if (kube->resolver.entry.n > 0) {
        ok = ok && append_line(&t->resolve, kube->resolver.entry.p);
        SET(s, CURLOPT_RESOLVE, t->resolve);
    }
    SET(s, CURLOPT_HTTPHEADER, t->headers);
    return ok;
}

bool kube_easy_set_up(struct kube_transfer *t)
{
    struct easy_setter s = {.easy = t->easy};
    SET(&s, CURLOPT_URL, t->url);
    SET(&s, CURLOPT_PRIVATE, (void *)t);
    SET(&s, CURLOPT_ERRORBUFFER, t->curl_error);
    SET(&s, CURLOPT_WRITEFUNCTION, on_bytes);
    SET(&s, CURLOPT_WRITEDATA, (void *)t);
    SET(&s, CURLOPT_HEADERFUNCTION, on_head);
    SET(&s, CURLOPT_HEADERDATA, (void *)t);
    if (libcurl_is_at_least(7, 80)) {
        SET(&s, CURLOPT_PREREQFUNCTION, on_send);
        SET(&s, CURLOPT_PREREQDATA, (void *)t);
    } else {
        SET(&s, CURLOPT_DEBUGFUNCTION, on_trace);
        SET(&s, CURLOPT_DEBUGDATA, (void *)t);
        SET(&s, CURLOPT_VERBOSE, 1L);
    }
    SET(&s, CURLOPT_USERAGENT, t->kube->user_agent);
    set_connection(&s, t->kube);
    set_tls(&s, t->kube);
    set_method(&s, t);
    return set_lists(&s, t) && !s.failed;
}
