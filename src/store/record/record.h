/*
 * The stored state of one election, independent of the back end's format. The functions perform no I/O, and
 * the caller owns each record.
 */
#pragma once

#include <jansson.h>

#include "core/names.h"
#include "core/request.h"

#define CAS_VERSION_BYTES 64
#define CAS_CHANGES_KEPT  4
#define CAS_TERMS_KEPT    3

struct election_id {
    char kind[KIND_BYTES_MAX];
    char election[NAME_BYTES_MAX];
    size_t kind_bytes;
    size_t election_bytes;
};

/* The limits of a back end's record format. */
struct cas_format {
    int32_t granularity_ms; /* terms and durations are rounded up to a multiple of this */
    int64_t token_max;
    /*
     * Returns a lower bound for the next token, so that tokens keep increasing after a record is lost or
     * deleted.
     */
    int64_t (*token_floor)(struct wall wall, bool record_exists);
};

/* A write that began or ended a lease. */
struct cas_change {
    enum election_action action;
    int64_t token;
    struct str holder; /* empty if the lease ended */
    struct wall at;
};

/*
 * The strings are borrowed, except in a record filled by cas_record_copy(). A field that a back end's format
 * lacks is zero.
 */
struct cas_record {
    /* Empty if the record does not exist. In a write, the version that it must replace. */
    char version[CAS_VERSION_BYTES];
    char uid[CAS_VERSION_BYTES];     /* differs after a record is deleted and created again */
    char holder[NAME_BYTES_MAX + 1]; /* the leader, or empty if the election is vacant */
    int64_t token;
    /*
     * The lease's remaining time when it was written. If it is 0 and there is a holder, the lease lasts as
     * long as the record exists.
     */
    int64_t duration_ms;
    int32_t term_ms;
    int32_t terms_ms[CAS_TERMS_KEPT]; /* the longest term of each of the last leases, newest first */
    struct wall acquired;
    struct wall renewed;
    /* How the lease with `token` began or ended. ACTION_COUNT if another program wrote the lease. */
    enum election_action last;
    struct election_options options;
    struct str metadata;
    struct str checkpoint;
    uint32_t nonce; /* A random number that identifies the write, or 0 if the back end does not store one. */
    /* A lease has been granted since the last loss of writes, so the election's hold-off is over. */
    bool settled;

    int64_t changes;                            /* the total number of leader changes */
    struct cas_change recent[CAS_CHANGES_KEPT]; /* the latest changes, oldest first */
    size_t n_recent;

    /* --- Reported by the back end, but not stored --- */
    bool inherited; /* The record predates a possible loss of writes, so it may be stale. */
    int64_t age_us; /* The time since the write, by the server's clock, or 0 if unknown. */
    /*
     * NULL for a valid record. Otherwise static text that explains why requests for this election must fail.
     */
    const char *invalid;

    /* Fields that other programs added, which a write preserves. An owned reference, or NULL. */
    json_t *extra;
    char *owned; /* the allocation that holds the strings of a copied record */
};

/* Makes a deep copy. `to` must be zeroed or hold another record, which is released. */
void cas_record_copy(struct cas_record *to, const struct cas_record *from);
void cas_record_fini(struct cas_record *record);

int32_t cas_record_longest_ms(const struct cas_record *record);

/* Returns the action with this name, or ACTION_COUNT if there is none. */
enum election_action cas_action_parse(struct str word);

/* Returns false unless both versions are numeric, because other versions have no order. */
bool cas_version_is_older(const char *version, const char *than);
