/*
 * Stores the agents' shared memo (store.h) as a versioned field on each node. Every read also writes the
 * newest known version, which repairs nodes that missed a write or lost data. The memo is on the first
 * shard, or in slot 0 of a Redis Cluster. Runs on lane 0.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/worker/state.h"

#define FIELD    "status "
#define AGAIN_MS 1000

/* "<version> <text>" */
static void learn(struct redis_standby_state *self, struct str kept)
{
    struct str version;
    uint64_t number;
    if (str_split(&kept, ' ', &version) && str_to_u64(version, &number) && number > self->version &&
        kept.n < sizeof self->text) {
        self->version = number;
        (void)snprintf(self->text, sizeof self->text, "%.*s", STR_ARG(kept));
    }
}

static void settle(struct redis_standby_state *self)
{
    struct redis_store *store = self->store;
    struct standby_state_request *standby_state = self->standby_state;
    if (standby_state == NULL || (self->good <= store->n_nodes / 2 && self->pending > 0)) {
        return;
    }
    self->standby_state = NULL;
    standby_state->again_ms = AGAIN_MS;
    if (self->good <= store->n_nodes / 2) {
        standby_state->err = EA_UNAVAILABLE;
        (void)snprintf(standby_state->reason, sizeof standby_state->reason,
                       "no response from a majority of Redis nodes");
    } else {
        standby_state->err = EA_OK;
        memcpy(standby_state->text, self->text, sizeof standby_state->text);
    }
    standby_state->done(standby_state);
}

static void answered(struct redis_call *call, bool good)
{
    struct redis_standby_state_call *one = CONTAINER_OF(call, struct redis_standby_state_call, call);
    struct redis_standby_state *self = one->standby_state;
    one->out = false;
    if (one->round == self->round) { /* else it is of a question that is over */
        self->pending--;
        self->good += good ? 1 : 0;
        settle(self);
    }
}

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct redis_standby_state_call *one = CONTAINER_OF(call, struct redis_standby_state_call, call);
    if (value->type != RESP_ERROR && value->type != RESP_STRING) {
        return EA_PROTOCOL;
    }
    if (value->type == RESP_STRING) {
        learn(one->standby_state, value->str);
    }
    answered(call, value->type == RESP_STRING);
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    answered(call, false);
}

static void ask(struct redis_standby_state *self, struct redis_standby_state_call *one,
                struct redis_server *server)
{
    const struct redis_store *store = self->store;
    char key[REDIS_KEY_BYTES_MAX];
    char field[sizeof FIELD + NAME_BYTES_MAX];
    size_t n = redis_key_write_node(&store->keys, store->slot_tags != NULL ? store->slot_tags[0] : 0, key);
    (void)snprintf(field, sizeof field, FIELD "%s", self->standby_state->name);
    one->call = (struct redis_call){.replies = 1, .reply = on_reply, .lost = on_lost};
    one->standby_state = self;
    one->round = self->round;
    one->out = true;
    struct buf *out = server_call(server, &one->call);
    resp_begin(out, 7);
    resp_add(out, STR("EVAL"));
    resp_add(out, redis_scripts[REDIS_SCRIPT_VERSIONED_FIELD].edition[server->conn.edition].text);
    resp_add(out, STR("1"));
    resp_add(out, (struct str){key, n});
    resp_add(out, str_of(self->field != NULL ? self->field : field));
    resp_add_u64(out, self->version);
    resp_add(out, str_of(self->text));
}

void redis_standby_state_exchange(struct redis_standby_state *self,
                                  struct standby_state_request *standby_state)
{
    const struct redis_worker *worker = &self->store->workers[0];
    self->standby_state = standby_state;
    self->round++;
    self->good = 0;
    self->pending = 1; /* until all are asked */
    for (unsigned i = 0; worker->open && !self->store->closing && i < self->store->n_nodes; i++) {
        struct redis_server *server = worker_server(worker, i, 0);
        if (server != NULL && conn_is_ready(&server->conn) && server->conn.hello.master &&
            !self->calls[i].out) {
            self->pending++;
            ask(self, &self->calls[i], server);
        }
    }
    self->pending--;
    settle(self);
}

void redis_standby_state(struct store *store, struct standby_state_request *standby_state)
{
    struct redis_standby_state *self = &CONTAINER_OF(store, struct redis_store, store)->standby_state;
    if (standby_state->write) {
        int64_t now_us = loop_wall(self->store->workers[0].loop).us;
        uint64_t now = now_us > 0 ? (uint64_t)now_us : 0;
        self->version = now > self->version ? now : self->version + 1;
        memcpy(self->text, standby_state->text, sizeof self->text);
    }
    redis_standby_state_exchange(self, standby_state);
}
