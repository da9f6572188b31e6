#include "electctl/shard_leases.h"

#include "electctl/paging.h"

#define PAGE_SIZE   600 /* large enough for all shards and slots of the largest group */
#define RETRY_MS    200
#define RETRIES_MAX 50

struct lease_listing {
    struct ctl_session *session;
    struct str group;
    struct str prefix; /* With this prefix, the caller needs permission only for the group. */
    struct arena *arena;
};

static void read_page(void *user, const struct election_request *request, size_t n_read)
{
    const struct lease_listing *listing = user;
    struct ctl_session *session = listing->session;
    session_read_page(session, request, listing->prefix);
    /* A listing of many groups can reach a rate limit. */
    for (int i = 0; i < RETRIES_MAX && session->response.status == err_http(EA_EXHAUSTED); i++) {
        session_wait(session, RETRY_MS);
        session_read_page(session, request, listing->prefix);
    }
    /* ListLeaders accepts an election name as its page token, so the listing can skip other names with the prefix. */
    if (response_text(&session->response, "next_page_token")[0] != '\0') {
        const json_t *page = json_object_get(session->response.json, "leaders");
        struct str last = str_of(object_text(json_array_get(page, json_array_size(page) - 1), "election"));
        struct str next = shard_group_next_page(listing->group, last, listing->arena);
        (void)json_object_set_new(session->response.json, "next_page_token", output_json_string(next));
    }
}

enum outcome shard_leases_list(struct ctl_session *session, struct str group, json_t *leaders,
                               struct arena *arena)
{
    struct lease_listing listing = {.session = session,
                                    .group = group,
                                    .prefix = arena_format(arena, "%.*s.", STR_ARG(group)),
                                    .arena = arena};
    const struct election_request request = {.op = OP_LIST,
                                             .kind = str_of(session->kind),
                                             .after = shard_group_next_page(group, STR(""), arena),
                                             .page_size = PAGE_SIZE};
    json_t *rows = paging_list(request, "leaders", read_page, &listing, &session->response);
    (void)json_array_extend(leaders, rows);
    json_decref(rows);
    return output_failure(&session->response, session->invocation->global->output);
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
