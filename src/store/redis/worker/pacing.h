/*
 * Decides how long commands wait for a larger batch. While a server is behind, they would only wait in its input
 * buffer, and a renewal in a batch costs the server less than half as much as one that is sent alone.
 *
 * Each struct redis_server embeds one struct redis_pacing. This module performs no I/O.
 */
#pragma once

#include "base/clock.h"

/* A zeroed struct is ready for use. */
struct redis_pacing {
    int64_t round_trip_us; /* the shortest on this connection, which is due to the distance and not to load */
    bool has_round_trip;
};

void pacing_note_reply(struct redis_pacing *pacing, struct mono sent, struct mono now);

/*
 * Returns when to send the commands that have waited since `queued`. `oldest_sent` is when the oldest call
 * without a reply was sent, or MONO_NEVER if there is none.
 */
struct mono pacing_send_time(const struct redis_pacing *pacing, struct mono queued, struct mono oldest_sent,
                             struct mono now);
