#include "elector/health.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/mem.h"
#include "http/client/client.h"

#define CHECK_INTERVAL_US INT64_C(1000000)
#define FAILURE_THRESHOLD 3
#define HOST_BYTES        256

struct health_monitor {
    struct health_options options;
    struct http_client *client; /* NULL if no URL is checked. */
    const char *path;
    struct http_request request;
    struct loop_timer timer;
    unsigned failures;
    bool healthy;
};

/* Parses http://host[:port][/path] and creates the HTTP client. */
static enum err read_url(struct health_monitor *h, const char *url, struct error *error)
{
    const char *host = url + strlen("http://");
    size_t n = strcspn(host, "/?#");
    struct str host_name = str_from(host, n);
    int32_t port;
    if (str_split_host(host_name, &host_name, &port) != NULL || port == 0) {
        return error_set_str(error, EA_CONFIG, "--health-url: port must be between 1 and 65535", str_of(url));
    }
    if (host_name.n == 0 || host_name.n >= HOST_BYTES || strpbrk(url, " \t#") != NULL) {
        return error_set_str(error, EA_CONFIG, "--health-url: expected http://host:port/path", str_of(url));
    }
    if (host[n] == '?') {
        return error_set_str(error, EA_CONFIG, "--health-url: path must begin with /", str_of(url));
    }
    h->path = host[n] == '\0' ? "/" : host + n;
    return http_client_open(
        &h->client,
        &(struct http_client_options){
            .loop = h->options.loop, .servers = str_from(host, n), .port = 80, .name = "elector"},
        error);
}

static bool file_is_fresh(const struct health_monitor *h)
{
    struct stat st;
    if (h->options.file[0] == '\0') {
        return true;
    }
    if (stat(h->options.file, &st) != 0) {
        return false;
    }
    int64_t modified_us = (int64_t)st.st_mtim.tv_sec * 1000000 + st.st_mtim.tv_nsec / 1000;
    return loop_wall(h->options.loop).us - modified_us <= h->options.file_age_us;
}

static void record_result(struct health_monitor *h, bool passed)
{
    bool was_healthy = h->healthy;
    h->failures = passed ? 0 : h->failures + 1;
    h->healthy = passed || (was_healthy && h->failures < FAILURE_THRESHOLD);
    loop_timer_start(h->options.loop, &h->timer, mono_add_us(loop_now(h->options.loop), CHECK_INTERVAL_US));
    if (h->healthy != was_healthy) {
        log_info("health", h->healthy ? "application is healthy"
                                      : "application is unhealthy; this pod will not lead until it recovers");
        h->options.changed(h->options.user, h->healthy);
    }
}

static void on_response(struct http_request *request)
{
    struct health_monitor *h = request->user;
    record_result(h, request->err == EA_OK && request->status / 100 == 2 && file_is_fresh(h));
}

static void run_check(struct loop *loop, struct loop_timer *timer)
{
    struct health_monitor *h = CONTAINER_OF(timer, struct health_monitor, timer);
    if (h->client == NULL) {
        record_result(h, file_is_fresh(h));
        return;
    }
    h->request = (struct http_request){.method = "GET",
                                       .path = str_of(h->path),
                                       .deadline = mono_add_us(loop_now(loop), CHECK_INTERVAL_US),
                                       .status_only = true,
                                       .done = on_response,
                                       .user = h};
    http_send(h->client, &h->request);
}

enum err health_open(struct health_monitor **out, const struct health_options *options, struct error *error)
{
    struct health_monitor *h = mem_zalloc(sizeof *h);
    h->options = *options;
    h->timer.fire = run_check;
    enum err err = options->url[0] != '\0' ? read_url(h, options->url, error) : EA_OK;
    if (err != EA_OK) {
        mem_free(h);
        return err;
    }
    loop_timer_start(options->loop, &h->timer, loop_now(options->loop));
    *out = h;
    return EA_OK;
}

void health_close(struct health_monitor *h)
{
    loop_timer_stop(h->options.loop, &h->timer);
    if (h->client != NULL) {
        http_cancel(&h->request);
        http_client_close(h->client);
    }
    mem_free(h);
}
