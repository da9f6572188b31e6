/*
 * Applies the election rules (core/DESIGN.md) to a record. Given a request and a view (this process's cached
 * state of the election), the rules produce either a result or a plan, which describes a write. The functions
 * perform no I/O, and the caller owns all arguments.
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
     * A write that keeps the leader and does not complete a request. It has two uses:
     *  - Store the options of a campaign that lost, if the election has no options yet.
     *  - Store a valid lease again after the back end has lost writes (H4).
     */
    PLAN_SIDE_WRITE,
    PLAN_SET, /* stores options or a checkpoint, and leaves the lease unchanged */
};

struct cas_plan {
    enum plan_kind kind;
    enum election_action action; /* unused for PLAN_RENEW */
    char holder[NAME_BYTES_MAX + 1];
    int64_t token;
    /*
     * A random number that identifies the write. Without it, two processes that plan the same grant in the
     * same microsecond could not tell whose write succeeded.
     */
    uint32_t nonce;
    int64_t duration_ms;
    struct wall acquired;
    struct wall renewed;
    struct election_options options; /* the election's options after the write */
    bool sets_options;               /* for OP_SET_OPTIONS */
    struct str metadata;             /* borrowed from the request; empty keeps the stored value */
    bool sets_checkpoint;
    bool is_overtaken;             /* the write keeps the checkpoint of a later request */
    uint64_t position;             /* if `sets_checkpoint` */
    struct str checkpoint;         /* borrowed from the request; empty removes it */
    struct lease_version replaced; /* for PLAN_RENEW, identifies the previous grant or renewal */
    /*
     * When the plan was made, when its lease expires, and its term. The two times are on this process's
     * monotonic clock, so they are not stored in the record.
     */
    struct mono decided;
    struct mono expires;
    int32_t term_ms;
    bool on_behalf; /* a handover grants or renews the lease in the holder's name */
    bool shows_use; /* the request shows that the holder of the current lease has used it (H6) */
};

/*
 * Decides a request from the cached state in `view`. Does not call request->done.
 *
 * Returns false if *plan must be written first. Returns true if the result is stored in the request. The
 * caller must make sure that the view is up to date before it delivers that result.
 */
[[nodiscard]] bool rules_decide(const struct cas_view *view, struct election_request *request,
                                struct mono now, struct wall wall, struct cas_plan *plan);

/* A request's first write that got no response. It may have been applied, and then overwritten (R17). */
struct unknown_write {
    bool exists;
    enum plan_kind kind;
    int64_t token;
    char version[CAS_VERSION_BYTES]; /* of the record that it would replace */
};

/*
 * Returns true if the request's new decision is correct whether or not `write` was applied. `plan` is the
 * write that the decision needs, or NULL if it needs none.
 */
bool rules_allow_retry(const struct unknown_write *write, const struct cas_record *record,
                       const struct election_request *request, const struct cas_plan *plan);

/* Plans the end of the view's current lease. */
void plan_end(const struct cas_view *view, enum election_action action, struct wall wall,
              struct cas_plan *plan);

/*
 * Plans a write that stores the current lease again, after the back end has lost writes. The stored lease
 * will last until the hold-off ends (H4).
 */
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
