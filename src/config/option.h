/*
 * Table-driven parsing of command-line options. Values are parsed by config_value_parse(), so they have the
 * same types, bounds and error messages as the agent's settings. The caller owns each option_target and uses
 * it on one thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "config/row.h"

struct option {
    /*
     * The option's type, bounds and help. value.key is its long name. value.variable, if set, names the
     * environment variable that is used when the option is absent.
     */
    struct config_row value;
    char letter;          /* short name, such as 'h' for -h, or 0 if there is none */
    const char *argument; /* placeholder for the value in --help */
};

/*
 * Declares one option. `type_` is a type of config.def, and a BOOL option needs no value. `fallback_` is the
 * default or NULL. Further arguments initialize struct config_row, for example .low, .high or .variable.
 */
#define OPTION(type_, struct_, member, letter_, name, argument_, fallback_, help_, ...) \
    {.value = {.type = CONFIG_TYPE_##type_,                                             \
               .offset = offsetof(struct_, member),                                     \
               .size = sizeof(((struct_ *)NULL)->member),                               \
               .key = (name),                                                           \
               .fallback = (fallback_),                                                 \
               .help = (help_),                                                         \
               __VA_ARGS__},                                                            \
     .letter = (letter_),                                                               \
     .argument = (argument_)}
/* Ends a table of at most 64 options whose values are stored in `struct_`. */
#define OPTION_END(struct_)                 \
    {                                       \
        .value = {.size = sizeof(struct_) } \
    }

struct option_argument {
    const struct option *option;
    const char *value; /* points into argv */
};

/* A table of options and the values parsed for it. */
struct option_target {
    const struct option *table;
    void *values;                      /* the struct that the table describes, allocated by option_new() */
    uint64_t given;                    /* one bit per option, set if the user supplied a value */
    uint64_t inherited;                /* the bits of `given` whose value came from an environment variable */
    struct option_argument *arguments; /* in the order of the command line */
    size_t n_arguments;
};

struct option_target option_new(const struct option *table);
void option_free(struct option_target *target);

/*
 * Parses the option at argv[*at], which must begin with '-'. Stores the value in whichever of the `n` targets
 * declares the option. If the value is a separate argument, increments *at to point to that value. Returns
 * EA_CONFIG for an invalid value or an unknown option.
 */
enum err option_read(struct option_target *const *targets, size_t n, char *const *argv, int *at,
                     struct error *error);

/*
 * Fills in each option that was not on the command line, from its environment variable or else its default.
 */
enum err option_complete(struct option_target *target, char *const *env, struct error *error);

/* Sets the option `key` from another variable, unless that is empty or the user has supplied a value. */
enum err option_inherit(struct option_target *target, const char *key, const char *variable, char *const *env,
                        struct error *error);

/*
 * `values` has only the last value of a repeated option. This returns each of them as it was typed, and NULL after the
 * last.
 */
const char *option_argument(const struct option_target *target, const char *key, size_t index);

/* Splits the text after "--" into *name and a value. Returns the value, or NULL if there is no "=". */
const char *option_split(const char *text, struct str *name);

/* Escapes an argument for an error message. It may be a URL, so any password in it is masked. */
void option_format_argument(struct str argument, char *out, size_t capacity);

/* Where the value of an option came from, in order of increasing precedence. */
enum option_source { OPTION_DEFAULT, OPTION_VARIABLE, OPTION_ARGUMENT };

enum option_source option_source(const struct option_target *target, const char *key);
