#include "electctl/pause/tokens.h"

#include "electctl/paging.h"
#include "electctl/pause/report.h"
#include "electctl/pause/selection.h"

#define PAGE_SIZE 1000

static void read_page(void *user, const struct election_request *request, size_t n_read)
{
    struct ctl_session *session = user;
    const struct agent_request_fields fields = {
        .waited_ms = mono_sub(clock_mono(&clock_system), request->export_began) / 1000};
    if (session->direct != NULL) {
        direct_election(session->direct, request, &fields, &session->response);
    } else {
        request_election(&session->agent, request, &fields, &session->response);
    }
}

bool pause_tokens_read(struct ctl_session *session, const char *kind, struct mono since, json_t **out)
{
    const struct election_request request = {.op = OP_LIST_TOKENS,
                                             .kind = strcmp(kind, "*") != 0 ? str_of(kind) : STR(""),
                                             .export_began = since,
                                             .page_size = PAGE_SIZE};
    json_t *rows = paging_list(request, "elections", read_page, session, &session->response);
    *out = rows != NULL ? json_object() : NULL;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        (void)json_object_set(row, "name", json_object_get(row, "leader"));
        (void)pause_rows_add(*out, row);
    }
    json_decref(rows);
    const struct ctl_response *response = &session->response;
    bool is_refused_by_proxy =
        (response->status == 401 || response->status == 403 || response->status == 405) &&
        response_text(response, "code")[0] == '\0';
    if (is_refused_by_proxy) {
        pause_report("warning: a proxy rejects GET /fencing-tokens (HTTP %d), so brief work on PostgreSQL or "
                     "Kubernetes can go unreported; allow that path",
                     response->status);
    }
    /* An agent of an earlier release lacks the route. */
    return *out != NULL || response->result == EA_NOT_ENABLED || response->status == 404 ||
           is_refused_by_proxy;
}

int pause_tokens_count_leases(const json_t *earlier, const json_t *row)
{
    uint64_t known = object_token(pause_rows_find(earlier, row));
    uint64_t previous = 0;
    bool has_previous = str_to_u64(str_of(object_text(row, "previous_token")), &previous);
    return (object_token(row) > known) + (has_previous && previous > known);
}

bool pause_tokens_read_history(struct ctl_session *session, const json_t *earlier, const json_t *row,
                               json_t *leases)
{
    const char *kind = object_text(row, "kind");
    const char *election = object_text(row, "election");
    uint64_t known = object_token(pause_rows_find(earlier, row));
    enum err err = pause_read_election(session, kind, election);
    const json_t *events = json_object_get(session->response.json, "events");
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        if (object_token(event) > known) {
            (void)json_array_append_new(leases, json_pack("{s:s,s:s,s:s}", "kind", kind, "election", election,
                                                          "name", object_text(event, "leader")));
        }
    }
    return err == EA_OK || err == EA_NOT_FOUND;
}
