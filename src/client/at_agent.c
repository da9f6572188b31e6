#include "client/at_agent.h"

#include <assert.h>
#include <stdio.h>

#include "base/mem.h"
#include "remote/remote.h"

struct at_agent {
    struct store store;
    struct store_options options;
    struct remote *remote;
    struct remote_call call;
    struct remote_watch watch;
    struct remote_call checkpoint_call;
    struct remote_fields fields;
};

static struct at_agent *at_agent_of(struct store *store)
{
    return CONTAINER_OF(store, struct at_agent, store);
}

/* --- questions --- */

static void answered(struct remote_call *call)
{
    call->request->done(call->request);
}

static void submit(struct store *store, unsigned lane, struct election_request *request)
{
    struct at_agent *at = at_agent_of(store);
    bool checkpoint = request->op == OP_GET_CHECKPOINT || request->op == OP_SET_CHECKPOINT;
    struct remote_call *call = checkpoint ? &at->checkpoint_call : &at->call;
    assert(call->http.transfer == NULL);
    *call = (struct remote_call){.request = request, .fields = at->fields, .done = answered};
    remote_ask(at->remote, call);
}

void at_agent_set_fields(struct store *store, struct remote_fields fields)
{
    at_agent_of(store)->fields = fields;
}

const char *at_agent_successor(struct store *store)
{
    return at_agent_of(store)->call.successor;
}

void at_agent_cancel_campaign(struct store *store)
{
    struct remote_call *call = &at_agent_of(store)->call;
    remote_cancel(call);
    election_request_clear(call->request, EA_CANCELLED, STR(""));
    answered(call);
}

/* --- news --- */

static void on_event(struct remote_watch *watch, const struct election_event *event)
{
    struct at_agent *at = watch->user;
    at->options.on_event(at->options.user, 0, event);
}

/* What was missed, if anything was. */
static void on_state(struct remote_watch *watch, struct str leader, uint64_t token, struct str metadata)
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
    remote_watch(at->remote, &at->watch);
}

static void beat(struct store *store, unsigned lane, const struct election_beat *sign)
{
    remote_beat(at_agent_of(store)->remote, sign);
}

static void status(struct store *store, struct store_status *out)
{
    static const enum store_state states[] = {
        [REMOTE_UNKNOWN] = STORE_STARTING, [REMOTE_HELPS] = STORE_UP, [REMOTE_FAILS] = STORE_DOWN};
    const char *why;
    const struct remote *remote = at_agent_of(store)->remote;
    *out = (struct store_status){.state = states[remote_state(remote, &why)],
                                 .permanent = remote_is_rejected(remote)};
    (void)snprintf(out->why, sizeof out->why, "%s", why);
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
    at->watch.kind = own->kind;
    at->watch.election = own->election;
    enum err err = remote_open(&at->remote,
                               &(struct remote_options){.http = {.loop = options->lanes[0],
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
    remote_cancel(&at->call);
    remote_cancel(&at->checkpoint_call);
    remote_unwatch(&at->watch);
    remote_close(at->remote);
    mem_free(at);
}

const struct store_ops at_agent_ops = {
    .name = "agent",
    .sharing = STORE_SHARED,
    .open = open_store,
    .submit = submit,
    .status = status,
    .close = close_store,
    .peers = {.subscribe = subscribe, .beat = beat},
};
