/*
 * Detects split brain that is caused by a proxy that decodes %2F in URLs. Such a proxy turns election
 * `team/job` of kind `default` into election `job` of kind `team`. Each of these two names is the "alias" of
 * the other. Candidates behind the proxy and candidates that connect directly would elect one leader under
 * each name.
 *
 * To prevent this, the agent reads the alias's lease after it grants a new lease over HTTP. If another
 * candidate holds the alias's lease, the agent releases the new lease before responding. Every campaign
 * writes its own lease before it reads the alias, so at least one of two concurrent campaigns detects the
 * conflict.
 *
 * The check applies only to a caller that may campaign under both names. Otherwise the two elections belong to
 * different teams, and one team could block the other's election or learn its leader.
 */
#include "api/service/election.h"

#include "api/access/authorize.h"
#include "base/mem.h"

struct alias_check {
    struct election_call *state;
    void (*done)(struct election_call *state);
    struct election_request lookup;
    struct election_request resign;
    struct str message;
};

/*
 * Computes the election's alias: election `team/job` of the default kind becomes election `job` of kind
 * `team`, and vice versa. Returns false if the election has no alias.
 */
static bool alias_name(const struct election_request *request, struct arena *arena, struct str *kind,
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

static void submit(struct alias_check *check, struct election_request *request)
{
    struct api_worker *worker = check->state->call->worker;
    request->arena = check->state->call->arena;
    request->user = check;
    request->start = loop_now(worker->loop);
    request->deadline = mono_add_ms(request->start, worker->api->options.operation_timeout_ms);
    store_submit(worker->store, worker->index, request);
}

static void on_resigned(struct election_request *request)
{
    struct alias_check *check = request->user;
    call_fail(check->state->call, EA_HELD, check->message);
}

static void on_lookup(struct election_request *lookup)
{
    struct alias_check *check = lookup->user;
    const struct election_request *request = &check->state->request;
    struct str leader = lookup->lease.leader;
    /*
     * A conflict exists only if a different candidate leads under the alias. The same candidate can lead
     * under both names while it switches from one URL form to the other.
     */
    if (lookup->err != EA_OK || leader.n == 0 || str_eq(leader, request->candidate)) {
        check->done(check->state);
        return;
    }
    char text[4 * NAME_BYTES_MAX + 1];
    char name[4 * NAME_BYTES_MAX + 1];
    str_escape(leader, text, sizeof text);
    str_escape(lookup->election, name, sizeof name);
    check->message =
        arena_format(check->state->call->arena,
                     "held by \"%s\" as election \"%s\" of kind %.*s: the names collide behind a proxy "
                     "that decodes %%2F; include the kind in the path (/election/default/...)",
                     text, name, STR_ARG(lookup->kind));
    check->resign = (struct election_request){
        .op = OP_RESIGN,
        .kind = request->kind,
        .election = request->election,
        .candidate = request->candidate,
        .token = request->lease.token,
        .version = request->lease.version,
        .done = on_resigned,
    };
    submit(check, &check->resign);
}

bool path_alias_check(struct election_call *state, void (*done)(struct election_call *state))
{
    struct election_request *request = &state->request;
    struct str kind;
    struct str election;
    if (!state->call->is_rest || request->renewed ||
        !alias_name(request, state->call->arena, &kind, &election) ||
        !authorize_campaign(state->call, kind, election)) {
        return false;
    }
    struct alias_check *check = arena_zalloc(state->call->arena, sizeof *check);
    check->state = state;
    check->done = done;
    /*
     * The lookup below outlasts the store's callback, but lease.leader is valid only during that callback.
     * Point lease.leader at request->candidate instead. That string stays valid, and has the same text
     * because the candidate has just been elected.
     */
    request->lease.leader = request->candidate;
    check->lookup =
        (struct election_request){.op = OP_GET, .kind = kind, .election = election, .done = on_lookup};
    submit(check, &check->lookup);
    return true;
}
