/*
 * Describes how well a connection is protected, in the same terms for every kind of server. The function keeps
 * no state, and any thread may call it.
 */
#pragma once

enum transport_security {
    TRANSPORT_PLAINTEXT,
    TRANSPORT_TLS_UNVERIFIED,
    TRANSPORT_TLS_CA_VERIFIED,
    TRANSPORT_TLS_VERIFIED,
    TRANSPORT_GSSAPI,
};

struct transport_finding {
    bool is_safe; /* the server is verified, or a plaintext connection does not leave this host */
    char text[240];
};

/*
 * `host` is a host name, an IP address or a Unix socket, which is empty or begins with "unix:".
 * `fix` is appended unless the connection is safe.
 */
struct transport_finding transport_describe(enum transport_security security, const char *host,
                                            const char *fix);
