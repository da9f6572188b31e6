#include "store/redis/doctor/sentinels.h"

#include <inttypes.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "store/redis/doctor/findings.h"

#define RECOMMENDED_DOWN_AFTER_MS 5000

/*
 * Each Sentinel is sent MASTER, CKQUORUM and MYID, in that order. A reply is identified by the number of
 * replies that are still to come (redis_call.replies), so the last reply has the value 0.
 */
enum { REPLY_MYID, REPLY_CKQUORUM, REPLY_MASTER, REPLIES };

static void read_master(struct sentinel_facts *facts, const struct resp_value *fields)
{
    for (size_t i = 0; fields->type == RESP_ARRAY && i + 1 < fields->n; i += 2) {
        struct str name = fields->items[i].str;
        const struct resp_value *value = &fields->items[i + 1];
        if (str_eq(name, STR("flags")) && value->str.n > 0) {
            facts->primary_down = memmem(value->str.p, value->str.n, "s_down", 6) != NULL;
        } else if (str_eq(name, STR("down-after-milliseconds"))) {
            (void)resp_to_u64(value, &facts->down_after_ms);
        } else if (str_eq(name, STR("num-other-sentinels"))) {
            (void)resp_to_u64(value, &facts->other_sentinels);
        } else if (str_eq(name, STR("num-slaves"))) {
            (void)resp_to_u64(value, &facts->replicas);
        }
    }
}

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct sentinel_facts *facts = CONTAINER_OF(call, struct sentinel_facts, call);
    if (value->type == RESP_ERROR) {
        struct error *error = str_starts(value->str, STR("NOQUORUM")) ? &facts->no_quorum : &facts->denied;
        error->code = EA_UNAVAILABLE;
        (void)str_escape(value->str, error->text, sizeof error->text);
    } else if (call->replies == REPLY_MASTER) {
        read_master(facts, value);
    } else if (call->replies == REPLY_MYID && value->type == RESP_STRING) {
        facts->id = str_hash(value->str, 0);
    }
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    CONTAINER_OF(call, struct sentinel_facts, call)->queried = false;
}

bool sentinels_examine(struct sentinel_facts *facts, size_t n, struct redis_resolver *resolver)
{
    bool done = true;
    for (size_t i = 0; i < n; i++) {
        struct redis_conn *conn = resolver_conn(resolver, i);
        if (!facts[i].queried && conn_is_ready(conn)) {
            facts[i] = (struct sentinel_facts){
                .call = {.replies = REPLIES, .reply = on_reply, .lost = on_lost}, .queried = true};
            struct str master = str_of(conn->options.url->master_name);
            resp_command(&conn->output, RESP_ARGV(STR("SENTINEL"), STR("MASTER"), master));
            resp_command(&conn->output, RESP_ARGV(STR("SENTINEL"), STR("CKQUORUM"), master));
            resp_command(&conn->output, RESP_ARGV(STR("SENTINEL"), STR("MYID")));
            conn_sent(conn, &facts[i].call);
            conn_flush(conn);
        }
        done = done && (facts[i].queried ? facts[i].call.replies == 0
                                         : resolver_votes(resolver)[i].error.code != EA_OK);
    }
    return done;
}

static void report_one(const struct sentinel_facts *facts, const struct sentinel_vote *vote,
                       const struct redis_address *majority, const struct redis_examine_options *options)
{
    const char *name = vote->sentinel;
    if (vote->primary == NULL) {
        findings_emit(options, REDIS_WRONG, name, "%s",
                      vote->error.code != EA_OK ? vote->error.text : "no response from the Sentinel");
    } else if (majority != NULL && !redis_address_eq(vote->primary, majority)) {
        findings_emit(options, REDIS_WRONG, name,
                      "Sentinel reports primary %s, but the majority reports %s; correct its `sentinel "
                      "monitor` setting",
                      vote->primary->text, majority->text);
    } else if (facts->primary_down) {
        findings_emit(options, REDIS_WRONG, name,
                      "Sentinel reports primary %s as down; if it is running, check the network and "
                      "`sentinel auth-pass`",
                      vote->primary->text);
    } else if (facts->no_quorum.code != EA_OK) {
        findings_emit(options, REDIS_WRONG, name, "Sentinel cannot start a failover: %s",
                      facts->no_quorum.text);
    } else if (facts->denied.code != EA_OK) {
        findings_emit(options, REDIS_NOTE, name,
                      "Sentinel reports primary %s, but its quorum and timing could not be checked: %s",
                      vote->primary->text, facts->denied.text);
    } else if (facts->replicas == 0) {
        findings_emit(options, REDIS_NOTE, name,
                      "Sentinel knows no replica of primary %s, so it cannot fail over", vote->primary->text);
    } else {
        findings_emit(options, REDIS_GOOD, name, "Sentinel reports primary %s and has a quorum",
                      vote->primary->text);
    }
}

/*
 * Returns the shortest term, in seconds, with which a leader survives a Redis failover.
 *
 * The outage lasts for down_after_ms, plus up to 10 s for the Sentinels' vote, the promotion and
 * reconnecting. A leader renews every third of the term and stops before its lease expires, so it tolerates
 * an outage of about half its term. The term must therefore be twice the outage.
 */
static uint64_t surviving_term_s(uint64_t down_after_ms)
{
    return 2 * ((down_after_ms + 999) / 1000 + 10);
}

static void report_timing(uint64_t down_after_ms, const char *name,
                          const struct redis_examine_options *options)
{
    if (down_after_ms > RECOMMENDED_DOWN_AFTER_MS) {
        findings_emit(options, REDIS_NOTE, name,
                      "down-after-milliseconds is %" PRIu64
                      ": a crash of the primary stops leaders unless their term is at least %" PRIu64
                      " s; set it to %d and use a term of %" PRIu64 " s",
                      down_after_ms, surviving_term_s(down_after_ms), RECOMMENDED_DOWN_AFTER_MS,
                      surviving_term_s(RECOMMENDED_DOWN_AFTER_MS));
    } else if (down_after_ms > 0) {
        findings_emit(options, REDIS_GOOD, name,
                      "down-after-milliseconds is %" PRIu64
                      ": leaders survive a crash of the primary if their term is at least %" PRIu64 " s",
                      down_after_ms, surviving_term_s(down_after_ms));
    }
}

void sentinels_report(const struct sentinel_facts *facts, const struct sentinel_vote *votes,
                      const struct redis_url *url, const struct redis_examine_options *options)
{
    struct error error = ERROR_NONE;
    const struct redis_address *majority = sentinel_majority(votes, url->n_servers, &error);
    uint64_t down_after_ms = 0;
    uint64_t others = 0;
    for (size_t i = 0; i < url->n_servers; i++) {
        size_t first = 0;
        while (first < i && (facts[i].id == 0 || facts[first].id != facts[i].id)) {
            first++;
        }
        if (votes[i].primary != NULL) {
            findings_emit_transport(options, votes[i].sentinel, url, url->servers[i].host, true);
        }
        if (first < i) {
            findings_emit(options, REDIS_WRONG, votes[i].sentinel,
                          "duplicate Sentinel: this is the same process as %s; list each Sentinel once",
                          votes[first].sentinel);
        } else {
            report_one(&facts[i], &votes[i], majority, options);
        }
        /*
         * Find the highest down-after-milliseconds of all Sentinels. When a host is down, a failover may need
         * the vote of every remaining Sentinel, so the slowest one determines the failover time.
         */
        if (facts[i].down_after_ms > down_after_ms) {
            down_after_ms = facts[i].down_after_ms;
        }
        if (facts[i].other_sentinels > others) {
            others = facts[i].other_sentinels;
        }
    }
    if (others >= url->n_servers) {
        findings_emit(
            options, REDIS_NOTE, url->name,
            "the URL lists %zu of %" PRIu64
            " Sentinels; list each with addr=, so that one stale Sentinel cannot choose the primary",
            url->n_servers, others + 1);
    }
    report_timing(down_after_ms, url->name, options);
}
