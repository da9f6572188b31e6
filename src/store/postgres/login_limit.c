#include "store/postgres/login_limit.h"

#include <pthread.h>

#include "base/mem.h"

#define WINDOW_MS      155000 /* 150 s, and a margin for the server's view of the times */
#define REJECTIONS_MAX 9
/* Retries at servers that have rejected the password stop earlier, so that a failover to another can succeed. */
#define RETRIES_MAX 7
/*
 * The number of concurrent logins at one server, all of which could be rejected. A login stops counting after
 * PENDING_MS, so that a stalled server cannot block the others for long.
 */
#define PENDING_MAX 4
#define PENDING_MS  10000

/* The pause after the first, the second and each later rejection. */
static const int64_t pauses_ms[] = {2000, 8000, 30000};

static struct pg_attempt {
    struct pg_login login;
    struct mono at;
    /* A rejection is OUTDATED once its server has accepted the password, or has rejected it again. */
    enum { UNUSED, PENDING, REJECTED, OUTDATED } state;
    struct pg_failure failure;
} attempts[128];
static uint64_t last_ticket;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* The recent attempts with one password. */
struct pg_history {
    int rejections;
    int rejecting_servers;
    int pending;
    int pending_here;
    const struct pg_attempt *latest;   /* any server's last rejection */
    struct pg_attempt *rejection_here; /* NULL unless this server's last response was a rejection */
};

static bool is_recent(const struct pg_attempt *attempt, struct mono now)
{
    return attempt->state != UNUSED &&
           mono_before(now, mono_add_ms(attempt->at, attempt->state == PENDING ? PENDING_MS : WINDOW_MS));
}

static struct pg_history history_of(const struct pg_login *login, struct mono now)
{
    struct pg_history history = {0};
    for (struct pg_attempt *a = attempts; a < attempts + ARRAY_LENGTH(attempts); a++) {
        bool is_here = a->login.server == login->server;
        if (!is_recent(a, now) || a->login.password != login->password) {
            continue;
        }
        if (a->state == PENDING) {
            history.pending++;
            history.pending_here += is_here;
            continue;
        }
        history.rejections++;
        history.rejecting_servers += a->state == REJECTED;
        if (history.latest == NULL || mono_before(history.latest->at, a->at)) {
            history.latest = a;
        }
        if (a->state == REJECTED && is_here) {
            history.rejection_here = a;
        }
    }
    return history;
}

static enum pg_admission decide(const struct pg_login *login, struct mono now, struct pg_failure *failure)
{
    struct pg_history history = history_of(login, now);
    const struct pg_attempt *here = history.rejection_here;
    if (here != NULL) {
        int64_t pause_ms = pauses_ms[history.rejections < 3 ? history.rejections - 1 : 2];
        if (history.rejections >= RETRIES_MAX ||
            mono_before(now, mono_add_ms(here->at, pause_ms * history.rejecting_servers))) {
            *failure = here->failure;
            return PG_LOGIN_REFUSED;
        }
    } else if (history.rejections >= REJECTIONS_MAX) {
        *failure = history.latest->failure;
        return PG_LOGIN_REFUSED;
    }
    bool is_full = history.rejections + history.pending >= (here != NULL ? RETRIES_MAX : REJECTIONS_MAX) ||
                   history.pending_here >= (here != NULL ? 1 : PENDING_MAX);
    return is_full ? PG_LOGIN_WAIT : PG_LOGIN_ADMITTED;
}

/* Returns an entry that is not in use, or else the oldest. */
static struct pg_attempt *new_attempt(struct mono now)
{
    struct pg_attempt *oldest = attempts;
    for (struct pg_attempt *a = attempts; a < attempts + ARRAY_LENGTH(attempts); a++) {
        if (!is_recent(a, now)) {
            return a;
        }
        oldest = mono_before(a->at, oldest->at) ? a : oldest;
    }
    return oldest;
}

bool pg_login_any_rejected(struct mono now)
{
    bool any = false;
    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < ARRAY_LENGTH(attempts); i++) {
        any = any || (is_recent(&attempts[i], now) && attempts[i].state != PENDING);
    }
    (void)pthread_mutex_unlock(&lock);
    return any;
}

bool pg_login_is_refused(const struct pg_login *login, struct mono now, struct pg_failure *failure)
{
    (void)pthread_mutex_lock(&lock);
    bool refused = decide(login, now, failure) == PG_LOGIN_REFUSED;
    (void)pthread_mutex_unlock(&lock);
    return refused;
}

enum pg_admission pg_login_begin(struct pg_login *login, struct mono now, struct pg_failure *failure)
{
    (void)pthread_mutex_lock(&lock);
    enum pg_admission admission = decide(login, now, failure);
    if (admission == PG_LOGIN_ADMITTED) {
        login->ticket = ++last_ticket;
        *new_attempt(now) = (struct pg_attempt){.login = *login, .at = now, .state = PENDING};
    }
    (void)pthread_mutex_unlock(&lock);
    return admission;
}

void pg_login_end(struct pg_login *login, struct mono now, enum pg_login_result result,
                  const struct pg_failure *failure)
{
    if (login->password == 0 || (login->ticket == 0 && result != PG_LOGIN_REJECTED)) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < ARRAY_LENGTH(attempts); i++) {
        if (attempts[i].state == PENDING && attempts[i].login.ticket == login->ticket) {
            attempts[i].state = UNUSED;
        }
    }
    struct pg_attempt *previous = history_of(login, now).rejection_here;
    if (previous != NULL && result != PG_LOGIN_FAILED) {
        previous->state = OUTDATED;
    }
    /* A server that rejected the password last time has probably rejected an abandoned login too. */
    if (result == PG_LOGIN_REJECTED || (result == PG_LOGIN_ABANDONED && previous != NULL)) {
        struct pg_attempt rejection = {.login = *login,
                                       .at = now,
                                       .state = REJECTED,
                                       .failure = result == PG_LOGIN_REJECTED ? *failure : previous->failure};
        *new_attempt(now) = rejection;
    }
    (void)pthread_mutex_unlock(&lock);
    login->ticket = 0;
}
