/* Input that may wait is read in batches while there is much of it, and nothing else ever waits. Time stands still unless a test
 * moves it. */
#include "support.h"

#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/crowd.h"
#include "net/gather.h"
#include "net/loop_private.h"
#include "net/plain.h"

#define CLIENTS 300 /* more than one system call tells of */

/* What clients say. */
#define BEAT "b"
#define ASK  "?"

struct fixture {
    struct clock_fake clock;
    struct loop *loop;
    struct end ends[CLIENTS];
    int peers[CLIENTS];
};

static void on_data(struct end *end, const uint8_t *bytes, size_t n)
{
    stream_may_wait(end->stream, bytes[0] != ASK[0]);
    if (end->user != NULL) {
        end_abort(end->user);
    }
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    f->loop = loop_make(&f->clock);
    for (size_t i = 0; i < CLIENTS; i++) {
        struct stream *stream;
        int fds[2];

        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
        assert_int_equal(plain_stream_new(&stream, f->loop, fds[1], NULL), EA_OK);
        plain_stream_share(stream);
        end_start_without_end(&f->ends[i], stream);
        f->ends[i].do_data = on_data;
        f->peers[i] = fds[0];
    }
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    for (size_t i = 0; i < CLIENTS; i++) {
        if (f->ends[i].stream != NULL) {
            end_abort(&f->ends[i]);
        }
        buf_fini(&f->ends[i].got);
        (void)close(f->peers[i]);
    }
    assert_int_equal(loop_gather(f->loop)->epoll, -1);
    loop_free(f->loop);
    free(f);
    return 0;
}

static void pass_ms(struct fixture *f, int64_t ms)
{
    clock_fake_advance_us(&f->clock, ms * 1000);
    settle(f->loop);
}

static void say(const struct fixture *f, size_t i, const char *word)
{
    assert_int_equal(write(f->peers[i], word, 1), 1);
}

/* In any case it is read with the next batch. */
static bool is_read_at_once(struct fixture *f, size_t i, const char *word)
{
    unsigned before = f->ends[i].datas;

    say(f, i, word);
    settle(f->loop);
    bool at_once = f->ends[i].datas > before;
    pass_ms(f, GATHER_MS);
    assert_int_equal(f->ends[i].datas, before + 1);
    return at_once;
}

/* For three seconds all beat, so often in each. */
static void beat(struct fixture *f, unsigned per_s)
{
    for (unsigned round = 0; round < 3 * per_s; round++) {
        for (size_t i = 0; i < CLIENTS; i++) {
            say(f, i, BEAT);
        }
        for (unsigned ms = 0; ms < 1000 / per_s; ms += 10) {
            pass_ms(f, 10);
        }
    }
}

#define SELDOM  1
#define BETWEEN 2
#define OFTEN   4
_Static_assert((SELDOM * CLIENTS) < GATHER_RATE / 2 && GATHER_RATE / 2 < BETWEEN * CLIENTS,
               "batches end between them");
_Static_assert((BETWEEN * CLIENTS) < GATHER_RATE && GATHER_RATE < OFTEN * CLIENTS,
               "batches begin between them");

static void batches_last_while_they_pay(void **state)
{
    struct fixture *f = *state;

    beat(f, BETWEEN);
    assert_true(is_read_at_once(f, 0, BEAT));
    beat(f, OFTEN);
    assert_false(is_read_at_once(f, 0, BEAT));
    beat(f, BETWEEN);
    assert_false(is_read_at_once(f, 0, BEAT));
    beat(f, SELDOM);
    assert_true(is_read_at_once(f, 0, BEAT));
}

static void when_all_fall_silent_the_loop_sleeps_again(void **state)
{
    struct fixture *f = *state;

    beat(f, OFTEN);
    for (unsigned i = 0; i < 300; i++) {
        pass_ms(f, 10);
    }
    assert_int_equal(loop_next(f->loop).us, MONO_NEVER.us);
    for (size_t i = 0; i < CLIENTS; i++) {
        assert_true(is_read_at_once(f, i, BEAT));
    }
}

static void who_asks_waits_no_more(void **state)
{
    struct fixture *f = *state;

    beat(f, OFTEN);
    assert_false(is_read_at_once(f, 0, ASK));
    assert_true(is_read_at_once(f, 0, ASK));
    assert_false(is_read_at_once(f, 1, BEAT));
}

static void after_a_pause_of_the_loop_all_are_read_in_its_first_turn(void **state)
{
    struct fixture *f = *state;

    beat(f, OFTEN);
    for (size_t i = 0; i < CLIENTS; i++) {
        f->ends[i].datas = 0;
        say(f, i, BEAT);
    }
    clock_fake_advance_us(&f->clock, 5000000);
    (void)loop_step(f->loop);
    for (size_t i = 0; i < CLIENTS; i++) {
        assert_int_equal(f->ends[i].datas, 1);
    }
}

static void ends_and_resets_are_noticed(void **state)
{
    struct fixture *f = *state;

    beat(f, OFTEN);
    end_write(&f->ends[1], "unread", 6); /* so its close is a reset */
    settle(f->loop);
    f->ends[1].datas = 0;
    say(f, 1, BEAT);
    for (size_t i = 0; i < 2; i++) {
        (void)close(f->peers[i]);
        f->peers[i] = -1;
        pass_ms(f, GATHER_MS);
        assert_int_equal(f->ends[i].closes, 1);
        assert_int_equal(f->ends[i].why, EA_CLOSED);
    }
    assert_int_equal(f->ends[1].datas, 1);
}

static void one_may_end_another_of_its_batch(void **state)
{
    struct fixture *f = *state;

    beat(f, OFTEN);
    for (size_t i = 0; i < 2; i++) {
        f->ends[i].user = &f->ends[1 - i];
        say(f, i, BEAT);
    }
    pass_ms(f, GATHER_MS);
    assert_int_equal(f->ends[0].closes + f->ends[1].closes, 1);
}

static void a_paused_stream_is_not_read(void **state)
{
    struct fixture *f = *state;

    beat(f, OFTEN);
    f->ends[0].datas = 0;
    stream_pause(f->ends[0].stream);
    say(f, 0, BEAT);
    pass_ms(f, GATHER_MS);
    assert_int_equal(f->ends[0].datas, 0);
    stream_resume(f->ends[0].stream);
    pass_ms(f, GATHER_MS);
    assert_int_equal(f->ends[0].datas, 1);
}

static void much_input_and_much_output_wait_for_no_batch(void **state)
{
    static uint8_t bytes[1 << 20];
    struct fixture *f = *state;

    beat(f, OFTEN);
    end_write(&f->ends[0], bytes, sizeof bytes);
    STEP_UNTIL(f->loop, read(f->peers[0], bytes, sizeof bytes) < 0 && stream_backlog(f->ends[0].stream) == 0);

    size_t all = buf_str(&f->ends[1].got).n + 4 * CROWD_SHARE_BYTES;
    assert_int_equal(write(f->peers[1], bytes, 4 * CROWD_SHARE_BYTES), 4 * CROWD_SHARE_BYTES);
    pass_ms(f, GATHER_MS);
    STEP_UNTIL(f->loop, buf_str(&f->ends[1].got).n == all);
}

static void without_a_descriptor_left_all_is_read_at_once(void **state)
{
    struct fixture *f = *state;
    struct rlimit before;

    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    beat(f, OFTEN);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_true(is_read_at_once(f, 0, BEAT));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(batches_last_while_they_pay),
        T(when_all_fall_silent_the_loop_sleeps_again),
        T(who_asks_waits_no_more),
        T(after_a_pause_of_the_loop_all_are_read_in_its_first_turn),
        T(ends_and_resets_are_noticed),
        T(one_may_end_another_of_its_batch),
        T(a_paused_stream_is_not_read),
        T(much_input_and_much_output_wait_for_no_batch),
        T(without_a_descriptor_left_all_is_read_at_once),
#undef T
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
