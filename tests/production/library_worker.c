/*
 * library_worker NAME ELECTION TERM_MS: a libelection candidate that prints its fencing token while it leads.
 * It connects to ELECTION_ENDPOINTS, or directly to ELECTION_STORE with the key prefix ELECTION_PREFIX.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include <election.h>

static int work(void *user, struct election_context *context)
{
    while (election_context_wait(context, 200) == ELECTION_TIMEOUT) {
        printf("%s is working with token %llu\n", (const char *)user,
               (unsigned long long)election_context_token(context));
        (void)fflush(stdout);
    }
    return 0;
}

int main(int argc, char **argv)
{
    char message[ELECTION_WORDS_BYTES];
    struct election_config config;
    struct election *election;
    sigset_t stop;

    if (argc != 4) {
        return 2;
    }
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, NULL);
    election_config_init(&config);
    config.node_id = argv[1];
    config.project = argv[2];
    config.lease_ttl_ms = strtol(argv[3], NULL, 10);
    config.agent = getenv("ELECTION_ENDPOINTS");
    if (config.agent != NULL) {
        config.max_drift_ms = config.lease_ttl_ms * 9 / 10; /* tolerate a busy machine */
        config.tick_interval_ms = config.lease_ttl_ms / 8;
    }
    config.agent_token = getenv("ELECTION_BEARER");
    config.agent_tls_ca = getenv("ELECTION_TLS_CA");
    config.agent_tls_cert = getenv("ELECTION_TLS_CERT");
    config.agent_tls_key = getenv("ELECTION_TLS_KEY");
    config.store = getenv("ELECTION_STORE");
    config.redis_prefix = getenv("ELECTION_PREFIX");
    if (getenv("ELECTION_REDIS_CLUSTER") != NULL) {
        config.redis_mode = ELECTION_REDIS_CLUSTER;
    }
    config.user = argv[1];
    config.on_start = work;
    config.logger = election_log_stderr;
    if (election_run(&election, &config, message, sizeof message) != ELECTION_OK) {
        fprintf(stderr, "%s\n", message);
        return 1;
    }
    sigwait(&stop, &(int){0});
    return election_free(election) != ELECTION_OK;
}
