/* Finds the bundle's directory, which can be anywhere. */
#pragma once

#include <libgen.h>
#include <limits.h>
#include <stdlib.h>

/* The programs in libexec name the loader in this directory as their interpreter. */
#define DEFAULT_DIRECTORY "/opt/election-agent"

/* Returns the bundle that has `file` in one of its subdirectories, or NULL. Follows symbolic links. */
static inline const char *bundle_directory_of(const char *file, char buffer[PATH_MAX])
{
    return realpath(file, buffer) != NULL ? dirname(dirname(buffer)) : NULL;
}
