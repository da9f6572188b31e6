#include "support.h"

#include "config/dotenv.h"

/* Entries as "line name=value|" in a row. */
static void keep_entry(void *arg, unsigned line, struct str name, struct str value)
{
    buf_format(arg, "%u %.*s=%.*s|", line, STR_ARG(name), STR_ARG(value));
}

static bool look_up(void *arg, struct str name, struct str *value)
{
    *value = STR("outside");
    return str_eq(name, STR("HOME")) || str_eq(name, STR("BOTH"));
}

static void keep_unset(void *arg, unsigned line, struct str name, struct str missing)
{
    buf_format(arg, "%u %.*s lacks %.*s|", line, STR_ARG(name), STR_ARG(missing));
}

static void keep_unexpanded(void *arg, unsigned line, struct str name)
{
    buf_format(arg, "%u %.*s unexpanded|", line, STR_ARG(name));
}

static enum err parse(struct str text, struct buf *out, struct error *error)
{
    const struct dotenv_reader reader = {keep_entry, look_up, keep_unset, keep_unexpanded, out};
    return dotenv_parse(text, ".env", &reader, error);
}

static void check_entries(struct str text, const char *entries)
{
    struct buf out = BUF_EMPTY;
    struct error error = ERROR_NONE;
    if (parse(text, &out, &error) != EA_OK) {
        fail_msg("%s", error.text);
    }
    buf_add(&out, "", 1);
    assert_string_equal(out.p, entries);
    buf_fini(&out);
}

static void check_wrong(struct str text, const char *words)
{
    struct buf out = BUF_EMPTY;
    struct error error = ERROR_NONE;
    assert_int_equal(parse(text, &out, &error), EA_CONFIG);
    assert_string_equal(error.text, words);
    buf_fini(&out);
}

static void plain_lines_are_names_and_values(void **state)
{
    check_entries(STR(""), "");
    check_entries(STR("A=1"), "1 A=1|");
    check_entries(STR("A=1\nB=two words\n"), "1 A=1|2 B=two words|");
    check_entries(STR("  A = 1  \r\nB=\r\n"), "1 A=1|2 B=|");
    check_entries(STR("A=b=c"), "1 A=b=c|");
    check_entries(STR("A: 1\nB: \"two\"\nC=a: b"), "1 A=1|2 B=two|3 C=a: b|");
}

static void comments_and_empty_lines_say_nothing(void **state)
{
    check_entries(STR("# a comment\n\n   \n  # another=1\nA=1"), "5 A=1|");
    check_entries(STR("A=1 # one\nB=#none\nC=a#b\nD=\t# nothing"), "1 A=1|2 B=|3 C=a#b|4 D=|");
}

static void export_is_allowed(void **state)
{
    check_entries(STR("export A=1\nexport\tB=2\nexported=3"), "1 A=1|2 B=2|3 exported=3|");
}

static void single_quotes_keep_all(void **state)
{
    check_entries(STR("A='a \\n # \"b\" $C'  # comment"), "1 A=a \\n # \"b\" $C|");
    check_entries(STR("A=''"), "1 A=|");
}

static void double_quotes_take_escapes(void **state)
{
    check_entries(STR("A=\"a\\t\\rb\\\"\\\\\\$\\n\"#x"), "1 A=a\t\rb\"\\$\n|");
}

static void quotes_span_lines(void **state)
{
    check_entries(STR("A=\"one\nEA_B=2\n\" # end\nEA_C=3"), "1 A=one\nEA_B=2\n|4 EA_C=3|");
    check_entries(STR("EA_A='one\ntwo'\nB=1"), "1 EA_A=one\ntwo|3 B=1|");
}

static void references_are_replaced(void **state)
{
    check_entries(STR("A=1\nEA_B=x${A}y\nEA_C=\"${A}${HOME}\"\nEA_D='${A}'"),
                  "1 A=1|2 EA_B=x1y|3 EA_C=1outside|4 EA_D=${A}|");
    check_entries(STR("BOTH=inside\nEA_A=${BOTH}"), "1 BOTH=inside|2 EA_A=outside|");
    check_entries(STR("E=\nEA_A=${E:-1}${E-2}${N:-3}${N-4}"), "1 E=|2 EA_A=134|");
    check_entries(STR("EA_A=a${NOWHERE}b\nB=${NOWHERE}"), "1 EA_A lacks NOWHERE|1 EA_A=ab|2 B=|");
    /* Passwords have such signs. */
    check_entries(STR("EA_A=a$HOME${b${x y}$$\nEA_B=\"\\${HOME}\""),
                  "1 EA_A unexpanded|1 EA_A=a$HOME${b${x y}$$|2 EA_B=${HOME}|");
    check_entries(STR("U=a\nURL=\"$U:b\"\nEA_A=${URL}"), "1 U=a|2 URL=$U:b|3 EA_A unexpanded|3 EA_A=$U:b|");
    check_entries(STR("EA_A=pa$HOMEs$\nEA_B='$HOME'\nEA_C=\"\\$HOME\""),
                  "1 EA_A=pa$HOMEs$|2 EA_B=$HOME|3 EA_C=$HOME|");
}

static void values_that_refer_to_each_other_do_not_grow_without_end(void **state)
{
    struct buf text = BUF_EMPTY;
    struct buf out = BUF_EMPTY;
    buf_format(&text, "A=0123456789abcdef\n");
    for (int i = 0; i < 100; i++) {
        buf_format(&text, "A=${A}${A}\n");
    }
    assert_int_equal(parse(buf_str(&text), &out, NULL), EA_OK);
    assert_in_range(out.n, 4096, 101 * 4200);
    buf_fini(&text);
    buf_fini(&out);
}

/* Any value comes back from double quotes, and, if it has none, from single ones, whatever stands around it. */
static void random_values_come_back(void **state)
{
    static const char *const bits[] = {"a", " ", "#",  "=",      "\"",   "'",        "\\", "$",
                                       "{", "}", "\n", "EA_X=1", "${A}", "\xc3\xbc", ":"};
    static const char *const around[] = {"", "\n", "# it's\n", "A=\"b\nc\"\n", "export D=x y\n"};
    uint64_t random = 3;
    for (int round = 0; round < 20000; round++) {
        struct buf value = BUF_EMPTY;
        struct buf text = BUF_EMPTY;
        struct buf entries = BUF_EMPTY;
        random = random * 6364136223846793005U + 1442695040888963407U;
        buf_add_str(&text, str_of(around[(random >> 33) % (sizeof around / sizeof around[0])]));
        for (uint64_t i = 0, n = random >> 60; i < n; i++) {
            random = random * 6364136223846793005U + 1442695040888963407U;
            buf_add_str(&value, str_of(bits[(random >> 33) % (sizeof bits / sizeof bits[0])]));
        }
        bool single = value.n == 0 || memchr(value.p, '\'', value.n) == NULL;
        buf_add_str(&text, single ? STR("EA_V='") : STR("EA_V=\""));
        for (size_t i = 0; i < value.n; i++) {
            if (!single && strchr("\"\\$", value.p[i]) != NULL) {
                buf_add_str(&text, STR("\\"));
            }
            buf_add(&text, value.p + i, 1);
        }
        buf_add_str(&text, single ? STR("' # end") : STR("\"\nB=1"));
        assert_int_equal(parse(buf_str(&text), &entries, NULL), EA_OK);
        buf_add(&value, "|", 2);
        buf_add(&entries, "", 1);
        const char *found = strstr(entries.p, " EA_V=");
        if (found == NULL || strncmp(found + 6, value.p, value.n - 1) != 0) {
            fail_msg("%.*s\n%s", STR_ARG(buf_str(&text)), entries.p);
        }
        buf_fini(&value);
        buf_fini(&text);
        buf_fini(&entries);
    }
}

static void lines_of_other_programs_may_be_anything(void **state)
{
    check_entries(STR("DEBUG\n1A=1\n=1\nA B=1\nspring.profiles.active=dev\nEA_C=1"), "6 EA_C=1|");
    check_entries(STR("A='x\nEA_C=1"), "1 A='x|2 EA_C=1|");
    check_entries(STR("A='x' y\nB=\"C:\\data\"\nEA_C=1"), "1 A='x' y|2 B=C:\\data|3 EA_C=1|");
}

static void broken_lines_of_ours_are_named(void **state)
{
    check_wrong(STR("A=1\nEA_NONSENSE"), ".env:2: missing \"=\"; expected NAME=value");
    check_wrong(STR("EA_A B=1"), ".env:1: invalid name; use letters, digits and _");
    check_wrong(STR("EA_A='x"), ".env:1: unterminated quote");
    check_wrong(STR("EA_A=\"x\\\""), ".env:1: unterminated quote");
    check_wrong(STR("EA_A='x' y"), ".env:1: unexpected text after the closing quote");
    check_wrong(STR("EA_A=\"C:\\data\""), ".env:1: invalid escape, expected one of \\n \\r \\t \\\" \\\\ "
                                          "\\$; use single quotes for literal backslashes");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plain_lines_are_names_and_values),
        cmocka_unit_test(comments_and_empty_lines_say_nothing),
        cmocka_unit_test(export_is_allowed),
        cmocka_unit_test(single_quotes_keep_all),
        cmocka_unit_test(double_quotes_take_escapes),
        cmocka_unit_test(quotes_span_lines),
        cmocka_unit_test(references_are_replaced),
        cmocka_unit_test(values_that_refer_to_each_other_do_not_grow_without_end),
        cmocka_unit_test(random_values_come_back),
        cmocka_unit_test(lines_of_other_programs_may_be_anything),
        cmocka_unit_test(broken_lines_of_ours_are_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
