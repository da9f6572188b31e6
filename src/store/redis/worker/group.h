/*
 * A group is one instance of the quorum protocol, together with the servers that act as its nodes. A worker has
 * one group in single mode, one per shard in sharding mode, and one per slot in use in cluster mode. group.c
 * connects the protocol to the servers, and redirect.c handles the redirects of a Redis Cluster.
 *
 * A worker owns its groups. Use them only on its thread.
 */
#pragma once

#include "store/redis/worker/server.h"

/*
 * A member is one node of a group's quorum, together with the Redis server that currently acts as that node.
 */
struct redis_member {
    struct redis_group *group;
    unsigned node;
    struct redis_server *server; /* NULL while the owner of a cluster slot is unknown */
    enum quorum_node_state state;
    struct redis_member *next; /* the next member that uses the same server */
    struct wire_node wire;
    bool up; /* true if the node has been reported to the quorum as connected */

    /* The remaining fields are used only in cluster mode. */
    bool moving;                   /* true if `server` has changed and the quorum has not been notified yet */
    struct redis_queue redirected; /* commands that wait to be sent again after a redirect */
    struct loop_timer retry;
    struct mono migrating_until; /* one operation timeout after the last ASK or TRYAGAIN */
};

struct redis_group {
    struct redis_worker *worker;
    unsigned index; /* the shard, or the cluster slot */
    struct quorum *quorum;
    struct loop_timer timer;
    struct mono timer_at;
    struct mono fired_at;
    struct mono used_until; /* in cluster mode, the group can be freed after this time */
    struct mono created_at;
    bool had_joint_recovery; /* true once a majority has been recovering at the same time */
    struct loop_task update;
    /* Commands for members that have no usable server. They are dropped at the end of the loop iteration. */
    struct redis_queue unrouted;
    bool was_up;
    bool is_up; /* true if a majority of the nodes is usable */

    /*
     * This group's current contribution to the store-wide metrics with the same names. publish_counts() uses
     * these values to add only the difference.
     */
    uint64_t reported_claims_low;
    uint64_t reported_undos;
    uint64_t reported_under_replicated;

    /*
     * The candidates that lost a campaign in this loop iteration. They are buffered as the keys and arguments
     * of one script call, which adds them to their elections' candidate lists.
     */
    struct buf lost_keys;
    struct buf lost_candidates;
    size_t n_lost;

    struct redis_member members[]; /* one per node */
};

struct redis_group *group_new(struct redis_worker *worker, unsigned index);
void group_free(struct redis_group *group);

/*
 * Returns true if the group exists as long as its worker. In a cluster, these are the group of slot 0, which holds
 * the deployment's own state, and redis_worker.own_group.
 */
bool group_is_permanent(const struct redis_group *group);

/* Returns true if the group has never had a quorum and is younger than redis.operation_timeout. */
bool group_is_new(const struct redis_group *group);

/*
 * Returns the group of servers that holds an election. In cluster mode, a group is created on first use and
 * freed about a minute after its last lease has expired. Do not keep the pointer for longer than one request.
 */
struct redis_group *group_of(struct redis_worker *worker, struct str kind, struct str election);

/* Updates the group's timer and status at the end of the loop iteration. Call it after every call into the quorum. */
void group_schedule_update(struct redis_group *group);

void group_submit(struct redis_group *group, struct election_request *request);
void group_reply(struct redis_member *member, struct quorum_command *command,
                 const struct quorum_reply *reply);

/* Completes the member's commands in `queue` with QUORUM_DROPPED. Returns true if there were any. */
bool group_drop_commands(struct redis_member *member, struct redis_queue *queue);

/* Assigns a server to the member. `server` is NULL if the slot has no known owner. */
void member_move(struct redis_member *member, struct redis_server *server);

/*
 * Notifies the quorum that the member's server has connected, has a new replication ID, or has disconnected.
 */
void member_up(struct redis_member *member);
void member_replication_changed(struct redis_member *member);
void member_down(struct redis_member *member);

/* Returns true if the member's slot has recently been found in the middle of a migration. */
bool redirect_is_migrating(const struct redis_member *member);

void redirect_init(struct redis_member *member);

/* Parses an error such as "MOVED 3999 127.0.0.1:6381". An empty host means the host of the server that replied. */
bool redirect_read(struct str error, struct str *host, uint64_t *port);

/* Returns the server that a MOVED or ASK error names, or NULL for any other error. */
struct redis_server *redirect_target(struct redis_server *server, const struct redis_error *failure,
                                     struct str error);

/*
 * Handles a MOVED, ASK or TRYAGAIN error from `server`. `target` is the result of redirect_target(), and can
 * be NULL. Returns true if the command will be sent again. Returns false for other errors, and for a command
 * that cannot be retried, for example because its deadline has passed.
 */
bool redirect(struct redis_server *server, struct quorum_command *command, const struct redis_error *failure,
              struct redis_server *target);

/*
 * Holds a command back until the member's server is usable. The next attempt to send it is in at most `ms`
 * milliseconds.
 */
void redirect_hold(struct redis_member *member, struct quorum_command *command, int64_t ms);

/* Fails all commands of the member, whether they are held, queued or already sent to any server. */
void redirect_drop_all(struct redis_member *member);
