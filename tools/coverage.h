/* `make coverage` includes this header in every source file. gcov writes its counters in exit() and before most
 * exec functions, but not before these two. */
#pragma once
#ifndef NO_COVERAGE

#include <unistd.h>

void __gcov_dump(void); /* NOLINT: gcov chose the name */

#define _exit(status)            (__gcov_dump(), _exit(status)) /* NOLINT: as above */
#define execvpe(file, argv, env) (__gcov_dump(), execvpe(file, argv, env))
#endif
