/*
 * The rules of an election in the simplest form that could be right: the executable specification that
 * core/DESIGN.md, "Decisions", describes and that store/embedded/table/lease_table.c is compared with. Arrays, linear search, whole
 * names in place, expiry by comparison; no hash, no timer, no hooks, nothing shared with the table but the
 * form of a record. Every operation costs time in proportion to the number of elections.
 *
 * Deciding code: time comes in, nothing else is touched. One thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"
#include "core/event.h"
#include "core/request.h"
#include "store/embedded/table/lease_table.h"

struct reference_model;

struct model_options {
    uint64_t first_token; /* tokens are greater than this */
    size_t vacant_kept;   /* elections without a leader that are remembered */
    /* Every change of leader; slices are valid during the call, which must not touch the model. May be NULL.
     */
    void (*event)(void *arg, const struct election_event *event);
    void *arg;
};

/* Options are copied; free ends no tenure and tells nobody. */
struct reference_model *model_new(const struct model_options *options);
void model_free(struct reference_model *model);

/*
 * Decides one request and fills its answer; `done` is not called. Slices point into the model (until the
 * next call) or into the request's arena.
 */
void model_decide(struct reference_model *model, struct mono now, struct wall wall,
                  struct election_request *request);

/* Ends every tenure whose time has come, earliest first. Decisions do not depend on it, only when events are
 * told. */
void model_sweep(struct reference_model *model, struct mono now, struct wall wall);

/* Puts a tenure back after a restart (S3). False if the election is there already. */
bool model_restore(struct reference_model *model, struct mono now, const struct stored_lease *record);

/* Visits every tenure that is not ended, in the form in which a store would keep it. */
void model_each(const struct reference_model *model,
                void (*visit)(void *arg, const struct stored_lease *record), void *arg);

/* Elections led at `now`, per kind. */
void model_count(const struct reference_model *model, struct mono now,
                 void (*row)(void *arg, struct str kind, uint64_t elections), void *arg);

/* Asserts the invariants that a look at everything can tell; `now` is the time of the last call, or later
 * after a sweep. */
void model_check(const struct reference_model *model, struct mono now);
