/* Parses an agent's JSON responses. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "base/str.h"
#include "core/names.h"
#include "core/request.h"

#define AGENT_NAME_BYTES 254 /* of a leader, with a terminator */

struct agent_response {
    bool elected;
    char action[16]; /* of an event */
    char leader[AGENT_NAME_BYTES];
    uint64_t token;
    int64_t expires_in_ms;
    char successor[AGENT_NAME_BYTES];
    char metadata[METADATA_BYTES_MAX + 1];
    char checkpoint[CHECKPOINT_BYTES_MAX + 1];
    struct election_options options;
    enum election_block blocked;
    int64_t blocked_for_ms;
    char store_id[32];
    enum err code;      /* EA_OK: the body has no known error code, as with older agents */
    char message[1200]; /* of an error; empty if it is longer */
};

/* What is not said is empty. False: this is none, or something in it is of another kind or too long. */
bool agent_response_parse(struct agent_response *response, struct str json)
    __attribute__((warn_unused_result));

/* The result of a response. `response` is NULL if the body could not be parsed. EA_PROTOCOL: not an agent's response. */
enum err agent_response_result(const struct agent_response *response, int status);

/* What it says to a sign of life: each candidate that lives, its name terminated. False: this is no such answer, and perhaps
 * some of it was told. */
bool agent_candidates_parse(struct str json,
                            void (*seen)(void *user, struct str candidate, int32_t priority, int64_t age_us),
                            void *user) __attribute__((warn_unused_result));
