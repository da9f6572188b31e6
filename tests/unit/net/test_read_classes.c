/* The order and size of reads when connections have more input than an iteration can take. */
#include "support.h"

#include <sys/socket.h>
#include <unistd.h>

#include "net/read_fairness.h"
#include "net/socket.h"

#define KIB         ((size_t)1024)
#define CONNECTIONS 60

static const struct mono now = {1000000};

static void init_reader(struct reader *reader, enum read_class read_class, int waited_ms)
{
    reader_init(reader);
    reader->priority_reads = read_class == READ_PRIORITY || read_class == READ_PRIORITY_BUSY;
    reader->busy_reads = read_class == READ_PRIORITY_BUSY || read_class == READ_ORDINARY_BUSY;
    reader->new_reads = read_class == READ_NEW;
    reader->waiting_since = mono_add_ms(now, -waited_ms);
}

static void each_class_has_its_budget(void **state)
{
    static const struct {
        size_t priority_kib;
        size_t ordinary_kib;
        enum read_class read_class;
        int waited_ms;
        bool was_read;
        bool expected;
    } rows[] = {
        {0, 7, READ_NEW, 0, true, true},
        {100, 8, READ_NEW, 0, true, false},
        {255, 999, READ_PRIORITY, 0, true, true},
        {256, 0, READ_PRIORITY, 0, true, false},
        {256, 0, READ_PRIORITY, 0, false, true},
        {0, 0, READ_PRIORITY_BUSY, 99, true, false},
        {7, 999, READ_PRIORITY_BUSY, 100, true, true},
        {8, 0, READ_PRIORITY_BUSY, 100, true, false},
        {8, 0, READ_PRIORITY_BUSY, 0, false, true},
        {0, 7, READ_ORDINARY, 0, true, true},
        {0, 8, READ_ORDINARY, 0, true, false},
        {100, 57, READ_ORDINARY, 0, true, true},
        {100, 58, READ_ORDINARY, 0, true, false},
        {0, 999, READ_ORDINARY, 0, false, true},
        {0, 0, READ_ORDINARY_BUSY, 99, true, false},
        {0, 7, READ_ORDINARY_BUSY, 100, true, true},
        {0, 8, READ_ORDINARY_BUSY, 100, true, false},
        {0, 999, READ_ORDINARY_BUSY, 0, false, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct read_fairness fairness;
        struct reader reader;
        read_fairness_init(&fairness);
        read_fairness_begin_iteration(&fairness, now, false);
        fairness.budget = 8 * KIB;
        fairness.priority_bytes = fairness.priority_cost = rows[i].priority_kib * KIB;
        fairness.new_cost = fairness.ordinary_cost = rows[i].ordinary_kib * KIB;
        fairness.classes_read = rows[i].was_read ? 1U << rows[i].read_class : 0;
        init_reader(&reader, rows[i].read_class, rows[i].waited_ms);
        if (read_fairness_may_read(&fairness, &reader) != rows[i].expected) {
            fail_msg("row %zu", i);
        }
    }
}

static void the_size_of_a_read_depends_on_the_age_of_its_input(void **state)
{
    static const struct {
        size_t expected;
        enum read_class read_class;
        int waited_ms;
        bool was_stalled;
    } rows[] = {
        {4 * KIB, READ_ORDINARY, 99, false},  {64 * KIB, READ_ORDINARY, 100, false},
        {64 * KIB, READ_PRIORITY, 0, true},   {512, READ_ORDINARY_BUSY, 99, true},
        {512, READ_PRIORITY_BUSY, 99, false}, {4 * KIB, READ_ORDINARY_BUSY, 100, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct read_fairness fairness;
        struct reader reader;
        read_fairness_init(&fairness);
        read_fairness_begin_iteration(&fairness, now, rows[i].was_stalled);
        fairness.busy_read_bytes = 512;
        init_reader(&reader, rows[i].read_class, rows[i].waited_ms);
        assert_int_equal(read_fairness_limit(&fairness, &reader), rows[i].expected);
    }
}

static void a_new_connection_gets_a_small_read_under_overload(void **state)
{
    struct read_fairness fairness;
    struct reader waiting;
    struct reader reader;
    read_fairness_init(&fairness);
    read_fairness_begin_iteration(&fairness, now, true);
    reader_init(&reader);
    assert_int_equal(read_fairness_limit(&fairness, &reader), 64 * KIB);
    init_reader(&waiting, READ_ORDINARY, 0);
    read_fairness_enqueue(&fairness, &waiting);
    assert_int_equal(read_fairness_limit(&fairness, &reader), 2 * KIB);
    reader_note_request(&reader, false);
    assert_int_equal(read_fairness_limit(&fairness, &reader), 64 * KIB);
}

static void a_handshake_has_priority_until_the_first_request(void **state)
{
    enum request { NONE, ORDINARY, URGENT };
    static const struct {
        enum request requests[2];
        unsigned reads;
        bool has_handshake;
        bool expected;
    } rows[] = {
        {{NONE}, 0, false, false},    {{NONE}, 5, true, true},   {{NONE}, 6, true, false},
        {{ORDINARY}, 2, true, false}, {{URGENT}, 2, true, true}, {{URGENT, ORDINARY}, 2, true, true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct read_fairness fairness;
        struct reader waiting;
        struct reader reader;
        read_fairness_init(&fairness);
        read_fairness_begin_iteration(&fairness, now, false);
        reader_init(&waiting);
        read_fairness_enqueue(&fairness, &waiting);
        reader_init(&reader);
        if (rows[i].has_handshake) {
            reader_expect_handshake(&reader);
        }
        for (unsigned n = 0; n < rows[i].reads; n++) {
            (void)read_fairness_count(&fairness, &reader, 100, KIB);
        }
        for (size_t n = 0; n < ARRAY_LENGTH(rows[i].requests) && rows[i].requests[n] != NONE; n++) {
            reader_note_request(&reader, rows[i].requests[n] == URGENT);
        }
        read_fairness_enqueue(&fairness, &reader);
        if ((read_fairness_dequeue(&fairness) == &reader) != rows[i].expected) {
            fail_msg("row %zu", i);
        }
    }
}

static void the_budget_follows_the_duration_of_iterations(void **state)
{
    static const struct {
        size_t before_kib;
        int64_t took_ms;
        size_t after_kib;
    } rows[] = {{64, 20, 68}, {64, 21, 32}, {6, 500, 4}, {126, 1, 128}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct read_fairness fairness;
        read_fairness_init(&fairness);
        read_fairness_begin_iteration(&fairness, now, false);
        fairness.budget = rows[i].before_kib * KIB;
        read_fairness_end_iteration(&fairness, mono_add_ms(now, rows[i].took_ms));
        assert_int_equal(fairness.budget, rows[i].after_kib * KIB);
    }
}

/* --- On sockets --- */

struct fixture {
    struct clock_fake clock;
    struct loop *loop;
    struct end ends[CONNECTIONS];
    int peers[CONNECTIONS];
};

static void send_bytes(const struct fixture *f, size_t i, size_t n)
{
    static const char input[32 * KIB];
    assert_int_equal(write(f->peers[i], input, n), n);
}

/* Opens connections that are no longer new. */
static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof *f);
    f->loop = loop_make(&f->clock);
    for (size_t i = 0; i < CONNECTIONS; i++) {
        struct stream *stream;
        int fds[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
        f->peers[i] = fds[0];
        assert_int_equal(socket_stream_new(&stream, f->loop, fds[1], NULL), EA_OK);
        socket_stream_enable_fairness(stream, false);
        end_start(&f->ends[i], stream);
        for (size_t n = 1; n <= 10; n++) {
            send_bytes(f, i, 1);
            STEP_UNTIL(f->loop, f->ends[i].got.n == n);
        }
        buf_clear(&f->ends[i].got);
    }
    clock_fake_advance_us(&f->clock, 60000); /* past the catch-up that follows the start of the loop */
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < CONNECTIONS; i++) {
        end_abort(&f->ends[i]);
        (void)close(f->peers[i]);
    }
    loop_free(f->loop);
    for (size_t i = 0; i < CONNECTIONS; i++) {
        buf_fini(&f->ends[i].got);
    }
    mem_free(f);
    return 0;
}

static size_t count_read(const struct fixture *f)
{
    size_t n = 0;
    for (size_t i = 0; i < CONNECTIONS; i++) {
        n += f->ends[i].got.n > 0;
    }
    return n;
}

static void a_leader_is_read_before_the_connections_that_wait(void **state)
{
    struct fixture *f = *state;
    stream_note_request(f->ends[0].stream, true);
    for (size_t i = 1; i < CONNECTIONS; i++) {
        send_bytes(f, i, 4000);
    }
    send_bytes(f, 0, 100);
    (void)loop_step(f->loop);
    assert_int_equal(f->ends[0].got.n, 100);
    assert_in_range(count_read(f), 2, CONNECTIONS - 10);
    STEP_UNTIL(f->loop, count_read(f) == CONNECTIONS);
}

static void a_connection_can_close_while_it_waits(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < CONNECTIONS; i++) {
        send_bytes(f, i, 4000);
    }
    (void)loop_step(f->loop);
    assert_in_range(count_read(f), 2, CONNECTIONS - 10); /* teardown() aborts the rest */
}

static void input_that_waited_since_a_stall_is_still_stale(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < CONNECTIONS; i++) {
        send_bytes(f, i, 4000);
    }
    clock_fake_advance_us(&f->clock, 5000000);
    (void)loop_step(f->loop);
    size_t late = 0;
    while (f->ends[late].got.n > 0) {
        assert_true(++late < CONNECTIONS);
    }
    clock_fake_advance_us(&f->clock, 60000);
    STEP_UNTIL(f->loop, f->ends[late].got.n > 0);
    assert_false(loop_was_stalled(f->loop));
    assert_true(stream_input_is_stale(f->ends[late].stream));
}

static void the_delay_is_that_of_the_input_and_not_of_the_backlog(void **state)
{
    struct fixture *f = *state;
    const struct end *end = &f->ends[0];
    send_bytes(f, 0, 12 * KIB);
    for (int64_t i = 0; i < 3; i++) {
        (void)loop_step(f->loop);
        assert_int_equal(stream_input_delay_ms(end->stream), 40 * i);
        clock_fake_advance_us(&f->clock, 40000);
    }
    /* A client that keeps the connection busy, but whose input never waits for long. */
    send_bytes(f, 0, 4 * KIB);
    for (unsigned i = 0; i < 50; i++) {
        size_t before = end->got.n;
        send_bytes(f, 0, 4 * KIB);
        STEP_UNTIL(f->loop, end->got.n >= before + 4 * KIB);
        assert_in_range(stream_input_delay_ms(end->stream), 0, 80);
        clock_fake_advance_us(&f->clock, 40000);
    }
}

static void reply(struct end *end, const uint8_t *bytes, size_t n)
{
    end_write(end, "x", 1);
}

struct writer {
    struct loop_timer timer;
    struct loop_task task;
    unsigned *fired;
};

static void do_nothing(struct loop *loop, struct loop_task *task) {}

static void queue_task(struct loop *loop, struct loop_timer *timer)
{
    struct writer *writer = CONTAINER_OF(timer, struct writer, timer);
    (*writer->fired)++;
    loop_at_end(loop, LOOP_STAGE_STREAM, &writer->task);
}

/* The renewals of Hold streams are timers. */
static void timers_get_a_share_of_a_busy_iteration(void **state)
{
    struct fixture *f = *state;
    struct writer writers[CONNECTIONS];
    unsigned fired = 0;
    for (size_t i = 0; i < CONNECTIONS; i++) {
        writers[i] = (struct writer){.timer.fire = queue_task, .task.run = do_nothing, .fired = &fired};
        loop_timer_start(f->loop, &writers[i].timer, mono_add_ms(f->clock.mono, 1));
        f->ends[i].do_data = reply;
        send_bytes(f, i, 1);
    }
    clock_fake_advance_us(&f->clock, 5000);
    (void)loop_step(f->loop);
    unsigned first = fired;
    STEP_UNTIL(f->loop, *writers[0].fired == CONNECTIONS);
    (void)loop_step(f->loop);
    assert_in_range(first, CONNECTIONS / 4, CONNECTIONS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_class_has_its_budget),
        cmocka_unit_test(the_size_of_a_read_depends_on_the_age_of_its_input),
        cmocka_unit_test(a_new_connection_gets_a_small_read_under_overload),
        cmocka_unit_test(a_handshake_has_priority_until_the_first_request),
        cmocka_unit_test(the_budget_follows_the_duration_of_iterations),
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(a_leader_is_read_before_the_connections_that_wait),
        T(timers_get_a_share_of_a_busy_iteration),
        T(a_connection_can_close_while_it_waits),
        T(input_that_waited_since_a_stall_is_still_stale),
        T(the_delay_is_that_of_the_input_and_not_of_the_backlog),
#undef T
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
