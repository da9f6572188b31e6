/*
 * Loads libpq on first use, because it needs about twenty other libraries that users of other stores should
 * not have to install. The function table is process-wide and is never unloaded.
 */
#pragma once

#include <libpq-fe.h>

#include "base/error.h"
#include "base/str.h"

/* clang-format off */
#define LIBPQ_FUNCTIONS(F) \
    F(backendPID) F(clear) F(connectdbParams) F(connectPoll) F(connectStartParams) F(conninfo) \
    F(conninfoFree) F(conninfoParse) F(consumeInput) F(errorMessage) F(escapeLiteral) F(finish) F(flush) \
    F(fname) F(freemem) F(getResult) F(getvalue) F(isBusy) F(notifies) F(ntuples) F(resultErrorField) \
    F(resultErrorMessage) F(resultStatus) F(sendQuery) F(serverVersion) F(setErrorVerbosity) \
    F(options) F(pass) F(user) F(setNoticeReceiver) F(setnonblocking) F(socket) F(status) \
    F(libVersion) F(sslInUse)
/* clang-format on */

/* libpq.finish is PQfinish, and so on. Valid after libpq_load() has succeeded. */
extern struct libpq {
#define F(name) typeof(PQ##name) *(name);
    LIBPQ_FUNCTIONS(F)
#undef F
    int (*gssEncInUse)(PGconn *conn); /* NULL before libpq 12 */
} libpq;

/* Loads the library once. Any thread may call this. */
enum err libpq_load(struct error *error);

/* Loads the library and validates the URL (target.c). */
enum err libpq_prepare(const char *url, struct error *error);

static inline int libpq_major_version(void)
{
    return libpq.libVersion() / 10000;
}

static inline struct str pg_field(const PGresult *rows, int row, int column)
{
    return str_of(libpq.getvalue(rows, row, column));
}

static inline bool pg_is_true(const PGresult *rows, int row, int column)
{
    return str_eq(pg_field(rows, row, column), STR("t"));
}
