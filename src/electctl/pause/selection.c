#include "electctl/pause/selection.h"

#include <stdlib.h>

#include "config/suggest.h"
#include "core/shards/name.h"
#include "electctl/doctor/doctor.h"
#include "electctl/leaders.h"

struct pause_search {
    const struct pause_selection *selection;
    json_t *targets;
    json_t *known;    /* Its keys are the names that can be paused. */
    json_t *expanded; /* Its keys are the groups whose shards have been added, each with its count. */
    struct arena arena;
};

static bool is_selected(struct pause_search *search, struct str name)
{
    const struct pause_selection *selection = search->selection;
    bool matches = selection->n_names == 0;
    (void)json_object_set_new(search->known, arena_format(&search->arena, "%.*s", STR_ARG(name)).p,
                              json_true());
    for (int i = 0; i < selection->n_names && !matches; i++) {
        matches = str_eq(name, str_of(selection->names[i]));
    }
    return matches;
}

/* Under `electctl run`, the pause must not stop its own parent, or wait for it. */
static bool is_parent(struct str election, const char *leader)
{
    return leader[0] != '\0' && str_eq(election, str_of(getenv("ELECTION_NAME"))) &&
           str_eq(str_of(leader), str_of(getenv("ELECTION_CANDIDATE")));
}

static void add(struct pause_search *search, const char *kind, struct str election, const char *leader,
                bool is_job)
{
    struct error error;
    const char *key = arena_format(&search->arena, "%s/%.*s", kind, STR_ARG(election)).p;
    bool adds_nothing = json_object_get(search->targets, key) != NULL && leader[0] == '\0' && !is_job;
    if (!adds_nothing && !is_parent(election, leader) && name_check_kind(str_of(kind), &error) == EA_OK &&
        name_check("election", election, &error) == EA_OK) {
        (void)json_object_set_new(search->targets, key,
                                  json_pack("{s:s,s:o,s:s,s:b}", "kind", kind, "election",
                                            output_json_string(election), "leader", leader, "is_job",
                                            is_job));
    }
}

/* A vacant shard is not listed, but a member can take it at any time. */
static void add_shards(struct pause_search *search, const char *kind, struct str group, int count)
{
    const char *key = arena_format(&search->arena, "%s/%.*s/%d", kind, STR_ARG(group), count).p;
    if (json_object_get(search->expanded, key) == NULL) {
        (void)json_object_set_new(search->expanded, key, json_true());
        for (struct shard_name shard = {.group = group, .shards = count}; shard.index < count;
             shard.index++) {
            add(search, kind, shard_name_format(&shard, &search->arena), "", false);
        }
    }
}

static void add_leader(struct pause_search *search, const json_t *row)
{
    const char *kind = object_text(row, "kind");
    struct str election = str_of(object_text(row, "election"));
    struct shard_name name;
    bool is_in_group = shard_name_parse(election, &name);
    bool has_group = is_in_group && is_selected(search, name.group);
    if (has_group) {
        add_shards(search, kind, name.group,
                   name.is_slot ? shard_count_parse(str_of(object_text(row, "metadata"))) : name.shards);
    }
    bool does_work = !(is_in_group && name.is_slot) && !str_eq(election, STR(DOCTOR_TEST_NAME));
    if (does_work && (is_selected(search, election) || has_group)) {
        add(search, kind, election, object_text(row, "name"), false);
    }
}

static bool has_kind(const struct pause_selection *selection, const json_t *row)
{
    return strcmp(selection->kind, "*") == 0 || strcmp(selection->kind, object_text(row, "kind")) == 0;
}

/* Jobs are listed last, so that a run that has just started is not mistaken for a leader and drained. */
static bool add_listed(struct pause_search *search, struct ctl_session *session)
{
    size_t i;
    json_t *row;
    json_t *leaders = leaders_list(session, search->selection->kind);
    if (session->response.result == EA_DENIED && search->selection->n_names > 0) {
        leaders = leaders_list(session, "*"); /* The token may cover only some names. */
    }
    json_array_foreach(leaders, i, row)
    {
        if (has_kind(search->selection, row)) {
            add_leader(search, row);
        }
    }
    bool is_complete = leaders != NULL && session_list_jobs(session) == EA_OK;
    json_decref(leaders);
    json_array_foreach(json_object_get(session->response.json, "jobs"), i, row)
    {
        struct str election = str_of(object_text(row, "election"));
        if (has_kind(search->selection, row) && is_selected(search, election)) {
            add(search, object_text(row, "kind"), election, object_text(row, "leader"), true);
        }
    }
    return is_complete;
}

static bool fail(struct ctl_session *session, struct str message)
{
    response_fini(&session->response);
    session->response =
        (struct ctl_response){.result = EA_NOT_FOUND, .json = output_json_error(EA_NOT_FOUND, message)};
    return false;
}

/* An election that is vacant at the moment is not listed, but the store knows it. */
static bool add_unlisted(struct pause_search *search, struct ctl_session *session, const char *name)
{
    struct suggestion nearest = {.wanted = str_of(name)};
    enum err err =
        strcmp(search->selection->kind, "*") == 0
            ? EA_NOT_FOUND
            : session_submit(session, (struct election_request){.op = OP_INFO, .election = str_of(name)});
    const json_t *info = session->response.json;
    if (err != EA_OK && err != EA_NOT_FOUND) {
        return false;
    }
    /* During a hold-off, the request succeeds for any name. */
    if (err == EA_OK && (object_token(info) != 0 || json_array_size(json_object_get(info, "events")) > 0 ||
                         json_array_size(json_object_get(info, "candidates")) > 0)) {
        add(search, search->selection->kind, str_of(name), object_text(info, "leader"), false);
        return true;
    }
    for (void *at = json_object_iter(search->known); at != NULL;
         at = json_object_iter_next(search->known, at)) {
        suggestion_consider(&nearest, json_object_iter_key(at));
    }
    const char *advice = nearest.name != NULL
                             ? arena_format(&search->arena, "did you mean \"%s\"?", nearest.name).p
                             : "check the name and --kind";
    return fail(session, arena_format(&search->arena, "no election, shard group or job is named \"%s\"; %s",
                                      name, advice));
}

json_t *pause_select(struct ctl_session *session, const struct pause_selection *selection, bool checks_names)
{
    struct pause_search search = {
        .selection = selection, .targets = json_object(), .known = json_object(), .expanded = json_object()};
    arena_init(&search.arena, NULL, 0);
    bool is_valid = add_listed(&search, session);
    for (int i = 0; i < selection->n_names && is_valid && checks_names; i++) {
        is_valid = json_object_get(search.known, selection->names[i]) != NULL ||
                   add_unlisted(&search, session, selection->names[i]);
    }
    if (is_valid && checks_names && json_object_size(search.targets) == 0) {
        is_valid = fail(
            session,
            STR("nothing to pause: no leader or job was found; check the store, its key prefix and --kind"));
    }
    arena_fini(&search.arena);
    json_decref(search.known);
    json_decref(search.expanded);
    if (!is_valid) {
        json_decref(search.targets);
        return NULL;
    }
    return search.targets;
}
