/* A blocking connection to a Redis server that has the scripts loaded. The store's RESP reader parses the replies. */
#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>

#include "scripts.h"

#define REPLY_TIMEOUT_S 60

[[noreturn]] static void die(const char *what, struct str cause)
{
    (void)fprintf(stderr, "redis-scripts: %s: %.*s\n", what, STR_ARG(cause));
    exit(EXIT_FAILURE); /* the server exits with its parent */
}

static void flush(struct script_test *test)
{
    for (size_t sent = 0; sent < test->out.n;) {
        ssize_t n = send(test->client->fd, test->out.p + sent, test->out.n - sent, MSG_NOSIGNAL);
        if (n < 0 && errno != EINTR) {
            die("cannot send to Redis", str_of(strerror(errno)));
        }
        sent += n > 0 ? (size_t)n : 0;
    }
    buf_clear(&test->out);
}

const struct resp_value *connection_read(struct script_test *test)
{
    struct error error = ERROR_NONE;
    const struct resp_value *reply = NULL;
    flush(test);
    while (resp_reader_next(&test->reader, &reply, &error) == EA_OK) {
        if (reply != NULL) {
            return reply;
        }
        char bytes[16384];
        ssize_t n = recv(test->client->fd, bytes, sizeof bytes, 0);
        if (n == 0 || (n < 0 && errno != EINTR)) {
            die("cannot receive from Redis", str_of(n == 0 ? "connection closed" : strerror(errno)));
        }
        if (n > 0 && resp_reader_feed(&test->reader, bytes, (size_t)n, &error) != EA_OK) {
            break;
        }
    }
    die("invalid reply from Redis", str_of(error.text));
}

const struct resp_value *connection_call(struct script_test *test, struct resp_argv argv)
{
    resp_command(&test->out, argv);
    const struct resp_value *reply = connection_read(test);
    if (reply->type == RESP_ERROR) {
        die("Redis rejected a command", reply->str);
    }
    return reply;
}

void connection_open(struct script_test *test)
{
    struct timeval timeout = {.tv_sec = REPLY_TIMEOUT_S};
    test->servers = servers_start(&(struct servers_plan){.mode = REDIS_SINGLE, .nodes = 1, .each = 1});
    test->client = redisConnectWithTimeout("127.0.0.1", servers_port(test->servers, 0), timeout);
    if (test->client == NULL || test->client->err != 0 ||
        redisSetTimeout(test->client, timeout) != REDIS_OK) {
        die("cannot connect to Redis", str_of(test->client != NULL ? test->client->errstr : "out of memory"));
    }
    resp_reader_init(&test->reader);
    for (unsigned script = 0; script < REDIS_SCRIPT_COUNT; script++) {
        for (unsigned edition = 0; edition < REDIS_EDITIONS; edition++) {
            struct str text = redis_scripts[script].edition[edition].text;
            (void)connection_call(test, RESP_ARGV(STR("SCRIPT"), STR("LOAD"), text));
        }
    }
    (void)connection_call(test,
                          RESP_ARGV(STR("CONFIG"), STR("SET"), STR("maxmemory-policy"), STR("volatile-ttl")));
    resp_command(&test->out, RESP_ARGV(STR("PEXPIRETIME"), STR("missing")));
    test->has_edition_7 = connection_read(test)->type != RESP_ERROR;
}

void connection_close(struct script_test *test)
{
    wire_fini(&test->partial);
    resp_reader_fini(&test->reader);
    buf_fini(&test->out);
    redisFree(test->client);
    servers_stop(test->servers);
}
