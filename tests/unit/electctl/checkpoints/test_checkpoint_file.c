/* The file of `electctl checkpoints import`. In the table, ' stands for ". */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "electctl/checkpoints/file.h"

#define FILE_OF(rows) "{'checkpoints':[" rows "]}"
#define VALID         "{'election':'a','value':'1'}"

static void a_file_gives_its_rows_or_a_reason(void **state)
{
    static const struct {
        const char *text;
        const char *problem;
        size_t n;
    } rows[] = {
        {FILE_OF(""), NULL, 0},
        {FILE_OF(VALID "," VALID), NULL, 1},
        {FILE_OF(VALID ",{'kind':'b','election':'a','leader':'x','value':'2'}"), NULL, 2},
        {FILE_OF("{'election':'a','value':'','lock_delay':1}"), NULL, 1},
        {"\xef\xbb\xbf" FILE_OF("\r\n" VALID "\r\n") "\r\n", NULL, 1},
        {"{'checkpoints':[],'next_page_token':''}", NULL, 0},
        {"{'checkpoints':[],'next_page_token':'a'}", "only one page"},
        {"", "is empty"},
        {"\xff\xfe{", "UTF-16"},
        {"\xfe\xff", "UTF-16"},
        {"KIND  ELECTION", "invalid JSON at line 1"},
        {"{'checkpoints':[" VALID ",", "may be truncated"},
        {FILE_OF(VALID) "\n" FILE_OF(VALID), "invalid JSON at line 2"},
        {"[" VALID "]", "expected {"},
        {"{'code':'UNAVAILABLE','message':'no quorum'}", "failed export: no quorum"},
        {FILE_OF(VALID ",7"), "entry 2 (election \"\"): must be a JSON object"},
        {FILE_OF(VALID ",{'kind':'default','election':'a','value':'2'}"),
         "entry 2 (election \"a\"): an earlier"},
        {FILE_OF(VALID ",{'election':'a','value':'1','min_tenure':5}"), "an earlier entry"},
        {FILE_OF("{'election':'a','value':'1','value':'2'}"), "duplicate object key"},
        {FILE_OF("{'election':'a','value':600}"), "(election \"a\"): value: must be a string"},
        {FILE_OF("{'election':'a','value':'1\\u0000'}"), "must not contain NUL"},
        {FILE_OF("{'election':'a','value':'\xe9'}"), "invalid JSON"},
        {FILE_OF("{'election':'a'}"), "missing or empty"},
        {FILE_OF("{'value':'1'}"), "election:"},
        {FILE_OF("{'kind':'*','election':'a','value':'1'}"), "kind:"},
        {FILE_OF("{'election':'a','value':'1','lockdelay':5}"), "unknown member"},
        {FILE_OF("{'election':'a','lock_delay':'5s'}"), "must be an integer"},
        {FILE_OF("{'election':'a','lock_delay':-1}"), "lock_delay: must be between"},
        {FILE_OF("{'election':'a','lock_delay':4294967297}"), "lock_delay: must be between"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct buf text = BUF_EMPTY;
        struct buf problem = BUF_EMPTY;
        for (const char *at = rows[i].text; *at != '\0'; at++) {
            buf_add(&text, *at == '\'' ? "\"" : at, 1);
        }
        json_t *parsed = checkpoint_file_parse(buf_str(&text), &problem);
        if (rows[i].problem != NULL ? parsed != NULL || strstr(problem.p, rows[i].problem) == NULL
                                    : parsed == NULL || json_object_size(parsed) != rows[i].n) {
            fail_msg("row %zu: %s", i, problem.n > 0 ? problem.p : "accepted");
        }
        json_decref(parsed);
        buf_fini(&text);
        buf_fini(&problem);
    }
}

static void a_value_survives_unless_it_is_too_long_or_the_file_is_truncated(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (size_t size = CHECKPOINT_BYTES_MAX - 200; size <= CHECKPOINT_BYTES_MAX + 1; size++) {
        char value[CHECKPOINT_BYTES_MAX + 2] = "";
        struct buf text = BUF_EMPTY;
        struct buf problem = BUF_EMPTY;
        for (size_t i = 0; i < size; i++) {
            value[i] = (char)(1 + rng_next(&rng) % 127);
        }
        buf_format(&text, "{\"checkpoints\":[{\"election\":\"a\",\"value\":");
        buf_add_json(&text, str_of(value));
        buf_format(&text, "}]}");
        json_t *parsed = checkpoint_file_parse(buf_str(&text), &problem);
        assert_string_equal(object_text(json_object_get(parsed, "default/a"), "value"),
                            size <= CHECKPOINT_BYTES_MAX ? value : "");
        assert_null(checkpoint_file_parse(str_from(text.p, rng_next(&rng) % text.n), &problem));
        json_decref(parsed);
        buf_fini(&text);
        buf_fini(&problem);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_gives_its_rows_or_a_reason),
        cmocka_unit_test(a_value_survives_unless_it_is_too_long_or_the_file_is_truncated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
