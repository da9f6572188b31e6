/*
 * Inside libelection: what its files share.
 *
 *   failover/failover.c   decides (see failover/failover.h)
 *   settings.c     checks a configuration and copies it
 *   drivers.c    selects and opens the store
 *   peers.c      handover messages between the processes on a store
 *   job.c        private extensions for electctl run
 *   engine.c     carries out what is decided: the loop's side
 *   agent_store.c   what it asks, where an election agent is between it and the store
 *   shared_lease.c       how long this node leads, for readers without a lock (see shared_lease.h)
 *   setting_names.c      the agent's settings by the names that the library's have
 *   callbacks.c  the thread of on_start and on_stop, and their context
 *   library.c    the public functions: life and leadership
 *   status.c       the public functions that show something; logging
 *
 * Threads. The engine runs on the loop's thread: the library's own, or whoever calls election_dispatch(). What others
 * look at (`failover`, the entries, the phases) is guarded by `lock`, which is never held while a callback of the
 * program runs or the store is asked. is_leader and revision read `term` without a lock.
 *
 * Memory. Everything that lives after election_run() comes from the instance's pool, so that nothing that happens
 * later can fail for want of memory; the struct itself and its pages are allocated once. See base/mem.h for what
 * happens if that should not suffice: the instance stops, and is never leader again.
 */
#pragma once

#include <pthread.h>
#include <setjmp.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/arena.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/pool.h"
#include "client/agent_store.h"
#include "client/failover/failover.h"
#include "client/job.h"
#include "client/settings.h"
#include "client/shared_lease.h"
#include "core/names.h"
#include "election.h"
#include "net/loop.h"
#include "store/store.h"

#define CHANGES_MAX 8

/* What on_start gets. One serves all leaderships of an instance, one after the other. */
struct election_context {
    struct shared_lease *lease;
    _Atomic uint64_t token; /* of the present on_start */
    _Atomic bool is_over;
    int epoll_fd; /* readable: over_fd was written, or the deadline has come */
    int over_fd;
    int timer_fd;
};

enum callback_task { TASK_NONE, TASK_START, TASK_STOP, TASK_QUIT };

struct callback_thread {
    pthread_t thread;
    bool started;
    _Atomic pid_t id; /* while it runs */
    pthread_cond_t wake;
    enum callback_task task; /* to be done; guarded by the instance's lock */
    bool is_busy;
    bool is_in_on_start; /* on_start runs */
    uint64_t token;
    int result;
    struct loop_message done;
    enum callback_task completed_task;
};

enum phase { PHASE_OPEN, PHASE_CLOSING, PHASE_CLOSED };

struct pending_change {
    char leader[ELECTION_NAME_BYTES];
    char previous[ELECTION_NAME_BYTES];
    uint64_t token;
};

// NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): one per instance, and grouped by topic
struct election {
    struct election_settings settings;
    struct shared_lease *lease;
    struct election_context context;
    struct callback_thread callbacks;

    struct pool pool;
    struct mem_source source;
    jmp_buf out_of_memory; /* of the thread that runs the engine */
    struct log_tap tap;

    struct loop *loop;
    struct store *store;
    pthread_t loop_thread;
    pthread_mutex_t dispatch_lock; /* program's loop: dispatch against close */
    _Atomic pid_t engine_tid;      /* the thread that runs the engine now, by its id; 0: none */
    int program_fd;                /* epoll of the loop and of program_timer; -1: own thread */
    int program_timer;

    struct loop_task step_task;
    struct loop_timer timer;
    struct loop_message step_down;
    struct loop_message close;
    struct election_request request; /* at most one is under way */
    struct arena arena;
    char arena_block[2048] __attribute__((aligned(16)));
    char handover_to[ELECTION_NAME_BYTES];
    struct loop_message inspect;
    struct loop_message retire;
    bool close_received;
    struct mono announce_at;    /* earliest time for the next PEER_STEP_DOWN */
    uint64_t announced_token;   /* the leader's token in the last one; 0: none was sent */
    uint64_t handed_over_token; /* token of the last lease that this node handed over */

    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t changed;
    enum phase phase;
    enum election_error result;
    unsigned references; /* the handle, the worker */
    bool step_down_posted;
    char step_down_to[ELECTION_NAME_BYTES]; /* who leads after it; empty: nobody */
    bool is_loop_stopped;                   /* the loop is gone: nothing is posted to it */
    bool is_out_of_memory;                  /* out of memory */
    bool has_late_renewal;                  /* a renewal came too late: the end was seen */
    struct failover failover;
    struct election_entry entries[ELECTION_ENTRIES_MAX];
    char entry_reasons[ELECTION_ENTRIES_MAX][64];
    uint64_t n_entries; /* ever */
    uint64_t n_logged;  /* to the log */
    struct pending_change changes[CHANGES_MAX];
    unsigned n_changes;
    bool store_up;
    char store_reason[STORE_REASON_BYTES];
    bool store_permanent;
    bool store_readmitting;
    enum err failure; /* of the last request; EA_OK if the store decided it */
    char failure_reason[STORE_REASON_BYTES];
    char store_id[STORE_ID_BYTES];
    enum election_block blocked;
    struct mono blocked_until;
    bool inspect_posted;
    bool wants_store_id;
    uint64_t metadata_token; /* the lease that leader_metadata belongs to */
    char leader_metadata[ELECTION_TEXT_BYTES];
};

/* --- engine.c --- */

enum err engine_open(struct election *e, struct error *error) EA_MUST_CHECK;
void engine_run(struct election *e);      /* own thread: until it is over */
void engine_dispatch(struct election *e); /* program's loop: everything that is due */
void engine_free(struct election *e);     /* what engine_open() made; the loop does not run */
void engine_schedule(struct election *e); /* loop's thread: a turn soon */
bool engine_is_over(struct election *e);
void engine_on_callback_done(struct loop *loop, struct loop_message *message);
/* The pool's memory and the program's logger, for calls into the rooms below. */
struct engine_scope {
    struct mem_source *source;
    struct log_tap *tap;
};
struct engine_scope engine_enter(struct election *e);
void engine_leave(struct engine_scope before);

/* --- peers.c: on the loop's thread, without the lock --- */

void peers_receive(void *election, struct str text);
void peers_withdraw(struct election *e);
/* Publishes what other processes need to know about a completed request. */
void peers_report(struct election *e, enum failover_op op, const struct failover_response *response);

/* --- callbacks.c --- */

enum err callbacks_open(struct election *e, struct error *error) EA_MUST_CHECK;
void callbacks_close(struct election *e); /* descriptors; the worker is gone */
/* False: see shared_lease_renew(). {0}, 0: leads no more. */
bool callbacks_set_deadline(struct election *e, struct mono until, uint64_t token);
/* With the lock. */
void callbacks_start(struct election *e, uint64_t token);
void callbacks_end_context(struct election *e);
void callbacks_stop(struct election *e, uint64_t token);
void callbacks_quit(struct election *e);
void instance_release(struct election *e); /* a reference; the last one frees */

/* --- status.c --- */

void status_log(struct log_tap *tap, enum log_level level, const char *part, const char *message,
                const struct log_field *fields, size_t n);
bool instance_is_forked(const struct election *e);
