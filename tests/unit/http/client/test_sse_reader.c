#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "http/client/sse_reader.h"

static struct buf seen;
static unsigned most;

static bool on_event(void *user, const struct sse_event *event)
{
    buf_format(&seen, "<%.*s|%.*s|%.*s>", STR_ARG(event->id), STR_ARG(event->name), STR_ARG(event->data));
    return --most > 0;
}

/* Reads it in pieces of `step` bytes. */
static const char *events_of(const char *text, size_t step)
{
    struct sse_reader reader = {.past_first_line = false};
    struct str rest = str_of(text);
    buf_clear(&seen);
    most = 100;
    while (rest.n > 0) {
        size_t n = step < rest.n ? step : rest.n;
        assert_int_equal(sse_reader_read(&reader, str_from(rest.p, n), on_event, NULL), EA_OK);
        rest = str_from(rest.p + n, rest.n - n);
    }
    sse_reader_fini(&reader);
    buf_add(&seen, "", 1);
    return seen.p;
}

static void events_are_read_as_the_standard_says(void **state)
{
    static const struct {
        const char *text;
        const char *events;
    } rows[] = {
        {"id: 7\nevent: elected\ndata: {}\n\n", "<7|elected|{}>"},
        {"data: a\ndata: b\n\ndata:c\n\n", "<||a\nb><||c>"},
        {"data: a\r\n\r\ndata: b\r\rdata: c\n\n", "<||a><||b><||c>"},
        {":\n: awake\ndata: a\n\n:\n\n", "<||a>"},
        {"event: x\n\ndata: a\n\n", "<||a>"}, /* without data it is none */
        {"id: 1\ndata: a\n\ndata: b\n\n", "<1||a><1||b>"},
        {"data\n\n", "<||>"},
        {"data:  a\n\n", "<|| a>"},
        {"retry: 5\nother\ndata: a\n\n", "<||a>"},
        {"\xef\xbb\xbf"
         "data: a\n\n",
         "<||a>"},
        {"data: a\n", ""}, /* it never ended */
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (size_t step = 1; step < 9; step++) {
            assert_string_equal(events_of(rows[i].text, step), rows[i].events);
        }
    }
}

static void what_was_encoded_comes_back(void **state)
{
    struct buf out = BUF_EMPTY;
    sse_encode(&out, &(struct sse_event){.id = STR("1"), .name = STR("n"), .data = STR("a\n\nb")});
    buf_add(&out, "", 1);
    assert_string_equal(events_of(out.p, 3), "<1|n|a\n\nb>");
    buf_fini(&out);
}

static void who_has_enough_gets_no_more(void **state)
{
    struct sse_reader reader = {.past_first_line = false};
    buf_clear(&seen);
    most = 1;
    assert_int_equal(sse_reader_read(&reader, STR("data: a\n\ndata: b\n\n"), on_event, NULL), EA_OK);
    assert_true(str_eq(buf_str(&seen), STR("<||a>")));
    sse_reader_fini(&reader);
}

static void an_event_has_a_limit(void **state)
{
    struct sse_reader reader = {.past_first_line = false};
    enum err err = EA_OK;
    size_t lines = 0;
    for (; err == EA_OK; lines++) {
        err = sse_reader_read(&reader, STR("data: 0123456789\n"), on_event, NULL);
    }
    assert_int_equal(err, EA_TOO_LARGE);
    assert_in_range(lines, SSE_READER_BYTES_MAX / 20, SSE_READER_BYTES_MAX / 10);
    sse_reader_fini(&reader);
}

static int tear_down(void **state)
{
    buf_fini(&seen);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_are_read_as_the_standard_says),
        cmocka_unit_test(what_was_encoded_comes_back),
        cmocka_unit_test(who_has_enough_gets_no_more),
        cmocka_unit_test(an_event_has_a_limit),
    };
    return cmocka_run_group_tests(tests, NULL, tear_down);
}
