/*
 * Parses the connection strings of libpq, JDBC, R2DBC, SQLAlchemy, Prisma and Rails into libpq's parameters.
 * It reads no files and keeps no state, and the caller owns the result.
 */
#pragma once

#include "base/buf.h"
#include "store/postgres/libpq.h"

#define PG_URL_BYTES_MAX    8192
#define PG_URL_WARNINGS_MAX 24

struct pg_url_warning {
    const char *message; /* a constant */
    char parameter[48];  /* the name, or SECRET_MASK if it could be a part of the password */
};

struct pg_url {
    PQconninfoOption *parameters;
    struct buf search_path;   /* from schema= and its synonyms; empty for the role's default */
    bool requires_tls;        /* useSSL=true, which makes TLS mandatory unless sslmode is "disable" */
    bool direct_tls;          /* sslnegotiation=direct, which is not in `parameters` before libpq 17 */
    bool waives_verification; /* for example with ssl=false or sslaccept=accept_invalid_certs */
    bool has_implied_sslmode; /* the sslmode was derived from a parameter such as ssl=true */
    struct pg_url_warning warnings[PG_URL_WARNINGS_MAX];
    size_t n_warnings;
};

/*
 * Parses the connection string `text` into `url`. Call libpq_load() first. Errors and warnings never contain
 * the password. Release `url` with pg_url_fini(), even after an error.
 */
enum err pg_url_parse(struct pg_url *url, const char *text, struct error *error);

/*
 * Fails with EA_CONFIG if a password seems to be inside another parameter. Our messages, libpq's and the server's
 * quote those parameters.
 */
enum err pg_check_passwords(const PQconninfoOption *parameters, struct error *error);
void pg_url_fini(struct pg_url *url);

/* Adds a warning about a parameter or variable. `message` must be a constant. */
void pg_url_warn(struct pg_url *url, const char *message, struct str name);

/* Returns the value of a parameter, or NULL if it is unset or empty. */
const char *pg_parameter(const PQconninfoOption *parameters, const char *keyword);
