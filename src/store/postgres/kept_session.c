#include "store/postgres/kept_session.h"

#include <poll.h>
#include <string.h>

bool pg_kept_is_at(const struct pg_kept_session *kept, const struct pg_host *host, const char *address)
{
    return kept->conn != NULL && kept->host == host && strcmp(kept->address, address) == 0;
}

/* Discards the results that libpq has received. Returns true if the response is complete. */
static bool discard_results(PGconn *conn)
{
    while (!libpq.isBusy(conn)) {
        PGresult *result = libpq.getResult(conn);
        if (result == NULL) {
            return true;
        }
        libpq.clear(result);
    }
    return false;
}

bool pg_kept_is_ready(struct pg_kept_session *kept)
{
    if (!kept->timed_out) {
        return true;
    }
    struct pollfd input = {.fd = libpq.socket(kept->conn), .events = POLLIN};
    bool is_complete;
    do {
        /* Read twice, because poll() does not report the rest of a TLS record that libpq has begun. */
        for (int reads = 0; reads < 2; reads++) {
            if (!libpq.consumeInput(kept->conn)) {
                pg_kept_close(kept);
                return false;
            }
        }
        is_complete = discard_results(kept->conn);
    } while (!is_complete && poll(&input, 1, 0) > 0);
    return is_complete;
}

void pg_kept_close(struct pg_kept_session *kept)
{
    libpq.finish(kept->conn);
    kept->conn = NULL;
}
