#include "agent/required.h"

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "base/mem.h"
#include "core/names.h"

#define INTERVAL_MS 5000
#define TIMEOUT_MS  5000

#define WINDOW_MINUTES 15
#define MINUTE_US      INT64_C(60000000)

enum leader_state { LEADER_UNKNOWN, LEADER_ABSENT, LEADER_PRESENT };

struct failure_count {
    int64_t minute;
    uint64_t leases;
};

struct required_election {
    struct required_elections *owner;
    struct str kind;
    struct str election;
    atomic_int state; /* An enum leader_state. */
    /* The owner's lock protects the next three fields. */
    struct failure_count failures[WINDOW_MINUTES];
    uint64_t ended_token;  /* Of the lease that ended last. A store can report an end twice. */
    unsigned resignations; /* Not yet classified. While this is positive, `check` or `info` is in use. */
    struct loop_message check;
    struct election_request info;
    struct arena arena; /* For the result of `info`. */
};

struct required_elections {
    struct store *store;
    struct loop *_Atomic loop; /* NULL until the reads have started. */
    pthread_mutex_t lock;
    atomic_bool started;
    bool stopped;
    struct loop_message start;
    struct loop_timer timer;
    struct election_request request;
    struct arena arena; /* Reset before each read. */
    struct arena names;
    size_t next; /* The index of the election to read next. */
    size_t n;
    struct required_election elections[];
};

/* --- failed leases --- */

/* The caller holds the lock. */
static void add_failures(struct required_election *entry, unsigned leases, struct mono now)
{
    int64_t minute = now.us / MINUTE_US;
    struct failure_count *count = &entry->failures[minute % WINDOW_MINUTES];
    count->leases = (count->minute == minute ? count->leases : 0) + leases;
    count->minute = minute;
}

static uint64_t recent_failures(const struct required_election *entry, struct mono now)
{
    uint64_t leases = 0;
    pthread_mutex_lock(&entry->owner->lock);
    for (size_t i = 0; i < WINDOW_MINUTES; i++) {
        if (now.us / MINUTE_US - entry->failures[i].minute < WINDOW_MINUTES) {
            leases += entry->failures[i].leases;
        }
    }
    pthread_mutex_unlock(&entry->owner->lock);
    return leases;
}

/*
 * A resignation has no reason, and healthy programs resign too. The only sign of failing work is that the
 * libraries campaign with the worst priority after two failures in a row.
 */
static void on_candidates(struct election_request *request)
{
    struct required_election *entry = request->user;
    bool is_failing = false;
    for (size_t i = 0; request->err == EA_OK && i < request->info.n_candidates; i++) {
        is_failing |= request->info.candidates[i].priority == PRIORITY_MAX;
    }
    pthread_mutex_lock(&entry->owner->lock);
    if (is_failing) {
        add_failures(entry, entry->resignations, request->start);
    }
    entry->resignations = 0;
    pthread_mutex_unlock(&entry->owner->lock);
}

static void read_candidates(struct loop *loop, struct loop_message *message)
{
    struct required_election *entry = CONTAINER_OF(message, struct required_election, check);
    if (entry->owner->stopped) {
        return;
    }
    arena_reset(&entry->arena);
    entry->info = (struct election_request){
        .op = OP_INFO,
        .kind = entry->kind,
        .election = entry->election,
        .start = loop_now(loop),
        .deadline = mono_add_ms(loop_now(loop), TIMEOUT_MS),
        .arena = &entry->arena,
        .done = on_candidates,
        .user = entry,
    };
    store_submit(entry->owner->store, 0, &entry->info);
}

static struct required_election *find(struct required_elections *required, struct str kind,
                                      struct str election)
{
    for (size_t i = 0; i < required->n; i++) {
        if (str_eq(required->elections[i].election, election) && str_eq(required->elections[i].kind, kind)) {
            return &required->elections[i];
        }
    }
    return NULL;
}

void required_elections_event(struct required_elections *required, const struct election_event *event,
                              struct mono now)
{
    if (required->loop == NULL || (event->action != ACTION_EXPIRED && event->action != ACTION_RESIGNED)) {
        return;
    }
    struct required_election *entry = find(required, event->kind, event->election);
    if (entry == NULL) {
        return;
    }
    pthread_mutex_lock(&required->lock);
    if (event->token != entry->ended_token) {
        entry->ended_token = event->token;
        if (event->action == ACTION_EXPIRED) {
            add_failures(entry, 1, now);
        } else if (entry->resignations++ == 0) {
            loop_post(required->loop, &entry->check);
        }
    }
    pthread_mutex_unlock(&required->lock);
}

/* --- leaders --- */

static void on_read(struct election_request *request)
{
    struct required_elections *required = request->user;
    if (required->stopped) {
        return;
    }
    /* A hold-off fails reads until a lease is restored, and no leader can be elected meanwhile. */
    bool is_known =
        request->err == EA_OK || request->err == EA_NOT_FOUND || request->blocked == BLOCK_HOLD_OFF;
    bool has_leader = request->err == EA_OK && !request->lease.is_overdue;
    atomic_store(&required->elections[required->next].state, has_leader ? LEADER_PRESENT
                                                             : is_known ? LEADER_ABSENT
                                                                        : LEADER_UNKNOWN);
    required->next = (required->next + 1) % required->n;
    loop_timer_start(required->loop, &required->timer,
                     mono_add_ms(loop_now(required->loop), required->next == 0 ? INTERVAL_MS : 1));
}

static void read_next(struct loop *loop, struct loop_timer *timer)
{
    struct required_elections *required = CONTAINER_OF(timer, struct required_elections, timer);
    arena_reset(&required->arena);
    required->request = (struct election_request){
        .op = OP_GET,
        .kind = required->elections[required->next].kind,
        .election = required->elections[required->next].election,
        .start = loop_now(loop),
        .deadline = mono_add_ms(loop_now(loop), TIMEOUT_MS),
        .arena = &required->arena,
        .done = on_read,
        .user = required,
    };
    store_submit(required->store, 0, &required->request);
}

static void on_start(struct loop *loop, struct loop_message *message)
{
    struct required_elections *required = CONTAINER_OF(message, struct required_elections, start);
    if (!required->stopped) {
        required->loop = loop;
        read_next(loop, &required->timer);
    }
}

/* --- lifecycle --- */

/* Ignores a name that is already in the list, because two series cannot have the same labels. */
static enum err add(struct required_elections *required, const char *name, struct error *error)
{
    const char *slash = strchr(name, '/');
    struct str kind = slash != NULL ? str_from(name, (size_t)(slash - name)) : STR(KIND_DEFAULT);
    struct str election = str_of(slash != NULL ? slash + 1 : name);
    struct error cause = ERROR_NONE;
    if (name_check_kind(kind, &cause) != EA_OK || name_check("election", election, &cause) != EA_OK) {
        return error_set(error, EA_CONFIG, "metric.required_elections: %s", cause.text);
    }
    if (find(required, kind, election) == NULL) {
        struct required_election *entry = &required->elections[required->n++];
        entry->owner = required;
        entry->kind = arena_str(&required->names, kind);
        entry->election = arena_str(&required->names, election);
        entry->check.deliver = read_candidates;
        arena_init(&entry->arena, NULL, 0);
    }
    return EA_OK;
}

enum err required_elections_new(struct required_elections **out, char *const *names, size_t n,
                                struct error *error)
{
    struct required_elections *required = mem_zalloc(sizeof *required + n * sizeof required->elections[0]);
    pthread_mutex_init(&required->lock, NULL);
    required->start.deliver = on_start;
    required->timer.fire = read_next;
    arena_init(&required->arena, NULL, 0);
    arena_init(&required->names, NULL, 0);
    for (size_t i = 0; i < n; i++) {
        if (add(required, names[i], error) != EA_OK) {
            required_elections_free(required);
            return EA_CONFIG;
        }
    }
    *out = required;
    return EA_OK;
}

void required_elections_start(struct required_elections *required, struct store *store, struct loop *loop)
{
    if (required->n > 0 && !atomic_exchange(&required->started, true)) {
        required->store = store;
        loop_post(loop, &required->start);
    }
}

void required_elections_each(struct required_elections *required, struct mono now,
                             void (*row)(void *arg, const struct metrics_required *state), void *arg)
{
    for (size_t i = 0; i < required->n; i++) {
        const struct required_election *entry = &required->elections[i];
        int state = atomic_load(&entry->state);
        if (state != LEADER_UNKNOWN) {
            row(arg, &(struct metrics_required){.kind = entry->kind,
                                                .election = entry->election,
                                                .has_leader = state == LEADER_PRESENT,
                                                .failed_leases = recent_failures(entry, now)});
        }
    }
}

void required_elections_stop(struct required_elections *required)
{
    required->stopped = true;
    if (required->loop != NULL) {
        loop_timer_stop(required->loop, &required->timer);
    }
}

void required_elections_free(struct required_elections *required)
{
    if (required != NULL) {
        for (size_t i = 0; i < required->n; i++) {
            arena_reset(&required->elections[i].arena);
        }
        pthread_mutex_destroy(&required->lock);
        arena_reset(&required->arena);
        arena_reset(&required->names);
        mem_free(required);
    }
}
