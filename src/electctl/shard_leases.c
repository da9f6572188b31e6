#include "electctl/shard_leases.h"

#define PAGE_SIZE   600 /* large enough for all shards and slots of the largest group */
#define RETRY_MS    200
#define RETRIES_MAX 50

/* Waits for a rate limit, which a listing of many groups can reach. */
static enum outcome read_page(struct ctl_session *session, struct str prefix, struct str after)
{
    const struct election_request request = {
        .op = OP_LIST, .kind = str_of(session->kind), .after = after, .page_size = PAGE_SIZE};
    session_read_page(session, &request, prefix);
    for (int i = 0; i < RETRIES_MAX && session->response.status == err_http(EA_EXHAUSTED); i++) {
        session_wait(session, RETRY_MS);
        session_read_page(session, &request, prefix);
    }
    return output_failure(&session->response, session->invocation->global->output);
}

/*
 * ListLeaders accepts an election name as its page token, so the listing can skip other names with the group's
 * prefix. With `prefix`, the caller needs permission only for the group.
 */
enum outcome shard_leases_list(struct ctl_session *session, struct str group, json_t *leaders,
                               struct arena *arena)
{
    struct str after = shard_group_next_page(group, STR(""), arena);
    struct str prefix = arena_format(arena, "%.*s.", STR_ARG(group));
    while (after.n > 0) {
        enum outcome outcome = read_page(session, prefix, after);
        if (outcome != OUTCOME_SUCCESS) {
            return outcome;
        }
        json_t *page = json_object_get(session->response.json, "leaders");
        struct str last = str_of(object_text(json_array_get(page, json_array_size(page) - 1), "election"));
        if (str_cmp(last, after) <= 0) {
            break; /* the page is empty, or a cache has repeated the previous page */
        }
        (void)json_array_extend(leaders, page);
        bool more = response_text(&session->response, "next_page_token")[0] != '\0';
        after = more ? shard_group_next_page(group, last, arena) : STR("");
    }
    return OUTCOME_SUCCESS;
}

const struct shard_plan *shard_leases_plan(struct str group, const json_t *leaders, struct arena *arena)
{
    size_t n = json_array_size(leaders);
    struct election_leader *rows = arena_alloc(arena, (n + 1) * sizeof *rows);
    for (size_t i = 0; i < n; i++) {
        const json_t *row = json_array_get(leaders, i);
        rows[i] = (struct election_leader){.election = str_of(object_text(row, "election")),
                                           .leader = str_of(object_text(row, "name")),
                                           .metadata = str_of(object_text(row, "metadata")),
                                           .is_held_off = str_of(object_text(row, "blocked")).n > 0};
        if (!str_to_u64(str_of(object_text(row, "token")), &rows[i].token)) {
            rows[i].token = 0;
        }
    }
    struct shard_plan *plan = arena_alloc(arena, sizeof *plan);
    shard_plan_compute(plan, group, rows, n);
    return plan;
}
