/*
 * gRPC server reflection (api/reflection.proto). The v1 and v1alpha packages have the same messages, so this
 * code serves both. The descriptors are compiled into the program (embedded.h).
 */
#include "api/codec/protobuf.h"
#include "api/embedded.h"
#include "api/service/handlers.h"
#include "base/mem.h"
#include "reflection.pb-c.h"

/* A stream fails if its client keeps sending requests while this many bytes of responses are unread. */
#define REFLECTION_BACKLOG_BYTES (4 * EXCHANGE_HIGH_BYTES)

#define REFLECTION(name) Grpc__Reflection__V1__##name

typedef REFLECTION(ServerReflectionRequest) reflection_request;
typedef REFLECTION(ServerReflectionResponse) reflection_response;

/* The state of a reflection stream, allocated in the arena of its HTTP exchange. */
struct reflection {
    /*
     * The number of request bytes that were processed but not yet reported to grpc_consumed(). Delaying that
     * report applies HTTP/2 backpressure to a client that is not reading its responses.
     */
    size_t withheld;
};

static const struct embedded_symbol *symbol_find(const struct embedded_file *file, const char *name)
{
    for (size_t i = 0; i < file->n_symbols; i++) {
        if (strcmp(file->symbols[i].name, name) == 0) {
            return &file->symbols[i];
        }
    }
    return NULL;
}

static const struct embedded_file *file_by_name(const char *name)
{
    for (size_t i = 0; i < embedded_n_files; i++) {
        if (strcmp(embedded_files[i].name, name) == 0) {
            return &embedded_files[i];
        }
    }
    return NULL;
}

static const struct embedded_file *file_by_symbol(const char *name)
{
    for (size_t i = 0; i < embedded_n_files; i++) {
        if (symbol_find(&embedded_files[i], name) != NULL) {
            return &embedded_files[i];
        }
    }
    return NULL;
}

/* --- Responses --- */

static void set_error(reflection_response *response, struct arena *arena, enum grpc_status code,
                      const char *text)
{
    REFLECTION(ErrorResponse) *error = arena_alloc(arena, sizeof *error);
    grpc__reflection__v1__error_response__init(error);
    error->error_code = (int32_t)code;
    error->error_message = (char *)text; /* protobuf-c does not modify the strings that it encodes. */
    response->message_response_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_ERROR_RESPONSE;
    response->error_response = error;
}

static void set_file(reflection_response *response, struct arena *arena, const struct embedded_file *file)
{
    if (file == NULL) {
        set_error(response, arena, GRPC_NOT_FOUND, "no such file or symbol");
        return;
    }
    REFLECTION(FileDescriptorResponse) *body = arena_alloc(arena, sizeof *body);
    grpc__reflection__v1__file_descriptor_response__init(body);
    body->n_file_descriptor_proto = 1;
    body->file_descriptor_proto = arena_alloc(arena, sizeof *body->file_descriptor_proto);
    body->file_descriptor_proto[0] = (ProtobufCBinaryData){.len = file->n, .data = (uint8_t *)file->bytes};
    response->message_response_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_FILE_DESCRIPTOR_RESPONSE;
    response->file_descriptor_response = body;
}

/* The API's messages have no extensions, so a known type gets an empty list. */
static void set_extensions(reflection_response *response, struct arena *arena, char *type)
{
    const struct embedded_file *file = file_by_symbol(type);
    if (file == NULL || symbol_find(file, type)->kind != SYMBOL_MESSAGE) {
        set_error(response, arena, GRPC_NOT_FOUND, "no such message");
        return;
    }
    REFLECTION(ExtensionNumberResponse) *body = arena_alloc(arena, sizeof *body);
    grpc__reflection__v1__extension_number_response__init(body);
    body->base_type_name = type;
    response->message_response_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_ALL_EXTENSION_NUMBERS_RESPONSE;
    response->all_extension_numbers_response = body;
}

#define SERVICES_MAX 16

static void set_services(reflection_response *response, struct arena *arena)
{
    REFLECTION(ListServiceResponse) *body = arena_alloc(arena, sizeof *body);
    grpc__reflection__v1__list_service_response__init(body);
    body->service = arena_alloc(arena, SERVICES_MAX * sizeof(void *));
    for (size_t i = 0; i < embedded_n_files; i++) {
        for (size_t j = 0; j < embedded_files[i].n_symbols; j++) {
            const struct embedded_symbol *symbol = &embedded_files[i].symbols[j];
            if (symbol->kind == SYMBOL_SERVICE && body->n_service < SERVICES_MAX) {
                REFLECTION(ServiceResponse) *service = arena_alloc(arena, sizeof *service);
                grpc__reflection__v1__service_response__init(service);
                service->name = (char *)symbol->name;
                body->service[body->n_service++] = service;
            }
        }
    }
    response->message_response_case =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_LIST_SERVICES_RESPONSE;
    response->list_services_response = body;
}

static void build_response(reflection_response *response, struct arena *arena, reflection_request *request)
{
    switch (request->message_request_case) {
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_BY_FILENAME:
        set_file(response, arena, file_by_name(request->file_by_filename));
        break;
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_CONTAINING_SYMBOL:
        set_file(response, arena, file_by_symbol(request->file_containing_symbol));
        break;
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_CONTAINING_EXTENSION:
        set_error(response, arena, GRPC_NOT_FOUND, "no message has extensions");
        break;
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_ALL_EXTENSION_NUMBERS_OF_TYPE:
        set_extensions(response, arena, request->all_extension_numbers_of_type);
        break;
    case GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_LIST_SERVICES:
        set_services(response, arena);
        break;
    default:
        set_error(response, arena, GRPC_INVALID_ARGUMENT, "unsupported reflection request");
        break;
    }
}

/* --- The stream --- */

/*
 * Responds to one request, allocating from `arena`, and sets *backlog to the unsent bytes. Returns EA_INVALID
 * for a malformed request.
 */
static enum err respond(struct grpc_call *grpc, struct str message, struct arena *arena, size_t *backlog,
                        struct error *error)
{
    ProtobufCMessage *request = NULL;
    enum err err = protobuf_unpack(&grpc__reflection__v1__server_reflection_request__descriptor, message,
                                   arena, &request, error);
    if (err != EA_OK) {
        return err;
    }
    reflection_response response = GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__INIT;
    response.original_request = (reflection_request *)(void *)request;
    response.valid_host = response.original_request->host;
    build_response(&response, arena, response.original_request);
    *backlog = grpc_send(grpc, protobuf_pack(&response.base, arena, NULL, 0));
    return EA_OK;
}

static void on_message(struct grpc_call *grpc, struct str message)
{
    struct reflection *stream = grpc->user;
    /* Use a temporary arena, so that a long-lived stream does not accumulate memory. */
    struct arena arena;
    alignas(16) char buffer[1024];
    arena_init(&arena, buffer, sizeof buffer);
    size_t backlog = 0;
    struct error error = ERROR_NONE;
    enum err err = respond(grpc, message, &arena, &backlog, &error);
    arena_fini(&arena);
    if (err != EA_OK) {
        grpc_finish(grpc, GRPC_INVALID_ARGUMENT, str_of(error.text));
    } else if (backlog > REFLECTION_BACKLOG_BYTES) {
        grpc_finish(grpc, GRPC_RESOURCE_EXHAUSTED, STR("too many unread responses"));
    } else if (backlog > EXCHANGE_HIGH_BYTES) {
        stream->withheld += message.n;
    } else {
        grpc_consumed(grpc, message.n);
    }
}

static void on_writable(struct grpc_call *grpc)
{
    struct reflection *stream = grpc->user;
    size_t n = stream->withheld;
    stream->withheld = 0;
    if (n > 0) {
        grpc_consumed(grpc, n);
    }
}

static void on_client_end(struct grpc_call *grpc)
{
    grpc_finish(grpc, GRPC_OK, STR(""));
}

void reflection_info(struct grpc_call *grpc, struct str message)
{
    grpc->user = arena_zalloc(&grpc->ex->arena, sizeof(struct reflection));
    grpc->is_expendable = true;
    grpc->on_message = on_message;
    grpc->on_writable = on_writable;
    grpc->on_client_end = on_client_end;
}
