/*
 * Parses Redis URLs, each of which is one node of the quorum. Error messages never contain a password. The
 * caller owns the results, and the functions keep no state.
 *
 *   redis[s]://[user:password@]host[:port][/db][?addr=host2:port2&...]
 *   redis[s]://[user:password@]sentinel:port[/db]?master_name=NAME[&addr=...][&username=U][&password=P]
 *       [&sentinel_tls=BOOL]
 *   unix://[user:password@]/path[?db=N]
 *
 * The TLS parameters of redis-py, ioredis and Lettuce are translated, and never to weaker settings.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "store/redis/options.h"

#define REDIS_NODES_MAX   15
#define REDIS_SERVERS_MAX 64 /* the maximum number of addresses in one URL */
#define REDIS_PORT        6379
#define REDIS_DB_MAX      65535

struct redis_address {
    char *host; /* without the brackets of an IPv6 address */
    uint16_t port;
    char *text; /* the printable form, such as "host:6379" or "[::1]:6379" */
};

enum redis_tls_file { REDIS_TLS_CA, REDIS_TLS_CERT, REDIS_TLS_KEY, REDIS_TLS_FILES };

struct redis_url {
    char *name; /* the node's name in logs and metrics; NULL unless this is a Sentinel URL */
    unsigned db;
    bool tls;
    bool sentinel_tls;
    bool skip_verify;
    bool skip_host_name; /* verify the certificate chain only */
    bool is_unix;        /* true for a Unix socket, whose `host` has the form "unix:/path" */
    /* the name under which Sentinels monitor the primary; if set, `servers` lists the Sentinels */
    char *master_name;
    char *sentinel_user;
    char *sentinel_password;
    char *user;                       /* NULL for the default user */
    char *password;                   /* NULL if the server needs no authentication */
    char *tls_files[REDIS_TLS_FILES]; /* each is NULL unless the URL specifies it */
    char *unknown;                    /* the names of unknown parameters that were ignored, or NULL */
    struct redis_address servers[REDIS_SERVERS_MAX];
    size_t n_servers;
};

/* Validates an address that a server or Sentinel reported. */
bool redis_address_is_valid(struct str host, uint64_t port);
struct redis_address *redis_address_new(struct str host, uint16_t port);
void redis_address_free(struct redis_address *address); /* accepts NULL */
/* Returns false if either address is NULL. */
bool redis_address_eq(const struct redis_address *a, const struct redis_address *b);

/* Returns EA_CONFIG for an invalid URL. The message shows the URL with its password masked. */
enum err redis_url_parse(struct redis_url *out, struct str text, struct error *error);
void redis_url_fini(struct redis_url *url);

/*
 * Parses and validates the URLs of a deployment. Their number must be odd, each must suit the mode, all must
 * have the same number of shards, and no server may appear twice. `out` needs space for REDIS_NODES_MAX
 * entries. Free the *n parsed URLs with redis_urls_fini(), even after an error.
 */
enum err redis_urls_parse(struct redis_url *out, size_t *n, const char *const *texts, size_t n_texts,
                          enum redis_mode mode, struct error *error);
void redis_urls_fini(struct redis_url *urls, size_t n);

/*
 * Returns the name of a listed server for logs and metrics. All addresses of a Sentinel URL share one name.
 */
static inline const char *redis_url_name(const struct redis_url *url, const struct redis_address *address)
{
    return url->name != NULL ? url->name : address->text;
}

/*
 * Returns the first URL that uses TLS, or NULL. redis_urls_parse() has checked that all such URLs have the same
 * TLS parameters.
 */
const struct redis_url *redis_urls_first_tls(const struct redis_url *urls, size_t n);

/*
 * Writes a printable, NUL-terminated copy of the URL in which passwords and the values of unknown parameters
 * are masked.
 */
void redis_url_redact(struct str text, char *out, size_t cap);
