/*
 * The .env file: lines NAME=value, as shells and other tools write them. Several programs may share it, so only
 * lines that set one of ours (EA_...) have to be right; from others nothing is wanted but what ${NAME} refers to.
 *
 *     # comment               export NAME=value       NAME=value # comment       NAME: value
 *     NAME='as it stands'     NAME="with \n \t \" \\ \$ as escapes"      a value in quotes may span lines
 *     NAME=a${OTHER}b         NAME=${OTHER:-used if OTHER is empty}      ${OTHER-used if it is not set}
 *
 * References are replaced outside single quotes, by the environment first, then by earlier lines. $OTHER without
 * braces stays: passwords have such signs.
 */
#pragma once

#include <stdbool.h>

#include "base/error.h"

/* Slices live until the callback returns. */
struct dotenv_reader {
    /* A line of ours, or any other with a proper name. */
    void (*entry)(void *arg, unsigned line, struct str name, struct str value);
    /* The environment's value; false: not set. */
    bool (*look_up)(void *arg, struct str name, struct str *value);
    /* A line of ours refers to `missing`, which nothing sets: it is taken as empty. */
    void (*unset)(void *arg, unsigned line, struct str name, struct str missing);
    void *arg;
};

/* `text` is plain (text.h). EA_CONFIG: ".env:3: no "=" ..."; entries before the broken line have been reported.
 * `file` is for messages. */
enum err dotenv_parse(struct str text, const char *file, const struct dotenv_reader *reader,
                      struct error *error) EA_MUST_CHECK;
