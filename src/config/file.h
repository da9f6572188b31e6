/*
 * Whole small files.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"

#define CONFIG_FILE_BYTES_MAX ((size_t)1024 * 1024)

/*
 * Reads the file into `out`, which is empty, as plain text (config/text.h); pipes work too. EA_NOT_FOUND when there is none or a directory, EA_CONFIG for everything
 * else (not readable, larger than CONFIG_FILE_BYTES_MAX); errors name the path.
 */
enum err config_file_read(const char *path, struct buf *out, struct error *error) EA_MUST_CHECK;

/* A path fit for a message: printable, and short enough to leave room for the words. */
#define CONFIG_SHOWN_PATH_BYTES 72
void config_file_show(const char *path, char out[CONFIG_SHOWN_PATH_BYTES]);
