#include "dial.h"

#include <string.h>

struct dial dial;

struct connect *connect_open(struct loop *loop, const struct connect_options *options)
{
    assert_false(dial.connecting);
    assert_true(options->host.n < sizeof dial.host);
    dial.options = *options;
    memcpy(dial.host, options->host.p, options->host.n);
    dial.host[options->host.n] = '\0';
    dial.connecting = true;
    dial.connects++;
    return (struct connect *)(void *)&dial; /* opaque */
}

void connect_cancel(struct connect *connect)
{
    assert_true(dial.connecting);
    dial.connecting = false;
}

static void peer_data(struct stream *stream, const uint8_t *bytes, size_t n)
{
    buf_add(&dial.asked, bytes, n);
}

static void peer_closed(struct stream *stream, enum err reason)
{
    dial.peer = NULL;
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
    assert_true(dial.connecting);
    dial.connecting = false;
    buf_clear(&dial.asked);
    memstream_pair(dial.loop, &(struct memstream_options){.fragment = fragment}, &ours, &dial.peer);
    stream_start(dial.peer, &handler, NULL);
    dial.options.done(dial.options.user, ours, EA_OK, NULL);
    dial_turn();
}

void dial_refuse(void)
{
    struct error error;
    assert_true(dial.connecting);
    dial.connecting = false;
    (void)error_set(&error, EA_IO, "connection refused");
    dial.options.done(dial.options.user, NULL, EA_IO, &error);
    dial_turn();
}
