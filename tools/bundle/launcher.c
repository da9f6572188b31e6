/*
 * A program in the bundle's bin directory, which replaces itself with the real one. It is linked statically,
 * so no dynamic loader runs before it has hidden the loader's variables.
 */
#include <stdio.h>
#include <unistd.h>

#include "loader_variables.h"

#ifndef PROGRAM
#define PROGRAM "election-agent"
#endif
#define TARGET "/opt/election-agent/libexec/" PROGRAM

#define EXIT_CANNOT_EXECUTE 126

int main(int argc, char **argv)
{
    (void)argc;
    loader_variables_rename(environ, SEPARATOR_VISIBLE, SEPARATOR_HIDDEN);
    (void)execv(TARGET, argv);
    (void)fprintf(stderr, "%s: cannot run %s: %m; extract the whole bundle into /\n", PROGRAM, TARGET);
    return EXIT_CANNOT_EXECUTE;
}
