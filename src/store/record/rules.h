/*
 * Applies the election rules (core/DESIGN.md) to a record. Given a view and a request, they produce either a
 * result or a plan, which describes a write. The functions perform no I/O, and the caller owns all arguments.
 *
 * A plan is written only if the record still has the version in the view. After a conflict, the request is
 * decided again.
 */
#pragma once

#include "store/record/view.h"

enum plan_kind {
    PLAN_GRANT, /* starts a new lease */
    PLAN_RENEW, /* renews the current lease */
    PLAN_END,   /* ends the current lease */
    /*
     * Keeps the lease, and does not complete a request. It stores the first options from a lost campaign, or
     * rewrites a lease after a loss of writes (H4).
     */
    PLAN_SIDE_WRITE,
    PLAN_SET, /* keeps the lease, and stores options or a checkpoint */
};

struct cas_plan {
    enum plan_kind kind;
    enum election_action action; /* unused for PLAN_RENEW */
    char holder[NAME_BYTES_MAX + 1];
    int64_t token;
    /* Identifies the write, because two processes can plan the same grant in the same microsecond. */
    uint32_t nonce;
    int64_t duration_ms;
    struct wall acquired;
    struct wall renewed;
    struct election_options options; /* the election's options after the write */
    /* These two are borrowed from the request. If one is empty, the stored value is kept. */
    struct str metadata;
    struct str checkpoint;
    struct lease_version replaced; /* for PLAN_RENEW, the version that is replaced */
    /* Local times and the term, which the record cannot represent exactly. */
    struct mono decided;
    struct mono expires;
    int32_t term_ms;
};

/*
 * Decides a request from the view, without calling `done`. Returns true if the result is in the request, in
 * which case it is valid only if the view is current. Returns false if *plan must be written first.
 */
bool rules_decide(const struct cas_view *view, struct election_request *request, struct mono now,
                  struct wall wall, struct cas_plan *plan) __attribute__((warn_unused_result));

/* Plans the end of the view's current lease. */
void plan_end(const struct cas_view *view, enum election_action action, struct wall wall,
              struct cas_plan *plan);

/* Plans to rewrite a lease from before a loss of writes, so that it lasts until the hold-off ends (H4). */
void plan_write_back(const struct cas_view *view, struct mono now, struct wall wall, struct cas_plan *plan);

/* Builds the record that the plan should write. The caller must release it with cas_record_fini(). */
void plan_build_record(const struct cas_plan *plan, const struct cas_view *view, struct cas_record *record);

/* Returns true if `record` is the result of writing this plan. */
bool plan_matches(const struct cas_plan *plan, const struct cas_record *record);

/*
 * Copies the plan's exact local times into the view. Call it after the write has succeeded and the view has
 * been updated with the new record.
 */
void plan_apply(const struct cas_plan *plan, struct cas_view *view);

/* Fills in the result of a request whose plan was written. */
void plan_fill_result(const struct cas_plan *plan, struct election_request *request);
