#include "store/redis/doctor/findings.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/transport.h"
#include "store/redis/conn/handshake.h"
#include "store/redis/events/pubsub.h"
#include "store/redis/worker/health.h"

#define CLOCK_OFFSET_MAX_S 60
#define DRIFT_PERCENT      1 /* the clock drift that leases tolerate (quorum/DESIGN.md) */
#define FULL_PERCENT       90
#define TEXT_BYTES         600

/* --- Parsing and summarizing the servers' replies --- */

static uint64_t number_of(struct str info, const char *name)
{
    uint64_t value = 0;
    (void)str_to_u64(handshake_info_field(info, name), &value);
    return value;
}

void findings_read_info(struct server_facts *facts, struct str info)
{
    struct str valkey_version = handshake_info_field(info, "valkey_version");
    struct str version = valkey_version.n > 0 ? valkey_version : handshake_info_field(info, "redis_version");
    struct str rest = handshake_info_field(info, "redis_version");
    struct str part;
    char shown[32];
    (void)str_escape(version, shown, sizeof shown);
    (void)snprintf(facts->version, sizeof facts->version, "%s %s", valkey_version.n > 0 ? "Valkey" : "Redis",
                   shown);
    (void)(str_split(&rest, '.', &part) && str_to_u64(part, &facts->major));
    facts->replicas = number_of(info, "connected_slaves");
    facts->limits_writes = handshake_info_field(info, "min_slaves_good_slaves").n > 0;
    facts->memory = number_of(info, "used_memory");
    facts->memory_max = number_of(info, "maxmemory");
    facts->persists = str_eq(handshake_info_field(info, "aof_enabled"), STR("1"));
    facts->cannot_save = str_eq(handshake_info_field(info, "rdb_last_bgsave_status"), STR("err")) ||
                         str_eq(handshake_info_field(info, "aof_last_write_status"), STR("err"));
}

enum layout_value findings_layout(const struct server_facts *facts, size_t n)
{
    enum layout_value values[REDIS_NODES_MAX] = {LAYOUT_UNKNOWN};
    unsigned nodes = 0;
    for (size_t i = 0; i < n; i++) {
        if (facts[i].position == 0) {
            values[nodes++] = facts[i].layout;
        }
    }
    return layout_decide(values, nodes, true, LAYOUT_NONE).layout;
}

/* --- Findings about one server --- */

struct finding_context {
    const struct redis_examine_options *options;
    const struct server_facts *facts;
    bool has_problem;
};

static void __attribute__((format(printf, 4, 0))) emit_formatted(const struct redis_examine_options *options,
                                                                 enum redis_grade grade, const char *about,
                                                                 const char *format, va_list args)
{
    char text[TEXT_BYTES];
    (void)vsnprintf(text, sizeof text, format, args);
    options->on_finding(options->user, grade, about, text);
}

void findings_emit(const struct redis_examine_options *options, enum redis_grade grade, const char *about,
                   const char *format, ...)
{
    va_list args;
    va_start(args, format);
    emit_formatted(options, grade, about, format, args);
    va_end(args);
}

void findings_emit_transport(const struct redis_examine_options *options, const char *about,
                             const struct redis_url *url, const char *host, bool is_sentinel)
{
    bool tls = is_sentinel ? url->sentinel_tls : url->tls;
    enum transport_security security = url->skip_verify      ? TRANSPORT_TLS_UNVERIFIED
                                       : url->skip_host_name ? TRANSPORT_TLS_CA_VERIFIED
                                                             : TRANSPORT_TLS_VERIFIED;
    const char *fix = url->skip_verify ? "enable verification in the URL, and set redis.tls.ca or --tls-ca"
                                       : "remove ssl_check_hostname or verifyPeer from the URL";
    struct transport_finding finding =
        tls ? transport_describe(security, host, fix)
            : transport_describe(TRANSPORT_PLAINTEXT, host,
                                 is_sentinel ? "enable TLS on the Sentinel, and set sentinel_tls=true"
                                             : "enable TLS on the server, and use rediss:// or valkeys://");
    findings_emit(options, finding.is_safe ? REDIS_GOOD : REDIS_NOTE, about, "%s", finding.text);
}

static void __attribute__((format(printf, 3, 4))) emit(struct finding_context *context,
                                                       enum redis_grade grade, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    emit_formatted(context->options, grade, context->facts != NULL ? context->facts->name : NULL, format,
                   args);
    va_end(args);
    context->has_problem |= grade == REDIS_WRONG;
}

/*
 * Checks the offset of the server's clock from the local one, and its drift. Drift is reported only if it
 * exceeds the uncertainty of the two round trips.
 */
static void check_clock(struct finding_context *context)
{
    const struct clock_sample *first = &context->facts->first;
    const struct clock_sample *later = &context->facts->later;
    int64_t offset_s = (first->server_us - first->local_us) / 1000000;
    if (first->took_us > 0 && llabs(offset_s) >= CLOCK_OFFSET_MAX_S) {
        emit(context, REDIS_WRONG,
             "server clock is %" PRId64
             " s %s the local clock; synchronize both with NTP, without stepping them while elections run",
             (int64_t)llabs(offset_s), offset_s > 0 ? "ahead of" : "behind");
    }
    if (later->took_us > 0 && later->at_us > first->at_us) {
        int64_t passed_us = later->at_us - first->at_us;
        int64_t gained_us = later->server_us - first->server_us - passed_us;
        int64_t uncertainty_us = (first->took_us + later->took_us) / 2;
        if (llabs(gained_us) - uncertainty_us > passed_us * DRIFT_PERCENT / 100) {
            emit(context, REDIS_WRONG,
                 "server clock jumped or runs %s (%+" PRId64 " ms in %" PRId64
                 " ms); clocks must not jump, and their rates must agree within %d%%",
                 gained_us > 0 ? "fast" : "slow", gained_us / 1000, passed_us / 1000, DRIFT_PERCENT);
        }
    }
}

static void check_memory(struct finding_context *context)
{
    const struct server_facts *facts = context->facts;
    if (facts->rejection[0] == '\0' && facts->memory_max > 0 &&
        facts->memory / FULL_PERCENT >= facts->memory_max / 100) {
        emit(context, REDIS_NOTE, "memory is %" PRIu64 "%% full; raise maxmemory before new elections fail",
             facts->memory * 100 / facts->memory_max);
    }
    if (facts->cannot_save && facts->rejection[0] == '\0') {
        emit(context, REDIS_NOTE, "server cannot save to disk; check its log");
    }
    if (facts->hello.evicts_volatile && !context->options->redis.allow_eviction) {
        emit(context, REDIS_NOTE,
             "volatile-* eviction policy: evictions are detected, and each one suspends grants on this "
             "server; keep memory free");
    } else if ((facts->hello.evicts || facts->hello.evicts_volatile) &&
               context->options->redis.allow_eviction) {
        emit(context, REDIS_NOTE, "redis.allow_eviction is set: an evicted lease can result in two leaders");
    }
}

static void check_recovery(struct finding_context *context)
{
    const struct server_facts *facts = context->facts;
    if (facts->holdoff_slots > 0) {
        emit(context, REDIS_NOTE,
             "recovering: hold-off for another %" PRId64
             " s in %u hash slots; their leases can be renewed but not granted",
             facts->holdoff_ms / 1000 + 1, facts->holdoff_slots);
    } else if (facts->holdoff_ms > 0) {
        emit(context, REDIS_NOTE,
             "recovering: hold-off for another %" PRId64
             " s in all elections; leases can be renewed but not granted",
             facts->holdoff_ms / 1000 + 1);
    } else if (facts->recovering) {
        emit(context, REDIS_NOTE,
             "recovering: may have lost data, and is excluded from the quorum until an agent or electctl run "
             "readmits it");
    }
    if (facts->idle_slots > 0) {
        emit(context, REDIS_NOTE,
             "%u hash slots have been idle since a failover, restart or migration; each starts a hold-off at "
             "its next use",
             facts->idle_slots);
    }
    if (facts->longest_holdoff_ms > facts->holdoff_ms) {
        emit(context, REDIS_NOTE,
             "the hold-off blocks elections with a long term or a pause for up to %" PRId64
             " s; to list those with waiting candidates, run doctor with --host",
             facts->longest_holdoff_ms / 1000 + 1);
    }
}

/* Returns an earlier entry that is the same server process under another address, or NULL. */
static const struct server_facts *find_duplicate(const struct server_facts *all,
                                                 const struct server_facts *facts)
{
    for (const struct server_facts *other = all; other < facts; other++) {
        if (other->responds && strcmp(other->hello.run_id, facts->hello.run_id) == 0) {
            return other;
        }
    }
    return NULL;
}

static void check_identity(struct finding_context *context, const struct server_facts *all)
{
    const struct server_facts *facts = context->facts;
    const struct server_facts *other = find_duplicate(all, facts);
    bool cluster = context->options->redis.mode == REDIS_CLUSTER;
    struct error error = ERROR_NONE;
    if (facts->multiple_servers) {
        (void)error_set(&error, EA_UNAVAILABLE, REDIS_SPLIT_ERROR);
    } else if (other != NULL && !cluster) {
        (void)redis_error_duplicate_node(other->name, &error);
    } else if (facts->handshake_error[0] != '\0') {
        (void)error_set(&error, EA_UNAVAILABLE, "%s", facts->handshake_error);
    }
    if (error.code != EA_OK) {
        emit(context, REDIS_WRONG, "%s", error.text);
    }
}

static const char *const layouts[] = {
    [LAYOUT_UNKNOWN] = "key layout unknown",
    [LAYOUT_NONE] = "not used for elections yet",
    [LAYOUT_FLAT] = "key layout flat",
    [LAYOUT_KIND] = "key layout kind",
};

/* Reports the findings for one server. Returns true if it can be part of the quorum. */
static bool check_server(struct finding_context *context, const struct server_facts *all)
{
    const struct server_facts *facts = context->facts;
    const struct redis_examine_options *options = context->options;
    context->has_problem = false;
    if (!facts->responds) {
        emit(context, REDIS_WRONG, "%s",
             facts->reason[0] != '\0' ? facts->reason : "no response from the server");
        return false;
    }
    const char *unfit =
        options->redis.mode == REDIS_CLUSTER && !facts->hello.master
            ? "server is a replica, although the slot map lists it as a primary; check CLUSTER NODES"
            : quorum_hello_unfit(&facts->hello, options->redis.allow_eviction);
    if (unfit != NULL) {
        emit(context, REDIS_WRONG, "%s", unfit);
    }
    if (facts->rejection[0] != '\0' && facts->hello.master) {
        emit(context, REDIS_WRONG, "a required command is rejected: %s", facts->rejection);
    }
    if (facts->denies_pexpiretime) {
        emit(context, REDIS_NOTE, "PEXPIRETIME is denied; using slower scripts instead");
    }
    check_identity(context, all);
    check_clock(context);
    check_memory(context);
    check_recovery(context);
    if (!context->has_problem && !facts->recovering) {
        bool stores_layout = options->redis.mode != REDIS_CLUSTER || facts->position == 0;
        emit(context, REDIS_GOOD, "%s, %s, latency %.1f ms", facts->version,
             stores_layout ? layouts[facts->layout] : "cluster primary", (double)facts->first.took_us / 1000);
    }
    bool is_usable = !context->has_problem; /* elections do not need pub/sub */
    if (facts->subscribe_error[0] != '\0') {
        emit(context, REDIS_WRONG, "cannot subscribe to leader changes: %s; " PUBSUB_WITHOUT "; " PUBSUB_FIX,
             facts->subscribe_error);
    } else if (facts->publish_error[0] != '\0') {
        emit(context, REDIS_WRONG, "cannot publish leader changes: %s; " PUBSUB_WITHOUT "; " PUBSUB_FIX,
             facts->publish_error);
    }
    return is_usable;
}

/* --- Findings about the whole deployment --- */

static void check_layouts(struct finding_context *context, const struct server_facts *all, size_t n)
{
    size_t counts[LAYOUT_KIND + 1] = {0};
    for (size_t i = 0; i < n; i++) {
        counts[all[i].layout]++;
    }
    if (counts[LAYOUT_FLAT] > 0 && counts[LAYOUT_KIND] > 0) {
        emit(context, REDIS_WRONG,
             "key layout mismatch: %zu servers use flat and %zu use kind; stop all agents and direct clients "
             "for the longest term, and delete only the keys under KEY_PREFIX/ on the servers that differ",
             counts[LAYOUT_FLAT], counts[LAYOUT_KIND]);
    } else if (counts[LAYOUT_NONE] > 0 && counts[LAYOUT_FLAT] + counts[LAYOUT_KIND] > 0) {
        emit(context, REDIS_NOTE,
             "%zu of %zu servers have no election data: they are new or were flushed, or the agents' "
             "key_prefix is not %s",
             counts[LAYOUT_NONE], n, context->options->redis.prefix);
    }
}

/*
 * Checks that min-replicas-to-write is set, and is less than the number of replicas. After a failover the new
 * primary has one replica fewer, and must still be able to accept writes.
 */
static void check_min_replicas(struct finding_context *context, const struct server_facts *facts)
{
    if (!facts->limits_writes) {
        emit(context, REDIS_NOTE,
             "min-replicas-to-write is not set: a partitioned primary keeps accepting writes, which can "
             "result in two leaders; run two replicas and set it to 1");
    } else if (facts->replicas <= 1 || facts->min_replicas >= facts->replicas) {
        emit(context, REDIS_WRONG,
             "min-replicas-to-write requires every connected replica (%" PRIu64
             "): after a crash, the new primary rejects writes, and leaders stop whatever their term; run "
             "two replicas and set it to 1",
             facts->replicas);
    } else if (facts->min_replicas == 0) {
        emit(context, REDIS_NOTE,
             "cannot read min-replicas-to-write with CONFIG GET; check that it is less than the number of "
             "replicas (%" PRIu64 ")",
             facts->replicas);
    }
}

/* Reports the type of deployment and the guarantee that applies to it. */
static void describe_setup(struct finding_context *context, const struct server_facts *facts, size_t nodes,
                           bool is_degraded)
{
    bool cluster = context->options->redis.mode == REDIS_CLUSTER;
    if (nodes > 1 && is_degraded) {
        emit(context, REDIS_GOOD,
             "quorum of %zu independent nodes: at most one leader; stop no other server until all are ready",
             nodes);
    } else if (nodes > 1) {
        emit(context, REDIS_GOOD,
             "quorum of %zu independent nodes: at most one leader, and elections continue with %zu down",
             nodes, nodes / 2);
    } else if (cluster || facts->sentinel || facts->replicas > 0) {
        emit(context, REDIS_NOTE,
             "%s: at most one leader if a replaced primary stops accepting writes within one term minus the "
             "renewal interval; no new leader for two terms after a failover (docs/stores/redis-hosted.md)",
             cluster           ? "one Redis Cluster"
             : facts->sentinel ? "one primary managed by Sentinel"
                               : "one primary with replicas");
        if (!cluster) {
            check_min_replicas(context, facts);
        }
    } else {
        emit(context, REDIS_NOTE,
             "one server is a single point of failure: no new leader for one term after a restart; at most "
             "one leader %s",
             facts->persists ? "as long as it keeps its data"
                             : "unless it restarts empty and a newly started process connects first");
    }
}

/*
 * Reports a shard of which a majority is usable, but not ready. Returns true if it has reported one. In a cluster,
 * only slot 0 has been read, and its primaries have position 0.
 */
static bool check_ready_majority(struct finding_context *context, const struct server_facts *all, size_t n,
                                 size_t shard, size_t nodes)
{
    size_t running = 0;
    size_t ready = 0;
    size_t empty = 0;
    int64_t term_ms = 0;
    for (const struct server_facts *facts = all; facts < all + n; facts++) {
        /* A server that rejects writes cannot recover, but the others can copy its data if that is intact. */
        bool is_intact = facts->has_marker && !facts->recovering;
        if (facts->position == shard && facts->responds && facts->hello.master &&
            (facts->rejection[0] == '\0' || is_intact)) {
            running++;
            ready += !facts->recovering && !facts->is_empty && facts->rejection[0] == '\0';
            empty += facts->is_empty;
            term_ms = facts->max_term_ms > term_ms ? facts->max_term_ms : term_ms;
        }
    }
    if (nodes == 1 || ready > nodes / 2 || empty == running) { /* empty servers are a new deployment */
        return false;
    }
    char counts[100];
    (void)snprintf(counts, sizeof counts, "no election is possible: %zu of %zu nodes ready, %zu required",
                   ready, nodes, nodes / 2 + 1);
    if (running == nodes) {
        emit(
            context, REDIS_WRONG,
            "%s; an agent, monitor or electctl run readmits the others within seconds, or logs why it cannot",
            counts);
    } else if (running - ready > nodes / 2) {
        emit(context, REDIS_WRONG,
             "%s; a running agent waits for the longest term (%" PRId64
             " s; its /readyz has the time left) for a missing node: " HEALTH_MISSING_NODE_ADVICE,
             counts, (term_ms + 999) / 1000);
    } else {
        emit(context, REDIS_WRONG,
             "%s; recovery waits indefinitely for a missing node: " HEALTH_MISSING_NODE_ADVICE, counts);
    }
    return true;
}

static void check_persistence(struct finding_context *context, const struct server_facts *all, size_t n,
                              size_t nodes)
{
    size_t lacking = 0;
    bool has_failovers = false;
    for (size_t i = 0; i < n; i++) {
        lacking += all[i].responds && !all[i].persists;
        has_failovers |= all[i].responds && (all[i].sentinel || all[i].replicas > 0);
    }
    if (lacking > 0) {
        emit(context, REDIS_NOTE,
             "AOF is off on %zu of %zu servers: if %s, checkpoints, job records and leases can be lost, "
             "which can "
             "result in repeated jobs or two leaders; to enable it, follow docs/stores/redis.md#enabling-aof",
             lacking, n, nodes > 1 ? "a majority loses power" : "a server crashes or loses power");
    }
    /* A quorum has each write on several nodes, so it does not depend on the replica of one. */
    if (has_failovers && nodes == 1) {
        emit(context, REDIS_NOTE,
             "replication is asynchronous: a failover to a replica can lose recent checkpoints and job "
             "records, so "
             "work can be repeated; to prevent that, use three independent servers (docs/stores/redis.md)");
    }
}

void findings_report(const struct server_facts *facts, size_t n, size_t shards,
                     const struct redis_examine_options *options)
{
    struct finding_context context = {.options = options};
    bool cluster = options->redis.mode == REDIS_CLUSTER;
    size_t nodes = cluster ? options->redis.n_urls : n / shards;
    bool is_node_usable = true;
    bool has_old_redis = false;
    bool is_degraded = false;
    bool lacks_quorum = false;
    size_t usable[REDIS_SERVERS_MAX] = {0};
    for (size_t i = 0; i < n; i++) {
        context.facts = &facts[i];
        bool is_usable = check_server(&context, facts);
        if (cluster) { /* a cluster counts only if all of its primaries are usable */
            is_node_usable = is_usable && (is_node_usable || facts[i].position == 0);
            usable[0] += is_node_usable && (i + 1 == n || facts[i + 1].position == 0);
        } else {
            usable[facts[i].position] += is_usable;
        }
        is_degraded |= !is_usable || facts[i].recovering;
        has_old_redis |= facts[i].responds && facts[i].major < 7;
    }
    for (size_t i = 0; i < shards; i++) {
        lacks_quorum |= usable[i] < nodes / 2 + 1;
    }
    context.facts = NULL;
    check_layouts(&context, facts, n);
    bool is_recovering = false;
    for (size_t i = 0; i < shards && !lacks_quorum && !is_recovering; i++) {
        is_recovering = check_ready_majority(&context, facts, n, i, nodes);
    }
    check_persistence(&context, facts, n, nodes);
    if (lacks_quorum) {
        emit(&context, REDIS_WRONG, "no quorum: %zu of %zu %s must be usable", nodes / 2 + 1, nodes,
             cluster ? "clusters, each with all of its primaries," : "nodes");
    } else if (!is_recovering) {
        describe_setup(&context, facts, nodes, is_degraded);
    }
    if (has_old_redis) {
        emit(&context, REDIS_NOTE, "before Redis 7.0 some commands are replaced by scripts, which is slower");
    }
}
