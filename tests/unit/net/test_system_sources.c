/*
 * The real clocks and random source, which other tests replace. They are compared with what the kernel reports by other means.
 * clock_gettime() and getrandom() are linked with --wrap, to simulate a suspend and to observe the bytes that the kernel returned.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "net/loop.h"

#define US_PER_S INT64_C(1000000)
#define HOUR_S   3600

static time_t suspended_s;
static time_t wall_step_s;
static uint64_t last_random;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp,readability-identifier-naming): the linker defines these names */
typeof(clock_gettime) __real_clock_gettime, __wrap_clock_gettime;
typeof(getrandom) __real_getrandom, __wrap_getrandom;

/* As clock_gettime(2) specifies, only these clocks include a suspend. */
int __wrap_clock_gettime(clockid_t id, struct timespec *out)
{
    int result = __real_clock_gettime(id, out);
    out->tv_sec += id == CLOCK_BOOTTIME ? suspended_s : id == CLOCK_REALTIME ? suspended_s + wall_step_s : 0;
    return result;
}

ssize_t __wrap_getrandom(void *out, size_t n, unsigned flags)
{
    ssize_t got = __real_getrandom(out, n, flags);
    if (got == (ssize_t)sizeof last_random) {
        memcpy(&last_random, out, sizeof last_random);
    }
    return got;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp,readability-identifier-naming) */

struct fixture {
    struct loop *loop; /* with the default clock and seed */
    struct loop_timer timer;
    int64_t fired_us;
};

static int64_t kernel_us(clockid_t id)
{
    struct timespec t = {0};
    assert_int_equal(syscall(SYS_clock_gettime, id, &t), 0);
    return t.tv_sec * US_PER_S + t.tv_nsec / 1000;
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    CONTAINER_OF(timer, struct fixture, timer)->fired_us = kernel_us(CLOCK_BOOTTIME);
    loop_stop(loop);
}

static int set_up(void **state)
{
    static struct fixture f;
    suspended_s = wall_step_s = 0;
    f = (struct fixture){.timer.fire = on_timer};
    *state = &f;
    return loop_new(&f.loop, &(struct loop_options){.index = 0}, NULL) == EA_OK ? 0 : -1;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    loop_timer_stop(f->loop, &f->timer);
    loop_free(f->loop);
    return 0;
}

static void clocks_match_the_system_calls(void **state)
{
    int64_t boot_us = kernel_us(CLOCK_BOOTTIME);
    int64_t mono_us = clock_mono(&clock_system).us;
    assert_in_range(mono_us, boot_us, kernel_us(CLOCK_BOOTTIME));

    struct timeval before;
    struct timeval after;
    assert_int_equal(gettimeofday(&before, NULL), 0);
    int64_t wall_us = clock_wall(&clock_system).us;
    assert_int_equal(gettimeofday(&after, NULL), 0);
    assert_in_range(wall_us, before.tv_sec * US_PER_S + before.tv_usec,
                    after.tv_sec * US_PER_S + after.tv_usec);
}

static void a_lease_deadline_passes_during_a_suspend(void **state)
{
    struct fixture *f = *state;
    struct mono deadline = mono_add_ms(clock_mono(&clock_system), INT64_C(1000) * HOUR_S);
    loop_timer_start(f->loop, &f->timer, deadline);
    (void)loop_step(f->loop);
    assert_int_equal(f->fired_us, 0);
    suspended_s = HOUR_S + 1;
    assert_true(mono_before(deadline, clock_mono(&clock_system)));
    while (loop_step(f->loop)) {
    }
    assert_int_not_equal(f->fired_us, 0);
}

static void a_step_of_the_wall_clock_moves_no_deadline(void **state)
{
    struct fixture *f = *state;
    struct wall before = loop_wall(f->loop);
    loop_timer_start(f->loop, &f->timer, mono_add_ms(clock_mono(&clock_system), INT64_C(1000) * HOUR_S));
    wall_step_s = HOUR_S + 1;
    (void)loop_step(f->loop);
    assert_int_equal(f->fired_us, 0);
    assert_true(loop_wall(f->loop).us - before.us >= HOUR_S * US_PER_S);
}

static void a_sleeping_loop_fires_a_timer_and_never_early(void **state)
{
    struct fixture *f = *state;
    int64_t start_us = kernel_us(CLOCK_BOOTTIME);
    loop_timer_start(f->loop, &f->timer, mono_add_ms(loop_refresh(f->loop), 5));
    loop_run(f->loop);
    assert_true(f->fired_us >= start_us + 5000);
}

static void the_default_seed_comes_from_the_kernel(void **state)
{
    struct fixture *f = *state;
    uint64_t loop_seed = last_random;
    struct rng expected;
    rng_seed(&expected, loop_seed);
    assert_true(rng_next(loop_rng(f->loop)) == rng_next(&expected));

    struct rng rng;
    rng_seed_system(&rng);
    assert_true(last_random != loop_seed);
    rng_seed(&expected, last_random);
    assert_true(rng_next(&rng) == rng_next(&expected));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(clocks_match_the_system_calls, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lease_deadline_passes_during_a_suspend, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_step_of_the_wall_clock_moves_no_deadline, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_sleeping_loop_fires_a_timer_and_never_early, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_default_seed_comes_from_the_kernel, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
