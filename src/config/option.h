/*
 * Options of commands: tables of settings as src/config has them, with a letter. A value's type, bounds and words, and so
 * its messages, are those of config_value_parse().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "config/row.h"

struct option {
    struct config_row value; /* key: the option's name; variable: stands in when it is not given */
    char letter;             /* 'h' for -h; 0: none */
    const char *argument;    /* what --help calls the value */
};

/* A row: type of config.def, struct and its member, letter, name, what --help calls the value, default (NULL: none), help,
 * and what else struct config_row has (.low, .high, .words, .variable). A BOOL is a switch. */
#define OPTION(type_, struct_, member, letter_, name, argument_, fallback_, help_, ...) \
    {                                                                                   \
        .value = {.type = CONFIG_TYPE_##type_,                                          \
                  .offset = offsetof(struct_, member),                                  \
                  .size = sizeof(((struct_ *)NULL)->member),                            \
                  .key = (name),                                                        \
                  .fallback = (fallback_),                                              \
                  .help = (help_),                                                      \
                  __VA_ARGS__},                                                         \
        .letter = (letter_), .argument = (argument_)                                    \
    }
/* The last row of a table whose values go into this struct; at most 64 rows are before it. */
#define OPTION_END(struct_)                 \
    {                                       \
        .value = {.size = sizeof(struct_) } \
    }

/* A struct being filled in from a table. */
struct option_target {
    const struct option *table;
    void *values;       /* of option_new() */
    uint64_t given;     /* a bit for each row */
    uint64_t inherited; /* those of them that came from a variable */
};

struct option_target option_new(const struct option *table);
void option_free(struct option_target *target);

/*
 * argv[*at] begins with '-', and belongs to one of the targets. Moves *at to the last word that belongs to it. EA_CONFIG
 * names it and what would be right, or the nearest option there is.
 */
enum err option_read(struct option_target *const *targets, size_t n, char *const *argv, int *at,
                     struct error *error) EA_MUST_CHECK;

/* What was not given: from its variable, or else its default. */
enum err option_complete(struct option_target *target, char *const *env, struct error *error) EA_MUST_CHECK;

/* In order of precedence. */
enum option_source { OPTION_DEFAULT, OPTION_VARIABLE, OPTION_ARGUMENT };

enum option_source option_source(const struct option_target *target, const char *key);
