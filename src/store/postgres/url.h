/*
 * Parses the connection strings of libpq, JDBC, SQLAlchemy, Prisma and Rails into libpq's parameters. It
 * reads no files and keeps no state, and the caller owns the result.
 */
#pragma once

#include "base/buf.h"
#include "store/postgres/libpq.h"

#define PG_URL_BYTES_MAX 8192

struct pg_url {
    PQconninfoOption *parameters;
    struct buf search_path; /* from schema= and its synonyms; empty for the role's default */
};

/*
 * Parses the connection string `text` into `url`. Call libpq_load() first. Error messages never contain the
 * password. Release `url` with pg_url_fini(), even after an error.
 */
enum err pg_url_parse(struct pg_url *url, const char *text, struct error *error) EA_MUST_CHECK;
void pg_url_fini(struct pg_url *url);

/* Returns the value of a parameter, or NULL if it is unset or empty. */
const char *pg_parameter(const PQconninfoOption *parameters, const char *keyword);
