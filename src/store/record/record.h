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
 * One election's record. Its strings are borrowed, unless it was filled by cas_record_copy(). Fields that the
 * back end cannot store are zero.
 */
/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): grouped by topic; padding is negligible */
struct cas_record {
    /*
     * The back end's version of the record, or empty if the record does not exist. A write succeeds only if
     * the stored record still has this version.
     */
    char version[CAS_VERSION_BYTES];
    char uid[CAS_VERSION_BYTES]; /* a unique ID, which changes if the record is deleted and created again */
    char holder[NAME_BYTES_MAX + 1]; /* the leader, or empty if the election is vacant */
    /*
     * True if a lease has been granted since the back end last lost writes. After such a grant, the hold-off
     * no longer applies to this election.
     */
    bool settled;
    int64_t token;
    /*
     * How long the lease had left to run when the record was written. If it is 0 and there is a holder, the
     * lease lasts as long as the record exists.
     */
    int64_t duration_ms;
    int32_t term_ms;
    /*
     * One entry for each recent lease, newest first. Each entry is the longest term with which that lease was
     * granted or renewed.
     */
    int32_t terms_ms[CAS_TERMS_KEPT];
    /*
     * True if the current lease got its term from a handover, and the holder has not used it since (H6). When
     * such a lease ends, terms_ms[0] returns to `used_term_ms`, or is removed if that is 0.
     */
    bool is_unused;
    int32_t used_term_ms;
    struct wall acquired;
    struct wall renewed;
    /*
     * The latest leader change, such as ACTION_ELECTED or ACTION_RESIGNED. The value is ACTION_COUNT if
     * another program wrote the record.
     */
    enum election_action last;
    struct election_options options;
    bool keeps_options; /* OP_SET_OPTIONS has set them, so the record is not deleted */
    struct str metadata;
    struct str checkpoint;
    uint64_t position; /* of the checkpoint writes under the current lease (core/write_order.h) */
    uint32_t nonce; /* A random number that identifies the write, or 0 if the back end does not store one. */
    /*
     * If not 0, the record equals the one that was written with this nonce, except for `renewed` and `nonce`
     * (R11). The back end sets it.
     */
    uint32_t renews;

    int64_t changes;                            /* the total number of leader changes */
    struct cas_change recent[CAS_CHANGES_KEPT]; /* the latest changes, oldest first */
    size_t n_recent;
    /*
     * The holder of the change before recent[0], if a step-down followed. A step-down takes four changes, none
     * of which names the leader that stepped down.
     */
    struct str stepped_down;

    /* --- Reported by the back end, but not stored --- */
    /* True if the record was written before a failover or restore that may have lost later writes. */
    bool inherited;
    int64_t age_us; /* The time since the write, by the server's clock, or 0 if unknown. */
    /*
     * NULL for a valid record. Otherwise static text that explains why requests for this election must fail.
     */
    const char *invalid;

    /*
     * A JSON object with the fields that other programs added to the record, or NULL. Writes preserve these
     * fields. The record owns one reference.
     */
    json_t *extra;
    char *owned; /* the allocation that holds the strings of a copied record */
};

/* A write that changed only `renewed` and `nonce`, as a feed reports it in short form (R11). */
struct cas_renewal {
    char version[CAS_VERSION_BYTES];
    uint32_t renews; /* 0 if the report is invalid */
    struct wall renewed;
};

/* Makes a deep copy. `to` must be zeroed or hold another record, which is released. */
void cas_record_copy(struct cas_record *to, const struct cas_record *from);
void cas_record_fini(struct cas_record *record);

/* Returns the value of `renews` in a later version that only renews this one, or 0 if it cannot be marked. */
static inline uint32_t cas_record_base(const struct cas_record *record)
{
    return record->inherited ? 0 : record->renews != 0 ? record->renews : record->nonce;
}

int32_t cas_record_longest_ms(const struct cas_record *record);

/* Returns the action with this name, or ACTION_COUNT if there is none. */
enum election_action cas_action_parse(struct str word);

/*
 * Returns true if `version` is older than `than`. Returns false if either is not a number, because such
 * versions cannot be ordered.
 */
bool cas_version_is_older(const char *version, const char *than);
