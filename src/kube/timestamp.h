/* Formats the timestamps of Kubernetes objects, in the caller's buffer. Pure logic, for any thread. */
#pragma once

#include "base/clock.h"

#define KUBE_TIME_BYTES 32
void kube_time_format(struct wall t, char out[KUBE_TIME_BYTES]); /* Writes a metav1.MicroTime. */
