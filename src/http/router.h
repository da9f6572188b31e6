/*
 * Matches request paths against patterns such as "/election/{kind}/{name}", and extracts the percent-decoded
 * parameters. A path must have as many segments as the pattern. A literal segment takes precedence over a
 * parameter.
 *
 * The caller owns the router. After all routes have been added, any thread can call router_match().
 */
#pragma once

#include "base/arena.h"
#include "base/error.h"
#include "base/str.h"
#include "http/exchange.h"

#define ROUTE_PARAMS_MAX   4
#define ROUTE_SEGMENTS_MAX 8

struct router;

struct route_match {
    int route; /* The number passed to router_add(). */
    /* The decoded parameters, in pattern order. They point into the arena or the path. */
    struct str params[ROUTE_PARAMS_MAX];
    size_t n_params;
    /*
     * The value of the Allow header. Set for OPTIONS requests, and when router_match() returns EA_BAD_METHOD.
     * Owned by the router.
     */
    const char *allow;
};

/* Creates an empty router. It must outlive all of its matches. */
struct router *router_new(void);
void router_free(struct router *router);

/*
 * Adds a route. `pattern` must outlive the router. Adding the same method and pattern twice fails an
 * assertion.
 */
void router_add(struct router *router, enum http_method method, const char *pattern, int route);

/*
 * Finds the route for a request. The errors are:
 *
 *   EA_UNKNOWN_METHOD  No pattern matches the path (404).
 *   EA_BAD_METHOD      The matching pattern has no route for the HTTP method (405).
 *   EA_INVALID         The path has a malformed percent escape.
 *
 * A HEAD request matches a GET route. A parameter never matches an empty segment. A trailing slash makes a
 * different path.
 *
 * The path is split into segments before it is percent-decoded, so "%2F" does not separate segments. Literals
 * are compared after decoding, so "%65" matches "e". Only segments that need decoding are copied to the
 * arena.
 */
enum err router_match(const struct router *router, enum http_method method, struct str path,
                      struct arena *arena, struct route_match *match, struct error *error);
