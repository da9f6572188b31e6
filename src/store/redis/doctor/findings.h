/* Turns the facts collected by examine.c into findings. Pure logic. */
#pragma once

#include "store/redis/doctor/examine.h"
#include "store/redis/quorum/quorum.h"
#include "store/redis/schema/layout.h"

#define EXAMINE_TIMES      3 /* a clock is asked so often at a time; the quickest answer counts */
#define EXAMINE_HANDSHAKES 5 /* the first listens on the channel */

/* What a server said of its clock. */
struct clock_sample {
    int64_t took_us;   /* the round trip; 0: it was not asked */
    int64_t at_us;     /* when, by a clock that is never set */
    int64_t server_us; /* since 1970 */
    int64_t local_us;  /* the same by this machine */
};

struct server_facts {
    size_t node;
    size_t position; /* in mode sharding: which shard */
    const char *name;
    bool responds;
    struct quorum_hello hello;
    char reason[sizeof((struct error *)0)->text]; /* it does not answer */
    char rejection[sizeof((struct error *)0)->text];
    char handshake_error[sizeof((struct error *)0)
                             ->text]; /* a second connection is refused as an agent's would be */
    char subscribe_error[sizeof((struct error *)0)->text]; /* so is one that listens */
    bool sentinel;                                         /* found through a Sentinel URL */
    bool skip_verify;
    bool recovering;       /* its marker is not final, or it has evicted keys */
    int64_t holdoff_ms;    /* left */
    bool limits_writes;    /* min-replicas-to-write is set */
    uint64_t min_replicas; /* its value; 0 if CONFIG GET is denied */
    bool multiple_servers;
    enum layout_value layout;
    struct clock_sample first;
    struct clock_sample later;
    /* INFO */
    char version[48];
    uint64_t major;
    uint64_t replicas;
    uint64_t memory;
    uint64_t memory_max;
    bool persists;
    bool cannot_save;
    bool denies_pexpiretime; /* PEXPIRETIME is refused, which agents do without */
};

/* `about` is as `server` in redis_examine_options. */
void findings_emit(const struct redis_examine_options *options, enum redis_grade grade, const char *about,
                   const char *format, ...) __attribute__((format(printf, 4, 5)));

void findings_read_info(struct server_facts *facts, struct str info);

/* The layout that the deployment has; LAYOUT_NONE: none yet. */
enum layout_value findings_layout(const struct server_facts *facts, size_t n);

/* Tells what is wrong with the n servers, node by node, of which each has so many, and of all together. */
void findings_report(const struct server_facts *facts, size_t n, size_t shards,
                     const struct redis_examine_options *options);
