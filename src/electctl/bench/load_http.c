/* HTTP/1.1 framing for the load generator, with keep-alive and pipelining. */
#include <string.h>
#include <strings.h>

#include "electctl/bench/load_private.h"

#define HEAD_BYTES_MAX ((size_t)16 * 1024)
#define PROTOCOL       STR("HTTP/1.")
#define ELECTED        STR("{\"elected\":true")

void load_http(struct load_request *request, const char *host, const char *verb, struct str path,
               struct str json, const char *bearer)
{
    *request = (struct load_request){0};
    buf_format(&request->bytes, "%s ", verb);
    buf_add_str(&request->bytes, path);
    buf_format(&request->bytes, " HTTP/1.1\r\nHost: %s\r\n", host);
    if (bearer != NULL) {
        buf_format(&request->bytes, "Authorization: Bearer %s\r\n", bearer);
    }
    if (json.n > 0) {
        buf_format(&request->bytes, "Content-Type: application/json\r\nContent-Length: %zu\r\n", json.n);
    }
    buf_add(&request->bytes, "\r\n", 2);
    buf_add_str(&request->bytes, json);
}

/* --- reading --- */

/* If `line` is the header `name`, sets *value and returns true. */
static bool read_field(struct str line, struct str name, struct str *value)
{
    bool matches = line.n > name.n && line.p[name.n] == ':' && strncasecmp(line.p, name.p, name.n) == 0;
    if (matches) {
        *value = str_trim((struct str){line.p + name.n + 1, line.n - name.n - 1});
    }
    return matches;
}

/* Whether a Connection header contains "close", as in "upgrade, close". */
static bool has_close_token(struct str value)
{
    bool close = false;
    for (struct str word; str_split(&value, ',', &word);) {
        close = close || str_eq_nocase(str_trim(word), STR("close"));
    }
    return close;
}

/*
 * Parses the response headers, sets conn->skip to the body's length, and returns the body's offset.
 *
 * Returns 0 on an error. Also returns 0 while `input` is too short: it must contain the headers and the first
 * bytes of the body, which are checked for "elected":true.
 */
static size_t read_head(struct load_conn *conn, struct load_client *client, struct str input)
{
    const char *end = memmem(input.p, input.n, "\r\n\r\n", 4);
    struct str begins = {input.p, input.n < PROTOCOL.n ? input.n : PROTOCOL.n};
    if (!str_starts(PROTOCOL, begins)) {
        load_fail(conn, "the server does not support HTTP/1.1");
        return 0;
    }
    if ((end != NULL ? (size_t)(end - input.p) + 3 : input.n) > HEAD_BYTES_MAX) {
        load_fail(conn, "response headers exceed 16 KiB");
        return 0;
    }
    if (end == NULL) {
        return 0;
    }
    struct str rest = {input.p, (size_t)(end - input.p)};
    struct str line;
    struct str value;
    uint64_t length = 0;
    bool sized = false;
    bool last = false;
    bool good = rest.n >= 12 && memcmp(rest.p + 8, " 200", 4) == 0;
    while (str_split(&rest, '\n', &line)) {
        if (read_field(line, STR("content-length"), &value)) {
            sized = str_to_u64(value, &length);
        } else if (read_field(line, STR("connection"), &value)) {
            last = last || has_close_token(value);
        }
    }
    if (!sized && !last) {
        load_fail(conn, "response has no Content-Length; connect to the agent without a proxy");
        return 0;
    }
    size_t head = (size_t)(end - input.p) + 4;
    struct str body = {input.p + head, input.n - head};
    if (body.n < ELECTED.n && body.n < length) {
        return 0;
    }
    client->is_ok = good;
    client->is_elected = length >= ELECTED.n && str_starts(body, ELECTED);
    conn->last = last;
    conn->skip = length;
    return head;
}

/*
 * Matches responses to requests in order, and returns the unparsed rest of the input. Discards input that no
 * request is waiting for.
 */
static struct str read_responses(struct load_conn *conn, struct str input)
{
    while (input.n > 0 && !conn->is_closing) {
        struct load_client *client = load_first(conn);
        if (client == NULL) {
            conn->is_closing = true;
            break;
        }
        if (conn->skip == 0) {
            size_t body = read_head(conn, client, input);
            if (body == 0) {
                return input;
            }
            input = (struct str){input.p + body, input.n - body};
        }
        size_t skipped = input.n < conn->skip ? input.n : conn->skip;
        conn->skip -= skipped;
        input = (struct str){input.p + skipped, input.n - skipped};
        if (conn->skip == 0) {
            conn->is_closing = conn->last;
            load_complete(client);
        }
    }
    return STR("");
}

void load_http_read(struct load_conn *conn, struct str input)
{
    struct buf left = BUF_EMPTY;
    if (conn->partial.n > 0) {
        buf_add_str(&conn->partial, input);
        input = buf_str(&conn->partial);
    }
    input = read_responses(conn, input);
    if (input.n > 0) {
        buf_add_str(&left, input);
    }
    buf_fini(&conn->partial);
    conn->partial = left;
}
