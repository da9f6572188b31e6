/*
 * The options of the embedded store, from the embedded.* settings. The caller owns them, and they are needed
 * only while the store is being opened.
 */
#pragma once

#include <stddef.h>

struct embedded_options {
    const char *path;        /* the database directory, or ":memory:" for no persistence */
    bool sync_power;         /* sync every commit to disk before responding */
    size_t checkpoint_bytes; /* the memory for checkpoints, or 0 for no limit */
};
