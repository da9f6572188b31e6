/* The stored state of one election, independent of the back end's format. Pure logic. */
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

/* What a back end's format can represent. */
struct cas_format {
    int32_t granularity_ms; /* terms and durations are rounded up to a multiple of this */
    int64_t token_max;
    /* A lower bound for the next token, so that a lost or deleted record does not lower it. */
    int64_t (*token_floor)(struct wall wall, bool record_exists);
};

/* A write that began or ended a lease. */
struct cas_change {
    enum election_action action;
    int64_t token;
    struct str holder; /* empty if the lease ended */
    struct wall at;
};

/* Slices are borrowed, except in a record filled by cas_record_copy(). A field that a format lacks is zero. */
struct cas_record {
    char version[CAS_VERSION_BYTES]; /* empty: absent; in a write: the version to replace */
    char uid[CAS_VERSION_BYTES];     /* differs after a record is deleted and created again */
    char holder[NAME_BYTES_MAX + 1]; /* empty: vacant */
    int64_t token;
    int64_t duration_ms; /* remaining when written; 0 with a holder: held as long as the record exists */
    int32_t term_ms;
    int32_t terms_ms[CAS_TERMS_KEPT]; /* the longest term of each of the last leases, newest first */
    struct wall acquired;
    struct wall renewed;
    enum election_action last; /* how the lease with `token` began or ended; ACTION_COUNT: a foreign holder */
    struct election_options options;
    struct str metadata;
    struct str checkpoint;
    uint32_t nonce; /* of the plan that wrote it; 0: the back end does not store one */
    bool settled;   /* a lease was granted in the record's epoch, so that epoch's hold-off is over */

    int64_t changes;                            /* number of leader changes so far */
    struct cas_change recent[CAS_CHANGES_KEPT]; /* the last ones, oldest first */
    size_t n_recent;

    /* Reported by the back end, not stored. */
    bool inherited;      /* written in an earlier epoch: later writes may have been lost */
    int64_t age_us;      /* since it was written, by the server's clock; 0: unknown */
    const char *invalid; /* static text: why requests for this election must fail; NULL: valid */

    json_t *extra; /* owned reference to fields of other programs, preserved by a write; may be NULL */
    char *owned;   /* the memory behind the slices */
};

/* `to` is zeroed or holds another record, which is released. */
void cas_record_copy(struct cas_record *to, const struct cas_record *from);
void cas_record_fini(struct cas_record *record);

int32_t cas_record_longest_ms(const struct cas_record *record);

/* ACTION_COUNT if `word` is not an action. */
enum election_action cas_action_parse(struct str word);

/* Only numeric versions are ordered. */
bool cas_version_is_older(const char *version, const char *than);
