#include "electctl/stopped_groups.h"

#include <stdio.h>

#include "core/shards/name.h"
#include "electctl/checkpoints/list.h"
#include "jobs/record.h"

static const char *key_of(const json_t *object, struct str group, struct arena *arena)
{
    return arena_format(arena, "%s/%.*s", object_text(object, "kind"), STR_ARG(group)).p;
}

/*
 * Adds the group of a checkpoint to `groups`, or sets it to null if it has not stopped. Checkpoints have no time, so
 * of several shard counts the highest is used.
 */
static void add_checkpoint(json_t *groups, const json_t *row, struct arena *arena)
{
    struct shard_name shard;
    struct job_record record;
    if (!shard_name_parse(str_of(object_text(row, "election")), &shard) || shard.is_slot ||
        job_record_parse(str_of(object_text(row, "value")), &record)) {
        return;
    }
    const char *key = key_of(row, shard.group, arena);
    const json_t *known = json_object_get(groups, key);
    if (object_text(row, "leader")[0] != '\0') {
        (void)json_object_set_new(groups, key, json_null());
    } else if (!json_is_null(known) && json_integer_value(json_object_get(known, "shards")) < shard.shards) {
        (void)json_object_set_new(groups, key,
                                  json_pack("{s:s,s:o,s:i}", "kind", object_text(row, "kind"), "group",
                                            output_json_string(shard.group), "shards", shard.shards));
    }
}

static json_t *new_groups(const json_t *checkpoints, const json_t *running)
{
    struct arena arena;
    json_t *groups = json_object();
    json_t *stopped = json_array();
    arena_init(&arena, NULL, 0);
    for (size_t i = 0; i < json_array_size(checkpoints); i++) {
        add_checkpoint(groups, json_array_get(checkpoints, i), &arena);
    }
    for (size_t i = 0; i < json_array_size(running); i++) {
        const json_t *group = json_array_get(running, i);
        (void)json_object_del(groups, key_of(group, str_of(object_text(group, "group")), &arena));
    }
    for (void *at = json_object_iter(groups); at != NULL; at = json_object_iter_next(groups, at)) {
        if (!json_is_null(json_object_iter_value(at))) {
            (void)json_array_append(stopped, json_object_iter_value(at));
        }
    }
    json_decref(groups);
    arena_fini(&arena);
    return stopped;
}

json_t *stopped_groups_list(const struct invocation *invocation, const json_t *running)
{
    struct ctl_session session;
    session_open_for(&session, invocation, 0, DIRECT_READ_ALL);
    json_t *checkpoints = checkpoints_list_quickly(&session, command_selected_kind(invocation));
    json_t *stopped = checkpoints != NULL ? new_groups(checkpoints, running) : NULL;
    if (stopped == NULL) {
        struct buf cause = BUF_EMPTY;
        output_describe_failure(&session.response, &cause);
        (void)fprintf(
            stderr,
            "electctl: warning: stopped groups are omitted, because listing the checkpoints failed: %.*s\n",
            STR_ARG(buf_str(&cause)));
        buf_fini(&cause);
    }
    json_decref(checkpoints);
    (void)session_close(&session, OUTCOME_SUCCESS);
    return stopped;
}
