/*
 * What agents answer electctl, and whoever else is asked by it. The first byte chooses the command; then come the answers, each
 * ended by a zero byte and begun by a digit that chooses its status. For people it must print clean text, whatever it was told, and
 * for programs lines of JSON.
 */
#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <jansson.h>

#include "base/mem.h"
#include "electctl/command.h"
#include "http/client/client.h"

#define ANSWERS_MAX 8
#define WORDS_MAX   8

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const lines[][WORDS_MAX] = {
    {"elect", "campaign", "e", "a", "5s"},
    {"elect", "extend", "e", "a", "5s"},
    {"elect", "resign", "e", "a"},
    {"elect", "handover", "e", "b", "5s"},
    {"elect", "leader", "e"},
    {"elect", "leaders"},
    {"elect", "info", "e"},
    {"elect", "pods", "default", "d"},
    {"watch"},
    {"control", "status"},
    {"control", "set-status", "standby"},
    {"control", "active-zone", "http://zones/"},
    {"doctor"},
    {"elect", "shards", "g"},
};

/* --- in the place of http/client/client.c: see meson.build --- */

static struct str answers;
static unsigned n_answers;

enum err __wrap_http_client_open(struct http_client **out, const struct http_client_options *options,
                                 struct error *error)
{
    *out = NULL;
    return EA_OK;
}

void __wrap_http_client_close(struct http_client *client) {}

void __wrap_http_client_avoid(struct http_client *client, const struct http_request *request) {}

void __wrap_http_cancel(struct http_request *request) {}

void __wrap_http_send(struct http_client *client, struct http_request *request)
{
    static const int statuses[] = {200, 404, 409, 412, 418, 400, 401, 501, 503};
    struct str answer;
    request->status = 405; /* which no command tries again */
    if (n_answers < ANSWERS_MAX && str_split(&answers, '\0', &answer) && answer.n > 0) {
        n_answers++;
        request->body = str_from(answer.p + 1, answer.n - 1);
        request->status = statuses[(uint8_t)(answer.p[0] - '0') % (sizeof statuses / sizeof statuses[0])];
    }
    if (request->event != NULL) {
        struct str line;
        while (str_split(&request->body, '\n', &line)) {
            request->event(request, &(struct sse_event){.id = line, .data = line});
        }
        request->status = 405;
        request->body = str_from(NULL, 0);
    }
    request->done(request);
}

/* --- what is printed --- */

static void check_text(struct str text)
{
    for (struct str line; str_split(&text, '\n', &line);) {
        assert(str_is_utf8(line) && !str_has_control(line));
    }
}

static void check_json(struct str text)
{
    for (struct str line; str_split(&text, '\n', &line) && text.p != NULL;) {
        json_t *value = json_loadb(line.p, line.n, JSON_DECODE_ANY, NULL);
        assert(value != NULL);
        json_decref(value);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    bool json = data[0] % 2 == 1;
    const char *const *line = lines[data[0] / 2 % (sizeof lines / sizeof lines[0])];
    char *argv[WORDS_MAX + 4] = {mem_text(STR("electctl")), mem_text(STR("-o")),
                                 mem_text(json ? STR("json") : STR("text"))};
    int argc = 3;
    for (unsigned i = 0; i < WORDS_MAX && line[i] != NULL; i++) {
        argv[argc++] = mem_text(str_of(line[i]));
    }
    answers = str_from(data + 1, size - 1);
    n_answers = 0;
    FILE *real[] = {stdout, stderr};
    char *printed[2] = {NULL, NULL};
    size_t n[2] = {0, 0};
    stdout = open_memstream(&printed[0], &n[0]);
    stderr = open_memstream(&printed[1], &n[1]);
    int code = command_main(argc, argv, (char *[]){NULL});
    (void)fclose(stdout);
    (void)fclose(stderr);
    stdout = real[0];
    stderr = real[1];
    assert(code >= OUTCOME_SUCCESS && code <= OUTCOME_UNAVAILABLE);
    check_text(str_from(printed[1], n[1]));
    (json ? check_json : check_text)(str_from(printed[0], n[0]));
    for (int i = 0; i < 2; i++) {
        free(printed[i]); /* open_memstream()'s */
    }
    while (argc > 0) {
        mem_free(argv[--argc]);
    }
    return 0;
}
