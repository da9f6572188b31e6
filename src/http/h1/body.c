#include "http/h1/body.h"

/* Framing that a byte of content may cost: one-byte chunks take 5. More is extensions, which nobody here
 * reads and which must not be a way to send without end. */
#define OVERHEAD_PER_BYTE 8

/* One call of read_chunks(). */
struct chunks {
    struct h1_body *body;
    const struct http_limits *limits;
    h1_on_piece *on_piece;
    void *user;
    const char *counted_to; /* up to here everything is counted */
};

/* Counts framing up to `at`. */
static enum http_fault count_overhead(struct chunks *chunks, const char *at)
{
    struct h1_body *body = chunks->body;
    body->overhead += (size_t)(at - chunks->counted_to);
    chunks->counted_to = at;
    uint64_t limit = chunks->limits->header_bytes + OVERHEAD_PER_BYTE * body->content;
    return body->overhead > limit ? FAULT_CHUNK_OVERHEAD : FAULT_NONE;
}

static enum http_fault chunk_piece(void *user, struct str piece)
{
    struct chunks *chunks = user;
    enum http_fault fault = count_overhead(chunks, piece.p);
    if (fault != FAULT_NONE) {
        return fault;
    }
    chunks->body->content += piece.n;
    chunks->counted_to = piece.p + piece.n;
    return chunks->on_piece(chunks->user, piece);
}

void h1_body_init(struct h1_body *body, const struct h1_head *head)
{
    *body = (struct h1_body){
        .remaining = head->length,
        .allowance = UINT64_MAX,
        .chunked = head->chunked,
        .done = !head->chunked && head->length == 0,
        .scan = H1_SCAN_TRAILERS,
    };
}

static size_t read_fixed_length(struct h1_body *body, const uint8_t *bytes, size_t n, h1_on_piece *on_piece,
                                void *user, enum http_fault *fault)
{
    size_t take = n < body->remaining ? n : (size_t)body->remaining;
    body->remaining -= take;
    body->done = body->remaining == 0;
    *fault = on_piece(user, str_from(bytes, take));
    return take;
}

static size_t read_chunks(struct h1_body *body, struct h1_llhttp *parser, const struct http_limits *limits,
                          const uint8_t *bytes, size_t n, h1_on_piece *on_piece, void *user,
                          enum http_fault *fault)
{
    const char *text = (const char *)bytes;
    struct chunks chunks = {body, limits, on_piece, user, text};
    size_t used =
        h1_llhttp_chunks(parser, text, n, &body->allowance, chunk_piece, &chunks, &body->in_trailers, fault);
    /* Not after a fault of a piece: the position is before it then. */
    if (text + used >= chunks.counted_to) {
        enum http_fault overhead = count_overhead(&chunks, text + used);
        *fault = overhead != FAULT_NONE ? overhead : *fault;
    }
    return used;
}

static size_t read_trailers(struct h1_body *body, struct h1_llhttp *parser, const struct http_limits *limits,
                            const uint8_t *bytes, size_t n, enum http_fault *fault)
{
    size_t used = h1_scan(&body->scan, limits, bytes, n, fault);
    enum http_fault before = h1_llhttp_trailers(parser, (const char *)bytes, used, &body->done);
    if (before != FAULT_NONE) {
        *fault = before;
    } else if (*fault == FAULT_NONE && body->done != body->scan.done) {
        *fault = FAULT_BAD_CHUNK;
    }
    return used;
}

size_t h1_body_read(struct h1_body *body, struct h1_llhttp *parser, const struct http_limits *limits,
                    const uint8_t *bytes, size_t n, h1_on_piece *on_piece, void *user, enum http_fault *fault)
{
    size_t used = 0;
    *fault = FAULT_NONE;
    while (used < n && !body->done && *fault == FAULT_NONE) {
        const uint8_t *at = bytes + used;
        if (!body->chunked) {
            used += read_fixed_length(body, at, n - used, on_piece, user, fault);
        } else if (!body->in_trailers) {
            used += read_chunks(body, parser, limits, at, n - used, on_piece, user, fault);
        } else {
            used += read_trailers(body, parser, limits, at, n - used, fault);
        }
    }
    return used;
}
