/* Ends the process after an error from which it cannot safely continue. Any thread may call it. */
#pragma once

/*
 * Writes one line to standard error, and aborts. It uses no stdio stream, because libelection.so has none
 * (client/environ.c), and it does not allocate.
 */
[[noreturn]] void fatal_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
