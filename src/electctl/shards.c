/*
 * electctl elect shards: lists the members of a shard group with the shards that they lead. It runs on the main
 * thread. The rows and the plan point into the JSON array of leaders, which outlives them.
 */
#include <stdio.h>

#include "base/hlc.h"
#include "core/shards/plan.h"
#include "electctl/candidate_name.h"
#include "electctl/session.h"
#include "electctl/shard_groups.h"
#include "electctl/shard_leases.h"

#define COUNTER_TOKEN_MAX UINT32_MAX /* a Kubernetes Lease stores its fencing token in 32 bits */

static struct str text_of(const json_t *object, const char *name)
{
    return str_of(json_string_value(json_object_get(object, name)));
}

/* Returns the name of a shard's leader without its suffix, which is different for each shard. */
static struct str process_of(const struct plan_shard *shard)
{
    return candidate_name_stem(shard->leader.n > 0 ? shard->leader.p : "");
}

/*
 * Returns a JSON array of shard numbers. The arguments select the shards:
 *
 *   a member's ID              the shards that this member leads
 *   NO_MEMBER and a `process`  the shards of that process, which is not a member of the group
 *   NO_MEMBER and ""           the vacant shards
 */
static json_t *new_shard_list(const struct shard_plan *plan, int member, struct str process)
{
    json_t *list = json_array();
    for (int i = 0; i < plan->n_shards; i++) {
        const struct plan_shard *shard = &plan->shards[i];
        if (shard->owner == member && (member != NO_MEMBER || str_eq(process_of(shard), process))) {
            (void)json_array_append_new(list, json_integer(i));
        }
    }
    return list;
}

static void add_owner(json_t *owners, struct str name, struct str slot, json_t *shards)
{
    (void)json_array_append_new(owners, json_pack("{s:o,s:o,s:o}", "name", output_json_string(name), "slot",
                                                  output_json_string(slot), "shards", shards));
}

/*
 * Returns a JSON array of the group's members, followed by processes that lead a shard without being members.
 * Such a process is shutting down, has crashed, or received the shard by a handover.
 */
static json_t *new_owners(const struct shard_plan *plan, struct str group, struct arena *arena)
{
    json_t *owners = json_array();
    for (int i = 0; i < plan->n_members; i++) {
        const struct shard_name slot = {.group = group, .is_slot = true, .index = plan->members[i]};
        add_owner(owners, plan->slots[slot.index].leader, shard_name_format(&slot, arena),
                  new_shard_list(plan, slot.index, STR("")));
    }
    for (int i = 0; i < plan->n_shards; i++) {
        const struct plan_shard *shard = &plan->shards[i];
        if (shard->owner != NO_MEMBER || shard->leader.n == 0) {
            continue;
        }
        json_t *shards = new_shard_list(plan, NO_MEMBER, process_of(shard));
        if (json_integer_value(json_array_get(shards, 0)) == i) {
            add_owner(owners, process_of(shard), STR(""), shards);
        } else {
            json_decref(shards); /* this process was already listed at its lowest shard */
        }
    }
    return owners;
}

/*
 * Returns the time at which a shard's lease was granted, or 0 if it is unknown. On most stores that time is the
 * fencing token (base/hlc.h). On Kubernetes the token is a counter, so each shard takes a request.
 */
static struct wall granted_at(struct ctl_session *session, const struct shard_name *shard, uint64_t token,
                              struct arena *arena)
{
    if (token > COUNTER_TOKEN_MAX && token < HLC_LIMIT) {
        return (struct wall){(int64_t)token};
    }
    if (session->response.result != EA_OK && session->response.result != EA_NOT_FOUND) {
        return (struct wall){0}; /* an earlier request failed, and hundreds more could time out */
    }
    (void)session_submit(
        session, (struct election_request){.op = OP_INFO, .election = shard_name_format(shard, arena)});
    return object_time(session->response.json, "elected_at");
}

/* Sets `newest_lease_age` in milliseconds. It is null if the owner has no shard, or if a grant time is unknown. */
static void add_lease_age(struct ctl_session *session, const struct shard_plan *plan, struct str group,
                          json_t *owner, struct arena *arena)
{
    const json_t *shards = json_object_get(owner, "shards");
    bool is_known = json_array_size(shards) > 0;
    int64_t newest_us = 0;
    for (size_t i = 0; i < json_array_size(shards) && is_known; i++) {
        const struct shard_name shard = {.group = group,
                                         .index = (int)json_integer_value(json_array_get(shards, i)),
                                         .shards = plan->n_shards};
        struct wall at = granted_at(session, &shard, plan->shards[shard.index].token, arena);
        is_known = at.us > 0;
        newest_us = at.us > newest_us ? at.us : newest_us;
    }
    int64_t age_ms = (clock_wall(&clock_system).us - newest_us) / 1000;
    (void)json_object_set_new(owner, "newest_lease_age",
                              is_known ? json_integer(age_ms > 0 ? age_ms : 0) : json_null());
}

/* Adds two cells to the table: the number of shards, and their list as ranges such as "0-3,7". */
static void add_shard_cells(struct output_table *table, enum text_style style, const json_t *shards)
{
    struct buf text = BUF_EMPTY;
    size_t n = json_array_size(shards);
    for (size_t i = 0; i < n; i++) {
        json_int_t first = json_integer_value(json_array_get(shards, i));
        json_int_t last = first;
        for (; i + 1 < n && json_integer_value(json_array_get(shards, i + 1)) == last + 1; i++) {
            last++;
        }
        buf_format(&text, "%s%" JSON_INTEGER_FORMAT, text.n > 0 ? "," : "", first);
        if (last > first) {
            buf_format(&text, "-%" JSON_INTEGER_FORMAT, last);
        }
    }
    buf_add(&text, "", 1);
    output_table_format(table, style, "%zu", n);
    output_table_add(table, style, n > 0 ? text.p : "-");
    buf_fini(&text);
}

static void print_owners(const json_t *owners, const json_t *vacant)
{
    struct output_table table = {.columns = 5};
    output_table_add_header(&table,
                            (const char *const[]){"MEMBER", "SLOT", "COUNT", "SHARDS", "NEWEST LEASE"});
    for (size_t i = 0; i < json_array_size(owners); i++) {
        const json_t *owner = json_array_get(owners, i);
        const json_t *age = json_object_get(owner, "newest_lease_age");
        struct str slot = text_of(owner, "slot");
        char span[OUTPUT_DURATION_BYTES];
        output_table_add(&table, STYLE_PLAIN, text_of(owner, "name").p);
        output_table_add(&table, STYLE_PLAIN, slot.n > 0 ? slot.p : "-");
        add_shard_cells(&table, STYLE_PLAIN, json_object_get(owner, "shards"));
        output_table_add(&table, STYLE_PLAIN,
                         json_is_null(age) ? "-" : output_duration_ms(json_integer_value(age), span));
    }
    if (json_array_size(vacant) > 0) {
        output_table_add(&table, STYLE_BAD, "(vacant)");
        output_table_add(&table, STYLE_BAD, "-");
        add_shard_cells(&table, STYLE_BAD, vacant);
        output_table_add(&table, STYLE_BAD, "-");
    }
    output_table_print(&table, stdout);
}

static enum outcome fail_not_found(const struct ctl_session *session, struct str group, struct arena *arena)
{
    struct str message = arena_format(arena, "group \"%.*s\" of kind %s has no members and no shard leaders",
                                      STR_ARG(group), session->kind);
    return output_error(EA_NOT_FOUND, message, session->invocation->global->output);
}

static enum outcome show(struct ctl_session *session, struct str group, const json_t *leaders,
                         struct arena *arena)
{
    const struct shard_plan *plan = shard_leases_plan(group, leaders, arena);
    if (plan->n_shards == 0) {
        return fail_not_found(session, group, arena);
    }
    json_t *owners = new_owners(plan, group, arena);
    for (size_t i = 0; i < json_array_size(owners); i++) {
        add_lease_age(session, plan, group, json_array_get(owners, i), arena);
    }
    json_t *vacant = new_shard_list(plan, NO_MEMBER, STR(""));
    enum outcome outcome = json_array_size(vacant) > 0 ? OUTCOME_NEGATIVE : OUTCOME_SUCCESS;
    json_t *value =
        json_pack("{s:o,s:o,s:i,s:O,s:O}", "kind", output_json_string(str_of(session->kind)), "group",
                  output_json_string(group), "shards", plan->n_shards, "members", owners, "vacant", vacant);
    if (session->invocation->global->output == OUTPUT_JSON) {
        output_json(value);
    } else {
        print_owners(owners, vacant);
    }
    json_decref(value);
    json_decref(vacant);
    json_decref(owners);
    return outcome;
}

int command_shards(const struct invocation *invocation)
{
    if (invocation->n_args == 0) {
        return shard_groups_list(invocation);
    }
    struct str group = str_of(invocation->args[0]);
    struct error error = ERROR_NONE;
    if (shard_group_check(group, &error) != EA_OK) {
        return command_fail(&error);
    }
    struct ctl_session session;
    struct arena arena;
    json_t *leaders = json_array();
    arena_init(&arena, NULL, 0);
    session_open_for(&session, invocation, 0, DIRECT_READ_ALL);
    enum outcome outcome = shard_leases_list(&session, group, leaders, &arena);
    if (outcome == OUTCOME_SUCCESS) {
        outcome = show(&session, group, leaders, &arena);
    }
    json_decref(leaders);
    arena_reset(&arena);
    return session_close(&session, outcome);
}
