#include "client/agent_store.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "agent_client/agent_client.h"
#include "agent_client/response.h"
#include "base/mem.h"

#define INSPECT_MS 1000

struct at_agent {
    struct store store;
    struct store_options options;
    struct agent_client *remote;
    struct agent_call call;
    struct agent_watch watch;
    struct agent_call checkpoint_call;
    struct agent_request_fields fields;

    struct http_request id_request;
    char store_id[STORE_ID_BYTES];
    struct http_request block_request;
    struct mono block_request_at; /* not before */
    void (*on_block)(void *user, enum election_block block, struct mono until);
};

static struct at_agent *at_agent_of(struct store *store)
{
    return CONTAINER_OF(store, struct at_agent, store);
}

/* --- questions --- */

static void answered(struct agent_call *call)
{
    call->request->done(call->request);
}

static void submit(struct store *store, unsigned worker, struct election_request *request)
{
    struct at_agent *at = at_agent_of(store);
    bool checkpoint = request->op == OP_GET_CHECKPOINT || request->op == OP_SET_CHECKPOINT;
    struct agent_call *call = checkpoint ? &at->checkpoint_call : &at->call;
    assert(call->http.transfer == NULL);
    *call = (struct agent_call){.request = request, .fields = at->fields, .done = answered};
    agent_client_send(at->remote, call);
}

void at_agent_set_fields(struct store *store, struct agent_request_fields fields)
{
    at_agent_of(store)->fields = fields;
}

const char *at_agent_successor(struct store *store)
{
    return at_agent_of(store)->call.successor;
}

void at_agent_cancel_campaign(struct store *store)
{
    struct agent_call *call = &at_agent_of(store)->call;
    agent_call_cancel(call);
    election_request_clear(call->request, EA_CANCELLED, STR(""));
    answered(call);
}

/* --- diagnosis --- */

static bool read_answer(const struct http_request *http, struct agent_response *answer)
{
    return http->err == EA_OK && http->status == 200 && agent_response_parse(answer, http->body);
}

static void on_id(struct http_request *http)
{
    struct at_agent *at = http->user;
    struct agent_response answer;
    if (read_answer(http, &answer) && store_id_parse(str_of(answer.store_id), at->store_id)) {
        at->options.on_status(at->options.user);
    }
}

void at_agent_request_id(struct store *store)
{
    struct at_agent *at = at_agent_of(store);
    if (at->id_request.transfer == NULL) {
        at->id_request = (struct http_request){.done = on_id, .user = at};
        agent_client_inspect(at->remote, &at->id_request, STR("/status"));
    }
}

static void on_election(struct http_request *http)
{
    struct at_agent *at = http->user;
    struct agent_response answer;
    if (!read_answer(http, &answer)) {
        answer = (struct agent_response){.blocked = BLOCK_NONE};
    }
    struct mono until = mono_add_ms(clock_mono(at->options.clock), answer.blocked_for_ms);
    at->on_block(at->options.user, answer.blocked, answer.blocked_for_ms > 0 ? until : (struct mono){0});
}

void at_agent_request_block(struct store *store,
                            void (*done)(void *user, enum election_block block, struct mono until))
{
    struct at_agent *at = at_agent_of(store);
    struct mono now = clock_mono(at->options.clock);
    if (at->block_request.transfer != NULL || mono_before(now, at->block_request_at)) {
        return;
    }
    struct buf path = BUF_EMPTY;
    agent_request_path(&path, "elections", at->watch.kind, at->watch.election);
    at->on_block = done;
    at->block_request_at = mono_add_ms(now, INSPECT_MS);
    at->block_request = (struct http_request){.done = on_election, .user = at};
    agent_client_inspect(at->remote, &at->block_request, buf_str(&path));
    buf_fini(&path);
}

/* --- news --- */

static void on_event(struct agent_watch *watch, const struct election_event *event)
{
    struct at_agent *at = watch->user;
    at->options.on_event(at->options.user, 0, event);
}

/* What was missed, if anything was. */
static void on_state(struct agent_watch *watch, struct str leader, uint64_t token, struct str metadata)
{
    on_event(watch, &(struct election_event){.action = leader.n > 0 ? ACTION_ELECTED : ACTION_EXPIRED,
                                             .kind = watch->kind,
                                             .election = watch->election,
                                             .leader = leader,
                                             .token = token,
                                             .metadata = metadata});
}

static void subscribe(struct store *store, unsigned mask)
{
    struct at_agent *at = at_agent_of(store);
    at->watch.state = on_state;
    at->watch.event = on_event;
    at->watch.user = at;
    agent_watch_start(at->remote, &at->watch);
}

static void heartbeat(struct store *store, unsigned worker, const struct election_heartbeat *sign)
{
    agent_client_heartbeat(at_agent_of(store)->remote, sign);
}

static void status(struct store *store, struct store_status *out)
{
    static const enum store_state states[] = {[AGENT_CLIENT_UNKNOWN] = STORE_STARTING,
                                              [AGENT_CLIENT_HEALTHY] = STORE_UP,
                                              [AGENT_CLIENT_FAILING] = STORE_DOWN};
    const char *reason;
    const struct agent_client *remote = at_agent_of(store)->remote;
    *out = (struct store_status){.state = states[agent_client_state(remote, &reason)],
                                 .permanent = agent_client_is_rejected(remote)};
    (void)snprintf(out->reason, sizeof out->reason, "%s", reason);
    memcpy(out->id, at_agent_of(store)->store_id, sizeof out->id);
}

static void changed(void *user)
{
    struct at_agent *at = user;
    at->options.on_status(at->options.user);
}

/* --- life --- */

static enum err open_store(struct store **out, const struct store_options *options, struct error *error)
{
    const struct at_agent_options *own = options->own;
    struct at_agent *at = mem_zalloc(sizeof *at);
    at->store.ops = &at_agent_ops;
    at->options = *options;
    at->block_request_at =
        mono_add_ms(clock_mono(options->clock), INSPECT_MS); /* most elections are decided by then */
    at->watch.kind = own->kind;
    at->watch.election = own->election;
    enum err err =
        agent_client_open(&at->remote,
                          &(struct agent_client_options){.http = {.loop = options->workers[0],
                                                                  .servers = str_of(own->servers),
                                                                  .name = "libelection",
                                                                  .tls = &own->tls,
                                                                  .server_name = str_of(own->server_name),
                                                                  .token = str_of(own->token)},
                                                         .changed = changed,
                                                         .user = at},
                          error);
    if (err != EA_OK) {
        mem_free(at);
        return err;
    }
    *out = &at->store;
    return EA_OK;
}

/* Who closes it has no question left, or wants no answer. */
static void close_store(struct store *store)
{
    struct at_agent *at = at_agent_of(store);
    agent_call_cancel(&at->call);
    agent_call_cancel(&at->checkpoint_call);
    http_cancel(&at->id_request);
    http_cancel(&at->block_request);
    agent_watch_stop(&at->watch);
    agent_client_close(at->remote);
    mem_free(at);
}

const struct store_ops at_agent_ops = {
    .name = "agent",
    .sharing = STORE_SHARED,
    .open = open_store,
    .submit = submit,
    .status = status,
    .close = close_store,
    .peers = {.subscribe = subscribe, .heartbeat = heartbeat},
};
