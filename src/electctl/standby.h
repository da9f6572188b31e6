/*
 * Collects and explains the standby states in a store. Each belongs to the agents of one name (EA_NAME), which the
 * operator may not know. Pure logic. The caller owns all JSON values.
 */
#pragma once

#include "electctl/output.h"

/* Adds a state that the store has reported to the object `states`, unless it has a later version. */
void standby_record(json_t *states, struct str name, struct str text, uint64_t version);

/* Returns an array of the names that are in standby. */
json_t *standby_names(json_t *states);

#define STANDBY_TEXT_BYTES 400
const char *standby_describe(const json_t *name, char out[STANDBY_TEXT_BYTES]);

/* Adds a row to a table of two columns for each name in the response's `standby` field. */
void standby_add_rows(struct output_table *table, const struct ctl_response *response);
