#include "electctl/direct/watch.h"

#include "base/mem.h"
#include "core/message_texts.h"
#include "electctl/direct/json.h"
#include "electctl/paging.h"

#define PAGE_SIZE 1000
#define WAIT_MS   100
#define RETRY_MS  500

struct store_watch {
    struct direct_observer observer;
    struct direct *direct;
    struct election_name topic;
    struct ctl_response *response;
    json_t *snapshot; /* the events of the last snapshot */
    json_t *changes;  /* the events that have arrived and are not emitted yet */
    bool is_stale;
};

static bool has_all_kinds(const struct store_watch *watch)
{
    return str_eq(watch->topic.kind, STR("*"));
}

static bool is_watched(const struct store_watch *watch, struct str kind, struct str election)
{
    return (has_all_kinds(watch) || str_eq(watch->topic.kind, kind)) &&
           (watch->topic.election.n == 0 || str_eq(watch->topic.election, election));
}

static void on_event(struct direct_observer *observer, const struct election_event *event)
{
    const struct store_watch *watch = CONTAINER_OF(observer, struct store_watch, observer);
    if (is_watched(watch, event->kind, event->election)) {
        (void)json_array_append_new(watch->changes,
                                    direct_json_event(election_action_name(event->action), event));
    }
}

static void on_lagged(struct direct_observer *observer, struct str kind, struct str election)
{
    struct store_watch *watch = CONTAINER_OF(observer, struct store_watch, observer);
    watch->is_stale = watch->is_stale || kind.n == 0 || is_watched(watch, kind, election);
}

/* --- snapshots --- */

static void add_marker(struct store_watch *watch, const char *action)
{
    const struct election_event event = {
        .at = clock_wall(&clock_system), .kind = watch->topic.kind, .election = watch->topic.election};
    (void)json_array_append_new(watch->snapshot, direct_json_event(action, &event));
}

static void add_leader(struct store_watch *watch, struct str kind, const char *leader, const json_t *lease)
{
    struct wall elected = object_time(lease, "elected_at");
    struct election_event event = {.at = elected.us != 0 ? elected : clock_wall(&clock_system),
                                   .kind = kind,
                                   .election = str_of(object_text(lease, "election")),
                                   .leader = str_of(leader),
                                   .metadata = str_of(object_text(lease, "metadata"))};
    (void)str_to_u64(str_of(object_text(lease, "token")), &event.token);
    (void)json_array_append_new(watch->snapshot, direct_json_event("leads", &event));
}

static void read_page(void *user, const struct election_request *request, size_t n_read)
{
    struct store_watch *watch = user;
    direct_election(watch->direct, request, &(struct agent_request_fields){0}, watch->response);
}

/* A failure is left in the response. */
static json_t *read_list(struct store_watch *watch, enum election_op op, struct str kind)
{
    const struct election_request request = {.op = op, .kind = kind, .page_size = PAGE_SIZE};
    return paging_list(request, "leaders", read_page, watch, watch->response);
}

static void read_kind(struct store_watch *watch, struct str kind)
{
    json_t *rows = read_list(watch, OP_LIST, kind);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        add_leader(watch, kind, object_text(row, "name"), row);
    }
    json_decref(rows);
}

static void read_all_kinds(struct store_watch *watch)
{
    json_t *kinds = read_list(watch, OP_KINDS, watch->topic.kind);
    for (size_t i = 0; i < json_array_size(kinds) && watch->response->result == EA_OK; i++) {
        read_kind(watch, str_of(object_text(json_array_get(kinds, i), "election")));
    }
    json_decref(kinds);
}

static void read_election(struct store_watch *watch)
{
    const struct election_request request = {
        .op = OP_INFO, .kind = watch->topic.kind, .election = watch->topic.election};
    struct ctl_response *response = watch->response;
    direct_election(watch->direct, &request, &(struct agent_request_fields){0}, response);
    if (response->result == EA_NOT_FOUND) {
        response_fini(response);
    }
    const char *leader = response_text(response, "leader");
    if (leader[0] != '\0') {
        add_leader(watch, request.kind, leader, response->json);
    } else if (election_block_parse(str_of(response_text(response, "blocked"))) == BLOCK_HOLD_OFF) {
        /* The leader is unknown, and its next renewal causes no event. */
        response->result = EA_UNAVAILABLE;
        (void)json_object_set_new(
            response->json, "message",
            json_string("the election is in its " HOLD_OFF_TEXT "; see electctl elect info"));
    } else {
        add_marker(watch, "vacant");
    }
}

static bool read_snapshot(struct store_watch *watch, bool is_first)
{
    watch->is_stale = false;
    (void)json_array_clear(watch->snapshot);
    (void)json_array_clear(watch->changes);
    if (!is_first) {
        add_marker(watch, "lagged");
    }
    if (watch->topic.election.n > 0) {
        read_election(watch);
    } else {
        if (has_all_kinds(watch)) {
            read_all_kinds(watch);
        } else {
            read_kind(watch, watch->topic.kind);
        }
        add_marker(watch, "complete");
    }
    return watch->response->result == EA_OK;
}

/* --- the stream --- */

static bool emit_all(json_t *events, direct_emit *emit, void *user)
{
    bool continues = true;
    for (size_t i = 0; i < json_array_size(events) && continues; i++) {
        continues = emit(user, json_array_get(events, i));
    }
    (void)json_array_clear(events);
    return continues;
}

/* Retries until a snapshot succeeds, and emits the first error. Returns false if the stream has ended. */
static bool recover(struct store_watch *watch, direct_emit *emit, void *user)
{
    bool continues = true;
    for (bool is_reported = false; continues && !read_snapshot(watch, false); is_reported = true) {
        if (!is_reported) {
            json_t *error = json_pack("{s:s,s:s}", "action", "error", "message",
                                      response_text(watch->response, "message"));
            continues = emit(user, error);
            json_decref(error);
        }
        (void)direct_wait(watch->direct, RETRY_MS);
    }
    return continues;
}

void direct_watch(struct direct *direct, struct election_name topic, direct_emit *emit, void *user,
                  struct ctl_response *response)
{
    struct store_watch watch = {.observer = {on_event, on_lagged},
                                .direct = direct,
                                .topic = topic,
                                .response = response,
                                .snapshot = json_array(),
                                .changes = json_array()};
    direct_observe(direct, &watch.observer);
    if (read_snapshot(&watch, true)) {
        direct_warn_if_missing(direct);
        /* A change during a snapshot can be in both arrays. Repeating it leads to the same state. */
        while (emit_all(watch.snapshot, emit, user) && emit_all(watch.changes, emit, user)) {
            if ((!direct_wait(direct, WAIT_MS) || watch.is_stale) && !recover(&watch, emit, user)) {
                break;
            }
        }
        response_fini(response);
    }
    direct_observe(direct, NULL);
    json_decref(watch.snapshot);
    json_decref(watch.changes);
}
