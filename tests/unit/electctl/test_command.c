/* The table of commands is whole, and each is found by its name. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "electctl/command.h"

#define W(word) ((char[]){word})

static void every_command_is_found_by_its_name(void **state)
{
    for (const struct command *command = commands; command->name != NULL; command++) {
        char name[64];
        char *words[4] = {NULL};
        int n = 0;
        int used = 0;
        strncpy(name, command->name, sizeof name - 1);
        name[sizeof name - 1] = '\0';
        for (char *rest = name, *word; (word = strsep(&rest, " ")) != NULL;) {
            words[n++] = word;
        }
        words[n] = W("more");
        assert_ptr_equal(command_find(words, &used), command);
        assert_int_equal(used, n);
        assert_true(command->summary[0] != '\0' && command->min_args >= 0);
    }
}

static void a_misspelt_command_is_guessed(void **state)
{
    int used = 0;
    struct error error;
    char *words[] = {W("hlep"), NULL};
    assert_null(command_find(words, &used));
    assert_int_equal(command_unknown(words, &error), EA_CONFIG);
    assert_string_equal(error.text, "hlep: no such command; did you mean electctl help?");
    words[0] = W("leader");
    assert_int_equal(command_unknown(words, &error), EA_CONFIG);
    assert_string_equal(error.text, "leader: no such command; did you mean electctl elect leader?");
}

/* A command's letter would hide that of all commands. */
static void no_option_hides_another(void **state)
{
    for (const struct command *command = commands; command->name != NULL; command++) {
        for (const struct option *options = command->options; options->value.key != NULL; options++) {
            for (const struct option *other = options_global; other->value.key != NULL; other++) {
                assert_true(options->letter == '\0' || options->letter != other->letter);
                assert_string_not_equal(options->value.key, other->value.key);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_command_is_found_by_its_name),
        cmocka_unit_test(a_misspelt_command_is_guessed),
        cmocka_unit_test(no_option_hides_another),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
