#include "elector/health.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/mem.h"
#include "http/client/client.h"

#define CHECK_INTERVAL_US INT64_C(1000000)
#define FAILURE_THRESHOLD 3
#define STARTUP_FAILURES 60 /* The sidecar starts before the application, so early failures are no warning. */
#define HOST_BYTES       256

struct health_monitor {
    struct health_options options;
    struct http_client *client; /* NULL if no URL is checked. */
    const char *path;
    struct http_request request;
    struct loop_timer timer;
    unsigned failures;
    bool healthy;
    bool has_passed;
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

static enum err check_file(const struct health_monitor *h, struct error *error)
{
    struct stat st;
    if (h->options.file[0] == '\0') {
        return EA_OK;
    }
    if (stat(h->options.file, &st) != 0) {
        return error_set_errno(error, EA_NOT_FOUND, errno, "--health-file \"%s\"", h->options.file);
    }
    int64_t modified_us = (int64_t)st.st_mtim.tv_sec * 1000000 + st.st_mtim.tv_nsec / 1000;
    int64_t age_us = loop_wall(h->options.loop).us - modified_us;
    if (age_us > h->options.file_age_us) {
        return error_set(error, EA_UNAVAILABLE, "--health-file \"%s\" was last modified %lld s ago",
                         h->options.file, (long long)(age_us / 1000000));
    }
    return EA_OK;
}

static enum err check_response(const struct health_monitor *h, struct error *error)
{
    if (h->client == NULL) {
        return EA_OK;
    }
    if (h->request.err != EA_OK) {
        return error_set(error, h->request.err, "--health-url: %s", h->request.error.text);
    }
    if (h->request.status / 100 != 2) {
        return error_set(error, EA_UNAVAILABLE, "--health-url returned status %d", h->request.status);
    }
    return EA_OK;
}

static void finish_check(struct health_monitor *h)
{
    struct error error = ERROR_NONE;
    bool passed = check_response(h, &error) == EA_OK && check_file(h, &error) == EA_OK;
    bool was_healthy = h->healthy;
    h->failures = passed ? 0 : h->failures + 1;
    h->healthy = passed || (was_healthy && h->failures < FAILURE_THRESHOLD);
    loop_timer_start(h->options.loop, &h->timer, mono_add_us(loop_now(h->options.loop), CHECK_INTERVAL_US));
    if (h->healthy && !was_healthy) {
        h->has_passed = true;
        log_info("health", "application is healthy");
    } else if (h->failures == (h->has_passed ? FAILURE_THRESHOLD : STARTUP_FAILURES)) {
        log_warning("health", "application is unhealthy; this pod will not lead until it recovers",
                    LOG_TEXT("why", error.text));
    } else if (h->failures == FAILURE_THRESHOLD) {
        log_info("health", "health check has not passed yet; not campaigning until it does",
                 LOG_TEXT("why", error.text));
    }
    if (h->healthy != was_healthy) {
        h->options.changed(h->options.user, h->healthy);
    }
}

static void on_response(struct http_request *request)
{
    finish_check(request->user);
}

static void run_check(struct loop *loop, struct loop_timer *timer)
{
    struct health_monitor *h = CONTAINER_OF(timer, struct health_monitor, timer);
    if (h->client == NULL) {
        finish_check(h);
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
