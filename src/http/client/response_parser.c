#include "http/client/response_parser.h"

#include <assert.h>
#include <llhttp.h>

static_assert(sizeof(llhttp_t) <= H1_REPLY_PARSER_BYTES,
              "H1_REPLY_PARSER_BYTES is too small for this llhttp");

static llhttp_t *parser_of(struct h1_reply *reply)
{
    return (llhttp_t *)(void *)reply->parser;
}

/* What does not fit is cut: a longer word is none that is looked for. */
static void keep(char to[H1_REPLY_WORD_BYTES], size_t *n, const char *at, size_t more)
{
    size_t room = H1_REPLY_WORD_BYTES - 1 - *n;
    size_t take = more < room ? more : room;
    memcpy(to + *n, at, take);
    *n += take;
    to[*n] = '\0';
}

static int on_begin(llhttp_t *llhttp)
{
    struct h1_reply *reply = llhttp->data;
    reply->name_bytes = reply->type_bytes = 0;
    reply->name[0] = reply->type[0] = '\0';
    reply->in_value = false;
    return HPE_OK;
}

static int on_field(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_reply *reply = llhttp->data;
    if (reply->in_value) {
        reply->in_value = false;
        reply->name_bytes = 0;
    }
    keep(reply->name, &reply->name_bytes, at, n);
    return HPE_OK;
}

static int on_value(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_reply *reply = llhttp->data;
    reply->in_value = true;
    if (str_eq_nocase(str_from(reply->name, reply->name_bytes), STR("content-type"))) {
        keep(reply->type, &reply->type_bytes, at, n);
    }
    return HPE_OK;
}

static int on_head(llhttp_t *llhttp)
{
    struct h1_reply *reply = llhttp->data;
    reply->status = llhttp->status_code >= 200 ? llhttp->status_code : 0;
    return HPE_OK;
}

static int on_body(llhttp_t *llhttp, const char *at, size_t n)
{
    struct h1_reply *reply = llhttp->data;
    reply->piece(reply->user, str_from(at, n));
    return HPE_OK;
}

static int on_complete(llhttp_t *llhttp)
{
    struct h1_reply *reply = llhttp->data;
    reply->over = reply->status != 0;
    reply->stays = reply->over && llhttp_should_keep_alive(llhttp) != 0;
    return reply->over ? HPE_PAUSED : HPE_OK;
}

static const llhttp_settings_t settings = {
    .on_message_begin = on_begin,
    .on_header_field = on_field,
    .on_header_value = on_value,
    .on_headers_complete = on_head,
    .on_body = on_body,
    .on_message_complete = on_complete,
};

void h1_reply_init(struct h1_reply *reply, void (*piece)(void *user, struct str piece), void *user)
{
    *reply = (struct h1_reply){.piece = piece, .user = user};
    llhttp_init(parser_of(reply), HTTP_RESPONSE, &settings);
}

enum err h1_reply_read(struct h1_reply *reply, struct str bytes)
{
    llhttp_t *llhttp = parser_of(reply);
    llhttp->data = reply; /* which may have moved */
    enum llhttp_errno result = llhttp_execute(llhttp, bytes.p, bytes.n);
    /* What stands behind an answer that nobody has asked for another is wrong. */
    reply->stays = reply->stays && llhttp_get_error_pos(llhttp) == bytes.p + bytes.n;
    if (result == HPE_OK || reply->over) {
        return EA_OK;
    }
    return EA_PROTOCOL;
}

enum err h1_reply_glance(struct h1_reply *reply, struct str bytes)
{
    size_t room = H1_REPLY_LINE_BYTES - reply->line_bytes;
    size_t take = bytes.n < room ? bytes.n : room;
    memcpy(reply->line + reply->line_bytes, bytes.p, take);
    reply->line_bytes += take;
    if (reply->line_bytes < H1_REPLY_LINE_BYTES) {
        return EA_OK;
    }
    uint64_t status;
    if (memcmp(reply->line, "HTTP/1.", 7) != 0 || reply->line[8] != ' ' ||
        !str_to_u64(str_from(reply->line + 9, 3), &status)) {
        return EA_PROTOCOL;
    }
    reply->status = (int)status;
    reply->over = true;
    return EA_OK;
}

enum err h1_reply_end(struct h1_reply *reply)
{
    llhttp_t *llhttp = parser_of(reply);
    llhttp->data = reply;
    if (!reply->over) {
        (void)llhttp_finish(llhttp);
    }
    return reply->over ? EA_OK : EA_CLOSED;
}
