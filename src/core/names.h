/*
 * Validates the names and numbers that clients send, before they reach a store (N1). A failed check returns
 * EA_INVALID, with a message that states the field and its rule. The functions allocate nothing, and any
 * thread can call them.
 */
#pragma once

#include <stdint.h>

#include "base/error.h"
#include "base/str.h"

#define KIND_BYTES_MAX     63
#define NAME_BYTES_MAX     253
#define METADATA_BYTES_MAX 1024
#define PRIORITY_MAX       1000000
#define PRIORITY_DEFAULT   1
#define KIND_DEFAULT       "default"

/*
 * The holder of the lease that blocks an election whose Redis nodes disagreed after a restart. It is a valid
 * name, so that every release obeys that lease. It is stored data, and repair.lua has it too.
 */
#define NAME_DISPUTED "election-agent:disputed"

/* The start of the names under which electctl holds leases of its own, as for a pause. They do no work. */
#define NAME_ELECTCTL_PREFIX "electctl/"

/*
 * With `electctl run --once`, a leader whose command has succeeded hands the lease over to the marker
 * "CANDIDATE/done". No process runs under that name. Other invocations skip the command until that lease expires.
 */
#define RUN_DONE "/done"

/* The start of the name under which an agent holds a lease while it deletes a checkpoint. */
#define NAME_DELETING_PREFIX "election-agent/deleting."

/*
 * Checks that a kind has 1 to 63 characters from A-Z a-z 0-9 . _ -. The caller must replace an empty kind
 * with KIND_DEFAULT first.
 */
enum err name_check_kind(struct str kind, struct error *error);

/*
 * Checks that an election or candidate name is 1 to 253 bytes of UTF-8 without control characters. `field`
 * names it in the error message.
 */
enum err name_check(const char *field, struct str name, struct error *error);

/* Like name_check(), for a name that is to hold a lease. It also rejects NAME_DISPUTED. */
enum err name_check_holder(const char *field, struct str name, struct error *error);

/*
 * Returns a candidate's name without the random suffix that the client libraries append: a dot and at least 6
 * hexadecimal digits. By default, the rest is the host name.
 */
struct str name_stem(struct str candidate);

/*
 * Whether a name has the suffix of `electctl run`, a library or the sidecar. These clients send the fencing token
 * with each request for their own lease, and stop renewing at the first rejection that they receive.
 */
bool name_is_supplied_client(struct str candidate);

/* Checks that min <= v <= max. The error message states the field, the value and the bounds. */
enum err range_check(const char *field, int64_t v, int64_t min, int64_t max, struct error *error);

/* Like range_check(), for a duration. The error message includes the unit. */
enum err range_check_ms(const char *field, int64_t v, int64_t min, int64_t max, struct error *error);

/* The full name of an election. The strings are borrowed. */
struct election_name {
    struct str kind;
    struct str election;
};

/* Compares by kind and then by election, which is the order of all lists. */
static inline int election_name_cmp(struct election_name a, struct election_name b)
{
    int order = str_cmp(a.kind, b.kind);
    return order != 0 ? order : str_cmp(a.election, b.election);
}
