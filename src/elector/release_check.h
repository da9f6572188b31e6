/*
 * Decides whether a pod with --strategy=owner leads although one of its containers is failing and another is
 * running. The caller owns the struct, and uses it on the loop's thread.
 *
 * The Role of nais/elector lacks `update` on Leases. With that Role, a leader that stepped down could not
 * release the Lease, and no other pod could take over. A failing log shipper would then stop a healthy
 * application. The sidecar therefore checks the permission, and ignores the failure if it is missing.
 */
#pragma once

#include "kube/lease.h"

enum release_check_case {
    RELEASE_CHECK_IDLE,    /* The permission does not matter, so it is not checked. */
    RELEASE_CHECK_HOLDING, /* This pod holds the Lease. It leads until a check finds the permission. */
    /* There is no Lease. Other pods get time to create it. This pod then campaigns if it lacks the permission. */
    RELEASE_CHECK_NO_LEASE
};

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
    enum { RELEASE_UNCHECKED, RELEASE_ALLOWED, RELEASE_DENIED } result;
    struct kube_lease_call call;
    struct loop_timer timer;
};

void release_check_init(struct release_check *check, const struct release_check_options *options);
void release_check_fini(struct release_check *check);

/* Starts or stops the periodic check. Call it whenever the situation may have changed. */
void release_check_follow(struct release_check *check, enum release_check_case situation);

/* Returns true if the pod may lead despite its failing container. */
bool release_check_permits_leading(const struct release_check *check);
