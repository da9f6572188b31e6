#include "electctl/direct/json.h"

#include <inttypes.h>

#include "core/checkpoint_page.h"
#include "core/lease.h"
#include "electctl/output.h"
#include "jobs/view.h"

static void set_text(json_t *object, const char *key, struct str text)
{
    (void)json_object_set_new(object, key, output_json_string(text));
}

static void set_time(json_t *object, const char *key, struct wall at)
{
    (void)json_object_set_new(object, key, output_json_time(at));
}

static json_t *new_leader(struct str name, uint64_t token)
{
    return json_pack("{s:o,s:o}", "leader", output_json_string(name), "token",
                     json_sprintf("%" PRIu64, token));
}

json_t *direct_json_event(const char *action, const struct election_event *event)
{
    json_t *out = new_leader(event->leader, event->token);
    set_time(out, "at", event->at);
    set_text(out, "action", str_of(action));
    set_text(out, "kind", event->kind);
    set_text(out, "election", event->election);
    set_text(out, "previous", event->previous);
    if (event->metadata.n > 0) {
        set_text(out, "metadata", event->metadata);
    }
    return out;
}

static void add_info(json_t *out, const struct election_request *request)
{
    const struct election_info *info = &request->info;
    json_t *candidates = json_array();
    json_t *events = json_array();
    for (size_t i = 0; i < info->n_candidates; i++) {
        const struct election_candidate *from = &info->candidates[i];
        json_t *to = json_pack("{s:o,s:i,s:b}", "name", output_json_string(from->name), "priority",
                               from->priority, "leading", from->leading);
        set_time(to, "last_seen", from->last_seen);
        (void)json_array_append_new(candidates, to);
    }
    for (size_t i = 0; i < info->n_events; i++) {
        struct election_event event = info->events[i];
        event.kind = request->kind;
        event.election = request->election;
        (void)json_array_append_new(events, direct_json_event(election_action_name(event.action), &event));
    }
    set_text(out, "kind", request->kind);
    set_text(out, "election", request->election);
    set_time(out, "elected_at", request->lease.elected_at);
    set_time(out, "renewed_at", request->lease.renewed_at);
    (void)json_object_update_new(
        out, json_pack("{s:i,s:o,s:o,s:i,s:i,s:i}", "term", request->lease.term_ms, "candidates", candidates,
                       "events", events, "fail_back_delay", info->options.fail_back_delay_ms, "min_tenure",
                       info->options.min_tenure_ms, "lock_delay", info->options.lock_delay_ms));
}

static json_t *new_checkpoint_page(const struct election_request *request, const char *key, json_t *rows)
{
    const struct election_list *list = &request->list;
    json_t *out = json_pack("{s:o}", key, rows);
    set_text(out, "next_page_token",
             list->more ? checkpoint_page_cursor(&list->leaders[list->n - 1], request->arena) : STR(""));
    return out;
}

static void add_options(json_t *out, const struct election_options *options)
{
    (void)json_object_update_new(
        out, json_pack("{s:i,s:i,s:i}", "fail_back_delay", options->fail_back_delay_ms, "min_tenure",
                       options->min_tenure_ms, "lock_delay", options->lock_delay_ms));
}

static json_t *new_checkpoints(const struct election_request *request)
{
    json_t *checkpoints = json_array();
    for (size_t i = 0; i < request->list.n; i++) {
        const struct election_leader *row = &request->list.leaders[i];
        if (checkpoint_page_row_has_data(row)) {
            json_t *out = json_object();
            set_text(out, "kind", row->kind);
            set_text(out, "election", row->election);
            set_text(out, "leader", row->leader);
            set_text(out, "value", row->checkpoint);
            if (election_options_are_set(&row->options)) {
                add_options(out, &row->options);
            }
            (void)json_array_append_new(checkpoints, out);
        }
    }
    return new_checkpoint_page(request, "checkpoints", checkpoints);
}

static json_t *new_jobs(const struct election_request *request, struct wall now)
{
    const struct election_list *list = &request->list;
    struct job_record record;
    json_t *jobs = json_array();
    for (size_t i = 0; i < list->n; i++) {
        const struct election_leader *row = &list->leaders[i];
        if (job_record_parse(row->checkpoint, &record) && !record.forgotten) {
            (void)json_array_append_new(jobs, job_view(row->kind, row->election, row->leader, &record, now));
        }
    }
    return new_checkpoint_page(request, "jobs", jobs);
}

static json_t *new_tokens(const struct election_request *request)
{
    json_t *elections = json_array();
    for (size_t i = 0; i < request->list.n; i++) {
        const struct election_leader *row = &request->list.leaders[i];
        json_t *out = new_leader(row->leader, row->token);
        set_text(out, "kind", row->kind);
        set_text(out, "election", row->election);
        (void)json_object_set_new(out, "previous_token", json_sprintf("%" PRIu64, row->previous_token));
        (void)json_array_append_new(elections, out);
    }
    return new_checkpoint_page(request, "elections", elections);
}

static json_t *new_leaders(const struct election_list *list)
{
    json_t *leaders = json_array();
    for (size_t i = 0; i < list->n; i++) {
        const struct election_leader *from = &list->leaders[i];
        json_t *to =
            json_pack("{s:o,s:o,s:o}", "election", output_json_string(from->election), "name",
                      output_json_string(from->leader), "token", json_sprintf("%" PRIu64, from->token));
        if (from->metadata.n > 0) {
            set_text(to, "metadata", from->metadata);
        }
        if (from->is_held_off) {
            set_text(to, "blocked", str_of(election_block_name(BLOCK_HOLD_OFF)));
        }
        (void)json_array_append_new(leaders, to);
    }
    json_t *out = json_pack("{s:o}", "leaders", leaders);
    set_text(out, "next_page_token",
             list->more && list->n > 0 ? list->leaders[list->n - 1].election : STR(""));
    return out;
}

json_t *direct_json_result(const struct election_request *request, struct mono now, struct wall wall)
{
    const struct election_lease *lease = &request->lease;
    if (request->op == OP_LIST_CHECKPOINTS) {
        return request->filter == NULL ? new_checkpoints(request) : new_jobs(request, wall);
    }
    if (request->op == OP_LIST_TOKENS) {
        return new_tokens(request);
    }
    if (request->op == OP_DELETE_CHECKPOINT) {
        return json_pack("{s:o}", "value", output_json_string(request->info.checkpoint));
    }
    if (election_op_is_paged(request->op)) {
        return new_leaders(&request->list);
    }
    if (request->op == OP_RESIGN) {
        return json_object();
    }
    json_t *out = new_leader(lease->leader, lease->token);
    if (request->blocked != BLOCK_NONE) {
        set_text(out, "blocked", str_of(election_block_name(request->blocked)));
        (void)json_object_set_new(out, "blocked_for",
                                  json_integer(lease_left_ms(request->blocked_until, now)));
    }
    if (request->op == OP_CAMPAIGN) {
        (void)json_object_set_new(out, "elected", json_boolean(request->elected));
    }
    (void)json_object_set_new(out, "expires_in", json_integer(lease_left_ms(lease->expires, now)));
    if (lease->metadata.n > 0) {
        set_text(out, "metadata", lease->metadata);
    }
    if (request->op == OP_INFO) {
        add_info(out, request);
    } else if (request->op == OP_GET_CHECKPOINT) {
        set_text(out, "value", request->info.checkpoint);
    }
    return out;
}
