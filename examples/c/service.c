/*
 * A systemd service that works on one host at a time. Usage: service NAME [REDIS_URL,...]
 *
 * The unit is election-service.service. The service reports readiness once it has joined the election,
 * and `systemctl status` shows its role:
 *
 *     Status: "leading with token 1790000000000000"        Status: "standing by, leader: alpha"
 *
 *     cc service.c -o election-service $(pkg-config --cflags --libs election)
 */
#include <election.h>
#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/*
 * Implements the stable protocol of sd_notify(3), which avoids a dependency on libsystemd.
 * Does nothing outside systemd.
 */
static void notify(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t n = path != NULL ? strlen(path) : 0;
    if (n == 0 || n >= sizeof to.sun_path) {
        return;
    }
    memcpy(to.sun_path, path, n);
    to.sun_path[0] = path[0] == '@' ? '\0' : path[0]; /* abstract namespace */
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    socklen_t bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
    if (fd < 0 || sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&to, bytes) < 0) {
        fprintf(stderr, "%s: %s\n", path, strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

static void report(void *user, const struct election_change *change)
{
    char state[ELECTION_NAME_BYTES + 64];
    if (change->self) {
        (void)snprintf(state, sizeof state, "STATUS=leading with token %llu",
                       (unsigned long long)change->token);
    } else {
        (void)snprintf(state, sizeof state, "STATUS=standing by, leader: %s",
                       change->leader[0] != '\0' ? change->leader : "none");
    }
    notify(state);
}

static int lead(void *user, struct election_context *context)
{
    while (election_context_wait(context, 1000) == ELECTION_TIMEOUT) {
        /* Do the work here, in steps much shorter than the lease. */
    }
    return 0;
}

int main(int argc, char **argv)
{
    char message[ELECTION_ERROR_BYTES];
    struct election_config config;
    struct election *election;
    sigset_t signals;

    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL); /* for sigwait() below */

    notify("STATUS=standing by, leader unknown"); /* before the first report() */
    election_config_init(&config);
    config.project = "election-service";
    config.node_id = argv[1];
    config.redis_urls = argc > 2 ? argv[2] : "redis://127.0.0.1:6379";
    config.on_start = lead;
    config.on_change = report;
    config.logger = election_log_stderr; /* systemd sends stderr to the journal */
    if (election_run(&election, &config, message, sizeof message) != ELECTION_OK) {
        fprintf(stderr, "%s\n", message);
        return 1;
    }
    notify("READY=1");
    sigwait(&signals, &(int){0});
    notify("STOPPING=1");
    return election_free(election) != ELECTION_OK;
}
