#include "script.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "electctl/command.h"

#define TEXT_BYTES 16384

struct script_server {
    const struct script_row *row;
    int listener;
    size_t next_step;
    bool has_mismatch;
    struct buf requests;
};

static struct script_server server;

/* The linker sends electctl's calls of isatty() here. */
int script_isatty(int fd) __asm__("__wrap_isatty");
int script_isatty(int fd)
{
    return server.row != NULL && server.row->is_terminal && fd == STDERR_FILENO;
}

/* If `is_prefix` is set, the text can continue after the match. */
static bool matches(struct str pattern, const char *text, bool is_prefix)
{
    const char *retry_text = NULL;
    size_t retry_at = 0;
    for (size_t at = 0; at < pattern.n || (*text != '\0' && !is_prefix);) {
        if (at < pattern.n && pattern.p[at] == '*') {
            retry_at = ++at;
            retry_text = text;
        } else if (at < pattern.n && pattern.p[at] == (*text == '"' ? '\'' : *text)) {
            text += pattern.p[at++] == ' ' ? strspn(text, " ") : 1;
        } else if (retry_text != NULL && *retry_text != '\0') {
            at = retry_at;
            text = ++retry_text;
        } else {
            return false;
        }
    }
    return true;
}

/* --- the server --- */

/* Reads a request as "METHOD PATH BODY". Returns false if the client closes the connection first. */
static bool read_request(int fd, char out[TEXT_BYTES])
{
    size_t n = 0;
    for (ssize_t got; (got = read(fd, out + n, TEXT_BYTES - 1 - n)) > 0;) {
        n += (size_t)got;
        out[n] = '\0';
        const char *end = strstr(out, "\r\n\r\n");
        const char *length = strcasestr(out, "content-length:");
        char *version = strstr(out, "HTTP/1.1");
        if (end != NULL && version != NULL &&
            (length == NULL || strlen(end + 4) >= strtoul(length + 15, NULL, 10))) {
            memmove(version, end + 4, strlen(end + 4) + 1);
            return true;
        }
    }
    return false;
}

static void send_response(int fd, struct str body)
{
    struct buf out = BUF_EMPTY;
    struct str type = STR("");
    (void)str_split(&body, ' ', &type);
    if (str_eq(type, STR("garbage"))) {
        buf_format(&out, "garbage\r\n");
    } else if (str_eq(type, STR("events")) || str_eq(type, STR("stream"))) {
        buf_format(&out, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/event-stream\r\n\r\n");
        for (struct str line; body.n > 0 && str_split(&body, '\n', &line);) {
            buf_format(&out, "data: %.*s\n\n", STR_ARG(line));
        }
    } else {
        buf_format(&out, "HTTP/1.1 %.*s Status\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n",
                   STR_ARG(type), body.n);
        buf_add_str(&out, body);
    }
    for (char *quote; (quote = memchr(out.p, '\'', out.n)) != NULL;) {
        *quote = '"';
    }
    (void)send(fd, out.p, out.n, MSG_NOSIGNAL);
    buf_fini(&out);
}

struct str script_respond(const char *request)
{
    const char *step = server.row->steps[server.next_step];
    const char *arrow = step != NULL ? strstr(step, " -> ") : NULL;
    buf_format(&server.requests, "  %s\n", request);
    if (arrow == NULL || !matches(str_from(step, (size_t)(arrow - step)), request, true)) {
        server.has_mismatch = true;
        return STR("400 {'message':'unexpected request'}");
    }
    server.next_step++;
    return str_of(arrow + 4);
}

static void *serve(void *arg)
{
    int streams[ARRAY_LENGTH(server.row->steps)];
    size_t n_streams = 0;
    char request[TEXT_BYTES];
    for (int fd; (fd = accept(server.listener, NULL, NULL)) >= 0;) {
        struct str response = read_request(fd, request) ? script_respond(request) : STR("garbage");
        send_response(fd, response);
        if (str_starts(response, STR("stream"))) {
            streams[n_streams++] = fd;
        } else {
            close(fd);
        }
    }
    while (n_streams > 0) {
        close(streams[--n_streams]);
    }
    return NULL;
}

static int open_listener(int *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t n = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_true(fd >= 0 && bind(fd, (struct sockaddr *)&address, n) == 0 && listen(fd, 8) == 0 &&
                getsockname(fd, (struct sockaddr *)&address, &n) == 0);
    *port = ntohs(address.sin_port);
    return fd;
}

/* --- the command --- */

/* Replaces the streams instead of the descriptors, so that a sanitizer's report stays visible. */
static int run_captured(int argc, char **argv, char **env, char out[2 * TEXT_BYTES])
{
    char texts[2][TEXT_BYTES] = {"", ""};
    FILE *saved[] = {stdout, stderr};
    stdout = fmemopen(texts[0], TEXT_BYTES, "w");
    stderr = fmemopen(texts[1], TEXT_BYTES, "w");
    int status = command_main(argc, argv, env);
    (void)fclose(stdout);
    (void)fclose(stderr);
    stdout = saved[0];
    stderr = saved[1];
    (void)stpcpy(stpcpy(out, texts[0]), texts[1]);
    return status;
}

static int run_command(const char *command, int port, char out[2 * TEXT_BYTES])
{
    char host[64];
    char *argv[32] = {NULL};
    int argc = 0;
    struct buf line = BUF_EMPTY;
    (void)snprintf(host, sizeof host, "ELECTCTL_HOST=127.0.0.1:%d", port);
    buf_format(&line, "electctl ");
    for (; *command != '\0'; command++) {
        buf_add_str(&line, *command == '@' ? str_of(host + strlen("ELECTCTL_HOST=")) : str_from(command, 1));
    }
    buf_add(&line, "", 1);
    for (char *rest = line.p; rest != NULL;) {
        argv[argc++] = strsep(&rest, " ");
    }
    int status = run_captured(argc, argv, (char *[]){host, NULL}, out);
    buf_fini(&line);
    return status;
}

static bool passes(const struct script_row *row, size_t index)
{
    char output[2 * TEXT_BYTES];
    int port;
    pthread_t thread;
    server = (struct script_server){.row = row, .listener = open_listener(&port)};
    assert_null(row->steps[ARRAY_LENGTH(row->steps) - 1]);
    assert_int_equal(pthread_create(&thread, NULL, serve, NULL), 0);
    int status = run_command(row->command, port, output);
    (void)shutdown(server.listener, SHUT_RDWR);
    pthread_join(thread, NULL);
    close(server.listener);
    bool passed = !server.has_mismatch && row->steps[server.next_step] == NULL && status == row->status &&
                  matches(str_of(row->output), output, false);
    if (!passed) {
        (void)fprintf(stderr,
                      "row %zu: electctl %s\n%.*s  after %zu steps, exited with %d: %s\n  expected %d: %s\n",
                      index, row->command, STR_ARG(buf_str(&server.requests)), server.next_step, status,
                      output, row->status, row->output);
    }
    buf_fini(&server.requests);
    return passed;
}

void script_check(const struct script_row *rows, size_t n)
{
    size_t failed = 0;
    for (size_t i = 0; i < n; i++) {
        failed += !passes(&rows[i], i);
    }
    assert_int_equal(failed, 0);
}
