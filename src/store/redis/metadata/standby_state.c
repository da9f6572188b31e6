/*
 * Stores an agent's standby state (whether it is active or on standby) in Redis, where all agents with the
 * same name share it. versioned_field.c replicates the value. Runs on worker 0.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/metadata/versioned_field.h"
#include "store/redis/worker/broadcast.h"
#include "store/redis/worker/health.h"

#define FIELD_PREFIX "status "
#define POLL_MS      1000 /* how often the agent checks whether another agent has changed the state */

struct redis_standby_state {
    struct versioned_field field;
    struct standby_state_request *request; /* NULL unless a request is in progress */
};

static void on_exchanged(void *user, bool ok)
{
    struct redis_standby_state *self = user;
    struct standby_state_request *request = self->request;
    if (request == NULL) {
        return;
    }
    self->request = NULL;
    request->poll_ms = POLL_MS;
    if (ok) {
        request->err = EA_OK;
        memcpy(request->text, self->field.text, sizeof request->text);
    } else {
        request->err = EA_UNAVAILABLE;
        (void)snprintf(request->reason, sizeof request->reason, "no response from a majority of Redis nodes");
    }
    request->done(request);
}

void redis_standby_states_parse(const struct resp_value *fields, standby_state_row *row, void *user)
{
    size_t skipped = strlen(FIELD_PREFIX);
    for (size_t i = 0; fields->type == RESP_ARRAY && i + 1 < fields->n; i += 2) {
        struct str name = fields->items[i].str;
        struct str text = fields->items[i + 1].str;
        struct str digits;
        uint64_t version;
        if (str_starts(name, STR(FIELD_PREFIX)) && str_split(&text, ' ', &digits) &&
            str_to_u64(digits, &version)) {
            row(user, str_from(name.p + skipped, name.n - skipped), text, version);
        }
    }
}

static void on_node_fields(void *user, const struct resp_value *fields)
{
    const struct standby_state_request *request = user;
    redis_standby_states_parse(fields, request->row, request->user);
}

static void on_listed(void *user, const char *failure)
{
    struct standby_state_request *request = user;
    request->err = failure == NULL ? EA_OK : EA_UNAVAILABLE;
    (void)snprintf(request->reason, sizeof request->reason, "%s", failure != NULL ? failure : "");
    request->done(request);
}

static void list_states(struct redis_store *store, struct standby_state_request *request)
{
    if (!store->workers[0].open) {
        on_listed(request, "not connected to Redis");
        return;
    }
    char key[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write_node(&store->deployment.keys, deployment_slot_tag(&store->deployment, 0), key);
    const struct broadcast broadcast = {.group = store->workers[0].groups[0],
                                        .deadline = MONO_NEVER,
                                        .reply = on_node_fields,
                                        .done = on_listed,
                                        .user = request};
    broadcast_send(&broadcast, RESP_ARGV(STR("HGETALL"), str_from(key, n)));
}

void redis_standby_state(struct store *store, struct standby_state_request *request)
{
    struct redis_store *redis = CONTAINER_OF(store, struct redis_store, store);
    if (!request->write && health_appears_empty(&redis->workers[0])) {
        request->text[0] = '\0';
        request->poll_ms = POLL_MS;
        on_listed(request, NULL);
        return;
    }
    if (request->row != NULL) {
        list_states(redis, request);
        return;
    }
    if (redis->standby_state == NULL) {
        redis->standby_state = mem_zalloc(sizeof *redis->standby_state);
        redis->standby_state->field =
            (struct versioned_field){.done = on_exchanged, .user = redis->standby_state};
    }
    struct versioned_field *field = &redis->standby_state->field;
    if (request->write) {
        int64_t now_us = loop_wall(redis->workers[0].loop).us;
        uint64_t now = now_us > 0 ? (uint64_t)now_us : 0;
        field->version = now > field->version ? now : field->version + 1;
        memcpy(field->text, request->text, sizeof field->text);
    }
    char name[sizeof FIELD_PREFIX + NAME_BYTES_MAX];
    (void)snprintf(name, sizeof name, FIELD_PREFIX "%s", request->name);
    redis->standby_state->request = request;
    versioned_field_exchange(redis, field, str_of(name));
}
