#include "electctl/direct.h"

#include <inttypes.h>

#include "base/log.h"
#include "base/mem.h"
#include "client/settings.h"
#include "core/checkpoint_page.h"
#include "core/lease.h"
#include "core/peer_message.h"
#include "electctl/output.h"
#include "electctl/target.h"
#include "jobs/record.h"

#define CONNECT_MS      5000
#define CONNECT_POLL_MS 2
#define STORE_ID_MS     1000
#define REQUEST_MS      3000
#define DRAIN_POLL_MS   100
#define DRAIN_SLACK_MS  2000
#define TERM_MIN_MS     100
#define TERM_MAX_MS     3600000

struct direct {
    const struct invocation *invocation;
    struct election_settings settings;
    struct loop *loop;
    struct store *store;
    struct store_status status;
    struct election_request request; /* the last request; its strings are invalid once it has completed */
    struct ctl_response *response;
    bool done;
};

/* --- converting results to the agent's JSON --- */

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
        const struct election_event *from = &info->events[i];
        json_t *to = new_leader(from->leader, from->token);
        set_time(to, "at", from->at);
        set_text(to, "action", str_of(election_action_name(from->action)));
        set_text(to, "previous", from->previous);
        (void)json_array_append_new(events, to);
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

static json_t *new_job(const struct election_leader *row, const struct job_record *record, struct wall now)
{
    const struct job_attempt *from = &record->attempt;
    json_t *success = json_object();
    json_t *attempt = json_object();
    json_t *job = json_object();
    set_time(success, "at", record->success.finished);
    set_text(success, "host", str_of(record->success.host));
    set_time(attempt, "at", from->started);
    set_text(attempt, "result", str_of(job_result_name(job_attempt_result(record, row->leader.n > 0, now))));
    set_text(attempt, "host", str_of(from->host));
    (void)json_object_update_new(attempt,
                                 json_pack("{s:I,s:I,s:i}", "duration", (json_int_t)from->duration_ms,
                                           "attempts", (json_int_t)from->number, "status", from->status));
    set_text(job, "kind", row->kind);
    set_text(job, "election", row->election);
    set_text(job, "state", str_of(job_state_name(job_state(record, row->leader.n > 0, now))));
    set_text(job, "leader", row->leader);
    set_text(job, "schedule", str_of(record->schedule));
    set_time(job, "due_at", record->due);
    (void)json_object_update_new(job,
                                 json_pack("{s:o,s:o}", "last_success", success, "last_attempt", attempt));
    return job;
}

static json_t *new_jobs(const struct election_request *request, struct wall now)
{
    const struct election_list *list = &request->list;
    struct job_record record;
    json_t *jobs = json_array();
    for (size_t i = 0; i < list->n; i++) {
        if (job_record_parse(list->leaders[i].checkpoint, &record) && !record.forgotten) {
            (void)json_array_append_new(jobs, new_job(&list->leaders[i], &record, now));
        }
    }
    json_t *out = json_pack("{s:o}", "jobs", jobs);
    set_text(out, "next_page_token",
             list->more ? checkpoint_page_cursor(&list->leaders[list->n - 1], request->arena) : STR(""));
    return out;
}

static void fail(struct direct *direct, enum err err, const char *reason)
{
    char text[ELECTION_TEXT_BYTES];
    target_translate(direct->invocation, text, sizeof text, reason);
    response_fini(direct->response);
    direct->response->result = err;
    direct->response->json = output_json_error(err, str_of(text));
}

static void on_done(struct election_request *request)
{
    struct direct *direct = request->user;
    const struct election_lease *lease = &request->lease;
    direct->done = true;
    loop_stop(direct->loop);
    bool is_explained = request->op == OP_INFO && request->blocked != BLOCK_NONE;
    if (request->err != EA_OK && !is_explained) {
        fail(
            direct, request->err,
            request->err == EA_NOT_FOUND ? "the election has no leader"
            : request->reason.n > 0
                ? arena_format(request->arena, "%s: %.*s", err_text(request->err), STR_ARG(request->reason)).p
                : err_text(request->err));
        return;
    }
    response_fini(direct->response);
    if (request->op == OP_LIST_CHECKPOINTS) {
        direct->response->json = new_jobs(request, loop_wall(direct->loop));
        return;
    }
    json_t *out = new_leader(lease->leader, lease->token);
    if (request->blocked != BLOCK_NONE) {
        set_text(out, "blocked", str_of(election_block_name(request->blocked)));
        (void)json_object_set_new(
            out, "blocked_for", json_integer(lease_left_ms(request->blocked_until, loop_now(direct->loop))));
    }
    if (request->op == OP_CAMPAIGN) {
        (void)json_object_set_new(out, "elected", json_boolean(request->elected));
    }
    (void)json_object_set_new(out, "expires_in",
                              json_integer(lease_left_ms(lease->expires, loop_now(direct->loop))));
    if (lease->metadata.n > 0) {
        set_text(out, "metadata", lease->metadata);
    }
    if (request->op == OP_INFO) {
        add_info(out, request);
    } else if (request->op == OP_GET_CHECKPOINT) {
        set_text(out, "value", request->info.checkpoint);
    }
    direct->response->json = out;
}

/* --- requests --- */

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    loop_stop(loop);
}

/* Runs the loop for `ms`, or until a request completes. */
static void run_for(struct loop *loop, int64_t ms)
{
    struct loop_timer timer = {.fire = on_timer};
    loop_timer_start(loop, &timer, mono_add_ms(loop_refresh(loop), ms));
    loop_run(loop);
    loop_timer_stop(loop, &timer);
}

static enum err submit(struct direct *direct, const struct election_request *request, enum election_op op)
{
    char block[2048] __attribute__((aligned(16)));
    struct arena arena;
    struct election_request *copy = &direct->request;
    arena_init(&arena, block, sizeof block);
    *copy = *request;
    copy->op = op;
    copy->start = loop_refresh(direct->loop);
    copy->deadline = mono_add_ms(copy->start, REQUEST_MS);
    copy->arena = &arena;
    copy->done = on_done;
    copy->user = direct;
    direct->done = false;
    store_submit(direct->store, 0, copy);
    while (!direct->done) {
        run_for(direct->loop, REQUEST_MS);
    }
    arena_fini(&arena);
    copy->arena = NULL;
    return copy->err;
}

static void publish(struct direct *direct, const struct election_request *handover,
                    enum peer_message_type type, uint64_t token, int64_t drain_ms)
{
    struct buf text = BUF_EMPTY;
    peer_message_format(&(struct peer_message){.type = type,
                                               .kind = handover->kind,
                                               .election = handover->election,
                                               .token = token,
                                               .candidate = handover->candidate,
                                               .by_handover = true,
                                               .drain_ms = (int32_t)drain_ms},
                        &text);
    store_publish(direct->store, 0, handover->kind, handover->election, buf_str(&text));
    buf_fini(&text);
    run_for(direct->loop, DRAIN_POLL_MS); /* run the loop so that the store sends the message */
}

static bool is_leader(const struct direct *direct, struct str name)
{
    return str_eq(str_of(response_text(direct->response, "leader")), name);
}

/*
 * Performs a handover with --drain. This function repeatedly asks the leader to step down, until the leader
 * has handed over or its lease has ended. If the election becomes vacant, this function campaigns under the
 * successor's name. It never takes the lease by force, so the old and new leaders cannot overlap.
 */
static void drain(struct direct *direct, const struct election_request *handover, int64_t drain_ms)
{
    const struct election_lease *lease = &direct->request.lease;
    const struct election_request campaign = {.kind = handover->kind,
                                              .election = handover->election,
                                              .candidate = handover->candidate,
                                              .term_ms = handover->term_ms,
                                              .priority = PRIORITY_DEFAULT,
                                              .by_handover = true};
    bool conditional = handover->from.n > 0 || handover->token != 0;
    enum err err = submit(direct, &campaign, OP_INFO);
    if (err != EA_OK && err != EA_NOT_FOUND) {
        if (direct->request.blocked == BLOCK_HOLD_OFF) {
            fail(direct, err, "handover rejected: the election is in its hold-off; see electctl elect info");
        }
        return;
    }
    if ((handover->from.n > 0 && !is_leader(direct, handover->from)) ||
        (handover->token != 0 && handover->token != lease->token)) {
        fail(direct, EA_HELD, "handover rejected: --from or --token does not match the current leader");
        return;
    }
    uint64_t first = lease->token;
    struct mono deadline =
        mono_add_ms(mono_max(loop_now(direct->loop), lease->expires), drain_ms + DRAIN_SLACK_MS);
    while (!is_leader(direct, handover->candidate)) {
        if (conditional && lease->token != 0 && lease->token != first) {
            fail(direct, EA_HELD, "handover failed: another candidate was elected first");
            break;
        }
        if (!mono_before(loop_now(direct->loop), deadline)) {
            if (err == EA_OK) {
                fail(direct, EA_HELD, "handover timed out: the leader did not step down");
            }
            break;
        }
        if (lease->token != 0) {
            publish(direct, handover, PEER_STEP_DOWN, lease->token, drain_ms);
        } else {
            run_for(direct->loop, DRAIN_POLL_MS);
        }
        err = submit(direct, &campaign, OP_GET);
        if (err == EA_NOT_FOUND && submit(direct, &campaign, OP_CAMPAIGN) == EA_OK &&
            direct->request.elected && !direct->request.renewed) {
            publish(direct, handover, PEER_TAKE_OVER, lease->token, 0);
        }
    }
    /*
     * Announce the end of the handover. Agents reject all candidates but the successor while a handover is in
     * progress. This message needs no fencing token, so 1 is a dummy value.
     */
    publish(direct, handover, PEER_HANDOVER_DONE, 1, 0);
}

/*
 * Validates the arguments of a handover, as an agent would. This must happen here, because the store treats
 * invalid arguments as a bug and aborts the process.
 */
static enum err check_handover(const struct election_request *request, struct error *error)
{
    enum err err = name_check("leader", request->candidate, error);
    if (err == EA_OK && request->from.n > 0) {
        err = name_check("--from", request->from, error);
    }
    if (err == EA_OK && (request->term_ms < TERM_MIN_MS || request->term_ms > TERM_MAX_MS)) {
        err = error_set(error, EA_INVALID, "term: must be between %d and %d milliseconds, got %d",
                        TERM_MIN_MS, TERM_MAX_MS, request->term_ms);
    }
    return err;
}

void direct_election(struct direct *direct, const struct election_request *request,
                     const struct agent_request_fields *fields, struct ctl_response *response)
{
    struct error error;
    direct->response = response;
    if (request->op == OP_HANDOVER && check_handover(request, &error) != EA_OK) {
        fail(direct, EA_INVALID, error.text);
    } else if (direct->status.state != STORE_UP) {
        char reason[ELECTION_TEXT_BYTES];
        (void)snprintf(reason, sizeof reason, "store unavailable: %s", direct->status.reason);
        fail(direct, direct->status.permanent ? EA_INVALID : EA_UNAVAILABLE, reason);
    } else if (request->op == OP_HANDOVER && fields->drain_ms > 0) {
        drain(direct, request, fields->drain_ms);
    } else if (submit(direct, request, request->op) == EA_OK && request->op == OP_HANDOVER) {
        publish(direct, request, PEER_TAKE_OVER, direct->request.lease.token, 0);
    }
}

/* --- opening and closing --- */

enum err direct_open(struct direct **out, const struct invocation *invocation,
                     const struct election_config *config, enum direct_access access, struct error *error)
{
    struct direct *direct = mem_zalloc(sizeof *direct);
    direct->invocation = invocation;
    log_set_level(LOG_ERROR); /* each request reports its own failure, so hide warnings */
    enum err err = settings_load(&direct->settings, config, error);
    if (err == EA_OK) {
        err = loop_new(&direct->loop, &(struct loop_options){0}, error);
    }
    if (err == EA_OK) {
        struct store_options options = {.workers = &direct->loop,
                                        .n_workers = 1,
                                        .clock = &clock_system,
                                        .max_term_ms = TERM_MAX_MS,
                                        .read_only = access != DIRECT_WRITE};
        direct->settings.redis.other_prefix = NULL;
        if (access == DIRECT_READ_ALL) {
            direct->settings.postgres.election = STR("");
        }
        err = drivers_open(&direct->store, &direct->settings, options, error);
    }
    if (err != EA_OK) {
        direct_close(direct);
        return err;
    }
    struct mono deadline = mono_add_ms(loop_refresh(direct->loop), CONNECT_MS);
    do {
        run_for(direct->loop, CONNECT_POLL_MS);
        store_status(direct->store, &direct->status);
    } while (direct->status.state != STORE_UP && !direct->status.permanent &&
             mono_before(loop_now(direct->loop), deadline));
    if (direct->status.state == STORE_UP && direct->status.reason[0] != '\0') {
        char text[ELECTION_TEXT_BYTES];
        target_translate(invocation, text, sizeof text, direct->status.reason);
        (void)fprintf(stderr, "electctl: %s\n", text);
    }
    *out = direct;
    return EA_OK;
}

bool direct_store_id(struct direct *direct, char out[STORE_ID_BYTES])
{
    struct mono deadline = mono_add_ms(loop_refresh(direct->loop), STORE_ID_MS);
    while (direct->status.state == STORE_UP && direct->status.id[0] == '\0' &&
           mono_before(loop_now(direct->loop), deadline)) {
        run_for(direct->loop, CONNECT_POLL_MS);
        store_status(direct->store, &direct->status);
    }
    memcpy(out, direct->status.id, STORE_ID_BYTES);
    return direct->status.state == STORE_UP;
}

void direct_server_ids(struct direct *direct, uint64_t out[STORE_SERVERS_MAX])
{
    store_metrics(direct->store, &(struct store_metrics){.server_ids = out});
}

void direct_close(struct direct *direct)
{
    if (direct->store != NULL) {
        store_close(direct->store);
    }
    if (direct->loop != NULL) {
        loop_free(direct->loop);
    }
    settings_fini(&direct->settings);
    mem_free(direct);
}
