#include "electctl/local_port.h"

#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

static int try_connect(int family, const void *address, socklen_t bytes)
{
    const struct timeval timeout = {.tv_sec = 1};
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return errno;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    int errnum = connect(fd, address, bytes) == 0 ? 0 : errno;
    (void)close(fd);
    return errnum;
}

/* The last three mean that the host lacks the address, as in a container without IPv6. */
static bool has_no_listener(int errnum)
{
    return errnum == ECONNREFUSED || errnum == EAFNOSUPPORT || errnum == EADDRNOTAVAIL ||
           errnum == ENETUNREACH;
}

bool local_port_errors_mean_closed(int ipv4, int ipv6)
{
    return has_no_listener(ipv4) && has_no_listener(ipv6);
}

bool local_port_is_closed(uint16_t port)
{
    const struct sockaddr_in ipv4 = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const struct sockaddr_in6 ipv6 = {
        .sin6_family = AF_INET6, .sin6_port = htons(port), .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    return local_port_errors_mean_closed(try_connect(AF_INET, &ipv4, sizeof ipv4),
                                         try_connect(AF_INET6, &ipv6, sizeof ipv6));
}
