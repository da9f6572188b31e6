/* What agent.c, worker.c and signals.c share. Internal to agent/. */
#pragma once

#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <uv.h>

#include "agent/agent.h"
#include "api/api.h"
#include "auth/auth.h"
#include "base/stamp.h"
#include "http/server.h"
#include "metrics/metrics.h"
#include "net/listener.h"
#include "net/loop.h"
#include "net/tls/identity.h"
#include "store/store.h"

#define PASSED_SOCKETS_MAX   16
#define WORKER_LISTENERS_MAX (PASSED_SOCKETS_MAX + 3) /* and our own for gRPC, HTTP and admin */

/* A listening socket that outlives the agent. */
struct passed_socket {
    int fd;
    int port; /* 0: a unix socket */
    bool used;
};

/* One event loop and what it serves. Touched on its own thread once it runs. */
struct agent_worker {
    struct agent *agent;
    unsigned index;
    struct loop *loop;
    uv_thread_t thread; /* not for worker 0, which is the main thread */
    bool has_thread;
    struct http_server *server; /* clients */
    struct http_server *admin;  /* probes and metrics on a port of their own; NULL: none */
    struct listener *listeners[WORKER_LISTENERS_MAX];
    size_t n_listeners;
    struct http_caller admitted_caller; /* who was admitted, and is accepted at once */
    struct loop_late late;
    struct loop_message drain_message;
    struct loop_message alive_message; /* the watchdog's */
    struct loop_message accept_message;
    unsigned undrained; /* servers that still have connections, while draining */
};

struct agent_signal {
    uv_signal_t handle;
    struct agent *agent;
};

#define AGENT_SIGNALS 4

struct agent {
    struct config *config;
    struct config *(*reload)(void *user, struct error *error);
    void *reload_user;
    struct metrics *metrics;
    struct change_log *change_log;
    struct inventory *inventory;
    struct store *store;
    char store_id[STORE_ID_BYTES]; /* as logged last, like the next; loop 0 */
    bool store_is_up;
    bool draining;     /* loop 0 */
    struct kube *kube; /* NULL: Kubernetes is not enabled */
    struct kube_cache *kube_cache;
    struct api *api;
    struct identity *tls;       /* of clients' listeners; NULL: plain text */
    struct identity *admin_tls; /* of the admin port, where a client certificate is optional */
    struct auth *auth;          /* the rules at the start; later ones are the api's */
    struct stamp auth_stamp;    /* of auth.tokens_file when it was read last; loop 0 */
    struct stamp auth_polled;   /* at the last poll */
    unsigned auth_polls;        /* since it began to differ from auth_stamp */
    struct loop_timer auth_timer;
    struct agent_worker *workers;
    struct loop **loops; /* the workers', as the store and the API know them */
    unsigned n_workers;
    _Atomic unsigned undrained; /* workers */
    struct passed_socket passed[PASSED_SOCKETS_MAX];
    size_t n_passed;
    int64_t watchdog_us;
    struct loop_timer watchdog_timer;
    struct loop_timer ready_timer;
    struct mono ready_deadline;
    atomic_uint unresponsive_workers; /* loops that have not run since the watchdog looked last */
    struct agent_signal signals[AGENT_SIGNALS];
    unsigned open_signals;
    struct loop_timer trim;
    uint64_t peak_connections; /* since the heap was trimmed last; loop 0 */
    struct mono drain_deadline;
    struct loop_message drained_message;
};

/* What the configuration says of connections, in the servers' terms; the rest is http_limits_default. */
struct http_limits agent_limits(const struct config *config);

/* --- tls.c --- */

/* Reads the certificates. EA_CONFIG: which file can't be used, and why. */
enum err agent_open_tls(struct agent *agent, struct error *error) EA_MUST_CHECK;
void agent_close_tls(struct agent *agent);
/* SIGHUP: reads them again. */
void agent_reload_tls(struct agent *agent);
/* When the first of them ends, in seconds since 1970; 0 without TLS. Notices files that have changed. Any thread. */
uint64_t agent_tls_expiry(const struct agent *agent);
/* Logs the addresses in use, and warns about an expired certificate or more exposure than the operator may expect. */
void agent_log_listeners(const struct agent *agent, int grpc_port, int http_port, int admin_port);

/* --- tokens_file.c --- */

/* Reads auth.tokens_file. EA_CONFIG: what is wrong in it. */
enum err agent_open_auth(struct agent *agent, struct error *error) EA_MUST_CHECK;
/* SIGHUP: reads it again, and what is wrong changes nothing. On loop 0. */
void agent_reload_auth(struct agent *agent);
/* The same whenever the file changes, from now on. */
void agent_watch_auth(struct agent *agent);
/* --new-token: prints a token, and the line for the file, whose other words are `argv`. Returns the exit code. */
int agent_new_token(int argc, char **argv);

/* --- probe.c --- */

/* --probe: 0 if the agent that runs with these settings is ready, else 1 and a line that says why. */
int agent_probe(const struct config *config);

/* --- systemd.c --- */

/* The listening sockets that were passed to the process (LISTEN_FDS). EA_CONFIG: one is none, or there are too many. */
enum err agent_adopt_sockets(struct agent *agent, struct error *error) EA_MUST_CHECK;
/* The next socket for this port, starting at *cursor (initially 0); 0 if there are no more. */
int agent_passed_socket(struct agent *agent, int port, size_t *cursor);
/* EA_CONFIG: one was passed that no listener has use for. */
enum err agent_check_sockets(const struct agent *agent, struct error *error) EA_MUST_CHECK;
/* Takes connections as soon as the agent can answer them: who comes to a passed socket may as well wait there. Tells systemd
 * that the agent is ready. */
void agent_accept_when_ready(struct agent *agent);
/* For sd_notify(3), if anybody wants to know. */
void agent_notify_reloading(void);
/* The watchdog (WATCHDOG_USEC) hears from now on that all loops run. */
void agent_start_watchdog(struct agent *agent);

/* --- kube.c --- */

/* No cluster is no error. */
enum err agent_open_kube(struct agent *agent, struct error *error) EA_MUST_CHECK;

/* When the loops have stopped, before the servers and the loops are closed. */
void agent_close_kube(struct agent *agent);

/* --- worker.c --- */

/* Its loop, on the main thread; EA_IO. The worker is closed by the two functions below, also after an error. */
enum err worker_open(struct agent *agent, struct agent_worker *worker, unsigned index,
                     struct error *error) EA_MUST_CHECK;
/* After the API is there: servers and listeners. *grpc_port and *http_port: 0 lets the kernel choose for the
 * first worker; the others get the same. */
enum err worker_listen(struct agent_worker *worker, int *grpc_port, int *http_port, int *admin_port,
                       struct error *error) EA_MUST_CHECK;
void worker_start(struct agent_worker *worker); /* its thread */
void worker_start_accepting(
    struct agent_worker *worker);              /* any thread: takes connections of passed sockets, too */
void worker_stop(struct agent_worker *worker); /* any thread */
void worker_join(struct agent_worker *worker);
/* The loop takes no connections any more and ends those it has; then calls agent_worker_drained(). Any
 * thread. */
void worker_drain(struct agent_worker *worker);
void worker_set_limits(struct agent_worker *worker, const struct http_limits *limits); /* any thread */
/* Connections, then the loop, in two steps since the API stands between them. */
void worker_close_servers(struct agent_worker *worker);
void worker_close_loop(struct agent_worker *worker);

/* A worker has no connection any more. On its thread. */
void agent_worker_drained(struct agent *agent);

/* --- signals.c --- */

/* On loop 0: SIGTERM and SIGINT end the agent, SIGHUP reloads, SIGUSR1 writes the flight recorder. EA_IO. */
enum err signals_open(struct agent *agent, struct error *error) EA_MUST_CHECK;
/* This thread takes none of the agent's signals, nor do threads that it starts, until it gets `before` back. */
void signals_block(sigset_t *before);
void signals_close(struct agent *agent);

/* On loop 0: begins to drain, or, asked a second time, ends at once. */
void agent_shutdown(struct agent *agent);
void agent_reload(struct agent *agent);
