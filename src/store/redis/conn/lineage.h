/*
 * Decides which server to use when one address has led to several primaries. Sentinel URLs and clusters do
 * not need this, because they report which server is the primary. The module does no I/O. The caller owns the
 * struct, zeroes it before use, and provides the locking.
 *
 * A replicated Redis can briefly have two primaries. The former primary may keep running after a failover, or
 * restart before it is reconfigured as a replica. If neither case explains the two primaries, the address
 * belongs to a load balancer in front of independent servers.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"

#define LINEAGE_SERVERS 4
/*
 * A former primary is rejected until its successor has not been seen for this long. After an aborted failover
 * the former primary is the real one again, so rejecting it forever would stop all elections.
 */
#define LINEAGE_REJECT_MS INT64_C(60000)
/*
 * How long a server counts as alive after its last INFO reply. A server in use replies to INFO every second.
 */
#define LINEAGE_ALIVE_MS INT64_C(5000)
/*
 * If no new connection has reached a server for this long, the address is assumed to point to a different
 * server, for example after a DNS change.
 */
#define LINEAGE_MOVED_MS INT64_C(60000)
/*
 * A primary with less uptime than this may have just restarted and be about to become a replica. Sentinel
 * demotes a restarted primary after about 10 s.
 */
#define LINEAGE_YOUNG_MS INT64_C(60000)
/*
 * The time window for detecting a load balancer. Suppose that an address leads to server A, then to B, then
 * to A again. If A returns within this time after the switch to B, the two are independent primaries. If A
 * returns later, it may have been a replica in between.
 */
#define LINEAGE_OVERLAP_MS INT64_C(10000)

/* how long an address is rejected after it led to two independent primaries */
#define LINEAGE_SPLIT_MS INT64_C(30000)

enum lineage_status { LINEAGE_CURRENT, LINEAGE_FORMER, LINEAGE_SPLIT };

/* The facts from a primary's INFO reply. The IDs are hashes of the original strings. */
struct lineage_server {
    uint64_t id; /* hashes run_id and master_replid2, so that each promotion counts as a new server */
    uint64_t replication_id; /* master_replid */
    uint64_t former_id;      /* master_replid2, or 0 if the server was never promoted */
    bool has_replicas;
    /* true if the reply came on an existing connection, and false if it came during a handshake */
    bool recheck;
    int64_t uptime_ms;
};

struct lineage_entry {
    struct lineage_server server;
    struct mono started;
    struct mono seen;
    struct mono reached; /* when a new connection last reached this server */
    struct mono alive_until;
    bool young;    /* true if the server's uptime was below LINEAGE_YOUNG_MS when it was first seen */
    bool rejected; /* true if another entry is considered the current primary */
};

struct redis_lineage {
    struct lineage_entry entries[LINEAGE_SERVERS];
    unsigned last;     /* the index of the entry that was last accepted as the primary */
    struct mono since; /* when entries[last] took over from the previous primary */
    struct mono split_until;
};

/* Records the reply to an INFO that was sent at `sent_at`. */
void lineage_observe(struct redis_lineage *lineage, const struct lineage_server *server, struct mono sent_at,
                     struct mono now);

/* Records that the server closed a connection, which means that it may have crashed. */
void lineage_lost(struct redis_lineage *lineage, uint64_t id);

enum lineage_status lineage_check(const struct redis_lineage *lineage, uint64_t id, struct mono now);
