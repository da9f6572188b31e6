/* What the loop lends to the other files of net/ and to nobody else. Loop thread. */
#pragma once

#include "base/slab.h"
#include "net/loop.h"

struct chunk_pool;
struct read_fairness;
struct tasks;

struct chunk_pool *loop_chunks(struct loop *loop);

/* A chunk's worth of memory that takes what is thrown away. */
uint8_t *loop_scratch(struct loop *loop);

/* The slab of the loop's plain streams; the first caller's size is the size. */
struct slab *loop_stream_slab(struct loop *loop, size_t object_bytes);

struct read_fairness *loop_read_fairness(struct loop *loop);

/* When a spell of work ends that comes in crowds and that nobody waits for, such as connections to be taken or closed: the rest is
 * the next turn's, lest whoever asks something waits for all of it. A turn does one piece in any case. */
struct mono loop_time_budget(const struct loop *loop);
bool loop_time_budget_is_spent(const struct loop *loop, struct mono end);

/* Steps of TLS handshakes, which sign and verify: they, too, have a spell in each turn. `steps` begins anew with each turn. */
struct loop_handshake_budget {
    unsigned steps;
    struct mono end;  /* of the spell, once one is done */
    unsigned waiting; /* for a later turn */
};
struct loop_handshake_budget *loop_handshake_budget(struct loop *loop);

/* Runs the task after the turn's stages, if the spell that they all have is not over: else in a later turn. */
void loop_defer(struct loop *loop, struct loop_task *task);

/* Some of them wait. */
bool loop_has_deferred_tasks(struct loop *loop);

struct tasks *loop_tasks(struct loop *loop);
