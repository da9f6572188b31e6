/*
 * The agent: creates the worker threads, the store, the API and the listeners from a configuration, and runs
 * them. The caller owns the struct agent and calls every function on the main thread, which also runs worker
 * 0.
 */
#pragma once

#include "base/error.h"
#include "config/config.h"

struct agent;
struct closing;
struct kept_runs;

/* Hooks for test programs. No setting can enable them. */
struct agent_test_hooks {
    void (*store)(void *own); /* Optional. Modifies the store's settings before the store opens. */
};

/* The loopback port on which the private agent of `election-agent exec` serves its command. */
struct private_port {
    int fd; /* A listening socket. It replaces grpc.port and http.port, and never uses TLS. */
    int number;
    struct str rule; /* The access rule for the command's token, in the format of auth.tokens_file. */
};

struct agent_options {
    struct config *config; /* The agent takes ownership, even if agent_new() fails. */
    /* Reads the configuration again on SIGHUP. Returns NULL and sets `error` if it is invalid. */
    struct config *(*reload)(void *user, struct error *error);
    void *user;
    struct agent_test_hooks hooks;
    bool is_monitor; /* For `election-agent monitor`, which opens the store read-only. */
    /* Optional. If set, the agent handles no signals. Must outlive the agent. */
    const struct private_port *private_port;
    struct closing *closing;     /* Required with `private_port`. Must outlive the agent. */
    struct kept_runs *kept_runs; /* Likewise. */
};

/*
 * Makes SIGTERM and SIGINT exit with status 0 during startup. Call this function before logging anything,
 * because a supervisor may send a signal as soon as it sees the first log message.
 */
void agent_before_start(void);

/*
 * Opens the store and the listeners, without serving yet. Fails with EA_IO, EA_BUSY (a port or the database
 * is in use), EA_CORRUPT (the database is damaged) or EA_CONFIG.
 */
enum err agent_new(struct agent **out, const struct agent_options *options, struct error *error);

/*
 * Validates the configuration as agent_new() does. Does not serve requests, connect to the store or write to
 * the store.
 */
enum err agent_check(struct config *config, struct error *error);

/* Serves until SIGTERM or SIGINT, then drains connections. Returns when all workers have stopped. */
void agent_run(struct agent *agent);

/*
 * Closes the store and all connections, and frees the agent and its configuration. agent_run() must have
 * returned, or never have been called.
 */
void agent_free(struct agent *agent);
