/* Stops the work of elections as `electctl pause` does, and writes their checkpoints. Blocks the main thread. */
#pragma once

#include "electctl/pause/holder.h"

struct checkpoint_writer {
    struct ctl_session *session; /* must be open */
    int32_t term_ms;
    int32_t term_max_ms; /* as in struct pause_settings */
    int32_t drain_ms;
    const char *expected; /* as in struct pause_write */
    bool spares_jobs;
    const char *mismatch_advice;

    size_t stored;
    char previous[CHECKPOINT_BYTES_MAX + 1]; /* the value that the last write has replaced, or "" */
};

/*
 * Writes the "value" of each target (pause/selection.h) in the array. Stops at the first failure or signal, prints it,
 * and returns the exit status.
 */
int checkpoint_writer_run(struct checkpoint_writer *writer, const json_t *targets);

/* Returns success if the target's write may replace `stored`, and otherwise prints the reason. */
enum outcome checkpoint_writer_check(const struct checkpoint_writer *writer, const json_t *target,
                                     const char *stored);
