/*
 * The state of a Redis store and of each of its worker threads. The store executes the commands of the quorum
 * protocol on real servers, and makes no election decisions itself. DESIGN.md describes the layers.
 *
 * redis.c allocates and frees the store, which contains the workers. A worker's state is accessed only on its own
 * thread, except for its atomic fields. Higher layers keep their state behind the opaque pointers.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/queue.h"
#include "base/slab.h"
#include "net/loop.h"
#include "store/driver.h"
#include "store/redis/schema/wire.h"
#include "store/redis/worker/counts.h"
#include "store/redis/worker/deployment.h"

struct redis_group;
struct redis_server;
struct redis_worker;

/*
 * Maps a worker's groups to servers. topology/static.c uses the configured addresses, and topology/cluster.c
 * follows the slot map of a Redis Cluster.
 */
struct redis_topology_ops {
    /* Creates the servers and groups that the worker needs at startup. */
    void (*open)(struct redis_worker *worker);
    /*
     * Frees the topology's state for a worker, after the servers have been freed. It is also called for a
     * worker on which `open` never ran.
     */
    void (*close)(struct redis_worker *worker);
    /* Returns the server of `node` for a shard or slot, or NULL if it is unknown. */
    struct redis_server *(*server_for)(const struct redis_worker *worker, unsigned node, unsigned group);
    /*
     * Iterates over the worker's servers. Pass NULL to get the first one. Returns NULL after the last. `open`
     * must have been called first.
     */
    struct redis_server *(*next_server)(const struct redis_worker *worker, const struct redis_server *server);
    /* Returns true if the groups that determine the store's status have a quorum. */
    bool (*is_up)(const struct redis_worker *worker);
    /* Returns true if elections depend on this server, so that its failure should be reported. */
    bool (*is_needed)(const struct redis_server *server);
    void (*on_up)(struct redis_server *server);
    /* Called when a connection has closed or a connection attempt has failed. */
    void (*on_down)(struct redis_server *server);
    void (*on_error)(struct redis_server *server, const struct redis_error *error);
    /*
     * Called before every write to the server that includes a NODE_READ of a group that has never had a quorum.
     * Once per group is not enough, because the server can lose data while the group's reads are failing.
     */
    void (*on_use)(struct redis_server *server);
    /* Cluster only. Finds or connects to another server of the same cluster. Returns NULL for an invalid address. */
    struct redis_server *(*find_server)(struct redis_server *server, struct str host, uint64_t port);
    /* Cluster only. Records that a slot has moved to `owner`. */
    void (*set_owner)(struct redis_server *owner, unsigned slot);
};

/*
 * Lets the higher layers send their own commands alongside those of the quorum protocol. redis.c sets all of the
 * hooks. They run on the worker's thread.
 */
struct redis_hooks {
    /* Called when the worker has a new slot map, or a new connection to a server of a Redis Cluster. */
    void (*cluster_changed)(struct redis_worker *worker);
    /* Called when a server begins to reject PUBLISH. */
    void (*publish_rejected)(struct redis_worker *worker);
    /* Called when a candidate loses a campaign. */
    void (*campaign_lost)(struct redis_group *group, const struct quorum_names *names, int32_t priority);
    /* Called at the end of each loop iteration in which the group was used. */
    void (*group_updated)(struct redis_group *group);
    /* Called directly before and after a command that carries leader metadata is written to the connection. */
    void (*before_metadata)(struct redis_server *server, const struct quorum_command *command);
    void (*after_metadata)(struct redis_server *server, const struct quorum_command *command);
    /* Called when a server confirms the renewal of a lease. */
    void (*renewed)(struct redis_server *server, const struct quorum_command *command);
    /* Called when the reply to a claim or handover contains the election's stored options. */
    void (*options_received)(struct redis_worker *worker, const struct quorum_names *names,
                             const struct resp_value *text);
};

struct redis_worker {
    struct redis_store *store;
    unsigned index;
    struct loop *loop;
    uint64_t agent; /* a random ID, because the quorum protocol treats each worker as a separate agent */
    struct loop_message start;
    bool open; /* true once the key layout is known and the servers and groups exist */
    struct loop_timer startup_timer;
    struct mono startup_until;

    /* Outside cluster mode, the servers are in this array, at index node * shards + shard. */
    struct redis_server **servers;
    struct redis_cluster *clusters; /* one per node in cluster mode; NULL in the other modes */
    /* the quorum instances, indexed by shard or slot; NULL for a slot that is not in use */
    struct redis_group **groups;
    /* In a cluster, the group of the process's only election (redis_options.election), and otherwise NULL. */
    struct redis_group *own_group;
    /* Connections that check whether one address reaches several Redis servers. Only worker 0 has them. */
    struct identity_probe *identity_probes;
    size_t n_identity_probes;

    unsigned groups_down; /* the number of groups that had a quorum and have lost it */
    bool was_up;
    bool is_up;
    /*
     * The estimated time at which all recovering nodes will have rejoined the quorum, in monotonic
     * microseconds. 0 if no node is recovering.
     */
    atomic_int_least64_t recovery_ends_us;
    const struct redis_group *slowest_group; /* the group that set recovery_ends_us */
    char explanation[STORE_REASON_BYTES];    /* the cached result of health_explain() */
    struct mono explained_at;
    char slot_explanation[STORE_REASON_BYTES]; /* the last result of health_explain_group() */
    struct redis_counts counts;

    struct slab requests;
    /* requests that wait until the store has subscribed to leader changes */
    QUEUE(struct redis_request) deferred;
    struct mono deferred_until;
    struct loop_timer deferred_timer;

    /*
     * Limits how often a candidate that lost a campaign is written to the election's candidate list. NULL if
     * heartbeats maintain that list instead.
     */
    struct throttle *candidate_throttle;
    struct leader_entry *leaders;        /* the cache of leader metadata; NULL until its first use */
    struct last_read *last_reads;        /* see last_reads.h; NULL until its first use */
    int64_t last_read_us;                /* how long the latest request with `ends_wait` took */
    struct options_cache *options_cache; /* NULL until an election has options */
    struct redis_list *lists;            /* list requests that are waiting for their data */
    struct checkpoint_scan *checkpoints; /* NULL until checkpoints are first listed */
};

/* The last reported state of one configured server. In cluster mode, it describes a whole cluster. */
struct redis_health {
    const char *name; /* "host:port" of the server, or of the cluster's first seed */
    enum quorum_node_state state;
    char reason[sizeof((struct error *)0)->text];
    const struct redis_error *failure; /* the error with which the server rejects commands, or NULL */
    char rejection[sizeof((struct error *)0)->text]; /* the message and advice for `failure` */
    bool rejects_writes;                             /* true if the server failed its latest write test */
    bool permanent;                                  /* true if retrying cannot make the server usable */
    bool is_incomplete;       /* true while a primary of the cluster may lack data (topology/copy_stamp.c) */
    bool is_ready_withheld;   /* true if only is_incomplete keeps the state from being ready */
    int64_t holdoff_start_ms; /* identifies the last hold-off that health_report_holdoff() logged */
    struct redis_lineage lineage;
};

struct redis_store {
    struct store store;
    struct redis_options redis;
    struct store_options options;
    struct redis_deployment deployment;
    const struct redis_topology_ops *topology;
    struct redis_hooks hooks;
    struct wire wire;
    unsigned groups; /* the number of shards, or REDIS_SLOTS in cluster mode */
    bool closing;
    struct redis_catalog *catalog;
    struct redis_store_id *id;
    _Atomic uint64_t server_ids[REDIS_NODES_MAX]; /* of the first shard or slot 0; see struct store_metrics */

    /* The next four components run on worker 0. Each pointer is NULL until the component is needed. */
    struct redis_resolver *resolvers[REDIS_NODES_MAX]; /* one for each Sentinel URL */
    struct redis_layout_probe *layout_probe;
    struct redis_pubsub *pubsub;
    struct redis_standby_state *standby_state;

    /*
     * true once the key layout has been read from Redis and the workers have been sent their start messages
     */
    bool layout_known;
    bool has_opened; /* the store's user can receive callbacks */
    /* The store is up without a quorum, because it has no layout yet. See redis_options.waits_for_layout. */
    atomic_bool is_empty;
    atomic_uint pending_starts;     /* the number of workers that have not processed their start message */
    atomic_uint workers_connecting; /* see startup.h */

    uv_mutex_t lock; /* guards the next three fields */
    struct redis_health health[REDIS_NODES_MAX * REDIS_SERVERS_MAX];
    unsigned workers_up;
    unsigned workers_started; /* the number of workers that have had a quorum at least once */

    /* Metrics, summed over all groups of all workers. struct quorum_status describes each of them. */
    atomic_uint_least64_t claims_low;
    atomic_uint_least64_t undos;
    atomic_uint_least64_t under_replicated;

    /* The rate limit for warnings about failed requests (failure_report.c). */
    atomic_int_least64_t next_failure_warning_us;
    atomic_uint_least64_t unlogged_failures;

    /*
     * Two messages that any thread can post to worker 0. Each `_posted` flag is set while its message is in
     * flight.
     */
    struct loop_message status_message;
    atomic_bool status_posted;
    struct loop_message subscribe_message;
    atomic_bool subscribe_posted;
    atomic_uint pending_updates; /* the number of pubsub_track_leader() messages in flight */

    /* true once store_subscribe() has been called, so `pubsub` exists or soon will */
    atomic_bool subscription_requested;
    /*
     * True if leader changes are reported from the pub/sub channel. Otherwise each worker reports only the
     * changes that it makes itself.
     */
    atomic_bool events_subscribed;
    /*
     * Set when the first subscription to the pub/sub channel succeeds, or when requests have waited too long
     * for it.
     */
    atomic_bool subscribed;
    atomic_bool polls_only;        /* pub/sub does not work, although the store does */
    _Atomic uint32_t changes[256]; /* leader changes, counted by the election's hash (last_reads.h) */

    unsigned n_workers;
    struct redis_worker workers[];
};

static inline struct quorum_now redis_now(const struct redis_worker *worker)
{
    return (struct quorum_now){loop_now(worker->loop), loop_wall(worker->loop)};
}

/* Returns the server of `node` for a shard or slot, or NULL if it is unknown. */
static inline struct redis_server *worker_server(const struct redis_worker *worker, unsigned node,
                                                 unsigned group)
{
    return worker->store->topology->server_for(worker, node, group);
}

/* Iterates over the worker's servers. Pass NULL to get the first one. Returns NULL after the last. */
static inline struct redis_server *worker_next_server(const struct redis_worker *worker,
                                                      const struct redis_server *server)
{
    return worker->open ? worker->store->topology->next_server(worker, server) : NULL;
}

static inline void redis_request_fail(struct election_request *request, enum err err, struct str reason)
{
    election_request_clear(request, err, reason);
    request->done(request);
}
