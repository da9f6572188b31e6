/* Metrics are read as Prometheus' text format has them, also those with odd labels. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/random.h"
#include "electctl/doctor/metrics_parser.h"

static void only_samples_of_that_name_are_found(void **state)
{
    struct str text =
        STR("# HELP up is it up\nupper 3\nup\nup one\nup{a=\"1\" 1\nup NaN\nup 2\nup{} 5 1790000000000\n"
            "up +Inf\r\n");
    struct sample sample;
    assert_true(metrics_parser_next(&text, "up", &sample));
    assert_true(sample.value == 2);
    assert_true(metrics_parser_next(&text, "up", &sample));
    assert_true(sample.value == 5);
    assert_true(metrics_parser_next(&text, "up", &sample));
    assert_true(sample.value > 1e300);
    assert_false(metrics_parser_next(&text, "up", &sample));
}

static void a_label_is_found_by_its_whole_name(void **state)
{
    struct str text = STR("up{substate=\"no\",node=\"state=\\\"no\\\", } 7\",state=\"yes\",} 1\n");
    char label[SAMPLE_LABEL_BYTES];
    struct sample sample;
    assert_true(metrics_parser_next(&text, "up", &sample));
    assert_string_equal(metrics_parser_label(&sample, "state", label), "yes");
    assert_string_equal(metrics_parser_label(&sample, "node", label), "state=\"no\", } 7");
    assert_string_equal(metrics_parser_label(&sample, "zone", label), "");
}

/* Whatever a value is made of: written as metrics/render.c does, it is read again. */
static void every_value_is_read_as_it_was_written(void **state)
{
    static const char letters[] = "ab =,{}\"\\\n\xC3";
    struct rng rng;
    rng_seed(&rng, 1);
    for (int i = 0; i < 2000; i++) {
        struct buf text = BUF_EMPTY;
        char value[SAMPLE_LABEL_BYTES] = "";
        char label[SAMPLE_LABEL_BYTES];
        size_t n = (size_t)rng_below(&rng, 20);
        buf_format(&text, "up{first=\"1\",it=\"");
        for (size_t at = 0; at < n; at++) {
            char c = letters[rng_below(&rng, sizeof letters - 1)];
            value[at] = c;
            buf_format(&text, "%s%c", c == '"' || c == '\\' || c == '\n' ? "\\" : "", c == '\n' ? 'n' : c);
        }
        buf_format(&text, "\",last=\"2\"} %d\n", i);
        struct str rest = buf_str(&text);
        struct sample sample;
        assert_true(metrics_parser_next(&rest, "up", &sample));
        assert_true(sample.value == i);
        assert_string_equal(metrics_parser_label(&sample, "it", label), value);
        assert_string_equal(metrics_parser_label(&sample, "last", label), "2");
        buf_fini(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_samples_of_that_name_are_found),
        cmocka_unit_test(a_label_is_found_by_its_whole_name),
        cmocka_unit_test(every_value_is_read_as_it_was_written),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
