/* Parses and formats the timestamps of Kubernetes objects, in the caller's buffers. Pure logic, for any thread. */
#pragma once

#include "base/clock.h"
#include "base/error.h"
#include "base/str.h"

/* Parses an RFC 3339 timestamp, as in metav1.Time and MicroTime. Returns false if the text is invalid. */
bool kube_time_parse(struct str text, struct wall *out) EA_MUST_CHECK;
#define KUBE_TIME_BYTES 32
void kube_time_format(struct wall t, char out[KUBE_TIME_BYTES]); /* Writes a metav1.MicroTime. */
