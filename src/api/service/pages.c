/* The pages for probes, metrics and the API's description. */
#include "api/embedded.h"
#include "api/service/control.h"
#include "api/services.h"
#include "api/transport/rest.h"
#include "base/mem.h"

static bool contains(struct str text, struct str part)
{
    return text.n >= part.n && memmem(text.p, text.n, part.p, part.n) != NULL;
}

/* What is so now only. */
static void page_answer(struct exchange *ex, struct str type, struct str body)
{
    const struct http_field fields[] = {{STR("content-type"), type}, REST_NO_STORE};
    exchange_answer(ex, 200, fields, ARRAY_LENGTH(fields), body);
}

void page_livez(struct exchange *ex, struct api_lane *lane)
{
    page_answer(ex, REST_JSON_TYPE, STR("{\"status\":\"ok\"}\n"));
}

void page_readyz(struct exchange *ex, struct api_lane *lane)
{
    char why[API_WHY_BYTES];
    if (api_ready(lane->api, why)) {
        page_answer(ex, REST_JSON_TYPE, STR("{\"status\":\"ok\"}\n"));
    } else {
        rest_fail(ex, 503, atomic_load(&lane->api->draining) ? EA_LEAVING : EA_UNAVAILABLE, str_of(why));
    }
}

void page_metrics(struct exchange *ex, struct api_lane *lane)
{
    const struct api_options *options = &lane->api->options;
    struct metrics_gauges gauges = {.arg = NULL};
    if (options->gather != NULL) {
        options->gather(options->user, &gauges);
    }
    gauges.numbers[METRICS_ID_standby] = control_state(lane->api) == CONTROL_STANDBY;
    for (unsigned i = 0; i < options->n_lanes; i++) {
        gauges.numbers[METRICS_ID_denied] +=
            atomic_load_explicit(&lane->api->lanes[i].denied, memory_order_relaxed);
    }
    for (int limit = 0; limit < METRICS_LIMITS; limit++) {
        gauges.limited[limit] += atomic_load_explicit(&lane->api->limited[limit], memory_order_relaxed);
    }
    bool openmetrics = contains(ex->header[HTTP_ACCEPT], STR("application/openmetrics-text"));
    struct buf text = BUF_EMPTY;
    metrics_render(options->metrics, &gauges, openmetrics, &text);
    page_answer(ex, openmetrics ? STR(METRICS_OPENMETRICS_TYPE) : STR(METRICS_TEXT_TYPE), buf_str(&text));
    buf_fini(&text);
}

void page_openapi(struct exchange *ex, struct api_lane *lane)
{
    const struct http_field fields[] = {{STR("content-type"), STR("application/yaml")}};
    exchange_answer(ex, 200, fields, 1, str_from(embedded_openapi, embedded_openapi_bytes));
}
