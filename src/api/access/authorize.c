#include "api/access/authorize.h"

#include "api/access/connection_limit.h"
#include "api/codec/protobuf.h"
#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "core/names.h"
#include "scheduler/waiter.h"

#define UNKNOWN "a token or a certificate that this agent knows is needed (authorization: Bearer TOKEN)"

/* --- who it is --- */

static bool is_probe(const struct exchange *ex)
{
    return str_eq(ex->path, STR("/livez")) || str_eq(ex->path, STR("/readyz")) ||
           str_starts(ex->path, STR("/grpc.health.v1.Health/"));
}

static void refuse(struct exchange *ex)
{
    static const struct http_field trailers[] = {
        {STR_INIT("content-type"), STR_INIT("application/grpc")},
        {STR_INIT("grpc-status"), STR_INIT("16")},
        {STR_INIT("grpc-message"), STR_INIT(UNKNOWN)},
    };
    /* Browsers ask for user and password at "Basic"; the password is the token. */
    static const struct http_field fields[] = {
        {STR_INIT("www-authenticate"),
         STR_INIT("Bearer realm=\"election-agent\", Basic realm=\"election-agent\"")},
        {STR_INIT("content-type"), STR_INIT("application/json; charset=utf-8")},
        {STR_INIT("cache-control"), STR_INIT("no-store")},
    };
    if (grpc_is(ex) && ex->version == 2) {
        ex->no_date = true;
        exchange_finish(ex, trailers, ARRAY_LENGTH(trailers));
    } else {
        exchange_answer(ex, 401, fields, ARRAY_LENGTH(fields),
                        STR("{\"code\":\"UNAUTHENTICATED\",\"message\":\"" UNKNOWN "\"}\n"));
    }
}

/* The caller as it stands in the exchange: its fixed part, and behind it the names. */
static struct auth_caller caller_of(const struct exchange *ex)
{
    struct auth_caller caller = {.has_token = false};
    if (ex->caller.n >= sizeof caller) {
        memcpy(&caller, ex->caller.p, sizeof caller);
        caller.names = str_from(ex->caller.p + sizeof caller, ex->caller.n - sizeof caller);
    } else {
        caller.names = STR("");
    }
    return caller;
}

static void write_down(struct exchange *ex, const struct auth_caller *caller)
{
    size_t n = sizeof *caller + caller->names.n;
    char *p = arena_alloc(&ex->arena, n);
    memcpy(p, caller, sizeof *caller);
    if (caller->names.n > 0) {
        memcpy(p + sizeof *caller, caller->names.p, caller->names.n);
    }
    ex->caller = str_from(p, n);
}

bool guard_lets_in(struct api_lane *lane, struct exchange *ex)
{
    struct auth_caller caller = {.names = ex->names};
    if (lane->auth == NULL || is_probe(ex)) {
        return true;
    }
    (void)auth_take_token(&caller, ex->header[HTTP_AUTHORIZATION]);
    if (!auth_knows(lane->auth, &caller)) {
        atomic_fetch_add_explicit(&lane->denied, 1, memory_order_relaxed);
        refuse(ex);
        return false;
    }
    write_down(ex, &caller);
    door_recognise(lane, ex, guard_hash(ex));
    return true;
}

uint64_t guard_hash(const struct exchange *ex)
{
    struct auth_caller caller = caller_of(ex);
    if (caller.has_token) {
        return str_hash(str_from((const char *)caller.digest, sizeof caller.digest), 0);
    }
    return caller.names.n > 0 ? str_hash(caller.names, 0) : ex->peer;
}

/* --- what it asks for --- */

/* The field that says under which name a candidate acts. */
static struct str candidate_field(enum method_id method)
{
    return method == METHOD_HANDOVER                            ? STR("from")
           : method == METHOD_EXTEND || method == METHOD_RESIGN ? STR("leader")
                                                                : STR("candidate");
}

struct str guard_text(const ProtobufCMessage *request, struct str name)
{
    const ProtobufCFieldDescriptor *field = message_field(request->descriptor, name);
    if (field == NULL || field->type != PROTOBUF_C_TYPE_STRING) {
        return (struct str){NULL, 0};
    }
    return str_of(*(char *const *)(const void *)((const char *)request + field->offset));
}

static struct auth_wish wish_of(const struct call *call)
{
    const ProtobufCMessage *request = call->request;
    const struct waiter_bid *bid = call->bid;
    if (bid != NULL) {
        return (struct auth_wish){call->method->role, bid->kind, bid->election, bid->candidate};
    }
    struct auth_wish wish = {
        .role = call->method->role,
        .kind = guard_text(request, STR("kind")),
        .election = guard_text(request, STR("election")),
    };
    if (wish.kind.p != NULL && wish.kind.n == 0) {
        wish.kind = STR(KIND_DEFAULT);
    }
    if (wish.kind.p != NULL && wish.election.n == 0) { /* a list: of all, or of those that begin so */
        wish.election = arena_format(call->arena, "%.*s*", STR_ARG(guard_text(request, STR("prefix"))));
    }
    if (wish.role == AUTH_CANDIDATE) {
        wish.candidate = guard_text(request, candidate_field(call->method->id));
    }
    return wish;
}

static enum auth_verdict judge(const struct call *call, enum auth_role *role)
{
    struct auth_caller caller = caller_of(call->ex);
    struct auth_wish wish = wish_of(call);
    *role = AUTH_NOBODY;
    return wish.role == AUTH_NOBODY ? AUTH_ALLOWED
                                    : auth_judge(call->lane->auth, &caller, &wish, call->lane->bind, role);
}

static struct str words_for(const struct call *call, enum auth_verdict verdict)
{
    if (verdict == AUTH_NOT_AS_THIS) {
        struct str field = candidate_field(call->method->id);
        return arena_format(call->arena, "%.*s: must be the caller's own name (auth.bind_candidate)",
                            STR_ARG(field));
    }
    return arena_format(call->arena, "the caller is no %s here", auth_role_word(call->method->role));
}

bool guard_allows(struct call *call)
{
    enum auth_role role;
    if (call->lane->auth == NULL) {
        return true;
    }
    enum auth_verdict verdict = judge(call, &role);
    if (verdict != AUTH_ALLOWED) {
        atomic_fetch_add_explicit(&call->lane->denied, 1, memory_order_relaxed);
        call_fail(call, EA_DENIED, words_for(call, verdict));
        return false;
    }
    call->noted = role == AUTH_ADMIN && call->method->role > AUTH_OBSERVER;
    return true;
}

void guard_note(const struct call *call, enum err err)
{
    char shown[AUTH_SHOWN_BYTES];
    struct auth_caller caller = caller_of(call->ex);
    struct auth_wish wish = wish_of(call);
    auth_show(&caller, shown);
    log_info("audit", "an admin has acted", LOG_TEXT("caller", shown), LOG_STR("method", call->method->name),
             LOG_STR("kind", wish.kind), LOG_STR("election", wish.election),
             LOG_STR("candidate", wish.candidate), LOG_TEXT("result", err == EA_OK ? "ok" : err_text(err)));
}

/* --- rules that change --- */

/* It goes on for long, and its caller may not have it any more. What it leads runs out with its term. */
static void end_call(struct call *call)
{
    call->protocol->abort(call, EA_UNAUTHENTICATED, STR("access revoked"));
    call_lost(call);
}

void guard_change(struct api_lane *lane, struct auth *auth, bool bind)
{
    enum auth_role role;
    auth_release(lane->auth);
    lane->auth = auth;
    lane->bind = bind;
    for (struct list *at = lane->calls.next; at != &lane->calls && auth != NULL;) {
        struct call *call = CONTAINER_OF(at, struct call, of_lane);
        at = at->next;
        /* Others are about to be answered. */
        bool is_known = call->request != NULL || call->bid != NULL;
        if (is_known && call->on_gone != NULL && judge(call, &role) != AUTH_ALLOWED) {
            end_call(call);
        }
    }
}
