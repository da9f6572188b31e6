#include "elector/health.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/mem.h"
#include "http/client/client.h"

#define LOOK_US       INT64_C(1000000)
#define FAILURES_SICK 3
#define HOST_BYTES    256

struct health {
    struct health_options options;
    struct http_client *client; /* NULL: there is no page */
    const char *path;
    struct http_request page;
    struct loop_timer timer;
    unsigned failures;
    bool healthy;
};

/* http://host[:port][/path] */
static enum err read_url(struct health *h, const char *url, struct error *error)
{
    const char *host = url + strlen("http://");
    size_t n = strcspn(host, "/?#");
    struct str place = str_from(host, n);
    int32_t port;
    if (str_split_host(place, &place, &port) != NULL || port == 0) {
        return error_set_str(error, EA_CONFIG, "--health-url: port must be between 1 and 65535", str_of(url));
    }
    if (place.n == 0 || place.n >= HOST_BYTES || strpbrk(url, " \t#") != NULL) {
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

static bool file_is_fresh(const struct health *h)
{
    struct stat st;
    if (h->options.file[0] == '\0') {
        return true;
    }
    if (stat(h->options.file, &st) != 0) {
        return false;
    }
    int64_t touched = (int64_t)st.st_mtim.tv_sec * 1000000 + st.st_mtim.tv_nsec / 1000;
    return loop_wall(h->options.loop).us - touched <= h->options.file_age_us;
}

static void judge(struct health *h, bool good)
{
    bool was = h->healthy;
    h->failures = good ? 0 : h->failures + 1;
    h->healthy = good || (was && h->failures < FAILURES_SICK);
    loop_timer_start(h->options.loop, &h->timer, mono_add_us(loop_now(h->options.loop), LOOK_US));
    if (h->healthy != was) {
        log_info("health", h->healthy ? "application is healthy"
                                      : "application is unhealthy; this pod will not lead until it recovers");
        h->options.changed(h->options.user, h->healthy);
    }
}

/* --- the page --- */

static void page_answered(struct http_request *request)
{
    struct health *h = request->user;
    judge(h, request->err == EA_OK && request->status / 100 == 2 && file_is_fresh(h));
}

static void look(struct loop *loop, struct loop_timer *timer)
{
    struct health *h = CONTAINER_OF(timer, struct health, timer);
    if (h->client == NULL) {
        judge(h, file_is_fresh(h));
        return;
    }
    h->page = (struct http_request){.method = "GET",
                                    .path = str_of(h->path),
                                    .deadline = mono_add_us(loop_now(loop), LOOK_US),
                                    .status_only = true, /* the rest does not matter */
                                    .done = page_answered,
                                    .user = h};
    http_send(h->client, &h->page);
}

enum err health_open(struct health **out, const struct health_options *options, struct error *error)
{
    struct health *h = mem_zalloc(sizeof *h);
    h->options = *options;
    h->timer.fire = look;
    enum err err = options->url[0] != '\0' ? read_url(h, options->url, error) : EA_OK;
    if (err != EA_OK) {
        mem_free(h);
        return err;
    }
    loop_timer_start(options->loop, &h->timer, loop_now(options->loop));
    *out = h;
    return EA_OK;
}

void health_close(struct health *h)
{
    loop_timer_stop(h->options.loop, &h->timer);
    if (h->client != NULL) {
        http_cancel(&h->page);
        http_client_close(h->client);
    }
    mem_free(h);
}
