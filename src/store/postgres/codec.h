/*
 * Encodes and decodes the keys and values of the records table. Both are printable ASCII, so the database's
 * encoding does not matter, and batch.c can separate them with tabs and newlines. The functions keep no state
 * and write to the caller's buffers.
 */
#pragma once

#include "base/buf.h"
#include "store/record/record.h"

extern const struct cas_format pg_format;

/* Appends `text`, percent-encoded. */
void pg_escape(struct buf *out, struct str text);
/* Reverses pg_escape(). The result points into `out`, and is empty if `text` is malformed. */
struct str pg_unescape(struct str text, struct buf *out);

/*
 * An election's key is "election/KIND/NAME". pg_key_read() accepts only the exact form that pg_key_write()
 * produces.
 */
void pg_key_write(struct str kind, struct str election, struct buf *out);
[[nodiscard]] bool pg_key_read(struct str key, struct election_id *out);

/*
 * Appends "SPACE/KIND/NAME/", the key prefix of an election's peer messages or heartbeats. `space` is the
 * type of row, such as "message" or "alive".
 */
void pg_key_prefix(const char *space, struct str kind, struct str election, struct buf *out);

/* A value consists of a head with the fields that a renewal changes, and a body that begins with this text. */
#define PG_BODY_START "\"format\":"

void pg_value_write(const struct cas_record *record, struct buf *out);
/* Like pg_value_write(), but first sets record->renews, which is 0 unless the write only renews `replaced`. */
void pg_value_write_over(const struct cas_record *replaced, struct cas_record *record, struct buf *out);
/* Reduces the value of a repeated renewal to its head, which ends with a comma. The server keeps the row's body. */
void pg_value_shorten(const struct cas_record *replaced, const struct cas_record *record, struct buf *value);
/* Sets out->invalid if the value cannot be used. Release `out` with cas_record_fini(). */
void pg_value_read(struct str value, struct cas_record *out);

/*
 * Parses the short form of a renewal, "KIND/NAME RENEWS RENEWED STAMP". Returns false if it names no election.
 * If another field is invalid, out->renews is 0.
 */
[[nodiscard]] bool pg_renewal_read(struct str line, struct str epoch, struct election_id *id,
                                   struct cas_renewal *out);
