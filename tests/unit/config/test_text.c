#include "support.h"

#include "config/text.h"

static void check(struct str saved, struct str plain)
{
    struct buf text = BUF_EMPTY;
    buf_add_str(&text, saved);
    text_normalize(&text);
    assert_int_equal(text.n, plain.n);
    if (plain.n > 0) {
        assert_memory_equal(text.p, plain.p, plain.n);
    }
    buf_fini(&text);
}

static void utf8_stays_but_for_its_mark(void **state)
{
    check(STR(""), STR(""));
    check(STR("a"), STR("a"));
    check(STR("z\xc3\xbc\n"), STR("z\xc3\xbc\n"));
    check(STR("\xef\xbb\xbf"
              "a\n"),
          STR("a\n"));
    check(STR("\xff broken"), STR("\xff broken"));
}

static void utf16_becomes_utf8(void **state)
{
    check(STR("\xff\xfe"
              "a\0\xfc\0\xac\x20\x3d\xd8\x00\xde"),
          STR("a\xc3\xbc\xe2\x82\xac\xf0\x9f\x98\x80"));
    check(STR("\xfe\xff\0a\0\n"), STR("a\n"));
    check(STR("a\0\n\0"), STR("a\n"));
    check(STR("\0a\0\n"), STR("a\n"));
    check(STR("\xff\xfe"), STR(""));
}

static void broken_utf16_is_marked(void **state)
{
    check(STR("\xff\xfe\x3d\xd8"
              "a\0"),
          STR("\xef\xbf\xbd"
              "a"));
    check(STR("\xff\xfe\x00\xde"), STR("\xef\xbf\xbd"));
    check(STR("\xff\xfe"
              "a\0b"),
          STR("a\xef\xbf\xbd"));
}

static void lines_end_alike(void **state)
{
    check(STR("a\r\nb\r\n"), STR("a\nb\n"));
    check(STR("a\rb\r"), STR("a\nb\n"));
    check(STR("a\rb\n"), STR("a\rb\n"));
}

static void lines_are_numbered_from_one(void **state)
{
    assert_int_equal(text_line_of(STR("a\nb\nc"), 0), 1);
    assert_int_equal(text_line_of(STR("a\nb\nc"), 2), 2);
    assert_int_equal(text_line_of(STR("a\nb\nc"), 99), 3);
}

/* Any text comes back from UTF-16 as it went there. */
static void random_texts_come_back(void **state)
{
    uint64_t random = 1;
    for (int round = 0; round < 2000; round++) {
        struct buf plain = BUF_EMPTY;
        struct buf saved = BUF_EMPTY;
        buf_add(&saved, "\xff\xfe", 2);
        for (int i = 0; i < 20; i++) {
            random = random * 6364136223846793005U + 1442695040888963407U;
            uint32_t c = (uint32_t)(random >> 33) % (i % 3 == 0 ? 0x80 : i % 3 == 1 ? 0x3000 : 0x110000);
            if ((c >= 0xd800 && c < 0xe000) || c == '\r') {
                continue;
            }
            uint32_t units[2] = {c, 0};
            if (c >= 0x10000) {
                units[0] = 0xd800 + ((c - 0x10000) >> 10);
                units[1] = 0xdc00 + ((c - 0x10000) & 0x3ff);
            }
            for (int u = 0; u < (c >= 0x10000 ? 2 : 1); u++) {
                const char bytes[2] = {(char)(units[u] & 0xff), (char)(units[u] >> 8)};
                buf_add(&saved, bytes, 2);
            }
            const char utf8[4][4] = {
                {(char)c},
                {(char)(0xc0 | c >> 6), (char)(0x80 | (c & 0x3f))},
                {(char)(0xe0 | c >> 12), (char)(0x80 | (c >> 6 & 0x3f)), (char)(0x80 | (c & 0x3f))},
                {(char)(0xf0 | c >> 18), (char)(0x80 | (c >> 12 & 0x3f)), (char)(0x80 | (c >> 6 & 0x3f)),
                 (char)(0x80 | (c & 0x3f))}};
            size_t n = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;
            buf_add(&plain, utf8[n - 1], n);
        }
        assert_true(str_is_utf8(buf_str(&plain)));
        check(buf_str(&saved), buf_str(&plain));
        buf_fini(&plain);
        buf_fini(&saved);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(utf8_stays_but_for_its_mark), cmocka_unit_test(utf16_becomes_utf8),
        cmocka_unit_test(broken_utf16_is_marked),      cmocka_unit_test(lines_end_alike),
        cmocka_unit_test(lines_are_numbered_from_one), cmocka_unit_test(random_texts_come_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
