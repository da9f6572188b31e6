/*
 * Stores an agent's standby state (whether it is active or on standby) in Redis, where all agents with the
 * same name share it. versioned_field.c replicates the value. Runs on worker 0.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/metadata/versioned_field.h"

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

void redis_standby_state(struct store *store, struct standby_state_request *request)
{
    struct redis_store *redis = CONTAINER_OF(store, struct redis_store, store);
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
