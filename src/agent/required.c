#include "agent/required.h"

#include <stdatomic.h>
#include <string.h>

#include "base/mem.h"
#include "core/names.h"

#define INTERVAL_MS 5000
#define TIMEOUT_MS  5000

enum leader_state { LEADER_UNKNOWN, LEADER_ABSENT, LEADER_PRESENT };

struct required_election {
    struct str kind;
    struct str election;
    atomic_int state; /* An enum leader_state. */
};

struct required_elections {
    struct store *store;
    struct loop *loop;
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

static void on_read(struct election_request *request)
{
    struct required_elections *required = request->user;
    if (required->stopped) {
        return;
    }
    /* A hold-off fails reads until a lease is restored, and no leader can be elected meanwhile. */
    bool is_absent = request->err == EA_NOT_FOUND || request->blocked == BLOCK_HOLD_OFF;
    atomic_store(&required->elections[required->next].state, request->err == EA_OK ? LEADER_PRESENT
                                                             : is_absent           ? LEADER_ABSENT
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
    for (size_t i = 0; i < required->n; i++) {
        if (str_eq(required->elections[i].kind, kind) && str_eq(required->elections[i].election, election)) {
            return EA_OK;
        }
    }
    required->elections[required->n].kind = arena_str(&required->names, kind);
    required->elections[required->n++].election = arena_str(&required->names, election);
    return EA_OK;
}

enum err required_elections_new(struct required_elections **out, char *const *names, size_t n,
                                struct error *error)
{
    struct required_elections *required = mem_zalloc(sizeof *required + n * sizeof required->elections[0]);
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

void required_elections_each(const struct required_elections *required,
                             void (*row)(void *arg, struct str kind, struct str election, bool has_leader),
                             void *arg)
{
    for (size_t i = 0; i < required->n; i++) {
        const struct required_election *entry = &required->elections[i];
        int state = atomic_load(&entry->state);
        if (state != LEADER_UNKNOWN) {
            row(arg, entry->kind, entry->election, state == LEADER_PRESENT);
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
        arena_reset(&required->arena);
        arena_reset(&required->names);
        mem_free(required);
    }
}
