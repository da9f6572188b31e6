/*
 * Protects against HTTP/2 floods. The guard sees each frame and reports a violation if the client breaks one
 * of three rules:
 *
 *   Pings     A PING that arrives less than ping_min_us after the previous one is a strike. The third
 *             strike is a violation. Sending response data clears the strikes. This is gRPC's rule.
 *   Resets    A token bucket limits RST_STREAM frames. It also counts the resets that the client
 *             causes the server to send (CVE-2023-44487, CVE-2025-8671). The bucket is large enough
 *             to reset all open streams at once.
 *   Overhead  A second token bucket limits frames that carry no request: SETTINGS, PRIORITY,
 *             WINDOW_UPDATE, PING and empty DATA. Frames that nghttp2 ignores, such as unknown
 *             types, are not counted.
 *
 * Each connection embeds one guard and uses it on its loop's thread. The guard performs no I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"

#define H2_GUARD_PING_STRIKES 2
/*
 * The capacity and the refill rate of the token bucket for stream resets. If the limit on concurrent streams
 * is higher than H2_GUARD_RESETS, that limit is the capacity.
 */
#define H2_GUARD_RESETS            1000
#define H2_GUARD_RESETS_PER_SECOND 100
/*
 * The token bucket for frames that carry no request, such as PING. It holds at most H2_GUARD_OVERHEAD_MAX
 * tokens. The other three constants are the tokens added for each second, each request and each response
 * frame.
 */
#define H2_GUARD_OVERHEAD_MAX          1000
#define H2_GUARD_OVERHEAD_PER_SECOND   100
#define H2_GUARD_OVERHEAD_PER_REQUEST  8
#define H2_GUARD_OVERHEAD_PER_RESPONSE 2
/*
 * The number of tokens that a SETTINGS frame takes from the overhead bucket. It costs more than other frames
 * because it needs an acknowledgment and can resize the header table.
 */
#define H2_GUARD_SETTINGS_COST 10

enum h2_violation : uint8_t {
    H2_NO_VIOLATION,
    H2_TOO_MANY_PINGS,
    H2_TOO_MANY_RESETS,
    H2_TOO_MANY_FRAMES,
    H2_TOO_MANY_HEADERS, /* A header block far exceeds the limit announced in our SETTINGS. */
    H2_VIOLATION_COUNT
};

struct h2_guard {
    int64_t ping_min_us; /* The minimum interval between PINGs, or 0 for no limit. */
    struct mono last_ping;
    struct mono last_refill; /* When `overhead` and `resets` were last refilled. */
    /* The tokens left for frames that carry no request. */
    uint32_t overhead;
    /* The tokens left for stream resets. */
    uint32_t resets;
    uint32_t resets_max;
    uint8_t strikes;
};

/* `streams` is the connection's limit on concurrent streams. The guard needs no cleanup. */
void h2_guard_init(struct h2_guard *guard, int64_t ping_min_us, uint32_t streams, struct mono now);

/* Call this for each incoming frame header except RST_STREAM. For a PING, also call h2_guard_ping(). */
enum h2_violation h2_guard_frame(struct h2_guard *guard, uint8_t type, uint8_t flags, size_t length,
                                 struct mono now);
enum h2_violation h2_guard_ping(struct h2_guard *guard, struct mono now);

/* Call this when the client resets a stream, or causes the server to reset one. */
enum h2_violation h2_guard_reset(struct h2_guard *guard, struct mono now);

/* Call this after sending a HEADERS or DATA frame. */
void h2_guard_response_sent(struct h2_guard *guard);

/*
 * Returns the debug data for the GOAWAY frame. gRPC clients recognize "too_many_pings" and reduce their ping
 * rate.
 */
const char *h2_violation_text(enum h2_violation violation);
