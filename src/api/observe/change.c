#include "api/observe/change.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/codec/json_encode.h"
#include "api/codec/json_writer.h"
#include "api/codec/pb.h"
#include "api/codec/protobuf.h"
#include "base/mem.h"
#include "http/sse.h"

/* Size of the stack buffer for encoding an event. Only events with very long names need more. */
#define BLOCK_BYTES 2048
#define ID_BYTES    (20 + 1 + 20 + 1)

static char *text_of(struct arena *arena, struct str s)
{
    return (char *)arena_str(arena, s).p;
}

static struct observe_change *encode(PB(ElectionEvent) message, struct change_id id, struct arena *arena)
{
    char id_text[ID_BYTES];
    struct json_writer json;
    struct buf event = BUF_EMPTY;
    snprintf(id_text, sizeof id_text, "%" PRIu64 "-%" PRIu64, id.token, id.number);
    message.id = id_text;
    struct str packed = protobuf_pack(&message.base, arena, NULL, 0);
    json_writer_init(&json, arena, NULL, 0);
    json_encode(&json, NULL, &message.base);
    sse_encode(&event, &(struct sse_event){.id = str_of(id_text),
                                           .name = str_of(message.action),
                                           .data = json_writer_str(&json)});

    struct str kind = str_of(message.kind);
    struct str election = str_of(message.election);
    struct observe_change *change = mem_alloc(sizeof *change + kind.n + election.n + packed.n + event.n);
    char *at = change->bytes;
    atomic_init(&change->references, 1);
    change->id = id;
    change->kind = change_copy_str(&at, kind);
    change->election = change_copy_str(&at, election);
    change->packed = change_copy_str(&at, packed);
    change->event = change_copy_str(&at, buf_str(&event));
    buf_fini(&event);
    return change;
}

struct observe_change *change_new(const struct change_fields *fields)
{
    alignas(16) char block[BLOCK_BYTES];
    char time[WALL_TEXT_BYTES];
    struct arena arena;
    arena_init(&arena, block, sizeof block);
    wall_format(fields->at, time);
    PB(ElectionEvent) message = GRPC__ELECTION_AGENT__V1__ELECTION_EVENT__INIT;
    message.at = time;
    message.action = (char *)fields->action;
    message.kind = text_of(&arena, fields->kind);
    message.election = text_of(&arena, fields->election);
    message.leader = text_of(&arena, fields->leader);
    message.previous = text_of(&arena, fields->previous);
    message.metadata = text_of(&arena, fields->metadata);
    message.token = fields->token;
    struct observe_change *change = encode(message, fields->id, &arena);
    arena_fini(&arena);
    return change;
}

struct observe_change *change_with_id(const struct observe_change *change, struct change_id id)
{
    alignas(16) char block[BLOCK_BYTES];
    struct arena arena;
    ProtobufCMessage *message = NULL;
    arena_init(&arena, block, sizeof block);
    struct observe_change *copy = NULL;
    if (protobuf_unpack(EA_PB(election_event), change->packed, &arena, &message, NULL) == EA_OK) {
        copy = encode(*(PB(ElectionEvent) *)(void *)message, id, &arena);
    }
    arena_fini(&arena);
    return copy;
}

void change_retain(struct observe_change *change)
{
    atomic_fetch_add_explicit(&change->references, 1, memory_order_relaxed);
}

void change_release(struct observe_change *change)
{
    if (atomic_fetch_sub_explicit(&change->references, 1, memory_order_acq_rel) == 1) {
        mem_free(change);
    }
}

bool change_id_parse(struct str text, struct change_id *out)
{
    struct str token;
    return str_split(&text, '-', &token) && text.p != NULL && str_to_u64(token, &out->token) &&
           str_to_u64(text, &out->number) && out->number != 0;
}
