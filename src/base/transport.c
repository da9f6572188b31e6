#include "base/transport.h"

#include <arpa/inet.h>
#include <stdio.h>

#include "base/str.h"

static bool is_local(const char *host)
{
    struct in_addr v4;
    struct in6_addr v6;
    return host[0] == '\0' || str_starts(str_of(host), STR("unix:")) ||
           str_eq_nocase(str_of(host), STR("localhost")) ||
           (inet_pton(AF_INET, host, &v4) == 1 && ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET) ||
           (inet_pton(AF_INET6, host, &v6) == 1 && IN6_IS_ADDR_LOOPBACK(&v6));
}

struct transport_finding transport_describe(enum transport_security security, const char *host,
                                            const char *fix)
{
    static const char *const texts[] = {
        [TRANSPORT_PLAINTEXT] = "not encrypted",
        [TRANSPORT_TLS_UNVERIFIED] = "encrypted with TLS, but the certificate is not verified",
        [TRANSPORT_TLS_CA_VERIFIED] =
            "encrypted with TLS and the CA is trusted, but the host name is not verified",
        [TRANSPORT_TLS_VERIFIED] = "encrypted with TLS, and the certificate and host name are verified",
        [TRANSPORT_GSSAPI] = "encrypted and verified with GSSAPI",
    };
    bool local = security == TRANSPORT_PLAINTEXT && is_local(host);
    bool safe = local || security == TRANSPORT_TLS_VERIFIED || security == TRANSPORT_GSSAPI;
    struct transport_finding finding = {.is_safe = safe};
    (void)snprintf(finding.text, sizeof finding.text, "%sconnection is %s%s%s", local ? "local " : "",
                   texts[security], safe ? "" : "; ", safe ? "" : fix);
    return finding;
}
