#include "store/redis/metadata/versioned_field.h"

#include <stdio.h>

#include "store/redis/worker/broadcast.h"

/* A node replies with its value, in the form "VERSION TEXT". */
static void on_reply(void *user, const struct resp_value *value)
{
    struct versioned_field *field = user;
    struct str text = value->type == RESP_STRING ? value->str : STR("");
    struct str digits;
    uint64_t version;
    if (str_split(&text, ' ', &digits) && str_to_u64(digits, &version) && version > field->version &&
        text.n < sizeof field->text) {
        field->version = version;
        (void)snprintf(field->text, sizeof field->text, "%.*s", STR_ARG(text));
    }
}

static void on_done(void *user, const char *failure)
{
    const struct versioned_field *field = user;
    field->done(field->user, failure == NULL);
}

void versioned_field_exchange(struct redis_store *store, struct versioned_field *field, struct str name)
{
    if (!store->workers[0].open) {
        field->done(field->user, false);
        return;
    }
    char key[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write_node(&store->deployment.keys, deployment_slot_tag(&store->deployment, 0), key);
    /*
     * Keep accepting replies after a majority has replied. That majority may have lost its data, and the
     * slowest node may then be the only one with the newest version.
     */
    const struct broadcast broadcast = {.group = store->workers[0].groups[0],
                                        .deadline = MONO_NEVER,
                                        .reply = on_reply,
                                        .done = on_done,
                                        .user = field,
                                        .accepts_late_replies = true};
    broadcast_send(&broadcast,
                   RESP_ARGV(STR("EVAL"), redis_script_source(REDIS_SCRIPT_VERSIONED_FIELD), STR("1"),
                             str_from(key, n), name, RESP_U64(field->version), str_of(field->text)));
}
