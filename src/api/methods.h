/* The rows of methods.def as constant tables, which any thread may read. */
#pragma once

#include "api/call/method.h"

extern const struct api_method api_methods[METHOD_COUNT];
extern const struct api_page api_pages[API_PAGES];

/*
 * All gRPC methods. Each `id` is the method's enum method_id, or METHOD_COUNT for a STREAM row of
 * methods.def, which has none.
 */
extern const struct grpc_method *const api_grpc_methods[];
extern const size_t api_n_grpc_methods;
