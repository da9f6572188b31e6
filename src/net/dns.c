#include "net/dns.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/fd.h"

struct dns_lookup {
    atomic_uint references; /* The caller and the thread hold one reference each. */
    int fd;     /* An eventfd. The thread signals it after storing the result in the fields below. */
    int status; /* The return value of getaddrinfo(). */
    int errnum; /* errno, if `status` is EAI_SYSTEM. */
    struct addrinfo *found;
    char host[];
};

static void release(struct dns_lookup *lookup)
{
    if (atomic_fetch_sub_explicit(&lookup->references, 1, memory_order_acq_rel) == 1) {
        if (lookup->found != NULL) {
            freeaddrinfo(lookup->found);
        }
        if (lookup->fd >= 0) {
            (void)close(lookup->fd);
        }
        free(lookup);
    }
}

static void *run_lookup(void *arg)
{
    struct dns_lookup *lookup = arg;
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    const uint64_t one = 1;
    lookup->status = getaddrinfo(lookup->host, NULL, &hints, &lookup->found);
    lookup->errnum = errno;
    if (lookup->status != 0) {
        lookup->found = NULL; /* POSIX leaves the result unspecified on failure. */
    }
    (void)!write(lookup->fd, &one, sizeof one);
    release(lookup);
    return NULL;
}

/*
 * Returns 0 or an errno value. The thread blocks all signals so that it never receives one meant for the
 * application.
 */
static int start_thread(struct dns_lookup *lookup)
{
    pthread_attr_t attributes;
    pthread_t thread;
    sigset_t all;
    sigset_t before;
    int errnum = pthread_attr_init(&attributes);
    if (errnum != 0) {
        return errnum;
    }
    (void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    errnum = pthread_create(&thread, &attributes, run_lookup, lookup);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    return errnum;
}

enum err dns_lookup_open(struct dns_lookup **out, const char *host, struct error *error)
{
    size_t bytes = strlen(host) + 1;
    struct dns_lookup *lookup = calloc(1, sizeof *lookup + bytes);
    *out = NULL;
    if (lookup == NULL) {
        return error_set(error, EA_NOMEM, "cannot resolve host %s: out of memory", host);
    }
    memcpy(lookup->host, host, bytes);
    atomic_init(&lookup->references, 2);
    lookup->fd = fd_above_standard(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    int errnum = lookup->fd < 0 ? errno : start_thread(lookup);
    if (errnum != 0) {
        atomic_init(&lookup->references, 1);
        release(lookup);
        return error_set_errno(error, errnum == ENOMEM ? EA_NOMEM : EA_IO, errnum, "cannot resolve host %s",
                               host);
    }
    *out = lookup;
    return EA_OK;
}

int dns_lookup_fd(const struct dns_lookup *lookup)
{
    return lookup->fd;
}

struct addrinfo *dns_lookup_take(struct dns_lookup *lookup, struct error *error)
{
    uint64_t ignored;
    /* Reading the eventfd makes the lookup thread's writes visible to this thread. */
    (void)!read(lookup->fd, &ignored, sizeof ignored);
    struct addrinfo *found = lookup->found;
    lookup->found = NULL;
    if (found == NULL) {
        (void)error_set(error, EA_IO, "cannot resolve host %s: %s", lookup->host,
                        lookup->status == EAI_SYSTEM ? strerror(lookup->errnum)
                                                     : gai_strerror(lookup->status));
    }
    return found;
}

void dns_lookup_close(struct dns_lookup *lookup)
{
    release(lookup);
}
