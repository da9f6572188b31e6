#include "api/service/path_alias.h"

#include "base/mem.h"

struct twin {
    struct election_call *state;
    void (*done)(struct election_call *state);
    struct election_request look;
    struct election_request undo;
    struct str message;
};

/* The name that this one becomes, or came from. False: none. */
static bool twin_name(const struct election_request *request, struct arena *arena, struct str *kind,
                      struct str *election)
{
    struct str rest = request->election;
    struct str first;
    struct error ignored = ERROR_NONE;
    bool slash = str_split(&rest, '/', &first) && rest.p != NULL;
    if (!str_eq(request->kind, STR(KIND_DEFAULT))) {
        *kind = STR(KIND_DEFAULT);
        *election = arena_format(arena, "%.*s/%.*s", STR_ARG(request->kind), STR_ARG(request->election));
        return !slash && election->n <= NAME_BYTES_MAX;
    }
    *kind = first;
    *election = rest;
    return slash && rest.n > 0 && memchr(rest.p, '/', rest.n) == NULL &&
           name_check_kind(first, &ignored) == EA_OK;
}

static void submit(struct twin *twin, struct election_request *request)
{
    struct api_worker *worker = twin->state->call->worker;
    request->arena = twin->state->call->arena;
    request->user = twin;
    request->start = loop_now(worker->loop);
    request->deadline = mono_add_ms(request->start, worker->api->options.operation_timeout_ms);
    store_submit(worker->store, worker->index, request);
}

static void undone(struct election_request *request)
{
    struct twin *twin = request->user;
    call_fail(twin->state->call, EA_HELD, twin->message);
}

static void looked(struct election_request *look)
{
    struct twin *twin = look->user;
    const struct election_request *request = &twin->state->request;
    struct str leader = look->lease.leader;
    /* Who changes from one way of asking to the other leads under both names for a while. */
    if (look->err != EA_OK || leader.n == 0 || str_eq(leader, request->candidate)) {
        twin->done(twin->state);
        return;
    }
    char text[4 * NAME_BYTES_MAX + 1];
    char name[4 * NAME_BYTES_MAX + 1];
    str_escape(leader, text, sizeof text);
    str_escape(look->election, name, sizeof name);
    twin->message =
        arena_format(twin->state->call->arena,
                     "held by \"%s\" as election \"%s\" of kind %.*s: the names collide behind a proxy "
                     "that decodes %%2F; include the kind in the path (/election/default/...)",
                     text, name, STR_ARG(look->kind));
    twin->undo = (struct election_request){
        .op = OP_RESIGN,
        .kind = request->kind,
        .election = request->election,
        .candidate = request->candidate,
        .token = request->lease.token,
        .version = request->lease.version,
        .done = undone,
    };
    submit(twin, &twin->undo);
}

bool path_alias_check(struct election_call *state, void (*done)(struct election_call *state))
{
    struct election_request *request = &state->request;
    struct str kind;
    struct str election;
    if (!state->call->by_path || request->renewed ||
        !twin_name(request, state->call->arena, &kind, &election)) {
        return false;
    }
    struct twin *twin = arena_zalloc(state->call->arena, sizeof *twin);
    twin->state = state;
    twin->done = done;
    request->lease.leader = request->candidate; /* the store's own text ends with its callback */
    twin->look = (struct election_request){.op = OP_GET, .kind = kind, .election = election, .done = looked};
    submit(twin, &twin->look);
    return true;
}
