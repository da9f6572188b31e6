/*
 * The election rules (core/DESIGN.md) on a record: from a view and a request to a response, or to a planned write. Pure logic.
 *
 * A plan is written only if the record still has the version that the view shows. After a conflict, the request is decided again.
 */
#pragma once

#include "store/record/view.h"

enum plan_kind {
    PLAN_GRANT,      /* a new tenure */
    PLAN_RENEW,      /* the running one */
    PLAN_END,        /* its end */
    PLAN_SIDE_WRITE, /* nothing but the options that a loser names first; the request is decided again then */
    PLAN_SET,        /* options or a checkpoint; the lease does not change */
};

struct cas_plan {
    enum plan_kind kind;
    enum election_action action; /* not for PLAN_RENEW */
    char holder[NAME_BYTES_MAX + 1];
    int64_t token;
    uint32_t nonce; /* random: two processes can plan the same grant in the same microsecond */
    int64_t duration_ms;
    struct wall acquired;
    struct wall renewed;
    struct election_options options; /* of the election from now on; all 0: none */
    /* Borrowed from the request. Empty: the stored value is kept. */
    struct str metadata;
    struct str checkpoint;
    struct lease_version replaced; /* PLAN_RENEW */
    /* What the record cannot say exactly. */
    struct mono decided;
    struct mono expires;
    int32_t term_ms;
};

/* True: the answer is in the request, if the view is true (`done` is not called). False: *plan is to be written. */
bool rules_decide(const struct cas_view *view, struct election_request *request, struct mono now,
                  struct wall wall, struct cas_plan *plan) __attribute__((warn_unused_result));

/* The end of the tenure that the view shows. */
void plan_end(const struct cas_view *view, enum election_action action, struct wall wall,
              struct cas_plan *plan);

/* The inherited lease that the view shows, unchanged until the hold-off ends (H4). */
void plan_write_back(const struct cas_view *view, struct mono now, struct wall wall, struct cas_plan *plan);

/* The record as it is to become; cas_record_fini() it. */
void plan_build_record(const struct cas_plan *plan, const struct cas_view *view, struct cas_record *record);

/* The record is what the plan was to make of it. */
bool plan_matches(const struct cas_plan *plan, const struct cas_record *record);

/* It was written, and the view has seen that: what we know better than the record goes into the view. */
void plan_apply(const struct cas_plan *plan, struct cas_view *view);

/* The answer to the request whose plan was carried out. */
void plan_fill_result(const struct cas_plan *plan, struct election_request *request);
