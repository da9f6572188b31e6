/*
 * Hides LD_PRELOAD, LD_LIBRARY_PATH and the other LD_* variables from the bundle's dynamic loader. They refer
 * to the image's libraries, which can require musl or a newer glibc.
 *
 * launcher.c replaces the underscore in their names, and isolate.c restores it before main(). Both change the
 * strings in place, so the application inherits the original environment.
 */
#pragma once

#include <string.h>

#define SEPARATOR_VISIBLE '_'
#define SEPARATOR_HIDDEN  '\x1f'

static inline void loader_variables_rename(char **variables, char from, char to)
{
    for (; *variables != NULL; variables++) {
        char *name = *variables;
        if (strncmp(name, "LD", 2) == 0 && name[2] == from) {
            name[2] = to;
        }
    }
}
