#include "http/router.h"

#include <assert.h>

#include "base/mem.h"

struct route_segment {
    struct str literal; /* If literal.p is NULL, the segment is a parameter. */
};

/* A path pattern, with its route for each method. */
struct route_pattern {
    struct route_pattern *next;
    size_t n;
    struct route_segment segments[ROUTE_SEGMENTS_MAX];
    bool has[HTTP_METHOD_OTHER]; /* has[m] is true if route[m] is set for HTTP method m. */
    int route[HTTP_METHOD_OTHER];
    char allow[64];
};

/*
 * patterns[n] is the list of patterns that have n segments. Each list is sorted with compare(), so the first
 * pattern that matches a path is the most specific one.
 */
struct router {
    struct route_pattern *patterns[ROUTE_SEGMENTS_MAX + 1];
};

struct router *router_new(void)
{
    return mem_zalloc(sizeof(struct router));
}

void router_free(struct router *router)
{
    for (size_t n = 0; n <= ROUTE_SEGMENTS_MAX; n++) {
        for (struct route_pattern *pattern = router->patterns[n], *next; pattern != NULL; pattern = next) {
            next = pattern->next;
            mem_free(pattern);
        }
    }
    mem_free(router);
}

/*
 * Compares two patterns that have the same number of segments. A literal segment sorts before a parameter.
 * Parameter names are ignored.
 */
static int compare(const struct route_pattern *a, const struct route_pattern *b)
{
    for (size_t i = 0; i < a->n; i++) {
        struct str x = a->segments[i].literal;
        struct str y = b->segments[i].literal;
        if ((x.p == NULL) != (y.p == NULL)) {
            return x.p != NULL ? -1 : 1;
        }
        int order = x.p != NULL ? str_cmp(x, y) : 0;
        if (order != 0) {
            return order;
        }
    }
    return 0;
}

static void parse_pattern(struct route_pattern *pattern, const char *text)
{
    assert(text[0] == '/');
    struct str rest = str_of(text + 1);
    struct str part;
    size_t params = 0;
    while (str_split(&rest, '/', &part)) {
        assert(pattern->n < ROUTE_SEGMENTS_MAX);
        bool param = part.n > 1 && part.p[0] == '{';
        assert(!param || part.p[part.n - 1] == '}');
        params += param;
        assert(params <= ROUTE_PARAMS_MAX);
        if (!param) {
            pattern->segments[pattern->n].literal = part;
        }
        pattern->n++;
    }
}

static void write_allow(struct route_pattern *pattern)
{
    size_t at = 0;
    for (enum http_method method = HTTP_METHOD_GET; method < HTTP_METHOD_OTHER; method++) {
        bool allowed = pattern->has[method] || method == HTTP_METHOD_OPTIONS ||
                       (method == HTTP_METHOD_HEAD && pattern->has[HTTP_METHOD_GET]);
        if (allowed) {
            struct str name = str_of(http_method_name(method));
            assert(at + 2 + name.n < sizeof pattern->allow);
            if (at > 0) {
                memcpy(pattern->allow + at, ", ", 2);
                at += 2;
            }
            memcpy(pattern->allow + at, name.p, name.n);
            at += name.n;
        }
    }
    pattern->allow[at] = '\0';
}

void router_add(struct router *router, enum http_method method, const char *pattern, int route)
{
    assert(method < HTTP_METHOD_OTHER);
    struct route_pattern *parsed = mem_zalloc(sizeof *parsed);
    parse_pattern(parsed, pattern);
    struct route_pattern **at = &router->patterns[parsed->n];
    while (*at != NULL && compare(*at, parsed) < 0) {
        at = &(*at)->next;
    }
    if (*at != NULL && compare(*at, parsed) == 0) {
        mem_free(parsed);
        parsed = *at;
    } else {
        parsed->next = *at;
        *at = parsed;
    }
    assert(!parsed->has[method]);
    parsed->has[method] = true;
    parsed->route[method] = route;
    write_allow(parsed);
}

/*
 * Splits the path after its leading '/', and decodes the segments. Returns the number of segments. The result
 * exceeds ROUTE_SEGMENTS_MAX if there are too many, and is SIZE_MAX for a malformed percent escape.
 */
static size_t split(struct str path, struct arena *arena, struct str segments[ROUTE_SEGMENTS_MAX])
{
    bool escaped = memchr(path.p, '%', path.n) != NULL;
    struct str rest = str_from(path.p + 1, path.n - 1);
    size_t n = 0;
    struct str part;
    bool malformed = false;
    while (str_split(&rest, '/', &part)) {
        if (escaped && part.n > 0 && memchr(part.p, '%', part.n) != NULL) {
            char *decoded = arena_alloc(arena, part.n);
            size_t length = str_percent_decode(part, decoded);
            malformed = malformed || length == SIZE_MAX;
            part = str_from(decoded, length);
        }
        if (n < ROUTE_SEGMENTS_MAX) {
            segments[n] = part;
        }
        n++;
    }
    if (malformed) {
        return SIZE_MAX;
    }
    return n <= ROUTE_SEGMENTS_MAX ? n : ROUTE_SEGMENTS_MAX + 1;
}

static bool matches(const struct route_pattern *pattern, const struct str *segments)
{
    for (size_t i = 0; i < pattern->n; i++) {
        struct str literal = pattern->segments[i].literal;
        if (literal.p == NULL ? segments[i].n == 0 : !str_eq(literal, segments[i])) {
            return false;
        }
    }
    return true;
}

enum err router_match(const struct router *router, enum http_method method, struct str path,
                      struct arena *arena, struct route_match *match, struct error *error)
{
    *match = (struct route_match){.route = -1};
    struct str segments[ROUTE_SEGMENTS_MAX] = {{NULL, 0}};
    size_t n = ROUTE_SEGMENTS_MAX + 1;
    if (path.n > 0 && path.p[0] == '/') {
        n = split(path, arena, segments);
    }
    if (n == SIZE_MAX) {
        return error_set(error, EA_INVALID, "invalid path: %% must be followed by two hexadecimal digits");
    }
    const struct route_pattern *pattern = n <= ROUTE_SEGMENTS_MAX ? router->patterns[n] : NULL;
    while (pattern != NULL && !matches(pattern, segments)) {
        pattern = pattern->next;
    }
    if (pattern == NULL) {
        return error_set(error, EA_UNKNOWN_METHOD, "unknown path");
    }
    for (size_t i = 0; i < n; i++) {
        if (pattern->segments[i].literal.p == NULL) {
            match->params[match->n_params++] = segments[i];
        }
    }
    if (method == HTTP_METHOD_OPTIONS) {
        match->allow = pattern->allow;
    }
    if (method == HTTP_METHOD_HEAD && !pattern->has[HTTP_METHOD_HEAD]) {
        method = HTTP_METHOD_GET;
    }
    if (method >= HTTP_METHOD_OTHER || !pattern->has[method]) {
        match->allow = pattern->allow;
        return error_set(error, EA_BAD_METHOD, "method not allowed; use %s", pattern->allow);
    }
    match->route = pattern->route[method];
    return EA_OK;
}
