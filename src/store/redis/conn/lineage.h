/*
 * Decides which server to use when one address has led to several primaries. Pure logic; the caller locks. A
 * zeroed struct is empty. Sentinel URLs and clusters do not use it, because they name their primary.
 *
 * Two primaries are a normal, temporary state of a replicated Redis: the former one lingers after a failover, or
 * restarts before it is reconfigured. Any other pair is a load balancer over independent servers.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

#define LINEAGE_SERVERS 4
/* From the last contact with the successor. The limit lets elections resume after an aborted failover. */
#define LINEAGE_REJECT_MS INT64_C(60000)
#define LINEAGE_ALIVE_MS  INT64_C(5000)  /* a server in use is observed every second */
#define LINEAGE_MOVED_MS  INT64_C(60000) /* no new connection reached a server: the address has moved */
#define LINEAGE_YOUNG_MS  INT64_C(60000) /* Sentinel demotes a restarted primary after about 10 s */
#define LINEAGE_OVERLAP_MS \
    INT64_C(10000)                      /* a primary that reappears later may have been a replica meanwhile */
#define LINEAGE_SPLIT_MS INT64_C(30000) /* how long an address with independent servers is rejected */

enum lineage_status { LINEAGE_CURRENT, LINEAGE_FORMER, LINEAGE_SPLIT };

/* From a primary's INFO. IDs are hashes. */
struct lineage_server {
    uint64_t id;             /* run_id and master_replid2, so that each promotion counts as a new server */
    uint64_t replication_id; /* master_replid */
    uint64_t former_id;      /* master_replid2; 0: not promoted */
    bool has_replicas;
    bool recheck; /* the reply came on an existing connection */
    int64_t uptime_ms;
};

struct lineage_entry {
    struct lineage_server server;
    struct mono started;
    struct mono seen;
    struct mono reached; /* by a new connection */
    struct mono alive_until;
    bool young;    /* when it was first seen */
    bool rejected; /* in favor of another entry */
};

struct redis_lineage {
    struct lineage_entry entries[LINEAGE_SERVERS];
    unsigned last;     /* the entry that was accepted last */
    struct mono since; /* when it took over from another */
    struct mono split_until;
};

/* Records the reply to an INFO that was sent at `info_sent_at`. */
void lineage_observe(struct redis_lineage *lineage, const struct lineage_server *server, struct mono sent_at,
                     struct mono now);

/* The server closed a connection, so it may have crashed. */
void lineage_lost(struct redis_lineage *lineage, uint64_t id);

enum lineage_status lineage_check(const struct redis_lineage *lineage, uint64_t id, struct mono now);
