#include "api/call/closing.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

#include <uv.h>

#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "core/election_map.h"

/* A lease is in one of the PROBES entries that follow its hash. */
#define ENTRIES 8192
#define PROBES  16

/* A library closes its connections after a rejection, and opens a new one within this time. */
#define RECONNECT_MS 1000
/* A client whose connection closes within this time of the command's exit has probably exited too. */
#define SAME_EXIT_US INT64_C(3000000)
/* The time for an application that was signaled together with the command to close its elections. */
#define CLOSE_MS 5000

struct closing_lease {
    uint64_t hash; /* Of the kind, the election and the leader. */
    uint64_t token;
    struct mono expires;
    struct mono streamed_until; /* One term after the last renewal by a Hold stream. */
    uint64_t idle_periods;      /* closing.idle_periods at the last request. */
    bool is_notifiable;         /* Its holder takes part in the closing phase, and will resign. */
    bool reconnects;            /* All connections closed between the last two requests. */
};

/* Holds no pointers, and stays usable if an agent dies in the middle of an update. */
struct closing_leases {
    struct closing_lease entries[ENTRIES + PROBES];
    struct closing_lease
        overflow; /* Stands for the leases that found no entry, until they have all expired. */
    bool has_ended;
};

struct closing {
    struct closing_leases *leases;
    atomic_bool has_begun;
    uv_mutex_t lock; /* Protects `leases` and the fields below. */
    struct mono begun_at;
    uint64_t connections;
    uint64_t idle_periods;   /* How often `connections` has fallen to 0. */
    struct mono idle_since;  /* When that last happened. */
    bool has_new_connection; /* A client has connected since `begun_at`. */
    bool has_warned;
};

/* --- The record --- */

struct closing_leases *closing_leases_new(void)
{
    void *memory =
        mmap(NULL, sizeof(struct closing_leases), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return memory != MAP_FAILED ? memory : NULL;
}

static uint64_t hash_of(const struct election_request *request, struct str leader)
{
    return str_hash(leader, election_hash(request->kind, request->election, 0));
}

/* Returns the unexpired entry with this hash, or else the place for it. */
static struct closing_lease *find(struct closing_leases *leases, uint64_t hash, struct mono now)
{
    struct closing_lease *unused = &leases->overflow;
    for (size_t i = PROBES; i-- > 0;) {
        struct closing_lease *lease = &leases->entries[hash % ENTRIES + i];
        if (!mono_before(now, lease->expires)) {
            unused = lease;
        } else if (lease->hash == hash) {
            return lease;
        }
    }
    return unused;
}

struct lease_summary {
    bool any;
    bool any_notifiable;
    bool any_reconnecting; /* Notifiable, and its holder uses a new connection for each renewal. */
};

static struct lease_summary summarize(const struct closing_leases *leases, struct mono now)
{
    struct lease_summary summary = {false, false, false};
    for (size_t i = 0; i <= ARRAY_LENGTH(leases->entries); i++) {
        const struct closing_lease *lease =
            i < ARRAY_LENGTH(leases->entries) ? &leases->entries[i] : &leases->overflow;
        if (mono_before(now, lease->expires)) {
            summary.any = true;
            summary.any_notifiable = summary.any_notifiable || lease->is_notifiable;
            summary.any_reconnecting =
                summary.any_reconnecting || (lease->is_notifiable && lease->reconnects);
        }
    }
    return summary;
}

bool closing_leases_need_agent(const struct closing_leases *leases, struct mono now)
{
    return !leases->has_ended && summarize(leases, now).any_notifiable;
}

/* --- Lifecycle --- */

struct closing *closing_new(struct closing_leases *leases)
{
    struct closing *closing = mem_zalloc(sizeof *closing);
    closing->leases = leases;
    if (uv_mutex_init(&closing->lock) != 0) {
        abort();
    }
    return closing;
}

void closing_free(struct closing *closing)
{
    uv_mutex_destroy(&closing->lock);
    mem_free(closing);
}

void closing_begin(struct closing *closing, struct mono now)
{
    uv_mutex_lock(&closing->lock);
    closing->begun_at = now;
    atomic_store(&closing->has_begun, true);
    uv_mutex_unlock(&closing->lock);
}

bool closing_has_begun(const struct closing *closing)
{
    return closing != NULL && atomic_load(&closing->has_begun);
}

struct mono closing_rejects_after(const struct closing *closing)
{
    /* `begun_at` is constant once `has_begun` is set. */
    return closing_has_begun(closing) ? mono_add_ms(closing->begun_at, CLOSE_MS) : (struct mono){0};
}

/*
 * Returns whether the holders of the remaining leases seem to have exited with the command. Waiting for their leases
 * would then only keep standard error open, and delay the service manager.
 */
static bool are_holders_gone(const struct closing *closing, struct lease_summary summary, struct mono now)
{
    if (closing->connections > 0 || closing->has_new_connection || summary.any_reconnecting) {
        return false;
    }
    bool may_reconnect = mono_before(now, mono_add_ms(closing->idle_since, RECONNECT_MS));
    if (!summary.any_notifiable) {
        return !may_reconnect || mono_before(closing->idle_since, closing->begun_at);
    }
    /* At any other time, a live client may have closed an idle connection, or the previous agent has died. */
    bool closed_at_exit = llabs(mono_sub(closing->idle_since, closing->begun_at)) < SAME_EXIT_US;
    return closed_at_exit && !may_reconnect;
}

bool closing_try_end(struct closing *closing, struct mono now)
{
    uv_mutex_lock(&closing->lock);
    struct lease_summary summary = summarize(closing->leases, now);
    bool has_ended = !summary.any || are_holders_gone(closing, summary, now);
    closing->leases->has_ended = has_ended;
    uv_mutex_unlock(&closing->lock);
    return has_ended;
}

/* --- Reports from the workers --- */

void closing_note_lease(struct closing *closing, const struct election_request *request,
                        enum closing_notice notice, struct mono now)
{
    if (closing == NULL) {
        return;
    }
    uint64_t hash = hash_of(request, request->candidate);
    uv_mutex_lock(&closing->lock);
    struct closing_lease *lease = find(closing->leases, hash, now);
    bool is_live = mono_before(now, lease->expires);
    bool is_overflow = lease == &closing->leases->overflow;
    bool continues = is_live && (is_overflow || lease->token == request->lease.token);
    struct mono expires = mono_add_ms(now, request->term_ms);
    *lease = (struct closing_lease){
        .hash = is_overflow ? 0 : hash,
        .token = request->lease.token,
        .expires = continues ? mono_max(expires, lease->expires) : expires,
        .streamed_until = notice == CLOSING_BY_DRAIN ? expires
                          : continues                ? lease->streamed_until
                                                     : (struct mono){0},
        .idle_periods = closing->idle_periods,
        .is_notifiable = notice != CLOSING_NO_NOTICE || (continues && lease->is_notifiable),
        .reconnects = continues && lease->idle_periods != closing->idle_periods,
    };
    bool warns = closing_has_begun(closing) && !closing->has_warned &&
                 !mono_before(now, mono_add_ms(closing->begun_at, request->term_ms));
    closing->has_warned = closing->has_warned || warns;
    uv_mutex_unlock(&closing->lock);
    if (warns) {
        log_warning("exec",
                    "work continues after the command has exited; no other replica can lead until it stops",
                    LOG_STR("kind", request->kind), LOG_STR("election", request->election),
                    LOG_STR("leader", request->candidate));
    }
}

void closing_forget_lease(struct closing *closing, const struct election_request *request, struct str leader)
{
    if (closing == NULL) {
        return;
    }
    uint64_t hash = hash_of(request, leader);
    uv_mutex_lock(&closing->lock);
    struct closing_lease *lease = find(closing->leases, hash, request->start);
    if (lease->hash == hash && (request->token == 0 || request->token == lease->token)) {
        lease->expires = (struct mono){0};
    }
    uv_mutex_unlock(&closing->lock);
}

bool closing_is_streamed(struct closing *closing, const struct election_request *request, struct mono now)
{
    uv_mutex_lock(&closing->lock);
    const struct closing_lease *lease = find(closing->leases, hash_of(request, request->candidate), now);
    bool is_streamed = mono_before(now, lease->expires) && mono_before(now, lease->streamed_until);
    uv_mutex_unlock(&closing->lock);
    return is_streamed;
}

void closing_note_connect(struct closing *closing)
{
    if (closing != NULL) {
        uv_mutex_lock(&closing->lock);
        closing->connections++;
        closing->has_new_connection = closing_has_begun(closing);
        uv_mutex_unlock(&closing->lock);
    }
}

void closing_note_disconnect(struct closing *closing, struct mono now)
{
    if (closing != NULL) {
        uv_mutex_lock(&closing->lock);
        if (--closing->connections == 0) {
            closing->idle_periods++;
            closing->idle_since = now;
        }
        uv_mutex_unlock(&closing->lock);
    }
}
