#include "rig.h"

#include <ftw.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "kube/client/internal.h"

#define PATIENCE_US INT64_C(20000000)
#define RIG_LEASES  "/apis/coordination.k8s.io/v1/namespaces/default/leases"
#define DEADLINE_MS 60000

static void open_client(struct rig *rig, const char *config)
{
    static const char *const env[] = {"PATH=/usr/bin:/bin", NULL};
    struct error error = ERROR_NONE;
    if (kube_open(&rig->kube, &(struct kube_options){.loop = rig->loop, .env = env, .kubeconfig = config},
                  &error) != EA_OK) {
        fail_msg("%s", error.text);
    }
}

static struct mono read_mono(void *arg)
{
    const struct rig *rig = arg;
    return mono_add_us(clock_mono(&clock_system), rig->skipped_us);
}

struct mono rig_deadline(const struct rig *rig)
{
    return mono_add_ms(clock_mono(&rig->clock), rig->deadline_ms);
}

void rig_init(struct rig *rig, const char *const *argv)
{
    struct error error = ERROR_NONE;
    memset(rig, 0, sizeof *rig);
    rig->deadline_ms = DEADLINE_MS;
    rig->clock = (struct clock){.mono = read_mono, .wall = clock_system.wall, .arg = rig};
    log_set_level(LOG_FATAL);
    (void)snprintf(rig->directory, sizeof rig->directory, "/tmp/election-kube-XXXXXX");
    assert_non_null(mkdtemp(rig->directory));
    (void)snprintf(rig->config, sizeof rig->config, "%s/config", rig->directory);
    kube_server_start(&rig->server, rig->config, argv);
    rig->port = rig->server.port;
    assert_int_equal(loop_new(&rig->loop, &(struct loop_options){.clock = &rig->clock, .seed = 1}, &error),
                     EA_OK);
    open_client(rig, rig->config);
}

static int remove_entry(const char *path, const struct stat *stat, int type, struct FTW *ftw)
{
    return remove(path);
}

void rig_fini(struct rig *rig)
{
    kube_close(rig->kube);
    loop_free(rig->loop);
    kube_server_stop(&rig->server);
    assert_int_equal(nftw(rig->directory, remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
}

const char *rig_file(struct rig *rig, const char *name, const char *text)
{
    static char path[128];
    (void)snprintf(path, sizeof path, "%s/%s", rig->directory, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
    return path;
}

void rig_reopen(struct rig *rig, const char *kubeconfig_text)
{
    kube_close(rig->kube);
    open_client(rig, kubeconfig_text != NULL ? rig_file(rig, "own-config", kubeconfig_text) : rig->config);
}

/* --- waiting --- */

/* Until a socket, pipe or child has something to tell, or a timer may be due: the server needs the processor meanwhile. */
static void wait_for_input(struct loop *loop)
{
    struct pollfd ready = {.fd = uv_backend_fd(loop_uv(loop)), .events = POLLIN};
    (void)poll(&ready, 1, 1);
}

void rig_until_true(struct rig *rig, bool (*is_true)(void *arg), void *arg)
{
    struct mono give_up = mono_add_us(clock_mono(&clock_system), PATIENCE_US);
    while (!is_true(arg)) {
        if (!loop_step(rig->loop)) {
            wait_for_input(rig->loop);
        }
        if (mono_before(give_up, clock_mono(&clock_system))) {
            fail_msg("what is waited for does not happen");
        }
    }
}

static bool is_set(void *arg)
{
    return *(const bool *)arg;
}

void rig_until(struct rig *rig, const bool *flag)
{
    rig_until_true(rig, is_set, (void *)flag);
}

/* --- asking --- */

struct asked {
    struct kube_request request;
    struct rig *rig;
    struct rig_answer response;
    bool done;
};

static void on_done(struct kube_request *request)
{
    struct asked *asked = CONTAINER_OF(request, struct asked, request);
    struct rig_answer *answer = &asked->response;
    answer->err = request->err;
    answer->status = request->status;
    answer->maybe_applied = request->maybe_applied;
    memcpy(answer->reason, request->reason, sizeof answer->reason);
    memcpy(answer->error, request->error.text, sizeof answer->error);
    (void)snprintf(answer->body, sizeof answer->body, "%.*s", (int)request->response.n,
                   request->response.n > 0 ? request->response.p : "");
    asked->done = true;
}

static bool skip_pause_until_done(void *arg)
{
    struct asked *asked = arg;
    if (!asked->done && sm_now(&asked->request.transfer->sm) == KUBE_PAUSING) {
        int64_t us = mono_sub(loop_next(asked->rig->loop), clock_mono(&asked->rig->clock));
        asked->rig->skipped_us += us > 0 ? us : 0;
    }
    return asked->done;
}

struct rig_answer rig_ask(struct rig *rig, enum kube_method method, const char *path, const char *body)
{
    static const char *const whats[] = {"get things", "create things", "update things", "patch things",
                                        "delete things"};
    struct asked asked = {
        .rig = rig,
        .request = {.method = method,
                    .what = whats[method],
                    .path = str_of(path),
                    .body = str_of(body),
                    .deadline = rig_deadline(rig),
                    .no_retry = rig->no_retry,
                    .done = on_done},
    };
    kube_send(rig->kube, &asked.request);
    assert_false(asked.done);
    rig_until_true(rig, skip_pause_until_done, &asked);
    return asked.response;
}

void rig_order(struct rig *rig, const char *format, ...)
{
    char order[4096];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(order, sizeof order, format, args);
    va_end(args);
    assert_true(n > 0 && (size_t)n < sizeof order);
    for (char *c = order; *c != '\0'; c++) {
        *c = *c == '\'' ? '"' : *c;
    }
    struct rig_answer answer = rig_ask(rig, KUBE_POST, "/_control", order);
    if (answer.err != EA_OK) {
        fail_msg("%s: %s", order, answer.error);
    }
}

struct counted {
    struct kube_request request;
    const char *verb;
    const char *resource;
    size_t from;
    size_t logged;
    unsigned n;
    bool done;
};

static void on_counted(struct kube_request *request)
{
    struct counted *counted = CONTAINER_OF(request, struct counted, request);
    json_t *all = json_loadb(request->response.p, request->response.n, 0, NULL);
    assert_true(json_is_array(all));
    counted->logged = json_array_size(all);
    for (size_t i = counted->from; i < counted->logged; i++) {
        const json_t *one = json_array_get(all, i);
        const char *verb = json_string_value(json_object_get(one, "verb"));
        const char *resource = json_string_value(json_object_get(one, "resource"));
        counted->n += verb != NULL && resource != NULL && strcmp(verb, counted->verb) == 0 &&
                      strcmp(resource, counted->resource) == 0;
    }
    json_decref(all);
    counted->done = true;
}

static struct counted count_requests(struct rig *rig, const char *verb, const char *resource)
{
    struct counted counted = {
        .request = {.method = KUBE_GET,
                    .what = "get requests",
                    .path = STR("/_control/requests"),
                    .deadline = rig_deadline(rig),
                    .done = on_counted},
        .from = rig->earlier_requests,
        .verb = verb,
        .resource = resource,
    };
    kube_send(rig->kube, &counted.request);
    rig_until(rig, &counted.done);
    return counted;
}

unsigned rig_asked(struct rig *rig, const char *verb, const char *resource)
{
    return count_requests(rig, verb, resource).n;
}

static int remove_test_file(const char *path, const struct stat *stat, int type, struct FTW *ftw)
{
    return ftw->level > 0 && strcmp(path + ftw->base, "config") != 0 ? remove(path) : 0;
}

int rig_set_up_shared(void **state)
{
    struct rig *rig = *state;
    rig->deadline_ms = DEADLINE_MS;
    rig->no_retry = false;
    rig_reopen(rig, NULL);
    assert_int_equal(nftw(rig->directory, remove_test_file, 8, FTW_DEPTH | FTW_PHYS), 0);
    rig_order(rig, "{'what': 'heal'}");
    json_t *list = json_loads(rig_ask(rig, KUBE_GET, RIG_LEASES, NULL).body, 0, NULL);
    const json_t *items = json_object_get(list, "items");
    assert_true(json_is_array(items));
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *metadata = json_object_get(json_array_get(items, i), "metadata");
        rig_order(rig, "{'what': 'remove', 'kind': 'Lease', 'name': '%s'}",
                  json_string_value(json_object_get(metadata, "name")));
    }
    json_decref(list);
    rig->earlier_requests = count_requests(rig, "", "").logged;
    return 0;
}

int rig_set_up(void **state)
{
    struct rig *rig = mem_zalloc(sizeof *rig);
    rig_init(rig, NULL);
    *state = rig;
    return 0;
}

int rig_tear_down(void **state)
{
    rig_fini(*state);
    mem_free(*state);
    return 0;
}
