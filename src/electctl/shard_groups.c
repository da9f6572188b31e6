/*
 * The leaders come from the snapshot of an Observe stream for the kind "*". Unlike ListLeaders, that stream is
 * filtered by the caller's permissions, so a token for one group is enough.
 */
#include "electctl/shard_groups.h"

#include <stdlib.h>

#include "agent_client/agent_client.h"
#include "base/mem.h"
#include "electctl/destination/destination.h"
#include "electctl/shard_leases.h"
#include "electctl/stopped_groups.h"

#define SNAPSHOT_TIMEOUT_MS 30000

struct group_lease {
    struct str group;
    struct election_leader row;
};

struct group_listing {
    const struct invocation *invocation;
    struct loop *loop;
    struct loop_timer timeout;
    struct arena arena; /* holds the strings of `leases` */
    struct group_lease *leases;
    size_t n;
    size_t capacity;
    bool is_done;
    enum outcome outcome;
};

/* --- reading the snapshot --- */

static void finish(struct group_listing *listing, enum outcome outcome)
{
    listing->is_done = true;
    listing->outcome = outcome;
    if (listing->loop != NULL) {
        loop_stop(listing->loop);
    }
}

static void fail(struct group_listing *listing, const char *message)
{
    finish(listing, output_error(EA_UNAVAILABLE, str_of(message), listing->invocation->global->output));
}

static struct str copy_text(struct group_listing *listing, const json_t *event, const char *name)
{
    return arena_str(&listing->arena, str_of(object_text(event, name)));
}

static void add_lease(struct group_listing *listing, const json_t *event)
{
    const char *kind = command_selected_kind(listing->invocation);
    struct shard_name name;
    if ((kind != NULL && strcmp(object_text(event, "kind"), kind) != 0) ||
        !shard_name_parse(str_of(object_text(event, "election")), &name)) {
        return;
    }
    if (listing->n == listing->capacity) {
        listing->capacity = listing->capacity > 0 ? 2 * listing->capacity : 64;
        listing->leases = mem_realloc(listing->leases, listing->capacity * sizeof *listing->leases);
    }
    const struct election_leader row = {.kind = copy_text(listing, event, "kind"),
                                        .election = copy_text(listing, event, "election"),
                                        .leader = copy_text(listing, event, "leader"),
                                        .metadata = copy_text(listing, event, "metadata")};
    listing->leases[listing->n++] = (struct group_lease){str_from(row.election.p, name.group.n), row};
}

static bool handle_event(void *user, const json_t *event)
{
    struct group_listing *listing = user;
    const char *action = object_text(event, "action");
    if (strcmp(action, "leads") == 0) {
        add_lease(listing, event);
    } else if (strcmp(action, "lagged") == 0) {
        listing->n = 0;
    } else if (strcmp(action, "complete") == 0) {
        finish(listing, OUTCOME_SUCCESS);
    } else if (strcmp(action, "error") == 0) {
        fail(listing, object_text(event, "message"));
    }
    return !listing->is_done;
}

static void on_event(struct agent_watch *stream, struct str json)
{
    struct group_listing *listing = stream->user;
    if (!listing->is_done) {
        json_t *event = json_loadb(json.n > 0 ? json.p : "", json.n, 0, NULL);
        (void)handle_event(listing, event);
        json_decref(event);
    }
}

static void on_broken(struct agent_watch *stream, const struct http_request *request)
{
    struct group_listing *listing = stream->user;
    if (listing->is_done) {
        return;
    }
    struct ctl_response response;
    response_init(&response, request);
    finish(listing, output_failure(&response, listing->invocation->global->output));
    response_fini(&response);
}

static void on_timeout(struct loop *loop, struct loop_timer *timer)
{
    struct group_listing *listing = CONTAINER_OF(timer, struct group_listing, timeout);
    if (!listing->is_done) {
        fail(listing, "cannot list groups: timed out; if a proxy is in the path, disable response buffering");
    }
}

static enum err read_snapshot(struct group_listing *listing, struct error *error)
{
    const struct global_options *global = listing->invocation->global;
    struct agent_watch stream = {
        .kind = STR("*"), .election = STR(""), .raw = on_event, .broken = on_broken, .user = listing};
    struct tls_options tls;
    struct agent_client *client;
    enum err err = loop_new(&listing->loop, &(struct loop_options){0}, error);
    if (err != EA_OK) {
        return err;
    }
    struct agent_client_options options = {
        .http = request_options(listing->loop, global, str_of(global->host), &tls)};
    err = agent_client_open(&client, &options, error);
    if (err == EA_OK) {
        loop_timer_start(listing->loop, &listing->timeout,
                         mono_add_ms(loop_refresh(listing->loop), SNAPSHOT_TIMEOUT_MS));
        agent_watch_start(client, &stream);
        loop_run(listing->loop);
        agent_watch_stop(&stream);
        loop_timer_stop(listing->loop, &listing->timeout);
        agent_client_close(client);
    }
    loop_free(listing->loop);
    return err;
}

/* --- printing the groups --- */

static int compare_groups(const struct group_lease *a, const struct group_lease *b)
{
    int order = str_cmp(a->row.kind, b->row.kind);
    return order != 0 ? order : str_cmp(a->group, b->group);
}

static int compare_leases(const void *first, const void *second)
{
    const struct group_lease *a = first;
    const struct group_lease *b = second;
    int order = compare_groups(a, b);
    return order != 0 ? order : str_cmp(a->row.election, b->row.election);
}

static int count_vacant(const struct shard_plan *plan)
{
    int vacant = 0;
    for (int i = 0; i < plan->n_shards; i++) {
        vacant += plan->shards[i].leader.n == 0;
    }
    return vacant;
}

static json_t *new_group(const struct group_lease *lease, const struct shard_plan *plan)
{
    return json_pack("{s:o,s:o,s:i,s:i,s:i}", "kind", output_json_string(lease->row.kind), "group",
                     output_json_string(lease->group), "shards", plan->n_shards, "member_count",
                     plan->n_members, "vacant_count", count_vacant(plan));
}

static json_t *new_groups(struct group_listing *listing)
{
    json_t *groups = json_array();
    struct election_leader *rows = arena_alloc(&listing->arena, (listing->n + 1) * sizeof *rows);
    struct shard_plan *plan = arena_alloc(&listing->arena, sizeof *plan);
    if (listing->n > 0) {
        qsort(listing->leases, listing->n, sizeof *listing->leases, compare_leases);
    }
    for (size_t i = 0; i < listing->n;) {
        const struct group_lease *first = &listing->leases[i];
        size_t n = 0;
        for (; i < listing->n && compare_groups(first, &listing->leases[i]) == 0; i++) {
            rows[n++] = listing->leases[i].row;
        }
        shard_plan_compute(plan, first->group, rows, n);
        if (plan->n_members > 0) {
            (void)json_array_append_new(groups, new_group(first, plan));
        }
    }
    return groups;
}

static int count_of(const json_t *group, const char *name)
{
    return (int)json_integer_value(json_object_get(group, name));
}

/* A snapshot does not show which leases only a hold-off keeps, so this lists each group that has an owner. */
static enum outcome count_hold_offs(const struct invocation *invocation, json_t *groups)
{
    struct ctl_session session;
    struct arena arena;
    enum outcome outcome = OUTCOME_SUCCESS;
    arena_init(&arena, NULL, 0);
    session_open_for(&session, invocation, 0, DIRECT_READ_ALL);
    for (size_t i = 0; i < json_array_size(groups) && outcome == OUTCOME_SUCCESS; i++) {
        json_t *group = json_array_get(groups, i);
        struct str name = str_of(object_text(group, "group"));
        if (count_of(group, "vacant_count") == count_of(group, "shards")) {
            continue;
        }
        json_t *leaders = json_array();
        session.kind = object_text(group, "kind");
        outcome = shard_leases_list(&session, name, leaders, &arena);
        const struct shard_plan *plan = shard_leases_plan(name, leaders, &arena);
        if (plan->n_shards == count_of(group, "shards")) {
            (void)json_object_set_new(group, "vacant_count", json_integer(count_vacant(plan)));
        }
        json_decref(leaders);
        arena_reset(&arena);
    }
    arena_fini(&arena);
    return (enum outcome)session_close(&session, outcome);
}

static void print_groups(const json_t *groups, const json_t *stopped)
{
    struct output_table table = {.columns = 5};
    output_table_add_header(&table, (const char *const[]){"KIND", "GROUP", "MEMBERS", "SHARDS", "VACANT"});
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *group = json_array_get(groups, i);
        int vacant = count_of(group, "vacant_count");
        output_table_add(&table, STYLE_PLAIN, object_text(group, "kind"));
        output_table_add(&table, STYLE_PLAIN, object_text(group, "group"));
        output_table_format(&table, STYLE_PLAIN, "%d", count_of(group, "member_count"));
        output_table_format(&table, STYLE_PLAIN, "%d", count_of(group, "shards"));
        output_table_format(&table, vacant > 0 ? STYLE_BAD : STYLE_PLAIN, "%d", vacant);
    }
    for (size_t i = 0; i < json_array_size(stopped); i++) {
        const json_t *group = json_array_get(stopped, i);
        output_table_add(&table, STYLE_PLAIN, object_text(group, "kind"));
        output_table_add(&table, STYLE_PLAIN, object_text(group, "group"));
        output_table_add(&table, STYLE_PLAIN, "0");
        output_table_format(&table, STYLE_PLAIN, "%d", count_of(group, "shards"));
        output_table_format(&table, STYLE_PLAIN, "%d (stopped)", count_of(group, "shards"));
    }
    output_table_print(&table, stdout);
}

static enum outcome show(struct group_listing *listing)
{
    json_t *groups = new_groups(listing);
    enum outcome outcome =
        json_array_size(groups) > 0 ? count_hold_offs(listing->invocation, groups) : OUTCOME_SUCCESS;
    if (outcome != OUTCOME_SUCCESS) {
        json_decref(groups);
        return outcome;
    }
    bool has_vacancy = false;
    for (size_t i = 0; i < json_array_size(groups); i++) {
        has_vacancy = has_vacancy || count_of(json_array_get(groups, i), "vacant_count") > 0;
    }
    /* A group that was retired keeps its checkpoints, so a stopped one must not fail a health check. */
    json_t *stopped = stopped_groups_list(listing->invocation, groups);
    if (listing->invocation->global->output == OUTPUT_JSON) {
        output_json_new(json_pack("{s:O,s:O*}", "groups", groups, "stopped",
                                  json_array_size(stopped) > 0 ? stopped : NULL));
    } else {
        print_groups(groups, stopped);
    }
    json_decref(stopped);
    json_decref(groups);
    return has_vacancy ? OUTCOME_NEGATIVE : OUTCOME_SUCCESS;
}

int shard_groups_list(const struct invocation *invocation)
{
    struct error error = ERROR_NONE;
    struct group_listing listing = {.invocation = invocation, .timeout = {.fire = on_timeout}};
    arena_init(&listing.arena, NULL, 0);
    if (destination_is_store(invocation->destination)) {
        listing.outcome = session_watch_store(invocation, (struct election_name){STR("*"), STR("")},
                                              handle_event, &listing);
    } else if (read_snapshot(&listing, &error) != EA_OK) {
        listing.outcome = (enum outcome)command_fail(&error);
    }
    int code = (int)(listing.outcome == OUTCOME_SUCCESS ? show(&listing) : listing.outcome);
    mem_free(listing.leases);
    arena_fini(&listing.arena);
    return code;
}
