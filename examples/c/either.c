/*
 * One program that uses either Redis directly or election agents:
 *
 *     either NAME --redis redis://host1,redis://host2,redis://host3
 *     either NAME --agent host1:8080,host2:8080
 *
 * The bearer token for agents is read from AGENT_TOKEN, because other local users can see arguments.
 *
 *     cc either.c -o either $(pkg-config --cflags --libs election)
 */
#include <election.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int lead(void *user, struct election_context *context)
{
    printf("leading with token %llu\n", (unsigned long long)election_context_token(context));
    while (election_context_wait(context, 200) == ELECTION_TIMEOUT) {
        /* Do the work here, in steps much shorter than the lease. */
    }
    printf("stopped leading\n");
    return 0;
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

    election_config_init(&config);
    if (argc == 4 && strcmp(argv[2], "--redis") == 0) {
        config.redis_urls = argv[3];
        config.redis_prefix = "ela"; /* the agents' prefix, so both modes join one election */
    } else if (argc == 4 && strcmp(argv[2], "--agent") == 0) {
        config.agent = argv[3];
        config.agent_token = getenv("AGENT_TOKEN");
    } else {
        fprintf(stderr, "usage: %s NAME --redis URL,... | --agent HOST:PORT,...\n", argv[0]);
        return 2;
    }
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL); /* for sigwait() below */

    config.project = "either-way";
    config.node_id = argv[1];
    config.on_start = lead;
    config.on_change = report;
    config.logger = election_log_stderr;
    config.log_level = ELECTION_WARNING;
    if (election_run(&election, &config, message, sizeof message) != ELECTION_OK) {
        fprintf(stderr, "%s\n", message);
        return 1;
    }
    sigwait(&signals, &(int){0});
    return election_free(election) != ELECTION_OK;
}
