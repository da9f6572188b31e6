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

struct observe_change *change_new(const struct change_fields *fields)
{
    char block[BLOCK_BYTES] __attribute__((aligned(16)));
    char time[WALL_TEXT_BYTES];
    char id[ID_BYTES] = "";
    struct arena arena;
    struct json_writer json;
    struct buf event = BUF_EMPTY;
    arena_init(&arena, block, sizeof block);
    wall_format(fields->at, time);
    if (fields->id.number != 0) {
        snprintf(id, sizeof id, "%" PRIu64 "-%" PRIu64, fields->id.token, fields->id.number);
    }
    PB(ElectionEvent) message = GRPC__ELECTION_AGENT__V1__ELECTION_EVENT__INIT;
    message.at = time;
    message.action = (char *)fields->action;
    message.kind = text_of(&arena, fields->kind);
    message.election = text_of(&arena, fields->election);
    message.leader = text_of(&arena, fields->leader);
    message.previous = text_of(&arena, fields->previous);
    message.metadata = text_of(&arena, fields->metadata);
    message.token = fields->token;
    message.id = id;
    struct str packed = protobuf_pack(&message.base, &arena, NULL, 0);
    json_writer_init(&json, &arena, NULL, 0);
    json_encode(&json, NULL, &message.base);
    sse_encode(&event, &(struct sse_event){
                           .id = str_of(id), .name = str_of(fields->action), .data = json_writer_str(&json)});

    struct observe_change *change =
        mem_alloc(sizeof *change + fields->kind.n + fields->election.n + packed.n + event.n);
    char *at = change->bytes;
    atomic_init(&change->references, 1);
    change->id = fields->id;
    change->kind = change_copy_str(&at, fields->kind);
    change->election = change_copy_str(&at, fields->election);
    change->packed = change_copy_str(&at, packed);
    change->event = change_copy_str(&at, buf_str(&event));
    buf_fini(&event);
    arena_fini(&arena);
    return change;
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
