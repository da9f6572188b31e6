/*
 * Checks periodically whether the sidecar's Role permits it to release the Lease. eligibility.c decides when that
 * matters. The caller owns the struct, and uses it on the loop's thread.
 */
#pragma once

#include "kube/lease.h"

enum release_check_case {
    RELEASE_CHECK_IDLE,    /* The permission does not matter, so it is not checked. */
    RELEASE_CHECK_HOLDING, /* This pod holds the Lease. The first check is immediate. */
    RELEASE_CHECK_NO_LEASE /* There is no Lease. An earlier result is discarded, and the first check is delayed. */
};

enum release_permission { RELEASE_UNCHECKED, RELEASE_ALLOWED, RELEASE_DENIED };

struct release_check_options {
    struct loop *loop;
    struct kube *kube;
    const char *ns; /* `ns` and `lease` are borrowed, not copied. */
    const char *lease;
    void (*checked)(void *user); /* Called after each check. */
    void *user;
};

struct release_check {
    struct release_check_options options;
    enum release_check_case situation;
    enum release_permission result;
    struct kube_lease_call call;
    struct loop_timer timer;
};

void release_check_init(struct release_check *check, const struct release_check_options *options);
void release_check_fini(struct release_check *check);

/* Starts or stops the periodic check. Call it whenever the situation may have changed. */
void release_check_follow(struct release_check *check, enum release_check_case situation);
