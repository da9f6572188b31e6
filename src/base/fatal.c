#include "base/fatal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void fatal_error(const char *format, ...)
{
    char line[512] = "";
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    size_t n = strlen(line);
    line[n] = '\n';
    (void)!write(STDERR_FILENO, line, n + 1);
    abort();
}
