/* The rows of methods.def as constant tables, which any thread may read. */
#pragma once

#include "api/call/method.h"

extern const struct api_method api_methods[METHOD_COUNT];
extern const struct api_page api_pages[API_PAGES];

/*
 * All gRPC methods. For a METHOD row of methods.def, the `id` field holds its enum method_id. STREAM rows
 * have no enum value, so their `id` is METHOD_COUNT.
 */
extern const struct grpc_method *const api_grpc_methods[];
extern const size_t api_n_grpc_methods;
