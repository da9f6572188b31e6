/*
 * Private stand-ins for variables of the C library, needed only to link libelection.so.
 *
 * The static libuv and jansson of some distributions refer to these variables directly, which the linker
 * rejects in a shared library. The references are in functions that libelection never calls (starting
 * programs, printing handles, reading files), so hidden definitions are enough.
 *
 * The stand-ins would also capture any use in our own code, so tools/check_names.py rejects these names in the
 * library's modules. Use fatal_error() or the log instead of stderr.
 */
#include <stddef.h>

#define HIDDEN __attribute__((visibility("hidden")))

HIDDEN extern char **election_environ __asm__("environ");
/* All zeros, like the C library's in6addr_any. */
HIDDEN extern const unsigned char election_in6addr_any[16] __asm__("in6addr_any");
HIDDEN extern void *election_stdin __asm__("stdin");
HIDDEN extern void *election_stdout __asm__("stdout");
HIDDEN extern void *election_stderr __asm__("stderr");

const unsigned char election_in6addr_any[16] = {0};
char **election_environ = NULL;
void *election_stdin = NULL;
void *election_stdout = NULL;
void *election_stderr = NULL;
