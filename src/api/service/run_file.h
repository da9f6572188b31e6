/*
 * A run file shows a private agent that a job's run still exists, even while its process executes none of the
 * library's code. The library creates the file without a name, and keeps it open for the run. The kernel closes it
 * when the process exits or calls exec, and a child's copy does not count.
 *
 * Requests refer to the file as "PID:DESCRIPTOR:RANDOM". It has 8 bytes for the agent, followed by that reference,
 * which tells it from a file of another process with the same ID. A library can add one byte once the function has
 * returned, so that the timeout does not apply to storing the result. Any thread can call these functions.
 */
#pragma once

#include <stdint.h>

#include "base/error.h"

#define RUN_FILE_REFERENCE_BYTES 64 /* Including the NUL. */

/* Returns EA_NOT_FOUND if the run has ended, EA_DENIED if its process cannot be inspected, or EA_IO. */
enum err run_file_check(const char *reference);

/* Returns whether the file is open, and shows that the function has returned. */
bool run_file_has_returned(const char *reference);

/* Returns the process ID in the reference, or 0. */
uint64_t run_file_pid(const char *reference);

/* Tells the library how long the run's first lease lasts, counted from the creation of the file. */
void run_file_set_validity(const char *reference, int64_t validity_ms);
