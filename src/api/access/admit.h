/* Admission: the limits and permission checks that a call passes before its handler runs. */
#pragma once

#include "api/call/call.h"

/* Applies the rate and connection limits, before the request is decoded. If false, the call is rejected. */
bool admit_call(struct api_call *call);

/* Authorizes the decoded request, applies the stream and election limits, and runs the method's handler. */
void admit_run(struct api_call *call);
