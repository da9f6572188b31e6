#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "electctl/run/health.h"
#include "electctl/run/spawn.h"

#define CHECK_PID   INT32_MAX /* higher than any real process ID */
#define INTERVAL_US 1000

static bool can_spawn;
static unsigned starts;
static unsigned kills;

pid_t spawn_start(const struct spawn *spawn)
{
    starts++;
    return can_spawn ? CHECK_PID : -1;
}

/* The linker substitutes this for kill(). */
int count_kill(pid_t pid, int number) __asm__("__wrap_kill");
int count_kill(pid_t pid, int number)
{
    assert_true(pid == -CHECK_PID && number == SIGKILL);
    kills++;
    return 0;
}

static void two_failures_in_a_row_are_unhealthy(void **state)
{
    /*
     * An interval passes (.), or passes and the check cannot start (x). The check succeeds (+) or fails (-), or
     * another process fails (o). The command stops (S) or starts again (R).
     */
    static const struct {
        const char *events;
        bool is_healthy;
        unsigned starts;
        unsigned kills;
    } rows[] = {
        {"", true, 0, 0},     {".-", true, 1, 0},     {".-.-", false, 2, 0},    {".-.+.-", true, 3, 0},
        {"..", true, 2, 1},   {"...", false, 3, 2},   {"x", true, 1, 0},        {"xx", false, 2, 0},
        {".-.o", true, 2, 0}, {".-.-S.", true, 2, 0}, {".-.SR-.-", true, 3, 1},
    };
    char command[] = "check";
    char *env[] = {NULL};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct health_check health = {.command = command, .interval_us = INTERVAL_US, .failures_max = 2};
        struct mono now = {0};
        starts = kills = 0;
        health_start(&health, env, now);
        for (const char *event = rows[i].events; *event != '\0'; event++) {
            can_spawn = *event != 'x';
            if (*event == '.' || *event == 'x') {
                now.us += INTERVAL_US;
                assert_int_equal(health_next_wakeup(&health).us, health.env != NULL ? now.us : MONO_NEVER.us);
                (void)health_poll(&health, now);
            } else if (*event == 'S') {
                health_stop(&health);
            } else if (*event == 'R') {
                health_start(&health, env, now);
            } else {
                health_on_exit(&health, CHECK_PID - (*event == 'o'), *event == '+');
            }
        }
        bool is_healthy = health_poll(&health, mono_add_us(now, INTERVAL_US - 1));
        if (is_healthy != rows[i].is_healthy || starts != rows[i].starts || kills != rows[i].kills) {
            fail_msg("%s: healthy %d, %u starts, %u kills", rows[i].events, is_healthy, starts, kills);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_failures_in_a_row_are_unhealthy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
