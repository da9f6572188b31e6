/*
 * Usage: minimal NAME [REDIS_URL,...]
 *
 *     cc minimal.c -o minimal $(pkg-config --cflags --libs election)
 */
#include <election.h>
#include <signal.h>
#include <stdio.h>

static int lead(void *user, struct election_context *context)
{
    do { /* work in steps that are much shorter than the 3 s lease */
        printf("leading with token %llu\n", (unsigned long long)election_context_token(context));
    } while (election_context_wait(context, 1000) == ELECTION_TIMEOUT);
    printf("stopped leading\n");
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

    election_config_init(&config);
    config.project = "minimal";
    config.node_id = argv[1];
    config.redis_urls = argc > 2 ? argv[2] : "redis://127.0.0.1:6379";
    config.on_start = lead;
    config.logger = election_log_stderr; /* reports unreachable servers */
    config.log_level = ELECTION_WARNING;
    if (election_run(&election, &config, message, sizeof message) != ELECTION_OK) {
        fprintf(stderr, "%s\n", message);
        return 1;
    }
    sigwait(&signals, &(int){0});                  /* wait for Ctrl-C or SIGTERM */
    return election_free(election) != ELECTION_OK; /* resigns, so failover is immediate */
}
