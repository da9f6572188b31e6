/*
 * Parses Redis URLs, each of which is one node of the quorum. Error messages never contain a password.
 *
 *   redis[s]://[user:password@]host[:port][/db][?addr=host2:port2&...]
 *   redis[s]://[user:password@]sentinel:port[/db]?master_name=NAME[&addr=...][&username=U][&password=P]
 *       [&sentinel_tls=BOOL]
 *   unix://[user:password@]/path[?db=N]
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "store/redis/options.h"

#define REDIS_NODES_MAX   15
#define REDIS_SERVERS_MAX 64 /* of one URL */
#define REDIS_PORT        6379
#define REDIS_DB_MAX      65535

struct redis_address {
    char *host; /* without the brackets of an IPv6 address */
    uint16_t port;
    char *text; /* "host:port", "[::1]:6379"; printable */
};

struct redis_url {
    char *name; /* of the node in logs and metrics; only for Sentinel URLs */
    bool tls;
    bool sentinel_tls;
    bool skip_verify;
    bool is_unix;      /* the host is "unix:/path" */
    char *master_name; /* if set, `servers` are Sentinels */
    char *sentinel_user;
    char *sentinel_password;
    char *user;     /* NULL: the default user */
    char *password; /* NULL: no authentication */
    unsigned db;
    struct redis_address servers[REDIS_SERVERS_MAX];
    size_t n_servers;
};

/* One that a server named. */
bool redis_address_is_valid(struct str host, uint64_t port);
struct redis_address *redis_address_new(struct str host, uint16_t port);
void redis_address_free(struct redis_address *address); /* accepts NULL */
/* False if either is NULL. */
bool redis_address_eq(const struct redis_address *a, const struct redis_address *b);

/* EA_CONFIG: the message shows the URL with its password as ***. */
enum err redis_url_parse(struct redis_url *out, struct str text, struct error *error) EA_MUST_CHECK;
void redis_url_fini(struct redis_url *url);

/*
 * All of them: an odd number, each fit for the mode, groups of one size, no server twice. `out` has room for
 * REDIS_NODES_MAX; *n is set, also on an error those that are to be freed (redis_urls_fini).
 */
enum err redis_urls_parse(struct redis_url *out, size_t *n, const char *const *texts, size_t n_texts,
                          enum redis_mode mode, struct error *error) EA_MUST_CHECK;
void redis_urls_fini(struct redis_url *urls, size_t n);

/* The name of a listed server in logs and metrics. All addresses of a Sentinel URL are one node. */
static inline const char *redis_url_name(const struct redis_url *url, const struct redis_address *address)
{
    return url->name != NULL ? url->name : address->text;
}

bool redis_urls_skip_verify(const struct redis_url *urls, size_t n);
#define REDIS_SKIP_VERIFY_WARNING \
    "skip_verify is set: Redis certificates are not verified, so connections can be intercepted"

/* The URL as it may be shown: no password, no value of an unknown parameter, printable. Terminated. */
void redis_url_redact(struct str text, char *out, size_t cap);
