/* Words between agents: what is written is read, and nothing else is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/peer_message.h"

static const struct peer_message message = {
    .type = PEER_STEP_DOWN,
    .kind = {"default", 7},
    .election = {"a b", 3},
    .token = 1234567890123,
    .candidate = {"m\xc3\xa4x", 4},
    .priority = 3,
    .by_handover = true,
    .waited_ms = 4000,
    .drain_ms = 500,
};

static void what_is_written_is_read(void **state)
{
    (void)state;
    struct buf text = BUF_EMPTY;
    struct peer_message out;
    peer_message_format(&message, &text);
    assert_true(peer_message_parse(buf_str(&text), &out));
    assert_int_equal(out.type, message.type);
    assert_true(str_eq(out.kind, message.kind) && str_eq(out.election, message.election) &&
                str_eq(out.candidate, message.candidate));
    assert_true(out.token == message.token && out.priority == 3 && out.by_handover);
    assert_int_equal(out.waited_ms, 4000);
    assert_int_equal(out.drain_ms, 500);
    for (size_t n = 0; n < text.n; n++) { /* the last number may be shorter */
        assert_true(!peer_message_parse(str_from(text.p, n), &out) || n > text.n - 3);
    }
    buf_fini(&text);
}

static void a_version_goes_with_it(void **state)
{
    (void)state;
    struct buf text = BUF_EMPTY;
    struct peer_message out;
    struct peer_message bound = message;
    bound.version = (struct lease_version){.at = 1234567890123456, .by = UINT64_MAX};
    peer_message_format(&bound, &text);
    assert_true(peer_message_parse(buf_str(&text), &out));
    assert_true(lease_version_equal(out.version, bound.version) && out.drain_ms == 500);
    assert_true(!peer_message_parse(STR("plea\ttake\t5\tdefault\te\ta\t1\t0\t0\t0\t7"), &out));
    assert_true(!peer_message_parse(STR("plea\ttake\t5\tdefault\te\ta\t1\t0\t0\t0\t7\t0"), &out));
    assert_true(!peer_message_parse(STR("plea\ttake\t5\tdefault\te\ta\t1\t0\t0\t0\t7\t8\t9"), &out));
    assert_true(peer_message_parse(STR("plea\ttake\t5\tdefault\te\ta\t1\t0\t0\t0"), &out) &&
                out.version.by == 0);
    buf_fini(&text);
}

static void every_word_is_read(void **state)
{
    (void)state;
    static const char *const words[] = {"move", "who",  "take", "give", "here",
                                        "done", "wait", "gone", "drop"};
    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
        struct buf text = BUF_EMPTY;
        struct peer_message out;
        const char *candidate = i == PEER_LEADER_PRIORITY ? "" : "a";
        buf_format(&text, "plea\t%s\t5\tdefault\te\t%s\t1\t0\t0\t0", words[i], candidate);
        assert_true(peer_message_parse(buf_str(&text), &out));
        assert_int_equal(out.type, i);
        buf_fini(&text);
    }
}

static void what_is_no_plea_is_refused(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "",
        "elected\t5\t1\tdefault\te\ta\t\t1000",
        "plea\tmove\t0\tdefault\te\ta\t1\t0\t0\t0",
        "plea\tmove\t9007199254740992\tdefault\te\ta\t1\t0\t0\t0",
        "plea\tgo\t5\tdefault\te\ta\t1\t0\t0\t0",
        "plea\tmove\t5\tde fault\te\ta\t1\t0\t0\t0",
        "plea\tmove\t5\tdefault\t\ta\t1\t0\t0\t0",
        "plea\tmove\t5\tdefault\te\t\t1\t0\t0\t0",
        "plea\twho\t5\tdefault\te\ta\t1\t0\t0\t0",
        "plea\tmove\t5\tdefault\te\ta\t-1\t0\t0\t0",
        "plea\tmove\t5\tdefault\te\ta\t1\t2\t0\t0",
        "plea\tmove\t5\tdefault\te\ta\t1\t0\t0\t2147483648",
        "plea\tmove\t5\tdefault\te\ta\t1\t0\t0\t0\t0",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct peer_message out;
        assert_false(peer_message_parse(str_of(texts[i]), &out));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_written_is_read),
        cmocka_unit_test(a_version_goes_with_it),
        cmocka_unit_test(every_word_is_read),
        cmocka_unit_test(what_is_no_plea_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
