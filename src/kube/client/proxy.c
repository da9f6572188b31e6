/*
 * Selects a proxy from the environment as other Kubernetes clients do: HTTPS_PROXY or HTTP_PROXY, depending
 * on the server's scheme, except for loopback addresses and the hosts in NO_PROXY. Pure logic.
 */
#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "kube/client/internal.h"

#define V4_PREFIX_BITS 96 /* The prefix length of IPv4-mapped addresses, ::ffff:0:0/96. */

/* An IP address. IPv4 is stored in its IPv6-mapped form, so that one comparison serves both families. */
struct proxy_ip {
    unsigned char bytes[16];
    bool v4;
};

static bool read_ip(struct str text, struct proxy_ip *out)
{
    char copy[INET6_ADDRSTRLEN];
    if (text.n == 0 || text.n >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.p, text.n);
    copy[text.n] = '\0';
    *out = (struct proxy_ip){.bytes = {[10] = 0xff, [11] = 0xff}, .v4 = true};
    if (inet_pton(AF_INET, copy, out->bytes + 12) == 1) {
        return true;
    }
    out->v4 = false;
    return inet_pton(AF_INET6, copy, out->bytes) == 1;
}

static bool has_same_prefix(const struct proxy_ip *a, const struct proxy_ip *b, unsigned bits)
{
    unsigned n_bytes = bits / 8;
    unsigned char mask = (unsigned char)(0xff00U >> (bits % 8));
    return memcmp(a->bytes, b->bytes, n_bytes) == 0 &&
           (bits % 8 == 0 || ((a->bytes[n_bytes] ^ b->bytes[n_bytes]) & mask) == 0);
}

/* Whether `host` is in a CIDR range such as "10.0.0.0/8". */
static bool is_in_network(struct str network, const struct proxy_ip *host)
{
    struct str address;
    struct proxy_ip base;
    uint64_t bits = 0;
    if (!str_split(&network, '/', &address) || !read_ip(address, &base) || !str_to_u64(network, &bits) ||
        bits > (base.v4 ? 32 : 128)) {
        return false;
    }
    return has_same_prefix(&base, host, (unsigned)bits + (base.v4 ? V4_PREFIX_BITS : 0));
}

/*
 * "example.com" matches that domain and its subdomains. ".example.com" and "*.example.com" match only
 * subdomains.
 */
static bool is_in_domain(struct str domain, struct str host)
{
    if (str_starts(domain, STR("*."))) {
        domain = str_from(domain.p + 1, domain.n - 1);
    }
    if (domain.n == 0 || domain.n > host.n) {
        return false;
    }
    size_t prefix_bytes = host.n - domain.n;
    if (strncasecmp(host.p + prefix_bytes, domain.p, domain.n) != 0) {
        return false;
    }
    return prefix_bytes == 0 ? domain.p[0] != '.' : domain.p[0] == '.' || host.p[prefix_bytes - 1] == '.';
}

/*
 * Reduces a NO_PROXY entry to its host, without the port or IPv6 brackets. Returns true if the entry is valid
 * and either has no port or has the port `port`.
 */
static bool strip_matching_port(struct str *entry, uint16_t port)
{
    int32_t wanted;
    return str_split_host(*entry, entry, &wanted) == NULL && (wanted < 0 || wanted == port);
}

static bool is_excluded(struct str list, struct str host, uint16_t port)
{
    struct proxy_ip ip;
    struct proxy_ip other;
    struct str entry;
    bool is_ip = read_ip(host, &ip);
    while (str_split(&list, ',', &entry)) {
        entry = str_trim(entry);
        if (entry.n == 0) {
            continue;
        }
        if (str_eq(entry, STR("*"))) {
            return true;
        }
        if (is_ip && is_in_network(entry, &ip)) {
            return true;
        }
        if (!strip_matching_port(&entry, port)) {
            continue;
        }
        if (is_ip ? read_ip(entry, &other) && memcmp(&ip, &other, sizeof ip) == 0
                  : is_in_domain(entry, host)) {
            return true;
        }
    }
    return false;
}

static bool is_loopback(struct str host)
{
    static const struct proxy_ip v6 = {.bytes = {[15] = 1}};
    static const struct proxy_ip v4 = {.bytes = {[10] = 0xff, [11] = 0xff, [12] = 127}, .v4 = true};
    struct proxy_ip ip;
    if (!read_ip(host, &ip)) {
        return host.n == strlen("localhost") && strncasecmp(host.p, "localhost", host.n) == 0;
    }
    return has_same_prefix(&ip, &v6, 128) || has_same_prefix(&ip, &v4, V4_PREFIX_BITS + 8);
}

static const char *get_either_env(const struct kube_options *options, const char *upper_name,
                                  const char *lower_name)
{
    const char *value = kube_env(options, upper_name);
    return value != NULL && value[0] != '\0' ? value : kube_env(options, lower_name);
}

char *kube_proxy_from_env(const struct kube_options *options, struct str scheme, struct str host,
                          uint16_t port)
{
    bool tls = str_eq(scheme, STR("https"));
    const char *proxy = tls ? get_either_env(options, "HTTPS_PROXY", "https_proxy")
                            : get_either_env(options, "HTTP_PROXY", "http_proxy");
    const char *no_proxy = get_either_env(options, "NO_PROXY", "no_proxy");
    if (proxy == NULL || proxy[0] == '\0' || is_loopback(host) ||
        (no_proxy != NULL && is_excluded(str_of(no_proxy), host, port))) {
        return NULL;
    }
    struct buf text = BUF_EMPTY;
    buf_format(&text, strstr(proxy, "://") != NULL ? "%s" : "http://%s", proxy);
    buf_add(&text, "", 1);
    return text.p;
}
