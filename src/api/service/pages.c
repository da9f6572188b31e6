/* The HTTP endpoints that are not API methods: probes, metrics, openapi.yaml and the status page. */
#include "api/access/authorize.h"
#include "api/call/overload.h"
#include "api/call/readiness.h"
#include "api/embedded.h"
#include "api/service/handlers.h"
#include "api/transport/rest.h"
#include "base/mem.h"

static bool contains(struct str text, struct str part)
{
    return text.n >= part.n && memmem(text.p, text.n, part.p, part.n) != NULL;
}

static void respond_uncached(struct exchange *ex, struct str type, struct str body)
{
    const struct http_field fields[] = {{STR("content-type"), type}, REST_NO_STORE};
    exchange_respond(ex, 200, fields, ARRAY_LENGTH(fields), body);
}

void pages_livez(struct exchange *ex, struct api_worker *worker)
{
    respond_uncached(ex, REST_JSON_TYPE, STR("{\"status\":\"ok\"}\n"));
}

void pages_readyz(struct exchange *ex, struct api_worker *worker)
{
    char reason[API_REASON_BYTES];
    enum err err = readiness_check(worker->api, reason);
    if (err == EA_OK) {
        respond_uncached(ex, REST_JSON_TYPE, STR("{\"status\":\"ok\"}\n"));
    } else {
        rest_fail(ex, 503, err, str_of(reason));
    }
}

struct scraper {
    const struct api_worker *worker;
    const struct exchange *ex;
};

static bool scraper_may_view(void *viewer, struct str kind, struct str election)
{
    const struct scraper *scraper = viewer;
    return authorize_exchange_view(scraper->worker, scraper->ex, kind, election);
}

void pages_metrics(struct exchange *ex, struct api_worker *worker)
{
    const struct api_options *options = &worker->api->options;
    struct scraper scraper = {worker, ex};
    struct metrics_gauges gauges = {.may_view = scraper_may_view, .viewer = &scraper};
    if (options->gather != NULL) {
        options->gather(options->user, &gauges);
    }
    gauges.numbers[METRICS_ID_standby] = readiness_state(worker->api) == READINESS_STANDBY;
    gauges.numbers[METRICS_ID_stalled_renewals] =
        atomic_load_explicit(&worker->api->stalled_renewals, memory_order_relaxed);
    for (unsigned i = 0; i < options->n_workers; i++) {
        gauges.numbers[METRICS_ID_denied] +=
            atomic_load_explicit(&worker->api->workers[i].denied, memory_order_relaxed);
    }
    for (int limit = 0; limit < METRICS_LIMITS; limit++) {
        gauges.limited[limit] += atomic_load_explicit(&worker->api->limited[limit], memory_order_relaxed);
    }
    for (enum metrics_overload resource = 0; resource < METRICS_OVERLOADS; resource++) {
        gauges.overloaded[resource] = overload_total(worker->api, resource);
    }
    bool openmetrics = contains(ex->header[HTTP_ACCEPT], STR("application/openmetrics-text"));
    struct buf text = BUF_EMPTY;
    metrics_render(options->metrics, &gauges, openmetrics, &text);
    respond_uncached(ex, openmetrics ? STR(METRICS_OPENMETRICS_TYPE) : STR(METRICS_TEXT_TYPE),
                     buf_str(&text));
    buf_fini(&text);
}

void pages_openapi(struct exchange *ex, struct api_worker *worker)
{
    const struct http_field fields[] = {{STR("content-type"), STR("application/yaml")}};
    exchange_respond(ex, 200, fields, 1, str_from(embedded_openapi, embedded_openapi_bytes));
}

/* --- The status page: static files that hold no data and call the API like any other client --- */

/* The Content-Security-Policy forbids external resources, inline scripts and styles, and framing. */
#define POLICY                                                                                      \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

static const struct embedded_web *find_web_file(struct str path)
{
    const char *slash = memrchr(path.p, '/', path.n); /* Every path starts with a slash. */
    struct str name = str_from(slash + 1, (size_t)(path.p + path.n - slash) - 1);
    for (size_t i = 0; i < embedded_n_web; i++) {
        if (str_eq(embedded_web[i].name, name.n > 0 ? name : STR("index.html"))) {
            return &embedded_web[i];
        }
    }
    return NULL;
}

void pages_status(struct exchange *ex, struct api_worker *worker)
{
    const struct embedded_web *file = find_web_file(ex->path);
    if (file == NULL) {
        rest_fail(ex, 404, EA_UNKNOWN_METHOD, STR("no such path"));
        return;
    }
    const struct http_field fields[] = {
        {STR("content-type"), file->type},
        {STR("etag"), file->etag},
        /* Browsers must revalidate the file, because an upgrade changes it. */
        {STR("cache-control"), STR("no-cache")},
        {STR("content-security-policy"), STR(POLICY)},
        {STR("x-content-type-options"), STR("nosniff")},
        {STR("referrer-policy"), STR("no-referrer")},
    };
    bool is_unmodified = str_eq(ex->header[HTTP_IF_NONE_MATCH], file->etag);
    exchange_respond(ex, is_unmodified ? 304 : 200, fields, ARRAY_LENGTH(fields),
                     is_unmodified ? STR("") : file->bytes);
}
