#include "http/client/endpoint.h"

#include <string.h>

#include "base/mem.h"
#include "base/secret.h"

#define UNIX_BYTES 107 /* The kernel's limit for the path of a Unix socket. */

/* Removes "http://" or "https://" and a trailing slash from *text, and sets the scheme's default port. */
static void strip_scheme(struct http_endpoint *endpoint, struct str *text, int32_t *port)
{
    static const struct {
        struct str scheme;
        int32_t port;
        bool tls;
    } schemes[] = {{STR_INIT("http://"), 80, false}, {STR_INIT("https://"), 443, true}};
    for (size_t i = 0; i < ARRAY_LENGTH(schemes); i++) {
        if (str_starts(*text, schemes[i].scheme)) {
            *text = str_from(text->p + schemes[i].scheme.n, text->n - schemes[i].scheme.n);
            text->n -= text->n > 0 && text->p[text->n - 1] == '/';
            *port = schemes[i].port;
            endpoint->tls = schemes[i].tls;
        }
    }
}

/* Returns true if a path follows the host or port. `text` no longer has a known scheme. */
static bool has_path(struct str text)
{
    const char *slash = text.n > 0 ? memchr(text.p, '/', text.n) : NULL;
    if (slash == NULL || slash == text.p) {
        return false;
    }
    return slash[-1] != ':'; /* A colon ends an unknown scheme. */
}

/* Returns NULL on success, or a description of the problem. */
static const char *parse_endpoint(struct http_endpoint *endpoint, struct str text, int32_t port)
{
    struct str host = text;
    int32_t given_port = 0;
    if (str_starts(text, STR("unix:"))) {
        port = 0;
        if (text.n < sizeof "unix:/" || text.p[sizeof "unix:" - 1] != '/' ||
            text.n > sizeof "unix:" - 1 + UNIX_BYTES) {
            return "expected unix:/path of at most 107 bytes";
        }
    } else if (str_starts(text, STR("local://"))) {
        return "only the Go, Java, Python and TypeScript libraries support local://; start an agent";
    } else {
        strip_scheme(endpoint, &text, &port);
        if (has_path(text)) {
            return "a path is not supported; expected host:port";
        }
        const char *problem = str_split_host(text, &host, &given_port);
        if (problem != NULL) {
            return problem;
        }
        if (given_port >= 0) {
            port = given_port;
        }
        if (port == 0 || memchr(host.p, '/', host.n) != NULL || memchr(host.p, ' ', host.n) != NULL) {
            return "expected host:port";
        }
    }
    if (host.n == 0 || host.n >= HTTP_HOST_BYTES || str_has_control(host)) {
        return "expected host:port";
    }
    memcpy(endpoint->host, host.p, host.n);
    endpoint->port = (uint16_t)port;
    return NULL;
}

static enum err add_endpoint(struct http_endpoint *endpoint, struct str text, uint16_t port,
                             struct error *error)
{
    *endpoint = (struct http_endpoint){.port = 0};
    if (text.n > 0 && memchr(text.p, '@', text.n) != NULL) {
        struct buf shown = BUF_EMPTY;
        secret_add_url(&shown, text);
        (void)error_set_str(error, EA_CONFIG, "expected host:port without a user name or password",
                            buf_str(&shown));
        buf_fini(&shown);
        return EA_CONFIG;
    }
    if (secret_has_parameter(text)) {
        return error_set(error, EA_CONFIG, "expected host:port, not a connection string with a password");
    }
    const char *problem = parse_endpoint(endpoint, text, port);
    return problem != NULL ? error_set_str(error, EA_CONFIG, problem, text) : EA_OK;
}

enum err http_endpoints_parse(struct http_endpoint endpoints[HTTP_ENDPOINTS_MAX], unsigned *n,
                              struct str list, uint16_t port, struct error *error)
{
    struct str part;
    *n = 0;
    while (str_split(&list, ',', &part)) {
        if (*n == HTTP_ENDPOINTS_MAX) {
            return error_set(error, EA_CONFIG, "too many servers: at most %d are supported",
                             HTTP_ENDPOINTS_MAX);
        }
        enum err err = add_endpoint(&endpoints[*n], str_trim(part), port, error);
        if (err != EA_OK) {
            return err;
        }
        ++*n;
    }
    return *n > 0 ? EA_OK : error_set(error, EA_CONFIG, "expected host:port");
}

void http_endpoint_format(const struct http_endpoint *endpoint, struct buf *out)
{
    bool v6 = endpoint->port != 0 && strchr(endpoint->host, ':') != NULL;
    buf_format(out, "%s%s%s", v6 ? "[" : "", endpoint->host, v6 ? "]" : "");
    if (endpoint->port != 0) {
        buf_format(out, ":%u", (unsigned)endpoint->port);
    }
}
