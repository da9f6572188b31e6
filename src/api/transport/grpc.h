/* The gRPC transport: turns gRPC requests into calls, and their results into gRPC responses. */
#pragma once

#include "api/call/method.h"

/* Decodes the request and runs the method. `message` is needed only until this returns. */
void grpc_bind(const struct api_method *method, struct grpc_call *grpc, struct str message);
