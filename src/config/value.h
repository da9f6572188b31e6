/*
 * One setting's value: from text, to text, compared, freed; by the type of its row. Nothing here knows where
 * a value comes from.
 */
#pragma once

#include "config/row.h"

/* No value is longer: paths of the system end here. */
#define CONFIG_VALUE_BYTES_MAX 4096

/*
 * The text as it is meant: without the newline that files and secrets end with, and, where a value can't begin or end
 * with them, without spaces and quotes. Paths and free texts keep theirs, since somebody's keys may have them: see
 * config_value_is_odd().
 */
struct str config_value_trim(const struct config_row *row, struct str text);

/* A free text that looks as if more of it were meant than the value: it begins or ends with a space, or stands in
 * quotes. Words for "the value ..."; NULL: it does not. */
const char *config_value_is_odd(const struct config_row *row, struct str text);

/*
 * Reads text into *member, which is zeroed or unset memory of the row's type. EA_CONFIG with words that say
 * what was expected ("expected a whole number from 1 to 64"), without the value; *member needs no fini then.
 */
enum err config_value_parse(const struct config_row *row, struct str text, void *member,
                            struct error *error) EA_MUST_CHECK;

/* As config_value_parse() takes it; passwords in URLs masked, no value as nothing. */
void config_value_print(const struct config_row *row, const void *member, struct buf *out);

/* One word for a kind of value: "duration". */
const char *config_type_name(enum config_type type);

/* What values the row takes: "true or false", "a duration from 1s to 24h". */
void config_value_expected(const struct config_row *row, struct buf *out);

/* In the largest unit that leaves a whole number: "90s", "24h". `us` is a whole number of milliseconds.
 * Returns out. */
#define CONFIG_DURATION_BYTES 32
const char *config_duration_text(int64_t us, char out[CONFIG_DURATION_BYTES]);

/* Two members of the row's type. */
bool config_value_equal(const struct config_row *row, const void *a, const void *b);

/* Frees what the member holds. */
void config_value_fini(const struct config_row *row, void *member);

/* One of the ways to write it. */
bool config_value_is_false(struct str text);
