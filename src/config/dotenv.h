/*
 * Parses a .env file of NAME=value lines. Other programs may share the file, so only lines that set an EA_
 * variable must be valid. The other lines only supply values for ${NAME} references. The accepted forms are:
 *
 *     # comment               export NAME=value       NAME=value # comment       NAME: value
 *     NAME='literal text'     NAME="with \n \t \" \\ \$ as escapes"      a quoted value may span lines
 *     NAME=a${OTHER}b         NAME=${OTHER:-used if OTHER is empty}      ${OTHER-used if it is not set}
 *
 * References outside single quotes are resolved from the environment first, and then from earlier lines.
 * $OTHER without braces is not expanded, because passwords often contain "$". The parser keeps no state
 * between calls.
 */
#pragma once

#include "base/error.h"

/* Callbacks of the parser. The strings that they receive are valid only during the call. */
struct dotenv_reader {
    /* Called for each line that assigns to a valid variable name. */
    void (*entry)(void *arg, unsigned line, struct str name, struct str value);
    /* Gets a variable from the environment. Returns false if it is not set. */
    bool (*get_variable)(void *arg, struct str name, struct str *value);
    /*
     * Called if the EA_ variable `name` refers to the undefined variable `missing`, which expands to nothing.
     */
    void (*unset)(void *arg, unsigned line, struct str name, struct str missing);
    /*
     * Called if the value of the EA_ variable `name` contains $OTHER without braces, and OTHER is defined. OTHER
     * is not passed, because it could be a part of a password.
     */
    void (*unexpanded)(void *arg, unsigned line, struct str name);
    void *arg;
};

/*
 * Parses `text` and calls reader->entry for each variable. The encoding of `text` must have been normalized
 * (text.h). `file` is the file name for error messages. On a syntax error, returns EA_CONFIG with the line
 * number. reader->entry has then already been called for the preceding lines.
 */
enum err dotenv_parse(struct str text, const char *file, const struct dotenv_reader *reader,
                      struct error *error);
