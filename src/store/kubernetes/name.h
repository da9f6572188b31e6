/*
 * Maps elections to Lease names and back (store/record/DESIGN.md, "Lease format"). Pure logic, usable on
 * any thread. The caller provides the output buffers.
 *
 * A Lease name is a DNS name: at most 253 lowercase letters, digits, '-' and '.'. An election of the kind
 * `default` keeps its name if that is valid, so it uses the same Lease as the elector sidecar would. Other
 * elections are encoded so that no two share a Lease:
 *
 *   orders                 default, "orders"
 *   billing---orders       billing, "orders"
 *   orders--2feu           default, "orders/eu"     an invalid byte becomes "--" and two hex digits
 *   0--4frders             default, "Orders"        "0" is added because a name cannot begin with '-'
 *   sha256----9f86d0...    too long to encode       two annotations hold the kind and the election
 *
 * A Lease belongs to an election only if encoding that election gives exactly the Lease's name.
 */
#pragma once

#include "base/str.h"
#include "store/record/record.h"

#define LEASE_NAME_BYTES_MAX 253

#define LEASE_KIND_ANNOTATION     "election-agent/kind"
#define LEASE_ELECTION_ANNOTATION "election-agent/election"

/*
 * Writes the election's Lease name to `out`. Returns false if the name was too long and had to be hashed. The
 * caller must then set the kind and election annotations.
 */
bool lease_name_write(struct str kind, struct str election, char out[LEASE_NAME_BYTES_MAX + 1]);

/*
 * Decodes the kind and election from a Lease's name. The two annotations are used only for a hashed name, and
 * can be empty for other names. Returns false if no election maps to this name.
 */
[[nodiscard]] bool lease_name_read(struct str name, struct str kind_annotation,
                                   struct str election_annotation, struct election_id *out);
