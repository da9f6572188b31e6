/* What comes in crowds leaves every turn short. The clock moves by TICK_US with each look at it, as if all that is done took so long. */
#include "support.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/listener.h"
#include "net/read_fairness.h"
#include "net/socket.h"

#define CROWD   100
#define TICK_US 10

/* More than what a spell of 50 us has room for, less than all. */
#define FEW 10

struct fixture {
    struct clock_fake fake;
    struct clock ticking;
    struct loop *loop;
    struct end ends[CROWD];
    size_t n;
};

static struct mono tick(void *arg)
{
    struct clock_fake *fake = arg;

    clock_fake_advance_us(fake, TICK_US);
    return fake->mono;
}

static struct wall look(void *arg)
{
    return ((struct clock_fake *)arg)->wall;
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    clock_fake_init(&f->fake);
    f->ticking = (struct clock){.mono = tick, .wall = look, .arg = &f->fake};
    assert_int_equal(loop_new(&f->loop, &(struct loop_options){.seed = 7, .clock = &f->ticking}, NULL),
                     EA_OK);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    for (size_t i = 0; i < f->n; i++) {
        if (f->ends[i].stream != NULL) {
            end_abort(&f->ends[i]);
        }
        buf_fini(&f->ends[i].got);
    }
    loop_free(f->loop);
    free(f);
    return 0;
}

static unsigned closed(const struct fixture *f)
{
    unsigned n = 0;

    for (size_t i = 0; i < f->n; i++) {
        n += f->ends[i].closes;
    }
    return n;
}

/* Every step does some, none does many, until all are done. */
static void few_at_a_time(struct fixture *f, unsigned (*done)(const struct fixture *f))
{
    for (unsigned before = done(f), steps = 0; before < CROWD; before = done(f)) {
        (void)loop_step(f->loop);
        assert_in_range(done(f) - before, 0, FEW);
        assert_true(steps++ < 10 * CROWD);
    }
}

static void a_crowd_that_leaves_is_let_go_little_by_little(void **state)
{
    struct fixture *f = *state;
    int peers[CROWD];

    for (f->n = 0; f->n < CROWD; f->n++) {
        struct stream *stream;
        int fds[2];

        tcp_pair(fds);
        peers[f->n] = fds[0];
        assert_int_equal(socket_stream_new(&stream, f->loop, fds[1], NULL), EA_OK);
        end_start_without_end(&f->ends[f->n], stream);
    }
    for (size_t i = 0; i < CROWD / 2; i++) {
        (void)close(peers[i]);
        end_abort(&f->ends[CROWD / 2 + i]);
    }
    few_at_a_time(f, closed);
    for (size_t i = 0; i < CROWD / 2; i++) {
        assert_int_equal(f->ends[i].reason, EA_CLOSED);
        (void)close(peers[CROWD / 2 + i]);
    }
}

static void on_accept(struct stream *stream, void *user)
{
    struct fixture *f = user;

    end_start_without_end(&f->ends[f->n++], stream);
}

static unsigned accepted(const struct fixture *f)
{
    return (unsigned)f->n;
}

static struct listener *open_listener(struct fixture *f)
{
    struct listener_options options = {.address = STR("127.0.0.1"), .on_accept = on_accept, .user = f};
    struct listener *listener;

    assert_int_equal(listener_open(&listener, f->loop, &options, NULL), EA_OK);
    return listener;
}

static int dial(const struct listener *listener)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    address.sin_port = htons(listener_port(listener));
    assert_int_equal(connect(fd, (const struct sockaddr *)&address, sizeof address), 0);
    return fd;
}

static void a_crowd_that_connects_is_let_in_little_by_little(void **state)
{
    struct fixture *f = *state;
    struct listener *listener = open_listener(f);
    int peers[CROWD];

    for (size_t i = 0; i < CROWD; i++) {
        peers[i] = dial(listener);
    }
    few_at_a_time(f, accepted);
    for (size_t i = 0; i < CROWD; i++) {
        (void)close(peers[i]);
    }
    listener_close(listener);
}

static void who_comes_and_goes_without_end_does_not_pile_up(void **state)
{
    struct fixture *f = *state;
    struct listener *listener = open_listener(f);

    for (size_t i = 0; i < CROWD; i++) {
        (void)close(dial(listener));
    }
    while (closed(f) < CROWD) {
        (void)loop_step(f->loop);
        assert_in_range(f->n - closed(f), 0, FEW);
    }
    listener_close(listener);
}

static size_t received(const struct fixture *f)
{
    size_t n = 0;

    for (size_t i = 0; i < f->n; i++) {
        n += f->ends[i].got.n;
    }
    return n;
}

static void busy_connections_stay_limited_after_a_stall(void **state)
{
    static const char input[100 * 1024];
    struct fixture *f = *state;
    int peers[FEW];

    for (f->n = 0; f->n < FEW; f->n++) {
        struct stream *stream;
        int fds[2];

        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
        peers[f->n] = fds[0];
        assert_int_equal(write(fds[0], input, sizeof input), sizeof input);
        assert_int_equal(socket_stream_new(&stream, f->loop, fds[1], NULL), EA_OK);
        socket_stream_enable_fairness(stream, false);
        end_start(&f->ends[f->n], stream);
    }
    (void)loop_step(f->loop);
    assert_true(stream_has_more(f->ends[0].stream));
    size_t before = received(f);
    clock_fake_advance_us(&f->fake, 200000);
    (void)loop_step(f->loop);
    assert_true(loop_was_stalled(f->loop));
    assert_in_range(received(f) - before, 1, 2 * LOOP_READ_BYTES); /* the budget of one iteration */
    assert_true(stream_input_is_queued(f->ends[FEW - 1].stream));
    STEP_UNTIL(f->loop, received(f) == FEW * sizeof input);
    assert_false(stream_input_is_queued(f->ends[FEW - 1].stream));
    for (size_t i = 0; i < FEW; i++) {
        (void)close(peers[i]);
    }
}

static unsigned fired;

static void count(struct loop *loop, struct loop_timer *timer)
{
    fired++;
}

static unsigned fired_now(const struct fixture *f)
{
    return fired;
}

static void timers_that_take_long_fire_little_by_little(void **state)
{
    struct fixture *f = *state;
    struct loop_timer timers[CROWD];

    fired = 0;
    memset(timers, 0, sizeof timers);
    for (size_t i = 0; i < CROWD; i++) {
        timers[i].fire = count;
        loop_timer_start(f->loop, &timers[i], loop_now(f->loop));
    }
    few_at_a_time(f, fired_now);
}

/* Turns that take `us` for each KiB that one of the crowd is read; somebody else is there, or not. */
static void take_turns(struct read_fairness *fairness, struct mono *now, int64_t us, bool other)
{
    for (unsigned i = 0; i < 200; i++) {
        read_fairness_begin_iteration(fairness, *now, false);
        if (other) {
            fairness->last_normal_read = *now;
        }
        fairness->classes_read = 1U << READ_ORDINARY_BUSY;
        *now = mono_add_us(*now, us * (int64_t)fairness->busy_read_bytes / 1024);
        read_fairness_end_iteration(fairness, *now);
    }
}

static void a_share_is_as_large_as_others_can_bear(void **state)
{
    struct read_fairness fairness = {.busy_read_bytes = READ_FAIRNESS_MAX_BYTES};
    struct mono now = {1000000};

    take_turns(&fairness, &now, 80, true);
    assert_in_range(fairness.busy_read_bytes, 600, 1500); /* around 100 us */
    take_turns(&fairness, &now, 1000, true);
    assert_int_equal(fairness.busy_read_bytes, 512); /* some requests in any case */
    take_turns(&fairness, &now, 10, true);
    assert_in_range(fairness.busy_read_bytes, READ_FAIRNESS_MAX_BYTES - 127, READ_FAIRNESS_MAX_BYTES);
    take_turns(&fairness, &now, 1000, false);
    assert_int_equal(fairness.busy_read_bytes, READ_FAIRNESS_MAX_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(a_crowd_that_leaves_is_let_go_little_by_little),
        T(a_crowd_that_connects_is_let_in_little_by_little),
        T(who_comes_and_goes_without_end_does_not_pile_up),
        T(busy_connections_stay_limited_after_a_stall),
        T(timers_that_take_long_fire_little_by_little),
#undef T
        cmocka_unit_test(a_share_is_as_large_as_others_can_bear),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
