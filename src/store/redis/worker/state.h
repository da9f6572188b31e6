/*
 * State shared by the files of the Redis store. The store executes the commands of store/redis/quorum and makes no
 * election decisions itself. ../DESIGN.md describes the directories.
 *
 * A lane (worker thread) has one quorum object per group of servers that decide together: one in single mode,
 * one per shard, or one per cluster slot in use. A lane's state is accessed only on its own loop.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/slab.h"
#include "net/loop.h"
#include "store/driver.h"
#include "store/redis/catalog/catalog.h"
#include "store/redis/catalog/checkpoint_scan.h"
#include "store/redis/conn/command.h"
#include "store/redis/conn/conn.h"
#include "store/redis/metadata/options_cache.h"
#include "store/redis/metadata/throttle.h"
#include "store/redis/options.h"
#include "store/redis/quorum/quorum.h"
#include "store/redis/redis.h"
#include "store/redis/schema/wire.h"
#include "store/redis/worker/counts.h"
#include "store/redis/worker/deployment.h"
#include "store/redis/worker/topology_ops.h"

struct redis_worker;
struct redis_group;
struct redis_server;

/* Commands that wait, in order. */
struct redis_queue {
    struct quorum_command *first;
    struct quorum_command **end;
};

static inline void queue_init(struct redis_queue *queue)
{
    *queue = (struct redis_queue){.end = &queue->first};
}

static inline void queue_put(struct redis_queue *queue, struct quorum_command *command)
{
    command->next = NULL;
    *queue->end = command;
    queue->end = &command->next;
}

/* All of them, linked by `next`: an answer to one may put more into the queue meanwhile. */
static inline struct quorum_command *queue_take(struct redis_queue *queue)
{
    struct quorum_command *first = queue->first;
    queue_init(queue);
    return first;
}

/* Where a group's node lives. */
struct redis_member {
    struct redis_group *group;
    unsigned node;
    struct redis_server *server; /* NULL: not known (cluster) */
    enum quorum_node_state state;
    struct redis_member *next; /* of the same server */
    struct wire_node wire;
    bool up; /* the quorum was told so */

    /* Cluster. */
    bool moving;                   /* `server` is new, and the quorum does not know yet */
    struct redis_queue redirected; /* redirected: they go out again */
    struct loop_timer retry;
};

struct redis_group {
    struct redis_worker *worker;
    unsigned index; /* the shard; the slot */
    struct quorum *quorum;
    struct loop_timer timer;
    struct mono timer_at;
    struct mono fired_at;
    struct mono used_until; /* cluster: see group_of() */
    struct mono created_at;
    struct loop_task update;
    /* To seats that have no server, or one that the quorum does not know yet. */
    struct redis_queue unrouted;
    bool was_up;
    bool is_up;
    uint64_t reported_claims_low; /* what of its quorum is in the store's counts */
    uint64_t reported_undos;
    uint64_t reported_under_replicated;
    struct buf lost_keys; /* candidates.c: who lost in this turn, as the words of the command to come */
    struct buf lost_candidates;
    size_t n_lost;
    struct redis_member members[]; /* one per node */
};

struct redis_server {
    struct redis_worker *worker;
    unsigned node;     /* which URL */
    unsigned position; /* sharding: which shard; cluster: unused */
    struct redis_address *address;
    struct redis_conn conn;
    struct redis_member *members;
    struct redis_server *next; /* cluster: of the same cluster */

    struct redis_queue queue; /* not encoded yet */
    struct mono queued;       /* when its first was */
    struct loop_task flush;
    struct loop_timer retry; /* the server takes nothing: deadlines pass meanwhile */
    struct slab calls;
    struct wire_partial partial;          /* what a call's first replies told */
    char last_error[REDIS_MESSAGE_BYTES]; /* of the last error that it answered */
    const struct redis_error
        *rejection; /* write_probe.c: what was told last, and of which command; NULL: nothing */
    const char *rejected_command;
    struct loop_timer probe_timer;
    bool probing;
    bool rejects_writes;     /* what elections need */
    bool owns_address;       /* cluster: made from a slot map */
    struct mono scanned;     /* catalog.c: its keys are known as of then; 0: they are not */
    struct redis_feed *feed; /* NULL: none yet */
    bool leaving;            /* cluster: it is no part of that any more */
    struct mono named_at;    /* cluster: when it was last named */
};

struct redis_cluster;
struct redis_pubsub;

struct redis_worker {
    struct redis_store *store;
    unsigned index;
    struct loop *loop;
    uint64_t agent;
    struct redis_server **servers;  /* single, sharding: [node * shards + shard] */
    struct redis_cluster *clusters; /* cluster: one per node */
    struct redis_group **groups;    /* by shard, or by slot (NULL: not in use) */
    unsigned groups_down;           /* were up, and are not */
    bool open;                      /* its servers and groups are there */
    bool was_up;
    bool is_up;
    atomic_int_least64_t
        recovery_ends_us; /* when the last node that recovers will count, in mono's us; 0: none does */
    const struct redis_group *recovering; /* whose node that is */
    char explanation[STORE_REASON_BYTES]; /* health_explain() */
    struct mono explained_at;
    struct election_request *deferred; /* pubsub_defer(), linked by `next` */
    struct election_request **deferred_end;
    struct mono deferred_until;
    struct loop_timer deferred_timer;
    struct loop_message start;
    struct redis_counts counts;
    struct throttle *candidate_throttle;    /* candidates.c; NULL: they tell of themselves */
    struct leader_entry *leaders;           /* ../metadata/leader.c; NULL until the first read */
    struct options_cache *options_cache;    /* options.c; NULL: nobody has named any */
    struct identity_probe *identity_probes; /* of lane 0 */
    size_t n_identity_probes;
    struct redis_list *lists;            /* that wait for the catalog */
    struct checkpoint_scan *checkpoints; /* NULL until they are listed */
};

/* What was last told about a node. */
struct redis_health {
    const char *name; /* "host:port"; cluster: its first seed */
    enum quorum_node_state state;
    char reason[sizeof((struct error *)0)->text];
    const struct redis_error *failure; /* what it refuses commands for, if it does; and in words */
    char rejection[sizeof((struct error *)0)->text];
    bool rejects_writes; /* what elections need */
    bool permanent;      /* it is down for a reason that retrying cannot fix */
    struct redis_lineage lineage;
};

struct redis_store {
    struct store store;
    struct redis_options redis;
    struct store_options options;
    const struct redis_topology_ops *topology;
    struct redis_deployment deployment;
    bool layout_known;
    struct redis_resolver *resolvers[REDIS_NODES_MAX]; /* of Sentinel URLs, on lane 0 */
    unsigned groups;                                   /* shards, or REDIS_SLOTS */
    struct wire wire;
    bool closing;

    uv_mutex_t lock; /* guards what follows */
    struct redis_health health[REDIS_NODES_MAX * REDIS_SERVERS_MAX];
    unsigned workers_up;
    unsigned workers_started;

    atomic_uint_least64_t claims_low; /* over all lanes: see store_metrics() */
    atomic_uint_least64_t undos;
    atomic_uint_least64_t under_replicated;

    struct loop_message status_message; /* to lane 0 */
    atomic_bool status_posted;
    struct loop_message subscribe_message; /* to lane 0 */
    atomic_bool subscribe_posted;
    atomic_bool events_subscribed;      /* events are told by `pubsub`, all of them on lane 0 */
    atomic_bool subscription_requested; /* there is a `pubsub`, or will be */
    atomic_bool subscribed;      /* the first subscription is established, or was waited for long enough */
    atomic_uint pending_updates; /* on their way to lane 0 */
    struct redis_pubsub *pubsub; /* of lane 0; NULL until it hears */
    struct redis_layout_probe *layout_probe; /* of lane 0; NULL: not needed */
    atomic_uint pending_starts;              /* of lanes, on their way */
    struct redis_catalog *catalog;
    struct redis_standby_state *standby_state; /* of lane 0 */
    struct redis_store_id *id;
    unsigned n_workers;
    struct redis_worker workers[];
};

static inline struct quorum_now redis_now(const struct redis_worker *worker)
{
    return (struct quorum_now){loop_now(worker->loop), loop_wall(worker->loop)};
}

/* --- ../redis.c --- */

/* What every connection to a server of that node has in common: the caller adds what it is for. */
struct redis_conn_options redis_conn_options(const struct redis_worker *worker, unsigned node,
                                             const struct redis_address *address);

/* The layout is known: every lane opens, on its own loop. */
void open_workers(struct redis_store *store, enum redis_layout layout);

/* Answers that nothing could be decided. */
void redis_request_fail(struct election_request *request, enum err err, struct str reason);

/* --- group.c --- */

struct redis_group *group_new(struct redis_worker *worker, unsigned index);
void group_free(struct redis_group *group);

/* It has had no quorum yet, and not waited for one for long. */
bool group_is_new(const struct redis_group *group);

/* The group of an election. In cluster mode it is made when it is used, and freed when it has not been used for a while
 * and no promise of it can be left: keep it no longer than a request takes. */
struct redis_group *group_of(struct redis_worker *worker, struct str kind, struct str election);

/* After any call into its quorum: timers and status follow at the end of the turn. */
void group_schedule_update(struct redis_group *group);

void group_submit(struct redis_group *group, struct election_request *request);
void group_reply(struct redis_member *member, struct quorum_command *command,
                 const struct quorum_reply *reply);

/* Hands back those of the seat, QUORUM_DROPPED: none was executed. True if there were any. */
bool group_drop_commands(struct redis_member *member, struct redis_queue *queue);

/* The seat gets this server (NULL: none). */
void member_move(struct redis_member *member, struct redis_server *server);
void member_up(struct redis_member *member);
void member_replication_changed(struct redis_member *member); /* see quorum_node_renewed() */
void member_down(struct redis_member *member);

/* --- server.c --- */

struct redis_server *server_new(struct redis_worker *worker, unsigned node, unsigned position,
                                struct redis_address *address);
void server_free(struct redis_server *server); /* its connection is closed */

static inline const char *server_name(const struct redis_server *server)
{
    return redis_url_name(server->conn.options.url, server->address);
}

void server_queue(struct redis_server *server, struct quorum_command *command);

/* Commands of this seat that are queued or under way are handed back, QUORUM_DROPPED or QUORUM_LOST. True if
 * there were any. */
bool server_drop_commands(struct redis_server *server, struct redis_member *member);

/* Cluster: sends ASKING and the command. Only while conn_is_ready(). */
void server_send_redirected(struct redis_server *server, struct quorum_command *command);

/* A call beside the quorum's: written to the returned output. Only while conn_is_ready(). */
struct buf *server_call(struct redis_server *server, struct redis_call *call);

/* Like server_call(), for one command whose reply is ignored. NULL if the server is not connected. */
struct buf *server_begin_command(struct redis_server *server, redis_reply_fn *callback, void *user);
bool server_command(struct redis_server *server, struct resp_argv argv, redis_reply_fn *callback, void *user);
void write_probe_note_error(struct redis_server *server, const char *command_name, struct str error);

/* --- redirect.c --- */

/* "MOVED 3999 127.0.0.1:6381", "ASK 3999 ::1:6381"; without a host it is the one that answers. */
bool redirect_read(struct str error, struct str *host, uint64_t *port);

/* An error reply said where a command belongs: NULL if that is nowhere. */
struct redis_server *redirect_target(struct redis_server *server, const struct redis_error *failure,
                                     struct str error);

/* The command was refused, so not executed. True: it is kept, and sent again; `target` may be NULL. */
bool redirect(struct redis_server *server, struct quorum_command *command, const struct redis_error *failure,
              struct redis_server *target);

/* Keeps a command until its seat can be asked again. */
void redirect_hold(struct redis_member *member, struct quorum_command *command, int64_t ms);

/* All commands of the seat, wherever they are, are handed back. */
void redirect_drop_all(struct redis_member *member);

void redirect_init(struct redis_member *member);

/* --- topology_ops.h --- */

static inline struct redis_server *worker_server(const struct redis_worker *worker, unsigned node,
                                                 unsigned group)
{
    return worker->store->topology->server_for(worker, node, group);
}

static inline struct redis_server *worker_next_server(const struct redis_worker *worker,
                                                      const struct redis_server *server)
{
    return worker->open ? worker->store->topology->next_server(worker, server) : NULL;
}

/* --- memo.c --- */

void redis_standby_state(struct store *store, struct standby_state_request *request);
/* Writes self->text to the nodes that have a lower version than self->version, and returns the highest version in `standby_state`. */

/* --- store_id.c --- */

/* On lane 0, once it is open. */
struct redis_store_id *redis_store_id_new(struct redis_store *store);
void redis_store_id_start(struct redis_store *store);
void redis_store_id_stop(struct redis_store *store);
/* Any thread. */
void redis_store_id_get(struct redis_store *store, char out[STORE_ID_BYTES]);

/* --- layout_guard.c --- */

/* Keeps older versions with another key layout from winning this election. */
void layout_guard_write(struct redis_server *server, const struct quorum_command *command);

/* --- layout_probe.c --- */

struct redis_layout_probe *layout_probe_new(struct redis_store *store);
/* It is over, or a majority of nodes can be reached or has not failed yet. */
bool layout_probe_can_succeed(const struct redis_layout_probe *probe);
void layout_probe_close(struct redis_layout_probe *probe);
bool layout_probe_is_closed(const struct redis_layout_probe *probe);
void layout_probe_free(struct redis_layout_probe *probe);

/* --- health.c --- */

void health_report_address(struct redis_store *store, unsigned node, unsigned position,
                           const struct redis_conn *conn, enum quorum_node_state state, const char *reason);
/* NULL: it takes commands. */
void health_report_rejection(struct redis_store *store, unsigned node, unsigned position,
                             const struct redis_conn *conn, const char *command_name,
                             const struct redis_error *failure, const char *message);
void health_report_server(struct redis_server *server, enum quorum_node_state state, const char *reason);
void health_report_member(struct redis_group *group, unsigned node, enum quorum_node_state state,
                          const char *reason);
/* `command_name` is refused (a verb; "set"), in the server's words, if it said any. NULL: it is done again. */
void health_report_server_rejection(struct redis_server *server, const char *command_name,
                                    const struct redis_error *failure, const char *message);
void health_set_rejects_writes(struct redis_server *server, bool rejects_writes);
void health_update_worker(struct redis_worker *worker);
/* Why there is no quorum, node by node; NULL if all nodes are ready. Valid for this loop iteration. */
const char *health_explain(struct redis_worker *worker);
void health_status(struct redis_store *store, struct store_status *out);
void health_on_status_message(struct loop *loop, struct loop_message *message);

/* --- identity.c --- */

/* For redis_conn_options: whether the server may be this node. */
enum err redis_identity_admit(struct redis_conn *conn, struct error *error);

/* The error for a server that is also listed as the node `other`. */
enum err redis_error_duplicate_node(const char *other, struct error *error);

/* Not in cluster mode. Closed and freed like connections. */
void identity_probes_open(struct redis_worker *worker);
void identity_probes_close(struct redis_worker *worker);
bool identity_probes_are_closed(const struct redis_worker *worker);
void identity_probes_free(struct redis_worker *worker);

/* --- write_probe.c --- */

void write_probe_start(struct redis_server *server);
void write_probe_stop(struct redis_server *server);
/* A command was refused, or done; `command_name` is one word in static memory for each kind of them. */
void write_probe_note_rejected(struct redis_server *server, const char *command_name,
                               const struct redis_error *failure, const char *message);
void write_probe_note_accepted(struct redis_server *server, const char *command_name);

/* --- feed.c --- */

/* On lane 0. Begins to hear the server, if nobody does yet; asks it to confirm that all of before was heard. */
void feed_sync(struct redis_server *server);
bool feed_is_subscribed(const struct redis_server *server);
/* Up to when all notices are known, if they are without a gap from `since` on; else `since`. */
struct mono feed_complete_until(const struct redis_server *server, struct mono since);
void feed_close(struct redis_server *server);
bool feed_is_closed(const struct redis_server *server);
void feed_free(struct redis_server *server);

/* --- pubsub.c --- */

struct redis_pubsub *pubsub_new(struct redis_store *store);
void pubsub_close(struct redis_pubsub *pubsub);
bool pubsub_is_closed(const struct redis_pubsub *pubsub);
void pubsub_free(struct redis_pubsub *pubsub);

/* Queues a request while the first subscription is being established. Otherwise an observer could read the state and miss a change that follows it. */
bool pubsub_defer(struct redis_worker *worker, struct election_request *request);
/* Submits the queued requests again. */
void pubsub_release(struct redis_worker *worker);

/* Any lane was answered who leads: how that goes on is to be told. */
void pubsub_track_leader(struct redis_store *store, const struct election_request *request);

/* --- candidates.c --- */

/* A candidate of the group campaigned and lost. It is told to the servers with redis_candidates_flush(), at the turn's end. */
void redis_candidates_add(struct redis_group *group, const struct quorum_names *names, int32_t priority);
void redis_candidates_flush(struct redis_group *group);

/* A tenure was extended on this server. */
void redis_meta_refresh_ttl(struct redis_server *server, const struct quorum_command *command);

/* --- options.c --- */

/* As group_submit(), of a request that may name options, or is answered with those of its election. */
void redis_options_submit(struct redis_group *group, struct election_request *request);
/* A node told what an election has; the text of a script's answer. */
void redis_options_remember(struct redis_worker *worker, uint64_t hash, const struct stored_options *kept);
void redis_options_on_reply(struct redis_worker *worker, const struct quorum_names *names,
                            const struct resp_value *text);
/* What was heard lately; all 0: nothing. */
struct election_options redis_options_cached(const struct redis_worker *worker, struct str kind,
                                             struct str election);

/* --- candidates.c, info.c, list.c --- */

void redis_candidates_heartbeat(struct redis_group *group, const struct election_heartbeat *heartbeat);
void pubsub_publish(struct redis_group *group, struct str text);

void redis_info_submit(struct redis_group *group, struct election_request *request);
/* Submits OP_LIST, OP_KINDS or OP_LIST_CHECKPOINTS. */
void redis_list_submit(struct redis_worker *worker, struct election_request *request);
/* Answers those that wait. */
void redis_lists_close(struct redis_worker *worker);

/* Submits OP_SET_OPTIONS, OP_SET_CHECKPOINT or OP_GET_CHECKPOINT. */
void redis_register_submit(struct redis_group *group, struct election_request *request);
/* Submits a request without applying lock_delay. */
void redis_submit(struct redis_worker *worker, struct election_request *request);
/* Submits a campaign, which does not win while the election's lock_delay is running. */
void redis_lock_delay_campaign(struct redis_worker *worker, struct election_request *request);
/* The end of the delay after the last expired lease of another candidate in this history; 0 if none is running. */
struct mono redis_lock_delay_end(const struct redis_worker *worker, const struct election_info *info,
                                 int32_t lock_delay_ms, struct str candidate);
