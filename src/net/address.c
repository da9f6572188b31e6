#include "net/address.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>

size_t address_text(const struct sockaddr *address, char *out, size_t cap)
{
    char host[INET6_ADDRSTRLEN];
    int n = 0;

    if (address->sa_family == AF_INET) {
        const struct sockaddr_in *in = (const void *)address;

        (void)inet_ntop(AF_INET, &in->sin_addr, host, sizeof host);
        n = snprintf(out, cap, "%s:%u", host, ntohs(in->sin_port));
    } else if (address->sa_family == AF_INET6) {
        const struct sockaddr_in6 *in = (const void *)address;

        /* A dual-stack socket reports IPv4 clients as ::ffff:a.b.c.d. Show the plain IPv4 address. */
        if (IN6_IS_ADDR_V4MAPPED(&in->sin6_addr)) {
            (void)inet_ntop(AF_INET, in->sin6_addr.s6_addr + 12, host, sizeof host);
            n = snprintf(out, cap, "%s:%u", host, ntohs(in->sin6_port));
        } else {
            (void)inet_ntop(AF_INET6, &in->sin6_addr, host, sizeof host);
            n = snprintf(out, cap, "[%s]:%u", host, ntohs(in->sin6_port));
        }
    } else {
        n = snprintf(out, cap, "%s", address->sa_family == AF_UNIX ? "unix" : "unknown");
    }
    return (size_t)n < cap ? (size_t)n : cap - 1;
}
