/*
 * Turns the facts that examine.c has collected into findings. The functions do no I/O and keep no state. The
 * caller owns the facts.
 */
#pragma once

#include "store/redis/conn/errors.h"
#include "store/redis/conn/url.h"
#include "store/redis/doctor/examine.h"
#include "store/redis/quorum/quorum.h"
#include "store/redis/schema/layout.h"

/* the number of TIME commands per clock reading; the fastest round trip is used */
#define EXAMINE_CLOCK_SAMPLES 3
#define EXAMINE_HANDSHAKES    5 /* the number of trial connections per server; the first one tests pub/sub */

/* One reading of a server's clock. */
struct clock_sample {
    int64_t took_us;   /* the round-trip time, or 0 if there is no reading */
    int64_t at_us;     /* the local monotonic time in the middle of the round trip */
    int64_t server_us; /* the server's time, in microseconds since 1970 */
    int64_t local_us;  /* the local wall clock at the same moment */
};

struct server_facts {
    size_t node;
    size_t position; /* the index of the server's shard in sharding and cluster mode, otherwise 0 */
    const char *name;
    bool responds;
    struct quorum_hello hello;
    char reason[sizeof((struct error *)0)->text]; /* why the server does not respond */
    char rejection[sizeof((struct error *)0)->text];
    /* The error from a trial connection that performed an agent's handshake. */
    char handshake_error[sizeof((struct error *)0)->text];
    /* the error from a trial subscription to the pub/sub channel */
    char subscribe_error[sizeof((struct error *)0)->text];
    char publish_error[REDIS_MESSAGE_BYTES];
    bool sentinel; /* the server was found through a Sentinel URL */
    /* true if the server has not finished recovering from a possible data loss, or has evicted keys */
    bool recovering;
    bool is_empty;       /* it has no marker, so it is new or has lost all data */
    bool has_marker;     /* neither this nor is_empty is set if the marker was not read */
    int64_t max_term_ms; /* the longest term that was ever used */
    int64_t holdoff_ms;  /* the remaining duration of a hold-off, if one is in effect */
    /* the same, for an election with the longest recent term */
    int64_t longest_holdoff_ms;
    /* In a single cluster, the slots with a hold-off, and those whose hold-off starts at their next use. */
    unsigned holdoff_slots;
    unsigned idle_slots;
    bool limits_writes;    /* min-replicas-to-write is set */
    uint64_t min_replicas; /* the value of min-replicas-to-write, or 0 if CONFIG GET is denied */
    bool multiple_servers;
    enum layout_value layout;
    struct clock_sample first;
    struct clock_sample later;
    /* These fields come from INFO. */
    char version[48];
    uint64_t major;
    uint64_t replicas;
    uint64_t memory;
    uint64_t memory_max;
    bool persists;
    bool cannot_save;
    bool denies_pexpiretime; /* if true, agents fall back to the slower scripts written for Redis 6.2 */
};

/*
 * Formats and reports one finding. `about` is the name of the server, or NULL if the finding concerns the
 * whole deployment.
 */
void findings_emit(const struct redis_examine_options *options, enum redis_grade grade, const char *about,
                   const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Reports whether the connection to a data server or a Sentinel of `url` is encrypted and verified. */
void findings_emit_transport(const struct redis_examine_options *options, const char *about,
                             const struct redis_url *url, const char *host, bool is_sentinel);

void findings_read_info(struct server_facts *facts, struct str info);

/* Returns the deployment's key layout, or LAYOUT_NONE if it has none yet. */
enum layout_value findings_layout(const struct server_facts *facts, size_t n);

/*
 * Reports the findings for each of the n servers, and then for the whole deployment. The servers are ordered
 * by node, with `shards` of them per node. A cluster has any number instead, and none if no seed replied.
 */
void findings_report(const struct server_facts *facts, size_t n, size_t shards,
                     const struct redis_examine_options *options);
