#include "api/methods.h"

#include "api/codec/pb.h"
#include "api/observe/observe.h"
#include "api/service/handlers.h"
#include "api/transport/grpc.h"
#include "base/mem.h"

#define HTTP_METHOD_GRPC_ONLY HTTP_METHOD_OTHER

#define STREAM(...)
#define PAGE(...)
#define METHOD(id_, service_, name_, request_, response_, verb_, path_, short_path_, format_, handle_, \
               role_, action_, retry_)                                                                 \
    [METHOD_##id_] = {                                                                                 \
        .id = METHOD_##id_,                                                                            \
        .service = STR_INIT(service_),                                                                 \
        .name = STR_INIT(name_),                                                                       \
        .request = (request_),                                                                         \
        .response = (response_),                                                                       \
        .verb = HTTP_METHOD_##verb_,                                                                   \
        .path = (path_),                                                                               \
        .short_path = (short_path_),                                                                   \
        .format = RESPONSE_##format_,                                                                  \
        .handle = (handle_),                                                                           \
        .role = AUTH_##role_,                                                                          \
        .action = METRICS_##action_,                                                                   \
        .retry = (retry_),                                                                             \
    },
const struct api_method api_methods[METHOD_COUNT] = {
#include "api/methods.def"
};
#undef METHOD
#undef PAGE

#define METHOD(...)
#define PAGE(path_, admin_, handle_, role_) \
    {.path = (path_), .admin = (admin_), .handle = (handle_), .role = AUTH_##role_},
const struct api_page api_pages[API_PAGES] = {
#include "api/methods.def"
};
#undef METHOD
#undef STREAM
#undef PAGE

static void on_grpc_call(struct grpc_call *grpc, struct str message)
{
    grpc_bind(&api_methods[grpc->method->id], grpc, message);
}

#define PAGE(...)
#define METHOD(id_, service_, name_, request_, response_, verb_, path_, short_path_, format_, ...)      \
    &(const struct grpc_method){                                                                        \
        .path = STR_INIT("/" service_ "/" name_),                                                       \
        .client_streams = RESPONSE_##format_ == RESPONSE_BIDI,                                          \
        .server_streams = RESPONSE_##format_ == RESPONSE_BIDI || RESPONSE_##format_ == RESPONSE_EVENTS, \
        .on_call = on_grpc_call,                                                                        \
        .id = METHOD_##id_,                                                                             \
    },
#define STREAM(service_, name_, client_streams_, server_streams_, on_call_) \
    &(const struct grpc_method){                                            \
        .path = STR_INIT("/" service_ "/" name_),                           \
        .client_streams = (client_streams_),                                \
        .server_streams = (server_streams_),                                \
        .on_call = (on_call_),                                              \
        .id = METHOD_COUNT,                                                 \
    },
const struct grpc_method *const api_grpc_methods[] = {
#include "api/methods.def"
};
const size_t api_n_grpc_methods = ARRAY_LENGTH(api_grpc_methods);
