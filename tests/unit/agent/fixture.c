#include "fixture.h"

#include <string.h>

#include "base/log.h"

struct agent_fixture fixture;

static void submit(struct store *store, unsigned worker, struct election_request *request)
{
    assert_null(fixture.pending[request->op]);
    assert_true(mono_before(fixture.clock.mono, request->deadline));
    fixture.pending[request->op] = request;
}

static void status(struct store *store, struct store_status *out)
{
    *out = (struct store_status){.state = fixture.state};
}

static void count(struct store *store, void (*row)(void *arg, struct str kind, uint64_t elections), void *arg)
{
    row(arg, STR("local"), 1);
}

static void keep_line(void *arg, enum log_level level, struct str line)
{
    buf_add_str(&fixture.log, line);
}

void fixture_init(void)
{
    static const struct store_ops ops = {.name = "fake",
                                         .sharing = STORE_SHARED,
                                         .partial_count = true,
                                         .submit = submit,
                                         .status = status,
                                         .count = count};
    fixture = (struct agent_fixture){.store.ops = &ops, .state = STORE_UP};
    clock_fake_init(&fixture.clock);
    fixture.clock.mono.us = INT64_C(3600000000); /* the start of a minute */
    log_set_sink(&(struct log_sink){.write = keep_line});
    assert_int_equal(loop_new(&fixture.loop, &(struct loop_options){.clock = &fixture.clock.clock}, NULL),
                     EA_OK);
}

void fixture_fini(void)
{
    loop_free(fixture.loop);
    buf_fini(&fixture.log);
}

void advance_ms(int64_t ms)
{
    clock_fake_advance_us(&fixture.clock, ms * 1000);
    while (loop_step(fixture.loop)) {
    }
}

struct election_request *take_request(enum election_op op)
{
    struct election_request *request = fixture.pending[op];
    assert_non_null(request);
    fixture.pending[op] = NULL;
    return request;
}

void expect_request_after_ms(enum election_op op, int64_t ms)
{
    advance_ms(ms - 1);
    assert_null(fixture.pending[op]);
    advance_ms(1);
    assert_non_null(fixture.pending[op]);
}

unsigned count_logged(const char *text)
{
    unsigned n = 0;
    struct str rest = buf_str(&fixture.log);
    for (struct str line; str_split(&rest, '\n', &line);) {
        n += line.n > 0 && memmem(line.p, line.n, text, strlen(text)) != NULL;
    }
    return n;
}
