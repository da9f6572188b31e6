/*
 * Integration with systemd: socket activation (sd_listen_fds(3)), state notifications (sd_notify(3)) and the
 * watchdog.
 */
#include "agent/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/notify.h"

#define FIRST_FD 3

/* --- sockets --- */

static int64_t env_number(const char *variable)
{
    const char *text = getenv(variable);
    int64_t number = 0;
    return text != NULL && str_to_i64(str_of(text), &number) ? number : 0;
}

/* Returns the socket's port, 0 for a Unix socket, or -1 if `fd` is not a listening socket. */
static int port_of(int fd)
{
    struct sockaddr_storage address;
    socklen_t n = sizeof address;
    int listens = 0;
    socklen_t size = sizeof listens;
    if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &size) != 0 || !listens ||
        getsockname(fd, (struct sockaddr *)&address, &n) != 0) {
        return -1;
    }
    switch (address.ss_family) {
    case AF_INET:
        return ntohs(((const struct sockaddr_in *)(const void *)&address)->sin_port);
    case AF_INET6:
        return ntohs(((const struct sockaddr_in6 *)(const void *)&address)->sin6_port);
    default:
        return 0;
    }
}

enum err agent_adopt_sockets(struct agent *agent, struct error *error)
{
    if (agent->private_port != NULL) {
        agent->passed[agent->n_passed++] =
            (struct passed_socket){.fd = agent->private_port->fd, .port = agent->private_port->number};
        return EA_OK;
    }
    int64_t count = env_number("LISTEN_PID") == getpid() ? env_number("LISTEN_FDS") : 0;
    (void)unsetenv("LISTEN_PID"); /* Child processes must not inherit these variables. */
    (void)unsetenv("LISTEN_FDS");
    (void)unsetenv("LISTEN_FDNAMES");
    if (count > PASSED_SOCKETS_MAX) {
        return error_set(error, EA_CONFIG, "socket activation: received %d sockets, at most %d are supported",
                         (int)count, PASSED_SOCKETS_MAX);
    }
    for (int fd = FIRST_FD; fd < FIRST_FD + (int)count; fd++) {
        int port = port_of(fd);
        if (port < 0) {
            return error_set(error, EA_CONFIG,
                             "socket activation: file descriptor %d is not a listening socket; use "
                             "ListenStream with Accept=no",
                             fd);
        }
        (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
        agent->passed[agent->n_passed++] = (struct passed_socket){.fd = fd, .port = port};
    }
    return EA_OK;
}

int agent_passed_socket(struct agent *agent, int port, size_t *cursor)
{
    bool is_unix = strncmp(agent->config->bind, "unix:", 5) == 0;
    while (*cursor < agent->n_passed) {
        struct passed_socket *passed = &agent->passed[(*cursor)++];
        if (is_unix ? passed->port == 0 : port != 0 && passed->port == port) {
            passed->used = true;
            return passed->fd;
        }
    }
    return 0;
}

bool agent_has_passed_socket(const struct agent *agent, int port)
{
    for (size_t i = 0; i < agent->n_passed; i++) {
        if (agent->passed[i].port == port) {
            return true;
        }
    }
    return false;
}

enum err agent_check_sockets(const struct agent *agent, struct error *error)
{
    for (size_t i = 0; i < agent->n_passed; i++) {
        if (!agent->passed[i].used) {
            return error_set(error, EA_CONFIG,
                             "socket activation: port %d was passed, but is not grpc.port, http.port or "
                             "admin.port; check ListenStream",
                             agent->passed[i].port);
        }
    }
    return EA_OK;
}

/*
 * How long startup waits for the store before it accepts connections anyway, so that clients get an error
 * instead of hanging. It does not wait after a permanent error, such as a rejected password.
 */
#define READY_TIMEOUT_MS 10000
#define READY_POLL_MS    10

static void poll_readiness(struct loop *loop, struct loop_timer *timer)
{
    struct agent *agent = CONTAINER_OF(timer, struct agent, ready_timer);
    struct store_status status;
    store_status(agent->store, &status);
    bool is_ready = api_store_ready(agent->api) && !(agent->private_port != NULL && status.connecting);
    if (agent->n_passed > 0 && !is_ready && !status.permanent &&
        mono_before(loop_now(loop), agent->ready_deadline)) {
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), READY_POLL_MS));
        return;
    }
    for (unsigned i = 0; i < agent->n_workers && agent->n_passed > 0; i++) {
        worker_start_accepting(&agent->workers[i]);
    }
    (void)notify_send("READY=1", NOTIFY_TIMEOUT_MS);
}

void agent_accept_when_ready(struct agent *agent)
{
    struct loop *loop = agent->workers[0].loop;
    agent->ready_timer.fire = poll_readiness;
    agent->ready_deadline = mono_add_ms(loop_now(loop), READY_TIMEOUT_MS);
    poll_readiness(loop, &agent->ready_timer);
}

/* --- notifications --- */

void agent_notify_reloading(void)
{
    char message[64];
    struct timespec now; /* systemd requires CLOCK_MONOTONIC here. */
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    (void)snprintf(message, sizeof message, "RELOADING=1\nMONOTONIC_USEC=%lld",
                   (long long)now.tv_sec * 1000000 + now.tv_nsec / 1000);
    (void)notify_send(message, NOTIFY_TIMEOUT_MS);
}

/* --- the watchdog --- */

static void on_alive(struct loop *loop, struct loop_message *message)
{
    struct agent_worker *worker = CONTAINER_OF(message, struct agent_worker, alive_message);
    (void)atomic_fetch_sub(&worker->agent->unresponsive_workers, 1);
}

/*
 * If every worker has handled the previous liveness message, sends a keepalive to systemd's watchdog and
 * posts a new liveness message to each worker. A hung worker therefore stops the keepalives, and systemd
 * detects the hang.
 */
static void feed_watchdog(struct loop *loop, struct loop_timer *timer)
{
    struct agent *agent = CONTAINER_OF(timer, struct agent, watchdog_timer);
    if (atomic_load(&agent->unresponsive_workers) == 0) {
        (void)notify_send("WATCHDOG=1", 0);
        atomic_store(&agent->unresponsive_workers, agent->n_workers);
        for (unsigned i = 0; i < agent->n_workers; i++) {
            agent->workers[i].alive_message.deliver = on_alive;
            loop_post(agent->workers[i].loop, &agent->workers[i].alive_message);
        }
    }
    loop_timer_start(loop, timer, mono_add_us(loop_now(loop), agent->watchdog_us));
}

void agent_start_watchdog(struct agent *agent)
{
    int64_t us = notify_watchdog_us();
    if (us > 0) {
        agent->watchdog_us = us / 4;
        agent->watchdog_timer.fire = feed_watchdog;
        feed_watchdog(agent->workers[0].loop, &agent->watchdog_timer);
    }
}
