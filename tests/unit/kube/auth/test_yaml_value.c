#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "kube/auth/yaml_value.h"

/* The value under "v" as JSON; NULL: it is none. free() it. */
static char *json_of(const char *yaml)
{
    yaml_document_t doc;
    struct error error = ERROR_NONE;
    if (kube_yaml_load(&doc, str_of(yaml), "text", &error) != EA_OK) {
        fail_msg("%s", error.text);
    }
    json_t *value = kube_yaml_json(&doc, kube_yaml_child(&doc, yaml_document_get_root_node(&doc), "v"));
    char *text = value != NULL ? json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;
    json_decref(value);
    yaml_document_delete(&doc);
    return text;
}

static void values_become_what_they_are_in_json(void **state)
{
    static const struct {
        const char *yaml;
        const char *json; /* NULL: none */
    } rows[] = {
        {"v: text", "\"text\""},
        {"v: '1'", "\"1\""},
        {"v: -12", "-12"},
        {"v: 1.5", "1.5"},
        {"v: 1.2.3", "\"1.2.3\""},
        {"v: Yes", "true"},
        {"v: off", "false"},
        {"v: ~", "null"},
        {"v:", "null"},
        {"v: {}", "{}"},
        {"v: [[], {a: [b]}]", "[[],{\"a\":[\"b\"]}]"},
        {"w: 1", NULL},
        {"a: &a {b: 1}\nv: *a", "{\"b\":1}"},
        {"a: &a {v: 1}\n<<: *a", "1"},
        {"a: &a {v: 1}\nv: 2\n<<: *a", "2"},
        {"v: &a [*a]", NULL}, /* without end */
        {"v: [[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]", NULL},
        {"a: &a [1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a,*a,*a,*a,*a,*a,*a,*a]\n"
         "v: [*b,*b,*b,*b,*b,*b,*b,*b,*b,*b,*b,*b,*b,*b,*b,*b,*b]",
         NULL}, /* much of little */
        {"# nothing\n---\n# nothing\n---\nv: 3", "3"},
        {"", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char *json = json_of(rows[i].yaml);
        if ((json == NULL) != (rows[i].json == NULL) || (json != NULL && strcmp(json, rows[i].json) != 0)) {
            fail_msg("%s: %s", rows[i].yaml, json != NULL ? json : "none");
        }
        free(json);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(values_become_what_they_are_in_json)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
