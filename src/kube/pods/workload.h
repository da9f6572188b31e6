/*
 * Extracts the fields that GetPods needs from the JSON of pods, ReplicaSets and Deployments. Private to
 * src/kube/pods. Pure logic, usable on any thread. The caller owns the objects.
 */
#pragma once

#include "kube/pods/pods.h"

enum workload { WORKLOAD_POD, WORKLOAD_REPLICA_SET, WORKLOAD_DEPLOYMENT, WORKLOADS };

/*
 * Returns a new object with only the fields that GetPods uses, at their original paths. This reduces about 10
 * KB to a few hundred bytes. Returns NULL if the object has no name.
 */
json_t *workload_trim(enum workload what, const json_t *object);

/*
 * workload_name() returns the object's name. workload_owner() returns the name of the object's owner of the
 * Kubernetes kind `kind`. Both return a pointer into `object`, or NULL if there is no such name.
 */
const char *workload_name(const json_t *object);
const char *workload_owner(const json_t *object, const char *kind);

/* Initializes *out from the pod's own fields. The strings point into `pod`. */
void workload_read_pod(const json_t *pod, struct kube_pod *out);
/* Adds the ReplicaSet's revision and replica counts to *out. They are 0 if replica_set is NULL. */
void workload_read_replica_set(const json_t *replica_set, struct kube_pod *out);
