#include "dial.h"

#include <string.h>

struct dial dial;

static void select_latest(void)
{
    while (dial.n_attempts > 0 && !dial.attempts[dial.n_attempts - 1].is_pending) {
        dial.n_attempts--;
    }
    dial.connecting = dial.n_attempts > 0;
    if (dial.connecting) {
        dial.options = dial.attempts[dial.n_attempts - 1].options;
        memcpy(dial.host, dial.attempts[dial.n_attempts - 1].host, sizeof dial.host);
    }
}

struct connect *connect_open(struct loop *loop, const struct connect_options *options)
{
    assert_true(dial.n_attempts < sizeof dial.attempts / sizeof dial.attempts[0]);
    assert_true(options->host.n < sizeof dial.host);
    struct connect *connect = &dial.attempts[dial.n_attempts++];
    *connect = (struct connect){.options = *options, .is_pending = true};
    memcpy(connect->host, options->host.p, options->host.n);
    dial.connects++;
    select_latest();
    return connect;
}

void connect_cancel(struct connect *connect)
{
    assert_true(connect->is_pending);
    connect->is_pending = false;
    select_latest();
}

static struct connect_options take_latest(void)
{
    struct connect_options options = dial.options;
    assert_true(dial.connecting);
    connect_cancel(&dial.attempts[dial.n_attempts - 1]);
    return options;
}

static void peer_data(struct stream *stream, const uint8_t *bytes, size_t n)
{
    buf_add(&dial.asked, bytes, n);
}

static void peer_closed(struct stream *stream, enum err reason)
{
    if (dial.peer == stream) {
        dial.peer = NULL;
    }
}

int dial_set_up(void **state)
{
    const struct loop_options options = {.clock = &dial.clock.clock, .seed = 1};
    clock_fake_init(&dial.clock);
    return loop_new(&dial.loop, &options, NULL) == EA_OK ? 0 : -1;
}

int dial_tear_down(void **state)
{
    loop_free(dial.loop);
    buf_fini(&dial.asked);
    return 0;
}

void dial_turn(void)
{
    for (int i = 0; i < 300 && loop_step(dial.loop); i++) {
    }
}

void dial_wait_us(int64_t us)
{
    clock_fake_advance_us(&dial.clock, us);
    dial_turn();
}

void dial_accept(size_t fragment)
{
    static const struct stream_handler handler = {.on_data = peer_data, .on_closed = peer_closed};
    struct stream *ours;
    struct connect_options options = take_latest();
    buf_clear(&dial.asked);
    memstream_pair(dial.loop, &(struct memstream_options){.fragment = fragment}, &ours, &dial.peer);
    stream_start(dial.peer, &handler, NULL);
    options.done(options.user, ours, EA_OK, NULL);
    dial_turn();
}

void dial_refuse(void)
{
    struct error error;
    struct connect_options options = take_latest();
    (void)error_set(&error, EA_IO, "connection refused");
    options.done(options.user, NULL, EA_IO, &error);
    dial_turn();
}
