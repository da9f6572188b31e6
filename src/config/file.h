/*
 * Reads configuration files into a buffer that the caller owns. These functions block, and work on any
 * thread.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"

#define CONFIG_FILE_BYTES_MAX ((size_t)1024 * 1024)

/*
 * Reads a file or pipe into the empty buffer `out`. Returns EA_NOT_FOUND if the path does not exist or is a
 * directory, and EA_CONFIG if it is unreadable or larger than CONFIG_FILE_BYTES_MAX.
 */
enum err config_file_read(const char *path, struct buf *out, struct error *error);

/* Also removes a byte order mark, and converts line endings to \n. Returns EA_CONFIG for UTF-16. */
enum err config_file_read_utf8(const char *path, struct buf *out, struct error *error);

/* config_file_format_path() escapes a path and shortens it to this size, for use in an error message. */
#define CONFIG_SHOWN_PATH_BYTES 72
void config_file_format_path(const char *path, char out[CONFIG_SHOWN_PATH_BYTES]);
