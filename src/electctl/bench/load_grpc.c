/* gRPC framing for the load generator. It sends literal HPACK fields and skips response headers. */
#include <arpa/inet.h>
#include <string.h>

#include "electctl/bench/load_private.h"

#define WINDOW_BYTES (UINT32_C(1) << 24)
#define STREAM_LAST  (UINT32_C(1) << 30)
#define STREAM_MAX   UINT32_C(0x7fffffff)
#define FRAME_BYTES  16384 /* HTTP/2's default maximum frame size; this client never raises it */

enum { FRAME_DATA, FRAME_HEADERS, FRAME_RST = 3, FRAME_SETTINGS, FRAME_PING = 6, FRAME_GOAWAY, FRAME_WINDOW };
enum { FLAG_END_STREAM = 1, FLAG_ACK = 1, FLAG_END_HEADERS = 4 };

/* --- writing --- */

static void add_byte(struct buf *out, unsigned value)
{
    buf_add(out, &(uint8_t){(uint8_t)value}, 1);
}

static void add_u32(struct buf *out, uint32_t value)
{
    buf_add(out, &(uint32_t){htonl(value)}, sizeof value);
}

static void add_varint(struct buf *out, uint64_t value)
{
    for (; value > 127; value >>= 7) {
        add_byte(out, (unsigned)(value & 127) | 128);
    }
    add_byte(out, (unsigned)value);
}

static void add_frame(struct buf *out, size_t n, unsigned type, unsigned flags)
{
    add_byte(out, (unsigned)(n >> 16));
    add_byte(out, (unsigned)(n >> 8));
    add_byte(out, (unsigned)n);
    add_byte(out, type);
    add_byte(out, flags);
    add_u32(out, 0);
}

void load_add_text(struct buf *message, unsigned field, const char *text)
{
    if (text != NULL && text[0] != '\0') {
        add_varint(message, (uint64_t)field << 3 | 2);
        add_varint(message, strlen(text));
        buf_add_str(message, str_of(text));
    }
}

void load_add_number(struct buf *message, unsigned field, uint64_t value)
{
    if (value != 0) {
        add_varint(message, (uint64_t)field << 3);
        add_varint(message, value);
    }
}

/* Appends an HPACK string without Huffman coding. The text must be shorter than 127 bytes. */
static void add_short(struct buf *out, const char *text)
{
    add_byte(out, (unsigned)strlen(text) & 127);
    buf_add_str(out, str_of(text));
}

void load_grpc(struct load_request *request, const char *method, struct str message, const char *bearer)
{
    struct buf fields = BUF_EMPTY;
    add_byte(&fields, 0x20); /* HPACK: set the dynamic table size to 0, to match the agent's SETTINGS */
    add_byte(&fields, 0x83); /* :method POST */
    add_byte(&fields, 0x86); /* :scheme http */
    add_byte(&fields, 4);
    add_short(&fields, method);
    add_byte(&fields, 1); /* :authority */
    add_short(&fields, "localhost");
    add_byte(&fields, 0x0F); /* content-type */
    add_byte(&fields, 31 - 0x0F);
    add_short(&fields, "application/grpc");
    add_byte(&fields, 0);
    add_short(&fields, "te");
    add_short(&fields, "trailers");
    if (bearer != NULL) {
        size_t n = strlen("Bearer ") + strlen(bearer);
        add_byte(&fields, 0x1F); /* HPACK: the authorization header, marked "never indexed" */
        add_byte(&fields, 23 - 0x0F);
        add_byte(&fields, n < 127 ? (unsigned)n : 127);
        if (n >= 127) {
            add_varint(&fields, n - 127);
        }
        buf_format(&fields, "Bearer %s", bearer);
    }
    *request = (struct load_request){0};
    add_frame(&request->bytes, fields.n, FRAME_HEADERS, FLAG_END_HEADERS);
    buf_add_str(&request->bytes, buf_str(&fields));
    request->data_at = request->bytes.n;
    add_frame(&request->bytes, message.n + 5, FRAME_DATA, FLAG_END_STREAM);
    add_byte(&request->bytes, 0); /* not compressed */
    add_u32(&request->bytes, (uint32_t)message.n);
    buf_add_str(&request->bytes, message);
    buf_fini(&fields);
}

void load_grpc_preface(struct buf *out)
{
    buf_add_str(out, STR("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    add_frame(out, 6, FRAME_SETTINGS, 0);
    add_byte(out, 0);
    add_byte(out, 4); /* SETTINGS_INITIAL_WINDOW_SIZE */
    add_u32(out, WINDOW_BYTES);
    add_frame(out, 4, FRAME_WINDOW, 0);
    add_u32(out, WINDOW_BYTES);
}

void load_grpc_write(struct load_conn *conn, struct load_client *client)
{
    const struct load_request *request = client->request;
    conn->stream += conn->stream == 0 ? 1 : 2;
    conn->is_closing = conn->is_closing || conn->stream >= STREAM_LAST;
    client->stream = conn->stream;
    uint32_t number = htonl(conn->stream);
    size_t at = conn->out.n;
    buf_add_str(&conn->out, buf_str(&request->bytes));
    memcpy(conn->out.p + at + 5, &number, sizeof number);
    memcpy(conn->out.p + at + request->data_at + 5, &number, sizeof number);
}

/* --- reading --- */

static void open_window(struct load_conn *conn, uint32_t n)
{
    conn->unacked += n;
    if (conn->unacked > WINDOW_BYTES / 2) {
        add_frame(&conn->out, 4, FRAME_WINDOW, 0);
        add_u32(&conn->out, conn->unacked);
        conn->unacked = 0;
    }
}

/*
 * Returns the client whose stream the current frame belongs to, or NULL. The search is short, because
 * responses mostly arrive in request order.
 */
static struct load_client *client_of(const struct load_conn *conn)
{
    uint32_t number;
    memcpy(&number, conn->head + 5, sizeof number);
    uint32_t stream = ntohl(number) & STREAM_MAX;
    /*
     * Frames on stream 0 concern the whole connection and have no client. A search for 0 would wrongly find a
     * client that has not been given a stream ID yet.
     */
    struct load_client *client = stream != 0 ? conn->first : NULL;
    while (client != NULL && client->stream != stream) {
        client = client->next;
    }
    return client;
}

/* Collects the first bytes of the response message, which may be split over several DATA frames. */
static void on_data(struct load_client *client, const uint8_t *piece, size_t n)
{
    size_t available = MESSAGE_BYTES - client->message_n;
    memcpy(client->message + client->message_n, piece, n < available ? n : available);
    client->message_n += n < available ? n : available;
    client->is_ok = client->message_n >= 5;
    client->is_elected =
        client->message_n == MESSAGE_BYTES && client->message[5] == 1 << 3 && client->message[6] == 1;
}

static void on_control_frame(struct load_conn *conn, uint8_t type, uint8_t flags, size_t length)
{
    if (type == FRAME_SETTINGS && (flags & FLAG_ACK) == 0) {
        add_frame(&conn->out, 0, FRAME_SETTINGS, FLAG_ACK);
    } else if (type == FRAME_PING && (flags & FLAG_ACK) == 0 && length == 8) {
        add_frame(&conn->out, 8, FRAME_PING, FLAG_ACK);
        buf_add(&conn->out, conn->head + FRAME_HEAD_BYTES, 8);
    } else if (type == FRAME_GOAWAY) {
        conn->is_closing = true;
    }
}

/* Handles a frame. conn->head holds its header and at most CONTROL_BYTES of its payload. */
static void on_frame(struct load_conn *conn, size_t length)
{
    uint8_t type = conn->head[3];
    uint8_t flags = conn->head[4];
    if (type != FRAME_DATA && type != FRAME_HEADERS && type != FRAME_RST) {
        on_control_frame(conn, type, flags, length);
        return;
    }
    struct load_client *client = client_of(conn);
    if (type == FRAME_DATA) {
        open_window(conn, (uint32_t)length);
    }
    if (client == NULL) {
        return;
    }
    if (type == FRAME_DATA) {
        on_data(client, conn->head + FRAME_HEAD_BYTES, length < CONTROL_BYTES ? length : CONTROL_BYTES);
    }
    client->is_ok = client->is_ok && type != FRAME_RST;
    if (type == FRAME_RST || (flags & FLAG_END_STREAM) != 0) {
        load_complete(client);
    }
}

static size_t frame_length(const struct load_conn *conn)
{
    return (size_t)conn->head[0] << 16 | (size_t)conn->head[1] << 8 | conn->head[2];
}

/* Whether conn->head is a plausible HTTP/2 frame header. A server's first frame must be SETTINGS. */
static bool is_frame(struct load_conn *conn)
{
    bool is_valid =
        frame_length(conn) <= FRAME_BYTES && (conn->has_settings || conn->head[3] == FRAME_SETTINGS);
    conn->has_settings = true;
    return is_valid;
}

void load_grpc_read(struct load_conn *conn, struct str input)
{
    const uint8_t *p = (const uint8_t *)input.p;
    size_t n = input.n;
    while (n > 0) {
        if (conn->skip > 0) {
            size_t skipped = n < conn->skip ? n : conn->skip;
            conn->skip -= skipped;
            p += skipped;
            n -= skipped;
            continue;
        }
        size_t length = 0;
        size_t wanted = FRAME_HEAD_BYTES;
        if (conn->n >= FRAME_HEAD_BYTES) {
            length = frame_length(conn);
            wanted += length < CONTROL_BYTES ? length : CONTROL_BYTES;
        }
        size_t taken = wanted - conn->n < n ? wanted - conn->n : n;
        memcpy(conn->head + conn->n, p, taken);
        conn->n += taken;
        p += taken;
        n -= taken;
        if (conn->n < wanted) {
            break;
        }
        if (wanted == FRAME_HEAD_BYTES && !is_frame(conn)) {
            load_fail(conn, "the server does not support gRPC; for TLS, use an https:// address");
            return;
        }
        if (wanted == FRAME_HEAD_BYTES && frame_length(conn) != 0) {
            continue; /* the header is complete; read the payload next */
        }
        conn->n = 0;
        conn->skip = length - (wanted - FRAME_HEAD_BYTES);
        on_frame(conn, length);
    }
}
