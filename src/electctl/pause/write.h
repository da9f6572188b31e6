/*
 * The comparison and write of a checkpoint, under a lease of lease.h. It performs no I/O. The caller owns the struct
 * and its strings.
 */
#pragma once

#include "electctl/request.h"

enum pause_write_result {
    PAUSE_WRITE_PENDING,
    PAUSE_WRITE_STORED,
    PAUSE_WRITE_MISMATCH, /* `previous` is not the expected value */
    PAUSE_WRITE_IS_JOB,
    PAUSE_WRITE_FAILED /* see `error` */
};

struct pause_write {
    const char *value;
    const char *expected; /* NULL accepts any value, and "" accepts none or `value` itself */
    bool spares_jobs;

    enum pause_write_result result;
    char previous[CHECKPOINT_BYTES_MAX + 1];
    uint64_t compared_token; /* the lease under which `previous` was accepted, or 0 */
    bool may_be_stored;      /* a write has an unknown outcome */
    struct mono give_up_at;  /* 0 until a request has failed */
    struct error error;
};

/* Returns PAUSE_WRITE_PENDING if the write may replace `stored`, which is "" if there is no checkpoint. */
enum pause_write_result pause_write_check(const struct pause_write *write, const char *stored);

/* Sets the operation and value of the next request under the lease with this token. */
void pause_write_request(const struct pause_write *write, uint64_t token, struct election_request *request);

/* Applies the result of that request. Returns false if the lease must be confirmed before the next one. */
bool pause_write_on_response(struct pause_write *write, uint64_t token, const struct error *error,
                             const char *value, struct mono now);
