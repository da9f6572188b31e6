/*
 * Admission: the limits and permission checks that a call passes before its handler runs. Call these
 * functions on the call's worker thread. A rejected call is completed here, and must not be used afterward.
 */
#pragma once

#include "api/call/call.h"

/*
 * Applies the rate and connection limits, before the request is decoded. Returns false if it rejects the
 * call. For Assign, admit_run() applies them, because only the request shows whether it is a renewal.
 */
bool admit_call(struct api_call *call);

/* Authorizes the decoded request, applies the stream and election limits, and runs the method's handler. */
void admit_run(struct api_call *call);
