/*
 * The binary format of the database's keys and values, and of the stream in which the reader process sends
 * them to its parent. The input is untrusted, and anything that deviates from this layout is rejected. Sizes
 * in bytes are in parentheses.
 *
 *   lease key      kind, 0x00, election (names never contain 0x00)
 *   lease value    version (1), leader length (1), zero (2), term (4), token (8), elected at (8),
 *                  leader, checksum (8)
 *   header key     0x00, "header" (sorts before all leases)
 *   header value   version (1), flags (1), zero (2), longest term (4), ceiling (8), boot ID (36),
 *                  checksum (8)
 *   stream frame   key length (2), value length (2), key, value
 *   end of stream  0 (2), 8 (2), number of leases (8)
 *
 * Numbers are little-endian. The checksum is the XXH64 of the key and the preceding part of the value. The
 * functions perform no I/O and work on the caller's buffers, on any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/str.h"
#include "core/names.h"
#include "store/embedded/table/lease_table.h"

#define RECORD_KEY_BYTES_MAX   (KIND_BYTES_MAX + 1 + NAME_BYTES_MAX)
#define RECORD_VALUE_BYTES_MAX (24 + NAME_BYTES_MAX + 8)
#define BOOT_ID_BYTES          36
#define HEADER_VALUE_BYTES     (16 + BOOT_ID_BYTES + 8)

/* The header record, which describes the database as a whole. */
struct database_header {
    uint64_t ceiling;   /* an upper bound on all fencing tokens issued so far */
    int32_t longest_ms; /* an upper bound on the terms of all active leases */
    bool clean;         /* the last shutdown was clean, so every acknowledged change is on disk */
    bool power;         /* every commit was synced to disk before it was acknowledged */
    /* the kernel's boot ID when the file was written, or zeros if it is unknown */
    char boot_id[BOOT_ID_BYTES];
};

extern const struct str header_key;

/* Writes a lease's key and returns its length. */
size_t record_encode_key(struct str kind, struct str election, char out[RECORD_KEY_BYTES_MAX]);

/* Writes a lease's value and returns its length. `key` is the output of record_encode_key(). */
size_t record_encode_value(const struct stored_lease *record, struct str key,
                           char out[RECORD_VALUE_BYTES_MAX]);

/* Decodes and validates a lease. Its strings point into `key` and `value`. Fails with EA_CORRUPT. */
enum err record_decode(struct str key, struct str value, struct stored_lease *out, struct error *error);

/* Splits a lease's key into kind and election. Returns false if the separator is missing. */
bool record_split_key(struct str key, struct str *kind, struct str *election);

/* Convert the database header to and from its stored form. header_decode() fails with EA_CORRUPT. */
void header_encode(const struct database_header *header, char out[HEADER_VALUE_BYTES]);
enum err header_decode(struct str value, struct database_header *out, struct error *error);

/*
 * An incremental parser for the records that the child process reads from the database file at startup. It
 * calls `header` once, and then `lease` for each lease. It verifies that the keys ascend, and that no lease
 * exceeds the header's bounds on tokens and terms.
 */
struct record_stream {
    void (*header)(void *arg, const struct database_header *header);
    void (*lease)(void *arg, struct str key, struct str value, const struct stored_lease *record);
    void *arg;
    struct buf bytes; /* received bytes that do not form a complete frame yet */
    size_t at;
    bool has_header;
    bool ended;
    struct database_header parsed_header;
    uint64_t leases;
    size_t last_key_bytes;
    char last_key[RECORD_KEY_BYTES_MAX];
};

/*
 * Parses more bytes. Before the first call, the struct must be zeroed and its callbacks set. Fails with
 * EA_CORRUPT.
 */
enum err record_stream_feed(struct record_stream *stream, const void *p, size_t n, struct error *error);

/* Call this at the end of the input. Fails with EA_CORRUPT if the stream is incomplete. */
enum err record_stream_end(const struct record_stream *stream, struct error *error);
void record_stream_fini(struct record_stream *stream);

/*
 * Append one record, or the end-of-stream frame, to `out`. The child process that reads the database file
 * uses these functions.
 */
void record_stream_add(struct buf *out, struct str key, struct str value);
void record_stream_add_end(struct buf *out, uint64_t leases);
