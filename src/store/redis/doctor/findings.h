/* Turns the facts collected by examine.c into findings. Pure logic. */
#pragma once

#include "store/redis/doctor/examine.h"
#include "store/redis/quorum/quorum.h"
#include "store/redis/schema/layout.h"

#define EXAMINE_TIMES    3 /* a clock is asked so often at a time; the quickest answer counts */
#define EXAMINE_GREETERS 5 /* the first listens on the channel */

/* What a server said of its clock. */
struct examined_time {
    int64_t took_us; /* the round trip; 0: it was not asked */
    int64_t at_us;   /* when, by a clock that is never set */
    int64_t said_us; /* since 1970 */
    int64_t here_us; /* the same by this machine */
};

struct examined {
    size_t node;
    size_t position; /* in mode sharding: which shard */
    const char *name;
    bool answers;
    struct quorum_hello hello;
    char reason[sizeof((struct error *)0)->text]; /* it does not answer */
    char refusal[sizeof((struct error *)0)->text];
    char misplaced[sizeof((struct error *)0)
                       ->text];                 /* a second connection is refused as an agent's would be */
    char deaf[sizeof((struct error *)0)->text]; /* so is one that listens */
    bool sentinel;                              /* found through a Sentinel URL */
    bool skip_verify;
    bool recovering;       /* its marker is not final, or it has evicted keys */
    int64_t holdoff_ms;    /* left */
    bool limits_writes;    /* min-replicas-to-write is set */
    uint64_t min_replicas; /* its value; 0 if CONFIG GET is denied */
    bool twins;
    enum layout_word layout;
    struct examined_time first;
    struct examined_time later;
    /* INFO */
    char version[48];
    uint64_t major;
    uint64_t replicas;
    uint64_t memory;
    uint64_t memory_max;
    bool persists;
    bool cannot_save;
    bool hides_expiry; /* PEXPIRETIME is refused, which agents do without */
};

/* `about` is as `server` in redis_examine_options. */
void findings_tell(const struct redis_examine_options *options, enum redis_grade grade, const char *about,
                   const char *format, ...) __attribute__((format(printf, 4, 5)));

void findings_read_info(struct examined *seen, struct str info);

/* The layout that the deployment has; LAYOUT_NONE: none yet. */
enum layout_word findings_layout(const struct examined *seen, size_t n);

/* Tells what is wrong with the n servers, node by node, of which each has so many, and of all together. */
void findings_report(const struct examined *seen, size_t n, size_t shards,
                     const struct redis_examine_options *options);
