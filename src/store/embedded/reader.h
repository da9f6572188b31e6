/*
 * Reads an existing database file at startup. LMDB does little validation, so a damaged page can make it
 * crash, loop or read out of bounds. A child process therefore reads the file and sends the records through a
 * pipe. The parent validates the records (struct record_stream), and limits the child's run time and output
 * size. The file is never written.
 *
 * reader_run() forks, so the main thread must call it before starting other threads.
 */
#pragma once

#include <stddef.h>

#include "base/error.h"
#include "store/embedded/record.h"

/*
 * Feeds all records of the file to `stream`, whose callbacks must be set. Fails with EA_CORRUPT if the file
 * is damaged, EA_CONFIG if it cannot be opened, or EA_IO for a system error that does not indicate damage.
 */
enum err reader_run(const char *path, struct record_stream *stream, struct error *error);
