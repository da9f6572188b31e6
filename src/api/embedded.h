/*
 * Constant data that embed.py compiles into the program: the protobuf descriptors, the OpenAPI description
 * and the status page. Any thread may read it.
 */
#pragma once

#include <stddef.h>

#include "base/str.h"

enum embedded_kind { SYMBOL_MESSAGE, SYMBOL_SERVICE, SYMBOL_OTHER };

struct embedded_symbol {
    const char *name; /* Fully qualified, without a leading dot. */
    enum embedded_kind kind;
};

/* A .proto file. None of these files imports another. */
struct embedded_file {
    const char *name;
    const unsigned char *bytes; /* A serialized FileDescriptorProto. */
    size_t n;
    const struct embedded_symbol *symbols;
    size_t n_symbols;
};

extern const struct embedded_file embedded_files[];
extern const size_t embedded_n_files;

/* The contents of api/openapi.yaml. */
extern const unsigned char embedded_openapi[];
extern const size_t embedded_openapi_bytes;

/* A file of the status page, from the web/ directory. */
struct embedded_web {
    struct str name;
    struct str type; /* The Content-Type header. */
    struct str etag; /* The ETag header. */
    struct str bytes;
};

extern const struct embedded_web embedded_web[];
extern const size_t embedded_n_web;
