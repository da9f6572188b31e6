/*
 * The gRPC transport: turns gRPC requests into calls, and their results into gRPC responses. It runs on the
 * request's worker thread, and keeps its state in the call.
 */
#pragma once

#include "api/call/method.h"

/* Decodes the request and runs the method. `message` is needed only until this returns. */
void grpc_bind(const struct api_method *method, struct grpc_call *grpc, struct str message);
