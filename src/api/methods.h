/* The rows of methods.def as immutable tables. */
#pragma once

#include "api/call/method.h"

extern const struct api_method api_methods[METHOD_COUNT];
extern const struct api_page api_pages[API_PAGES];

/* What gRPC serves; `id` of a unary method is its method_id. */
extern const struct grpc_method *const api_grpc_methods[];
extern const size_t api_n_grpc_methods;
