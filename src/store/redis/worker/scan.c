#include "store/redis/worker/scan.h"

static void send_step(struct redis_scan *scan, uint64_t cursor);

static enum err on_reply(void *user, const struct resp_value *reply)
{
    struct redis_scan *scan = user;
    if (reply == NULL || reply->type == RESP_ERROR) {
        scan->done(scan, false, reply != NULL ? reply->str : STR(""));
        return EA_OK;
    }
    uint64_t cursor;
    const struct resp_value *keys = wire_read_scan(reply, &cursor);
    if (keys == NULL) {
        scan->done(scan, false, STR(""));
        return EA_PROTOCOL;
    }
    for (size_t i = 0; i < keys->n; i++) {
        if (keys->items[i].type == RESP_STRING) {
            scan->on_key(scan, keys->items[i].str);
        }
    }
    if (cursor == 0) {
        scan->done(scan, true, STR(""));
    } else {
        send_step(scan, cursor);
    }
    return EA_OK;
}

static void send_step(struct redis_scan *scan, uint64_t cursor)
{
    unsigned count = scan->next_count(scan);
    if (count == 0 || !conn_is_ready(scan->conn)) {
        scan->done(scan, false, STR(""));
        return;
    }
    wire_write_scan(cursor, str_from(scan->pattern, scan->pattern_bytes), count,
                    redis_command_begin(scan->conn, on_reply, scan));
    conn_flush(scan->conn);
}

void redis_scan_start(struct redis_scan *scan)
{
    send_step(scan, 0);
}
