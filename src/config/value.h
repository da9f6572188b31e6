/*
 * Parses, prints, compares and frees the value of one setting, according to the type in the setting's
 * definition (struct config_row). These functions keep no state, and the caller owns the value.
 */
#pragma once

#include "config/row.h"

/* The maximum length of any setting's value. It equals PATH_MAX on Linux. */
#define CONFIG_VALUE_BYTES_MAX 4096

/*
 * Removes surrounding newlines, which files and secrets often have. Also removes surrounding spaces and
 * quotes, except from paths and free text, where they could be intended (see config_value_warning()).
 */
struct str config_value_trim(const struct config_row *row, struct str text);

/*
 * Checks a path or free text for surrounding spaces or quotes, which are usually a mistake. Returns a phrase
 * for the warning, such as "is enclosed in quotes...", or NULL if there are none.
 */
const char *config_value_warning(const struct config_row *row, struct str text);

/*
 * Parses `text` into *member. *member has the row's type and must not own memory yet.
 *
 * A failed call allocates nothing and returns EA_CONFIG, with a message such as "expected an integer from 1
 * to 64". The message never includes the rejected text.
 */
enum err config_value_parse(const struct config_row *row, struct str text, void *member, struct error *error);

/*
 * Appends the value in the form that config_value_parse() accepts, with passwords masked. An unset value
 * appends nothing.
 */
void config_value_print(const struct config_row *row, const void *member, struct buf *out);

/* Returns the name of a type for --help, such as "duration". */
const char *config_type_name(enum config_type type);

/* Appends a description of the valid values, such as "true or false" or "a duration from 1s to 24h". */
void config_value_expected(const struct config_row *row, struct buf *out);

/*
 * Formats a duration in the largest unit that gives an integer, such as "90s" or "24h". `us` must be a
 * multiple of 1000. Returns `out`.
 */
#define CONFIG_DURATION_BYTES 32
const char *config_duration_text(int64_t us, char out[CONFIG_DURATION_BYTES]);

bool config_value_equal(const struct config_row *row, const void *a, const void *b);

void config_value_fini(const struct config_row *row, void *member);

/* Returns true for any accepted spelling of false, such as "no" or "0". */
bool config_value_is_false(struct str text);
