/*
 * Only a leader can change a checkpoint. If the caller specifies no lease, the deletion therefore campaigns for one.
 * A check that the election is vacant would not be enough, because a Redis quorum cannot check and write in one step.
 */
#include "store/checkpoint_deletion.h"

#include <inttypes.h>

#include "base/random.h"
#include "core/message_texts.h"
#include "core/names.h"

#define TERM_MS 5000 /* how long the election stays blocked if the resignation fails */

struct checkpoint_deletion {
    struct store *store;
    struct election_request *request; /* collects the result */
    struct election_request step;
    struct str holder;
    uint64_t token;
    bool has_own_lease;
};

static struct election_request *prepare(struct checkpoint_deletion *self, enum election_op op,
                                        void (*done)(struct election_request *step))
{
    const struct election_request *request = self->request;
    /* Time is set aside for the resignation, which must follow even a step that has timed out. */
    int64_t reserved_us = op == OP_RESIGN ? 0 : mono_sub(request->deadline, request->start) / 4;
    self->step = (struct election_request){.op = op,
                                           .kind = request->kind,
                                           .election = request->election,
                                           .start = request->start,
                                           .deadline = mono_add_us(request->deadline, -reserved_us),
                                           .arena = request->arena,
                                           .done = done,
                                           .user = self};
    return &self->step;
}

static void submit(struct checkpoint_deletion *self)
{
    store_submit(self->store, self->request->worker, &self->step);
}

static void on_resigned(struct election_request *step)
{
    const struct checkpoint_deletion *self = step->user;
    self->request->done(self->request);
}

static void finish(struct checkpoint_deletion *self, enum err err, struct str reason)
{
    struct election_request *request = self->request;
    request->err = err;
    request->reason = arena_str(request->arena, reason);
    election_request_block(request, self->step.blocked, self->step.blocked_until);
    if (!self->has_own_lease) {
        request->done(request);
        return;
    }
    /* The name is unique. With a token, the resignation would count as a use of the lease (S7). */
    prepare(self, OP_RESIGN, on_resigned)->candidate = self->holder;
    submit(self);
}

static void on_deleted(struct election_request *step)
{
    if (step->err == EA_HELD || step->err == EA_NOT_FOUND) {
        finish(step->user, EA_HELD,
               STR("checkpoint not deleted: leader or token does not match the current lease"));
    } else {
        finish(step->user, step->err, step->reason);
    }
}

static void on_read(struct election_request *step)
{
    struct checkpoint_deletion *self = step->user;
    if (step->err != EA_OK) {
        finish(self, step->err, step->reason);
        return;
    }
    self->request->info.checkpoint = arena_str(step->arena, step->info.checkpoint);
    prepare(self, OP_SET_CHECKPOINT, on_deleted)->candidate = self->holder;
    self->step.token = self->token;
    submit(self);
}

static void on_campaigned(struct election_request *step)
{
    struct checkpoint_deletion *self = step->user;
    if (step->err != EA_OK) {
        finish(self, step->err, step->reason);
    } else if (step->elected) {
        self->has_own_lease = true;
        self->token = step->lease.token;
        (void)prepare(self, OP_GET_CHECKPOINT,
                      on_read); /* Another leader can have written since the first read. */
        submit(self);
    } else if (step->blocked == BLOCK_LOCK_DELAY) {
        finish(self, EA_HELD,
               STR("checkpoint not deleted: the election is in its " LOCK_DELAY_TEXT "; retry later"));
    } else {
        finish(self, EA_HELD,
               arena_format(
                   step->arena,
                   "checkpoint not deleted: the election has the leader \"%.*s\"; stop its candidates first",
                   STR_ARG(step->lease.leader)));
    }
}

/* The first read keeps a mistyped name from creating an election. */
static void on_found(struct election_request *step)
{
    struct checkpoint_deletion *self = step->user;
    if (step->err != EA_OK) {
        finish(self, step->err, step->reason);
        return;
    }
    struct rng rng;
    rng_seed_system(&rng);
    self->holder = arena_format(step->arena, NAME_DELETING_PREFIX "%016" PRIx64, rng_next(&rng));
    struct election_request *campaign = prepare(self, OP_CAMPAIGN, on_campaigned);
    campaign->candidate = self->holder;
    campaign->term_ms = TERM_MS;
    campaign->priority = PRIORITY_MAX;
    campaign->on_behalf = true;
    submit(self);
}

void checkpoint_deletion_submit(struct store *store, struct election_request *request)
{
    struct checkpoint_deletion *self = arena_alloc(request->arena, sizeof *self);
    *self = (struct checkpoint_deletion){
        .store = store, .request = request, .holder = request->candidate, .token = request->token};
    election_request_clear(request, EA_OK, STR(""));
    (void)prepare(self, OP_GET_CHECKPOINT, request->candidate.n > 0 ? on_read : on_found);
    submit(self);
}
