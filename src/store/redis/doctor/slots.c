#include "store/redis/doctor/slots.h"

#include <string.h>

#include "store/redis/schema/wire.h"

#define SLOTS_PER_ROUND 2048

enum { MARKER, HOLDOFF, TERMS, N_FIELDS };

static struct str field_of(const struct resp_value *value, size_t index)
{
    return value->items[index].type == RESP_STRING ? value->items[index].str : STR("");
}

/* The field has a time, and the longest terms before and after it. */
static int64_t recent_term_ms(struct str terms)
{
    struct str word;
    int64_t longest_ms = 0;
    for (unsigned i = 0; str_split(&terms, ' ', &word); i++) {
        int64_t ms;
        if (i > 0 && str_to_i64(word, &ms) && ms <= INT32_MAX && ms > longest_ms) {
            longest_ms = ms;
        }
    }
    return longest_ms;
}

static void add_slot(const struct slot_probe *probe, const struct resp_value *value)
{
    struct server_facts *facts = probe->facts;
    const struct quorum_hello *hello = &facts->hello;
    struct quorum_marker marker;
    struct quorum_holdoff holdoff = wire_holdoff_read(field_of(value, HOLDOFF));
    int64_t passed_us = clock_mono(loop_clock(probe->conn->options.loop)).us - facts->first.at_us;
    int64_t now_ms = (facts->first.server_us + passed_us) / 1000;
    int64_t left_ms = quorum_holdoff_left_ms(&holdoff, 0, now_ms);
    int64_t longest_ms = quorum_holdoff_left_ms(&holdoff, recent_term_ms(field_of(value, TERMS)), now_ms);
    wire_marker_read(field_of(value, MARKER), &marker);
    facts->holdoff_slots += left_ms > 0;
    facts->holdoff_ms = left_ms > facts->holdoff_ms ? left_ms : facts->holdoff_ms;
    facts->longest_holdoff_ms =
        longest_ms > facts->longest_holdoff_ms ? longest_ms : facts->longest_holdoff_ms;
    facts->idle_slots +=
        marker.exists &&
        (strcmp(marker.run_id, hello->run_id) != 0 ||
         (!hello->never_promoted && strcmp(marker.replication_id, hello->replication_id) != 0));
}

static void send_round(struct slot_probe *probe);

/* An error is ignored, because the write probe reports it, or the slot has just moved. */
static enum err on_reply(void *user, const struct resp_value *value)
{
    struct slot_probe *probe = user;
    if (value != NULL && value->type == RESP_ARRAY && value->n == N_FIELDS) {
        add_slot(probe, value);
    }
    if (value != NULL && --probe->n_pending == 0) {
        send_round(probe);
    }
    return EA_OK;
}

static void send_round(struct slot_probe *probe)
{
    const struct redis_deployment *deployment = probe->deployment;
    for (; probe->next_slot < REDIS_SLOTS && probe->n_pending < SLOTS_PER_ROUND; probe->next_slot++) {
        if (probe->primary->owns[probe->next_slot]) {
            char key[REDIS_KEY_BYTES_MAX];
            size_t n = redis_key_write_node(&deployment->keys,
                                            deployment_slot_tag(deployment, probe->next_slot), key);
            probe->n_pending++;
            redis_command(
                probe->conn,
                RESP_ARGV(STR("HMGET"), str_from(key, n), STR("marker"), STR("holdoff"), STR("terms")),
                on_reply, probe);
        }
    }
    if (probe->n_pending == 0) {
        probe->done(probe);
    } else {
        conn_flush(probe->conn);
    }
}

void slot_probe_start(struct slot_probe *probe)
{
    probe->next_slot = probe->n_pending = 0;
    probe->facts->holdoff_slots = probe->facts->idle_slots = 0;
    send_round(probe);
}
