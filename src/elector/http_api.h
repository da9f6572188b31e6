/*
 * What the elector answers: who leads (GET /, /sse, /leader), probes, metrics; each group on an address of its own. One loop,
 * its thread. A subscriber that reads too slowly is sent the newest state when it reads again, not all in between.
 */
#pragma once

#include "base/error.h"
#include "elector/options.h"
#include "net/loop.h"

struct http_api;

/* What there is to tell now. */
struct http_api_view {
    const char *leader; /* empty: nobody */
    bool known;         /* there has been a result, */
    bool unsure;        /* and there is none now */
    bool leads;         /* it is us */
    bool ineligible;    /* the application is unhealthy or failing */
    bool ready;
    struct wall changed; /* when the leader did; no two changes have the same */
    uint64_t won;
    uint64_t lost;
    uint64_t written;
};

struct http_api_options {
    struct loop *loop;
    const struct options *options; /* the addresses */
    /* Asked for each answer, so that it is true at that moment. Must not call http_api_leader_changed(). */
    struct http_api_view (*get_view)(void *user);
    void *user;
};

/* Listens. */
enum err http_api_open(struct http_api **out, const struct http_api_options *options,
                       struct error *error) EA_MUST_CHECK;

/* The leader has changed: every subscriber hears it. */
void http_api_leader_changed(struct http_api *api);

/* Ends all subscriptions and connections, within a second; then calls `closed` and is gone. */
void http_api_close(struct http_api *api, void (*closed)(void *user));
