/*
 * A primary and a standby. Usage: priority NAME PRIORITY [REDIS_URL,...]
 *
 * Start `priority main 1` and `priority spare 2`. While both run, main is the leader. If main is killed,
 * spare takes over. When main returns, spare stops its work and then hands leadership back.
 *
 *     cc priority.c -o priority $(pkg-config --cflags --libs election)
 */
#include <election.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static int lead(void *user, struct election_context *context)
{
    printf("leading with token %llu\n", (unsigned long long)election_context_token(context));
    while (election_context_wait(context, 200) == ELECTION_TIMEOUT) {
        /* Do the work here, in steps much shorter than the lease. */
    }
    return 0;
}

/* Runs after lead() returns and before the handover. Release resources here. */
static void stop(void *user, uint64_t token)
{
    printf("stopped, token %llu\n", (unsigned long long)token);
}

static void report(void *user, const struct election_change *change)
{
    printf("leader: %s\n", change->leader[0] != '\0' ? change->leader : "none");
}

int main(int argc, char **argv)
{
    char message[ELECTION_ERROR_BYTES];
    struct election_config config;
    struct election *election;
    sigset_t signals;

    if (argc < 3) {
        fprintf(stderr, "usage: %s NAME PRIORITY [REDIS_URL,...]\n", argv[0]);
        return 2;
    }
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL); /* for sigwait() below */

    election_config_init(&config);
    config.project = "priority-pair";
    config.node_id = argv[1];
    config.strategy = ELECTION_PRIORITY;
    config.node_priority = (int32_t)strtol(argv[2], NULL, 10); /* a lower number is preferred */
    config.redis_urls = argc > 3 ? argv[3] : "redis://127.0.0.1:6379";
    config.lease_ttl_ms = 2000;
    config.fail_back_delay_ms = 500; /* in production, use minutes to prevent flapping */
    config.on_start = lead;
    config.on_stop = stop;
    config.on_change = report;
    if (election_run(&election, &config, message, sizeof message) != ELECTION_OK) {
        fprintf(stderr, "%s\n", message);
        return 1;
    }
    sigwait(&signals, &(int){0});
    return election_free(election) != ELECTION_OK;
}
