/* The HTTP transport: routes requests to calls and pages, and encodes responses as JSON. */
#pragma once

#include "api/call/method.h"
#include "api/call/worker.h"

#define REST_JSON_TYPE STR("application/json; charset=utf-8")
/* Who leads is true now only: a cache would serve a former leader (RFC 9111, 4.2.2). */
#define REST_NO_STORE                         \
    {                                         \
        STR("cache-control"), STR("no-store") \
    }

/* The routes of methods.def: all of them, or those of the admin port, where nothing can be changed; with or without the
 * metrics page. Immutable; shared by loops. */
struct rest *rest_new(const struct api_method methods[METHOD_COUNT], const struct api_page pages[API_PAGES],
                      bool admin, bool metrics);
void rest_free(struct rest *rest);

/* Answers a request that has come in whole, now or later. */
void rest_request(const struct rest *rest, struct exchange *ex, struct api_worker *worker);

/* Responds with {"code": ..., "message": ...}. */
void rest_fail(struct exchange *ex, int status, enum err err, struct str message);
