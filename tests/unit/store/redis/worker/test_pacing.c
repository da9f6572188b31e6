#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/worker/pacing.h"

#define NONE (-1)

static void commands_wait_only_while_the_server_is_behind(void **state)
{
    static const struct {
        int round_trips_ms[2];
        int oldest_ms; /* the age of the oldest call without a reply */
        int wait_ms;
    } rows[] = {
        {{0, 0}, NONE, 0},   {{0, 0}, 4, 0},        {{0, 0}, 8, 2},     {{0, 0}, 200, 50},
        {{0, 0}, 3000, 50},  {{20, 20}, 24, 0},     {{20, 20}, 60, 10}, {{20, 900}, 60, 10},
        {{900, 20}, 60, 10}, {{NONE, NONE}, 60, 0},
    };
    const struct mono now = {10000000};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct redis_pacing pacing = {0};
        for (size_t n = 0; n < 2 && rows[i].round_trips_ms[n] != NONE; n++) {
            pacing_note_reply(&pacing, mono_add_ms(now, -rows[i].round_trips_ms[n]), now);
        }
        struct mono oldest = rows[i].oldest_ms == NONE ? MONO_NEVER : mono_add_ms(now, -rows[i].oldest_ms);
        if (mono_sub(pacing_send_time(&pacing, now, oldest, now), now) / 1000 != rows[i].wait_ms) {
            fail_msg("row %zu", i);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(commands_wait_only_while_the_server_is_behind)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
