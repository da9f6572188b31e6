/*
 * A program in the bundle's bin directory, which replaces itself with the real one. It is linked statically,
 * so no dynamic loader runs before it has hidden the loader's variables.
 */
#include <stdio.h>
#include <sys/auxv.h>
#include <unistd.h>

#include "loader_variables.h"
#include "location.h"

#ifndef PROGRAM
#define PROGRAM "election-agent"
#define LOADER  "ld-linux-x86-64.so.2"
#endif
#define TARGET "/libexec/" PROGRAM

#define EXIT_CANNOT_EXECUTE 126

static int fail(const char *file)
{
    (void)fprintf(stderr, "%s: cannot run %s: %m; extract the whole bundle, and link to its programs\n",
                  PROGRAM, file);
    return EXIT_CANNOT_EXECUTE;
}

/* Returns NULL if the launcher is in the default directory, or was copied out of its bundle. */
static const char *find_moved_bundle(char buffer[PATH_MAX])
{
    char path[PATH_MAX + sizeof "/lib/libisolate.so"];
    const char *directory = bundle_directory_of("/proc/self/exe", buffer);
    /* A chroot may have no /proc. */
    if (directory == NULL) {
        const char *file = (const char *)getauxval(AT_EXECFN); // NOLINT(performance-no-int-to-ptr)
        directory = bundle_directory_of(file, buffer);
    }
    if (directory == NULL || (realpath(DEFAULT_DIRECTORY, path) != NULL && strcmp(path, directory) == 0)) {
        return NULL;
    }
    (void)snprintf(path, sizeof path, "%s/lib/libisolate.so", directory);
    return access(path, F_OK) == 0 ? directory : NULL;
}

/* The kernel cannot find an interpreter relative to a program, so the loader itself must be the command. */
static int run_through_loader(const char *directory, int argc, char **argv)
{
    char loader[PATH_MAX + sizeof "/lib/" LOADER];
    char target[PATH_MAX + sizeof TARGET];
    /* This stays in the command line of electctl's helper processes, which `pkill -f electctl` must not match. */
    char name[] = "ld.so";
    (void)snprintf(loader, sizeof loader, "%s/lib/" LOADER, directory);
    (void)snprintf(target, sizeof target, "%s" TARGET, directory);
    char **words = access(target, R_OK) == 0 ? calloc((size_t)argc + 3, sizeof *words) : NULL;
    if (words == NULL) {
        return fail(target);
    }
    words[0] = name;
    words[1] = target;
    for (int i = 1; i < argc; i++) {
        words[i + 1] = argv[i];
    }
    (void)execv(loader, words);
    free(words);
    return fail(loader);
}

int main(int argc, char **argv)
{
    char buffer[PATH_MAX];
    const char *directory = find_moved_bundle(buffer);
    loader_variables_rename(environ, SEPARATOR_VISIBLE, SEPARATOR_HIDDEN);
    if (directory != NULL) {
        return run_through_loader(directory, argc, argv);
    }
    /* Direct execution keeps the command line, file capabilities and security profiles that match on the path. */
    (void)execv(DEFAULT_DIRECTORY TARGET, argv);
    return fail(DEFAULT_DIRECTORY TARGET);
}
