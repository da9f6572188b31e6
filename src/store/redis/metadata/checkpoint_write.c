#include "store/redis/metadata/checkpoint_write.h"

#include "core/write_order.h"

/* A random step keeps concurrent writes apart. It is short, so that the version stays near the clock. */
#define STEP_MAX_US 1000

/* For a write that no position can order. */
static struct stored_checkpoint version_from_clock(const struct checkpoint_write *write,
                                                   const struct stored_checkpoint *stored)
{
    uint64_t least = write->token > stored->token ? 0 : stored->sequence;
    uint64_t now_us = (uint64_t)write->now.us;
    /*
     * Nodes reject a checkpoint whose token is lower than the stored checkpoint's, so write the higher of the two
     * tokens. The stored token can exceed the lease's in a rare case: a host with a wrong clock issued it, and the
     * fence key, which keeps tokens increasing, has since expired.
     */
    return (struct stored_checkpoint){.token = write->token > stored->token ? write->token : stored->token,
                                      .sequence =
                                          (now_us > least ? now_us : least) + 1 + write->random % STEP_MAX_US,
                                      .text = write->text};
}

enum checkpoint_write_effect checkpoint_write_apply(const struct checkpoint_write *write,
                                                    struct stored_checkpoint *stored)
{
    bool is_same_lease = stored->token == write->token;
    uint64_t position = is_same_lease && stored->has_position ? stored->sequence : 0;
    if (write_order_is_overtaken(position, write->sequence)) {
        return CHECKPOINT_WRITE_IS_OVERTAKEN;
    }
    /* A version stands for one text. Writes without a number would share a position, so only a deletion gets it. */
    bool has_own_position = write->sequence != 0 || write->text.n == 0;
    uint64_t next = has_own_position ? write_order_advance(position, write->sequence) : 0;
    if (next != 0 && next == position && str_eq(write->text, stored->text)) {
        return CHECKPOINT_WRITE_REPEATS;
    }
    if (next != 0 && (write->token > stored->token || (is_same_lease && next > stored->sequence))) {
        *stored = (struct stored_checkpoint){
            .token = write->token, .sequence = next, .text = write->text, .has_position = true};
    } else {
        *stored = version_from_clock(write, stored);
    }
    return CHECKPOINT_WRITE_IS_NEW;
}
