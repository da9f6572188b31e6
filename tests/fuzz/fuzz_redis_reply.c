/* A server's bytes as replies to each kind of command: store/redis/conn/resp.c, wire_read.c. The first byte picks the
 * verb, the second the edition and the size of the pieces. And as what a node remembers: history.c. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include "store/redis/conn/sentinel.h"
#include "store/redis/metadata/history.h"
#include "store/redis/schema/wire.h"

static void remember(const struct resp_value *value)
{
    static const struct quorum_now now = {{INT64_C(1000000)}, {INT64_C(1700000000000000)}};
    struct arena arena;
    struct redis_history history;
    struct election_request request = {.op = OP_INFO};
    arena_init(&arena, NULL, 0);
    redis_history_init(&history, 1, &arena);
    (void)!redis_history_add_meta(&history, 0, value);
    (void)!redis_history_add_candidates(&history, value);
    (void)!redis_history_add_fence(&history, value, now.wall);
    redis_history_fill(&history, now, &request);
    if (request.info.n_events > ELECTION_EVENTS_KEPT ||
        request.info.n_candidates > REDIS_HISTORY_CANDIDATES_MAX) {
        abort();
    }
    arena_reset(&arena);
}

static void take(const struct quorum_command *command, enum redis_edition edition, unsigned left,
                 const struct resp_value *value)
{
    static struct wire_partial first;
    static const struct redis_keys keys = {STR_INIT("p"), REDIS_FLAT, false};
    static const struct wire wire = {&keys, STR_INIT("p/events")};
    struct quorum_reply reply;
    const struct redis_error *failure;
    if (wire_read(&wire, command, edition, left, value, &first, &reply, &failure) == EA_OK &&
        reply.result == QUORUM_NAME && reply.name.n > NAME_BYTES_MAX) {
        abort();
    }
    const struct quorum_owner asked = {1, 2};
    for (size_t i = 0; i < 3; i++) {
        (void)!wire_read_item(QUORUM_RENEW, asked, value, i, 3, &first, &reply, &failure);
        (void)!wire_read_item(QUORUM_CLAIM, asked, value, i, 3, &first, &reply, &failure);
        (void)!wire_read_item(QUORUM_READ, asked, value, i, 3, &first, &reply, &failure);
    }
    remember(value);
    struct redis_address *primary;
    if (sentinel_read_primary(value, &primary, NULL) == EA_OK) {
        redis_address_free(primary);
    }
    if (value->type == RESP_STRING) {
        struct quorum_holdoff holdoff = wire_holdoff_read(value->str);
        if (quorum_holdoff_left_ms(&holdoff, 0, 0) < 0) {
            abort();
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct resp_reader reader;
    if (size < 2) {
        return 0;
    }
    struct quorum_command command = {.verb = (enum quorum_verb)(data[0] % QUORUM_VERB_COUNT),
                                     .exact = (data[0] & 0x80) != 0};
    enum redis_edition edition = data[1] & 1;
    size_t piece = (data[1] >> 1) + 1U;
    unsigned left = 1;
    if (reader.hiredis == NULL) {
        resp_reader_init(&reader);
    }
    resp_reader_reset(&reader);
    for (size_t at = 2; at < size; at += piece) {
        const struct resp_value *value = NULL;
        size_t n = size - at < piece ? size - at : piece;
        if (resp_reader_feed(&reader, data + at, n, NULL) != EA_OK) {
            return 0;
        }
        while (resp_reader_next(&reader, &value, NULL) == EA_OK && value != NULL) {
            take(&command, edition, left, value);
            left ^= 1;
        }
    }
    return 0;
}
