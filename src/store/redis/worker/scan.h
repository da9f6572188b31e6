/*
 * Runs a SCAN over all keys of one server. The caller owns the struct redis_scan and must keep it valid until
 * `done` is called. Call redis_scan_start() only on the thread that runs the connection's event loop.
 */
#pragma once

#include "store/redis/conn/command.h"
#include "store/redis/schema/wire.h"

struct redis_scan {
    struct redis_conn *conn;
    char pattern[REDIS_PATTERN_BYTES_MAX];
    size_t pattern_bytes;
    /* Called before each step. Returns the number of keys to examine, or 0 to stop the scan. */
    unsigned (*next_count)(struct redis_scan *scan);
    /* Called for each matching key. Redis may report a key more than once. */
    void (*on_key)(struct redis_scan *scan, struct str key);
    /*
     * Called exactly once, possibly before redis_scan_start() returns. `complete` is true if every key was
     * examined. `error` is the server's error reply, and is empty if there was none.
     */
    void (*done)(struct redis_scan *scan, bool complete, struct str error);
};

void redis_scan_start(struct redis_scan *scan);
