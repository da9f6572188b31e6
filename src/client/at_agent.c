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
    bool busy;
};

static struct at_agent *at_agent_of(struct store *store)
{
    return CONTAINER_OF(store, struct at_agent, store);
}

/* --- questions --- */

static void answered(struct remote_call *call)
{
    struct at_agent *at = call->user;
    at->busy = false;
    call->request->done(call->request);
}

static void submit(struct store *store, unsigned lane, struct election_request *request)
{
    struct at_agent *at = at_agent_of(store);
    assert(!at->busy);
    at->busy = true;
    at->call = (struct remote_call){.request = request, .done = answered, .user = at};
    remote_ask(at->remote, &at->call);
}

/* --- news --- */

static void on_event(struct remote_watch *watch, const struct election_event *event)
{
    struct at_agent *at = watch->user;
    at->options.on_event(at->options.user, 0, event);
}

/* What was missed, if anything was. */
static void on_state(struct remote_watch *watch, struct str leader, uint64_t token)
{
    on_event(watch, &(struct election_event){.action = leader.n > 0 ? ACTION_ELECTED : ACTION_EXPIRED,
                                             .kind = watch->kind,
                                             .election = watch->election,
                                             .leader = leader,
                                             .token = token});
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
    out->state = states[remote_state(at_agent_of(store)->remote, &why)];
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
