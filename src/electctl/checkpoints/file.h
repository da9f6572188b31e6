/* Parses the output of `electctl checkpoints -o json`. Performs no I/O. */
#pragma once

#include "core/names.h"
#include "electctl/request.h"

#define CHECKPOINT_FILE_BYTES_MAX ((size_t)1 << 30)
#define CHECKPOINT_KEY_BYTES      (KIND_BYTES_MAX + NAME_BYTES_MAX + 2)

/*
 * Returns a new object that maps each checkpoint_key() to a valid row of ListCheckpoints, in the order of the file. If
 * any part of the file is invalid, returns NULL and appends the reason to `problem` as a C string.
 */
json_t *checkpoint_file_parse(struct str text, struct buf *problem);

/* Returns "KIND/ELECTION". */
const char *checkpoint_key(const json_t *row, char out[CHECKPOINT_KEY_BYTES]);

/* A missing option is 0. */
struct election_options checkpoint_options(const json_t *row);
bool checkpoint_options_equal(const json_t *a, const json_t *b);
