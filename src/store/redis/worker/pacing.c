#include "store/redis/worker/pacing.h"

#define BEHIND_MIN_US 5000
#define WAIT_MAX_US   50000

void pacing_note_reply(struct redis_pacing *pacing, struct mono sent, struct mono now)
{
    if (!pacing->has_round_trip || mono_sub(now, sent) < pacing->round_trip_us) {
        *pacing = (struct redis_pacing){.round_trip_us = mono_sub(now, sent), .has_round_trip = true};
    }
}

struct mono pacing_send_time(const struct redis_pacing *pacing, struct mono queued, struct mono oldest_sent,
                             struct mono now)
{
    int64_t behind_us = mono_sub(now, mono_min(oldest_sent, now)) - pacing->round_trip_us;
    if (!pacing->has_round_trip || behind_us < BEHIND_MIN_US) {
        return now;
    }
    /* A quarter of the delay is short enough for the server not to run out of work. */
    return mono_add_us(queued, behind_us / 4 < WAIT_MAX_US ? behind_us / 4 : WAIT_MAX_US);
}
