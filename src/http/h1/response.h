/* The head of an HTTP/1.1 answer, as bytes. Deciding code. */
#pragma once

#include "http/exchange.h"

enum h1_framing {
    H1_BY_LENGTH, /* content-length */
    H1_BY_CHUNKS, /* transfer-encoding: chunked */
    H1_BY_CLOSE   /* until the connection is closed (HTTP/1.0) */
};

/* What every answer begins with. */
#define H1_RESPONSE_PREFIX "HTTP/1.1 "

struct h1_response {
    int status;
    enum h1_framing framing;
    uint64_t length;
    const struct http_field *fields;
    size_t n_fields;
    struct str date;
    bool close;       /* says that this is the connection's last answer */
    uint32_t alive_s; /* else: says that the connection stays open for so long; 0: does not say how long */
};

/* How many bytes h1_response_write() needs at most. */
size_t h1_response_max_bytes(const struct h1_response *response);

/* Returns how many it wrote. */
size_t h1_response_write(const struct h1_response *response, char *out);

/* Whether an answer with this status has a body at all (RFC 9112, 6.3). */
bool h1_status_has_body(int status);

/* "Not Found"; empty for a status that has no registered name. */
struct str h1_reason(int status);
