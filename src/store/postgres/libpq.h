/* libpq, loaded on first use: it needs some twenty other libraries, which users of other stores should not have to install. */
#ifndef EA_STORE_POSTGRES_LIBPQ_H
#define EA_STORE_POSTGRES_LIBPQ_H

#include <libpq-fe.h>

#include "base/error.h"

/* clang-format off */
#define LIBPQ_FUNCTIONS(F) \
    F(backendPID) F(clear) F(connectdbParams) F(conninfoFree) F(conninfoParse) F(consumeInput) \
    F(errorMessage) F(escapeLiteral) F(finish) F(flush) F(fname) F(freemem) F(getResult) F(getvalue) \
    F(host) F(isBusy) F(notifies) F(ntuples) F(port) F(resultErrorField) F(resultErrorMessage) \
    F(resultStatus) F(sendQuery) F(serverVersion) F(setNoticeReceiver) F(setnonblocking) F(socket) \
    F(status)
/* clang-format on */

/* libpq.finish is PQfinish, and so on. Valid after libpq_prepare() has succeeded. */
extern struct libpq {
#define F(name) __typeof__(PQ##name) *(name);
    LIBPQ_FUNCTIONS(F)
#undef F
} libpq;

/* Loads the library and validates the URL. The message never contains any part of the URL. Any thread. */
enum err libpq_prepare(const char *url, struct error *error) EA_MUST_CHECK;

struct pg_failure {
    char sqlstate[6]; /* empty if the server reported none */
    bool permanent;   /* retrying cannot help */
    char text[700];   /* the cause and the fix, on one line */
};

void pg_failure_set(struct pg_failure *failure, const char *what, const char *sqlstate, const char *message);

#endif
