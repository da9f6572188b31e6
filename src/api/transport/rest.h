/*
 * The HTTP transport: routes requests to calls and pages, and encodes responses as JSON. The API owns the
 * route tables. Requests are handled on their worker thread.
 */
#pragma once

#include "api/call/method.h"
#include "api/call/worker.h"

#define REST_JSON_TYPE STR("application/json; charset=utf-8")
/* Forbids caching, because a cached response could name a former leader (RFC 9111, section 4.2.2). */
#define REST_NO_STORE {STR("cache-control"), STR("no-store")}

/*
 * Builds the route table from methods.def. If `admin` is true, the table contains only the read-only routes
 * of the admin port. If `metrics` is true, the table includes the metrics page. The table is immutable, so
 * all workers share it.
 */
struct rest *rest_new(const struct api_method methods[METHOD_COUNT], const struct api_page pages[API_PAGES],
                      bool admin, bool metrics);
void rest_free(struct rest *rest);

/* Handles a request whose body is complete. The response may be sent later. */
void rest_request(const struct rest *rest, struct exchange *ex, struct api_worker *worker);

/* Responds with {"code": ..., "message": ...}. */
void rest_fail(struct exchange *ex, int status, enum err err, struct str message);
