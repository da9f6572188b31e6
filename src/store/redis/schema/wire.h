/*
 * Translates quorum commands (store/redis/quorum/command.h) to Redis commands, and validates and translates the
 * replies. No I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/redis/conn/errors.h"
#include "store/redis/conn/resp.h"
#include "store/redis/conn/script.h"
#include "store/redis/quorum/quorum.h"
#include "store/redis/schema/keys.h"

/* Elections in one call of a script, which blocks its server meanwhile; in one MGET. */
#define WIRE_RENEWALS_MAX 50
#define WIRE_CLAIMS_MAX   20
#define WIRE_READS_MAX    128
#define WIRE_MARKER_BYTES 128
/* Keys that the server looks at in one step of a scan; of a slot of a cluster, where there are no steps: with more nothing
 * is known of it. */
#define WIRE_SCAN_COUNT    1000
#define WIRE_SLOT_KEYS_MAX 20000

/* What of a command's form depends on the deployment, and on the server that it goes to. */
struct wire {
    const struct redis_keys *keys;
    struct str channel; /* of notices */
    bool single;        /* the deployment has one node */
    bool allow_eviction;
    bool dry; /* NODE_READ must not write */
};

struct wire_node {
    enum redis_edition edition;
    const struct quorum_hello *hello;
    char marker[WIRE_MARKER_BYTES]; /* the final one, of hello's ids */
    uint32_t tag;                   /* cluster mode: of the slot */
};

void wire_node_init(struct wire_node *node, enum redis_edition edition, const struct quorum_hello *hello,
                    uint32_t tag);

/* Writes one command; returns the number of replies (1 to 3). */
unsigned wire_write(const struct wire *wire, const struct wire_node *node,
                    const struct quorum_command *command, struct buf *out);

/* How many of the verb can go as one call (0: it goes alone): looks and claims by a script, reads (not exact ones) by MGET. */
size_t wire_batch_max(const struct quorum_command *command);

/* Many of one verb as one call; returns the number of replies. The last has an item for each, see wire_read_item(); of reads
 * there are the remaining times before it, one a reply, which are for wire_add_ttl(). */
unsigned wire_write_batch(const struct wire *wire, const struct wire_node *node,
                          const struct quorum_command *const *commands, size_t n, struct buf *out);

/* Encodes one step of a SCAN, which examines about `count` keys. */
void wire_write_scan(uint64_t cursor, struct str pattern, unsigned count, struct buf *out);

/* Decodes a SCAN reply. Returns the array of keys and sets the next cursor, or returns NULL if it is malformed. */
const struct resp_value *wire_read_scan(const struct resp_value *value, uint64_t *cursor);

/*
 * A reply to a command, `remaining` more follow: what is known is kept until the last one tells the rest. An error reply is
 * QUORUM_FAILED with its row in *failure. What does not fit the command is EA_PROTOCOL.
 */
struct wire_partial {
    bool there;
    enum quorum_answer answer;
    const struct redis_error *failure;
    char name[NAME_BYTES_MAX];
    size_t n;
    size_t n_ttls; /* remaining times */
    int64_t left_ms[WIRE_READS_MAX];
    struct quorum_election *elections; /* of NODE_SCAN: grows as needed, ends with wire_fini() */
    size_t elections_max;
};

void wire_fini(struct wire_partial *partial);

void wire_add_ttl(struct wire_partial *partial, const struct resp_value *value);

/* The call is over, or the connection. */
static inline void wire_partial_reset(struct wire_partial *partial)
{
    partial->there = false;
    partial->n_ttls = 0;
}

enum err wire_read(const struct wire *wire, const struct quorum_command *command, enum redis_edition edition,
                   unsigned remaining, const struct resp_value *value, struct wire_partial *partial,
                   struct quorum_reply *reply, const struct redis_error **failure) EA_MUST_CHECK;

/* The item of the reply to a batch of n of this verb; `requester` is the owner of the one who asked for it. EA_PROTOCOL if it
 * has not n. */
enum err wire_read_item(enum quorum_verb verb, struct quorum_owner requester, const struct resp_value *value,
                        size_t i, size_t n, const struct wire_partial *partial, struct quorum_reply *reply,
                        const struct redis_error **failure) EA_MUST_CHECK;

/* The text forms. */
size_t wire_marker_write(const struct quorum_marker *marker, char out[WIRE_MARKER_BYTES]);
void wire_marker_read(struct str text, struct quorum_marker *marker);
#define WIRE_HOLDOFF_BYTES 112
#define WIRE_TIME_MAX_MS   (INT64_C(1) << 48)
size_t wire_holdoff_write(const struct quorum_holdoff *holdoff, char out[WIRE_HOLDOFF_BYTES]);
/* Invalid text reads as no record. */
struct quorum_holdoff wire_holdoff_read(struct str text);
#define WIRE_OWNER_BYTES 33
void wire_owner_write(struct quorum_owner owner, char out[WIRE_OWNER_BYTES + 1]);
bool wire_owner_read(struct str text, struct quorum_owner *owner);
