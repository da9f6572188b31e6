#include "store/redis/doctor/findings.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/redis/conn/handshake.h"
#include "store/redis/worker/state.h"

#define CLOCK_APART_S 60
#define SPEED_PERCENT 1 /* what elections allow for (store/redis/quorum/DESIGN.md) */
#define FULL_PERCENT  90
#define TEXT_BYTES    400

/* --- facts --- */

static uint64_t number_of(struct str info, const char *name)
{
    uint64_t value = 0;
    (void)!str_to_u64(handshake_fact(info, name), &value);
    return value;
}

void findings_read_info(struct examined *seen, struct str info)
{
    struct str other = handshake_fact(info, "valkey_version");
    struct str version = other.n > 0 ? other : handshake_fact(info, "redis_version");
    struct str rest = handshake_fact(info, "redis_version");
    struct str part;
    char shown[32];
    (void)str_escape(version, shown, sizeof shown);
    (void)snprintf(seen->version, sizeof seen->version, "%s %s", other.n > 0 ? "Valkey" : "Redis", shown);
    (void)!(str_split(&rest, '.', &part) && str_to_u64(part, &seen->major));
    seen->replicas = number_of(info, "connected_slaves");
    seen->limits_writes = handshake_fact(info, "min_slaves_good_slaves").n > 0;
    seen->memory = number_of(info, "used_memory");
    seen->memory_max = number_of(info, "maxmemory");
    seen->persists = str_eq(handshake_fact(info, "aof_enabled"), STR("1"));
    seen->cannot_save = str_eq(handshake_fact(info, "rdb_last_bgsave_status"), STR("err")) ||
                        str_eq(handshake_fact(info, "aof_last_write_status"), STR("err"));
}

enum layout_word findings_layout(const struct examined *seen, size_t n)
{
    enum layout_word words[REDIS_NODES_MAX] = {LAYOUT_UNHEARD};
    unsigned nodes = 0;
    for (size_t i = 0; i < n; i++) {
        if (seen[i].position == 0) {
            words[nodes++] = seen[i].layout;
        }
    }
    return layout_judge(words, nodes, true, LAYOUT_NONE).word;
}

/* --- one server --- */

struct judge {
    const struct redis_examine_options *options;
    const struct examined *seen;
    bool wrong;
};

static void __attribute__((format(printf, 4, 0)))
tell_list(const struct redis_examine_options *options, enum redis_grade grade, const char *about,
          const char *format, va_list args)
{
    char text[TEXT_BYTES];
    (void)vsnprintf(text, sizeof text, format, args);
    options->tell(options->user, grade, about, text);
}

void findings_tell(const struct redis_examine_options *options, enum redis_grade grade, const char *about,
                   const char *format, ...)
{
    va_list args;
    va_start(args, format);
    tell_list(options, grade, about, format, args);
    va_end(args);
}

static void __attribute__((format(printf, 3, 4)))
tell(struct judge *judge, enum redis_grade grade, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    tell_list(judge->options, grade, judge->seen != NULL ? judge->seen->name : NULL, format, args);
    va_end(args);
    judge->wrong |= grade == REDIS_WRONG;
}

/* The clock's distance from this machine's; and how much quicker than ours it runs, as far as the round trips let it be told. */
static void judge_clock(struct judge *judge)
{
    const struct examined_time *first = &judge->seen->first;
    const struct examined_time *later = &judge->seen->later;
    int64_t apart_s = (first->said_us - first->here_us) / 1000000;
    if (first->took_us > 0 && llabs(apart_s) >= CLOCK_APART_S) {
        tell(judge, REDIS_WRONG,
             "server clock is %" PRId64
             " s %s the local clock; synchronize both with NTP, without stepping them while elections run",
             (int64_t)llabs(apart_s), apart_s > 0 ? "ahead of" : "behind");
    }
    if (later->took_us > 0 && later->at_us > first->at_us) {
        int64_t passed_us = later->at_us - first->at_us;
        int64_t gained_us = later->said_us - first->said_us - passed_us;
        int64_t doubt_us = (first->took_us + later->took_us) / 2;
        if (llabs(gained_us) - doubt_us > passed_us * SPEED_PERCENT / 100) {
            tell(judge, REDIS_WRONG,
                 "server clock jumped or runs %s (%+" PRId64 " ms in %" PRId64
                 " ms); clocks must not jump, and their rates must agree within %d%%",
                 gained_us > 0 ? "fast" : "slow", gained_us / 1000, passed_us / 1000, SPEED_PERCENT);
        }
    }
}

static void judge_memory(struct judge *judge)
{
    const struct examined *seen = judge->seen;
    if (seen->refusal[0] == '\0' && seen->memory_max > 0 &&
        seen->memory / FULL_PERCENT >= seen->memory_max / 100) {
        tell(judge, REDIS_NOTE, "memory is %" PRIu64 "%% full; raise maxmemory before new elections fail",
             seen->memory * 100 / seen->memory_max);
    }
    if (seen->cannot_save && seen->refusal[0] == '\0') {
        tell(judge, REDIS_NOTE, "server cannot save to disk; check its log");
    }
    if (seen->hello.evicts_volatile && !judge->options->redis.allow_eviction) {
        tell(judge, REDIS_NOTE,
             "volatile-* eviction policy: evictions are detected, and each one suspends grants on this "
             "server; keep memory free");
    } else if ((seen->hello.evicts || seen->hello.evicts_volatile) && judge->options->redis.allow_eviction) {
        tell(judge, REDIS_NOTE, "redis.allow_eviction is set: an evicted lease can result in two leaders");
    }
}

static void judge_recovery(struct judge *judge)
{
    const struct examined *seen = judge->seen;
    if (seen->holdoff_ms > 0) {
        tell(judge, REDIS_NOTE,
             "recovering: hold-off for another %" PRId64 " s; leases can be renewed but not granted",
             seen->holdoff_ms / 1000 + 1);
    } else if (seen->recovering) {
        tell(judge, REDIS_NOTE,
             "recovering: may have lost data, and is excluded from the quorum until an agent or electctl run "
             "readmits it");
    }
}

/* The same server at another address, which was looked at before. */
static const struct examined *same_as(const struct examined *all, const struct examined *seen)
{
    for (const struct examined *other = all; other < seen; other++) {
        if (other->answers && strcmp(other->hello.run_id, seen->hello.run_id) == 0) {
            return other;
        }
    }
    return NULL;
}

static void judge_place(struct judge *judge, const struct examined *all)
{
    const struct examined *seen = judge->seen;
    const struct examined *other = same_as(all, seen);
    bool cluster = judge->options->redis.mode == REDIS_CLUSTER;
    struct error error = ERROR_NONE;
    if (seen->twins) {
        (void)error_set(&error, EA_UNAVAILABLE, REDIS_SPLIT_ERROR);
    } else if (other != NULL && !cluster) {
        (void)!redis_identity_refuse_same(other->name, &error);
    } else if (seen->misplaced[0] != '\0') {
        (void)error_set(&error, EA_UNAVAILABLE, "%s", seen->misplaced);
    }
    if (error.code != EA_OK) {
        tell(judge, REDIS_WRONG, "%s", error.text);
    }
}

static const char *const layouts[] = {
    [LAYOUT_UNHEARD] = "key layout unknown",
    [LAYOUT_NONE] = "not used for elections yet",
    [LAYOUT_FLAT] = "key layout flat",
    [LAYOUT_KIND] = "key layout kind",
};

/* True if the server can be counted on. */
static bool judge_server(struct judge *judge, const struct examined *all)
{
    const struct examined *seen = judge->seen;
    const struct redis_examine_options *options = judge->options;
    judge->wrong = false;
    if (!seen->answers) {
        tell(judge, REDIS_WRONG, "%s",
             seen->reason[0] != '\0' ? seen->reason : "no response from the server");
        return false;
    }
    /* Any server of a cluster will do to ask for the others. */
    const char *unfit = options->redis.mode == REDIS_CLUSTER && !seen->hello.master
                            ? NULL
                            : quorum_hello_unfit(&seen->hello, options->redis.allow_eviction);
    if (unfit != NULL) {
        tell(judge, REDIS_WRONG, "%s", unfit);
    }
    if (seen->refusal[0] != '\0' && seen->hello.master) {
        tell(judge, REDIS_WRONG, "a required command is rejected: %s", seen->refusal);
    }
    if (seen->deaf[0] != '\0') {
        tell(judge, REDIS_WRONG, "cannot subscribe to leader changes: %s", seen->deaf);
    }
    if (seen->hides_expiry) {
        tell(judge, REDIS_NOTE, "PEXPIRETIME is denied; using slower scripts instead");
    }
    judge_place(judge, all);
    judge_clock(judge);
    judge_memory(judge);
    judge_recovery(judge);
    if (seen->skip_verify) {
        tell(judge, REDIS_NOTE, REDIS_SKIP_VERIFY_WARNING);
    }
    if (!judge->wrong && !seen->recovering) {
        tell(judge, REDIS_GOOD, "%s, %s, latency %.1f ms", seen->version, layouts[seen->layout],
             (double)seen->first.took_us / 1000);
    }
    return !judge->wrong;
}

/* --- all together --- */

static void judge_layouts(struct judge *judge, const struct examined *all, size_t n)
{
    size_t counts[LAYOUT_KIND + 1] = {0};
    for (size_t i = 0; i < n; i++) {
        counts[all[i].layout]++;
    }
    if (counts[LAYOUT_FLAT] > 0 && counts[LAYOUT_KIND] > 0) {
        tell(judge, REDIS_WRONG,
             "key layout mismatch: %zu servers use flat and %zu use kind; stop every agent for the longest "
             "term, empty the servers that differ, and restart the agents",
             counts[LAYOUT_FLAT], counts[LAYOUT_KIND]);
    } else if (counts[LAYOUT_NONE] > 0 && counts[LAYOUT_FLAT] + counts[LAYOUT_KIND] > 0) {
        tell(judge, REDIS_NOTE,
             "%zu of %zu servers have no election data: they are new or were flushed, or the agents' "
             "key_prefix is not %s",
             counts[LAYOUT_NONE], n, judge->options->redis.prefix);
    }
}

/* After a crash, the new primary has one replica fewer. */
static void judge_min_replicas(struct judge *judge, const struct examined *seen)
{
    if (!seen->limits_writes) {
        tell(judge, REDIS_NOTE,
             "min-replicas-to-write is not set: a partitioned primary keeps accepting writes, which can "
             "result in two leaders; run two replicas and set it to 1");
    } else if (seen->replicas <= 1 || seen->min_replicas >= seen->replicas) {
        tell(judge, REDIS_WRONG,
             "min-replicas-to-write requires every connected replica (%" PRIu64
             "): after a crash, the new primary rejects writes, and leaders stop whatever their term; run "
             "two replicas and set it to 1",
             seen->replicas);
    } else if (seen->min_replicas == 0) {
        tell(judge, REDIS_NOTE,
             "cannot read min-replicas-to-write with CONFIG GET; check that it is less than the number of "
             "replicas (%" PRIu64 ")",
             seen->replicas);
    }
}

/* Names the setup and the guarantee that applies to it. */
static void judge_setup(struct judge *judge, const struct examined *seen, size_t nodes)
{
    bool cluster = judge->options->redis.mode == REDIS_CLUSTER;
    if (nodes > 1) {
        tell(judge, REDIS_GOOD,
             "quorum of %zu independent nodes: at most one leader, and elections continue with %zu down",
             nodes, nodes / 2);
    } else if (cluster || seen->sentinel || seen->replicas > 0) {
        tell(judge, REDIS_NOTE,
             "%s: at most one leader if a replaced primary stops accepting writes within one term minus the "
             "renewal interval; no new leader for two terms after a failover (docs/stores/redis-hosted.md)",
             cluster          ? "one Redis Cluster"
             : seen->sentinel ? "one primary managed by Sentinel"
                              : "one primary with replicas");
        if (!cluster) {
            judge_min_replicas(judge, seen);
        }
    } else {
        tell(judge, REDIS_NOTE,
             "one server is a single point of failure: no new leader for one term after a restart; at most "
             "one leader %s",
             seen->persists
                 ? "as long as it keeps its data"
                 : "unless it restarts empty and a newly started process connects first (enable appendonly)");
    }
}

void findings_report(const struct examined *seen, size_t n, size_t shards,
                     const struct redis_examine_options *options)
{
    struct judge judge = {.options = options};
    size_t nodes = n / shards;
    bool old = false;
    bool dead_shard = false;
    size_t good[REDIS_SERVERS_MAX] = {0};
    for (size_t i = 0; i < n; i++) {
        judge.seen = &seen[i];
        good[seen[i].position] += judge_server(&judge, seen);
        old |= seen[i].answers && seen[i].major < 7;
    }
    for (size_t i = 0; i < shards; i++) {
        dead_shard |= good[i] < nodes / 2 + 1;
    }
    judge.seen = NULL;
    judge_layouts(&judge, seen, n);
    if (dead_shard) {
        tell(&judge, REDIS_WRONG, "no quorum: %zu of %zu nodes must be usable", nodes / 2 + 1, nodes);
    } else {
        judge_setup(&judge, seen, nodes);
    }
    if (old) {
        tell(&judge, REDIS_NOTE, "before Redis 7.0 some commands are replaced by scripts, which is slower");
    }
}
