#include "electctl/direct/direct.h"

#include <stdlib.h>

#include "base/hlc.h"
#include "base/log.h"
#include "base/mem.h"
#include "client/settings.h"
#include "core/message_texts.h"
#include "core/peer_message.h"
#include "electctl/destination/settings.h"
#include "electctl/direct/json.h"
#include "electctl/output.h"
#include "electctl/standby.h"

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
    bool needs_tables;
    bool must_reopen;    /* a PostgreSQL store was unavailable, so it is still open only for reading */
    bool has_found_data; /* a Redis store can have data, but no store ID */
    bool has_reported_missing;
    json_t *standby_states; /* during direct_list_standby() */
    struct direct_observer *observer;
};

/* --- results --- */

static void set_failure(const struct direct *direct, struct ctl_response *response, enum err err,
                        const char *reason)
{
    char text[ELECTION_TEXT_BYTES];
    settings_translate(direct->invocation, text, sizeof text, reason);
    response_fini(response);
    response->result = err;
    response->json = output_json_error(err, str_of(text));
}

static void fail(struct direct *direct, enum err err, const char *reason)
{
    set_failure(direct, direct->response, err, reason);
}

static void fail_unavailable(struct direct *direct, const char *cause)
{
    char reason[ELECTION_TEXT_BYTES];
    (void)snprintf(reason, sizeof reason, "store unavailable: %s", cause);
    fail(direct, direct->status.permanent ? EA_INVALID : EA_UNAVAILABLE, reason);
}

static const char *missing_message(enum election_op op)
{
    if (op == OP_GET_CHECKPOINT || op == OP_DELETE_CHECKPOINT) {
        return "the election has no checkpoint";
    }
    return op == OP_RESIGN
               ? "cannot resign: the candidate is not the leader, or the fencing token does not match"
               : "the election has no leader";
}

void direct_convert_result(struct direct *direct, const struct election_request *request,
                           struct ctl_response *response)
{
    bool is_explained = request->op == OP_INFO && request->blocked != BLOCK_NONE;
    if (request->err == EA_HELD && request->op == OP_DELETE_CHECKPOINT) {
        set_failure(direct, response, EA_HELD, request->reason.p);
        return;
    }
    if (request->err != EA_OK && !is_explained) {
        set_failure(
            direct, response, request->err,
            request->err == EA_NOT_FOUND ? missing_message(request->op)
            : request->reason.n > 0
                ? arena_format(request->arena, "%s: %.*s", err_text(request->err), STR_ARG(request->reason)).p
                : err_text(request->err));
        return;
    }
    response_fini(response);
    response->json = direct_json_result(request, loop_now(direct->loop), loop_wall(direct->loop));
    direct->has_found_data =
        direct->has_found_data || !election_op_is_paged(request->op) || request->list.n > 0;
}

static void on_done(struct election_request *request)
{
    struct direct *direct = request->user;
    direct->done = true;
    loop_stop(direct->loop);
    direct_convert_result(direct, request, direct->response);
}

/* --- requests --- */

struct loop *direct_loop(struct direct *direct)
{
    return direct->loop;
}

void direct_submit(struct direct *direct, struct election_request *request)
{
    store_submit(direct->store, 0, request);
}

void direct_publish(struct direct *direct, const struct peer_message *message)
{
    struct buf text = BUF_EMPTY;
    if (direct->status.state == STORE_UP) {
        peer_message_format(message, &text);
        store_publish(direct->store, 0, message->kind, message->election, buf_str(&text));
    }
    buf_fini(&text);
}

static enum err submit(struct direct *direct, const struct election_request *request, enum election_op op)
{
    alignas(16) char block[2048];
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
        request_run_loop(direct->loop, REQUEST_MS);
    }
    arena_fini(&arena);
    copy->arena = NULL;
    return copy->err;
}

static void publish(struct direct *direct, const struct election_request *handover,
                    enum peer_message_type type, uint64_t token, int64_t drain_ms)
{
    direct_publish(direct, &(struct peer_message){.type = type,
                                                  .kind = handover->kind,
                                                  .election = handover->election,
                                                  .token = token,
                                                  .candidate = handover->candidate,
                                                  .by_handover = true,
                                                  .waited_ms = type == PEER_STEP_DOWN ? handover->term_ms : 0,
                                                  .drain_ms = (int32_t)drain_ms});
    request_run_loop(direct->loop, DRAIN_POLL_MS); /* run the loop so that the store sends the message */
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
                                              .by_handover = true,
                                              .on_behalf = true};
    bool conditional = handover->from.n > 0 || handover->token != 0;
    enum err err = submit(direct, &campaign, OP_INFO);
    if (direct->request.blocked == BLOCK_HOLD_OFF) {
        fail(direct, EA_UNAVAILABLE,
             "handover rejected: the election is in its " HOLD_OFF_TEXT "; see electctl elect info");
        return;
    }
    if (err != EA_OK && err != EA_NOT_FOUND) {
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
            if (direct->response->result == EA_OK) { /* A lost campaign has that result too. */
                fail(direct, EA_HELD,
                     lease->token != 0
                         ? "handover timed out: the leader did not step down"
                         : "handover timed out: no leader can be elected; see electctl elect info");
            }
            break;
        }
        if (lease->token != 0) {
            publish(direct, handover, PEER_STEP_DOWN, lease->token, drain_ms);
        } else {
            request_run_loop(direct->loop, DRAIN_POLL_MS);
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
    enum err err = name_check_holder("leader", request->candidate, error);
    if (err == EA_OK && request->from.n > 0) {
        err = name_check("--from", request->from, error);
    }
    if (err == EA_OK && (request->term_ms < TERM_MIN_MS || request->term_ms > TERM_MAX_MS)) {
        err = error_set(error, EA_INVALID,
                        "term" FIELD_SEPARATOR "must be between %d and %d milliseconds, got %d", TERM_MIN_MS,
                        TERM_MAX_MS, request->term_ms);
    }
    return err;
}

static enum err check_request(const struct election_request *request, struct error *error)
{
    if (request->token >= HLC_LIMIT) {
        return error_set(error, EA_INVALID, "token: must be below 2^53");
    }
    switch (request->op) {
    case OP_HANDOVER:
        return check_handover(request, error);
    case OP_RESIGN:
        return name_check("leader", request->candidate, error);
    case OP_LIST:
        return name_check_kind(request->kind, error);
    case OP_LIST_CHECKPOINTS:
    case OP_LIST_TOKENS:
        return request->kind.n > 0 ? name_check_kind(request->kind, error) : EA_OK;
    case OP_DELETE_CHECKPOINT:
        return request->candidate.n > 0 || request->token != 0
                   ? name_check("leader", request->candidate, error)
                   : EA_OK;
    default:
        return EA_OK;
    }
}

static bool seems_missing(const struct direct *direct)
{
    return direct->status.state == STORE_UP && direct->status.reason[0] != '\0' && !direct->has_found_data;
}

bool direct_has_data(struct direct *direct)
{
    /* On Redis, a short command can exit before it stores the ID, so look for jobs and leases too. */
    if (seems_missing(direct) && direct->settings.driver != &store_postgres_ops) {
        const struct election_request first_row = {.page_size = 1};
        struct ctl_response *response = direct->response;
        struct ctl_response ignored = {.json = NULL};
        direct->response = &ignored;
        if (submit(direct, &first_row, OP_LIST_CHECKPOINTS) == EA_OK && seems_missing(direct)) {
            (void)submit(direct, &first_row, OP_KINDS);
        }
        direct->response = response;
        response_fini(&ignored);
    }
    return direct->has_found_data;
}

bool direct_is_missing(struct direct *direct)
{
    return !direct_has_data(direct) && seems_missing(direct);
}

/* Returns false and sets the response if the store is unavailable, or if it must exist and does not. */
static bool check_store(struct direct *direct, bool must_exist)
{
    if (direct->status.state != STORE_UP) {
        fail_unavailable(direct, direct->status.reason);
        return false;
    }
    if (must_exist && direct_is_missing(direct)) {
        fail(direct, EA_NOT_FOUND, "store not found");
        return false;
    }
    return true;
}

void direct_election(struct direct *direct, const struct election_request *request,
                     const struct agent_request_fields *fields, struct ctl_response *response)
{
    struct error error;
    direct->response = response;
    if (check_request(request, &error) != EA_OK) {
        fail(direct, EA_INVALID, error.text);
    } else if (!check_store(direct, direct->needs_tables)) {
        return;
    } else if (request->op == OP_HANDOVER && fields->drain_ms > 0) {
        drain(direct, request, fields->drain_ms);
    } else if (submit(direct, request, request->op) == EA_OK && request->op == OP_HANDOVER) {
        publish(direct, request, PEER_TAKE_OVER, direct->request.lease.token, 0);
    }
}

/* --- the standby state --- */

static void on_standby_row(void *user, struct str name, struct str text, uint64_t version)
{
    struct direct *direct = user;
    direct->has_found_data = true;
    standby_record(direct->standby_states, name, text, version);
}

static void on_standby_done(struct standby_state_request *request)
{
    struct direct *direct = request->user;
    direct->done = true;
    loop_stop(direct->loop);
}

static bool sync_standby_state(struct direct *direct, struct standby_state_request *request)
{
    if (!check_store(direct, request->write)) {
        return false;
    }
    request->done = on_standby_done;
    request->user = direct;
    direct->done = false;
    store_sync_standby_state(direct->store, request);
    while (!direct->done) {
        request_run_loop(direct->loop, REQUEST_MS);
    }
    response_fini(direct->response);
    if (request->err != EA_OK) {
        fail_unavailable(direct, request->reason);
    }
    return request->err == EA_OK;
}

void direct_list_standby(struct direct *direct, struct ctl_response *response)
{
    direct->response = response;
    direct->standby_states = json_object();
    if (sync_standby_state(direct, &(struct standby_state_request){.row = on_standby_row})) {
        response->json = json_pack("{s:o}", "standby", standby_names(direct->standby_states));
    }
    json_decref(direct->standby_states);
}

void direct_set_standby(struct direct *direct, const char *name, const char *state,
                        struct ctl_response *response)
{
    struct standby_state_request request = {.name = name};
    direct->response = response;
    /* On Redis, the write must have a higher version than the stored state, even if this host's clock is behind. */
    if (sync_standby_state(direct, &request)) {
        direct->has_found_data = direct->has_found_data || request.text[0] != '\0';
        request.write = true;
        (void)snprintf(request.text, sizeof request.text, "%s", state);
        (void)sync_standby_state(direct, &request);
    }
}

/* --- events --- */

static void on_event(void *user, unsigned worker, const struct election_event *event)
{
    const struct direct *direct = user;
    if (direct->observer != NULL) {
        direct->observer->on_event(direct->observer, event);
    }
}

static void on_lagged(void *user, struct str kind, struct str election)
{
    const struct direct *direct = user;
    if (direct->observer != NULL) {
        direct->observer->on_lagged(direct->observer, kind, election);
    }
}

struct direct_observer *direct_observe(struct direct *direct, struct direct_observer *observer)
{
    struct direct_observer *previous = direct->observer;
    direct->observer = observer;
    if (observer != NULL) {
        store_subscribe(direct->store, STORE_EVENTS | STORE_MESSAGES);
    }
    return previous;
}

static bool wait_for_status(struct direct *direct, int64_t ms)
{
    request_run_loop(direct->loop, ms);
    store_status(direct->store, &direct->status);
    return direct->status.state == STORE_UP;
}

/* --- opening and closing --- */

/* Waits briefly until the store has reported its ID, or that it does not exist. */
static void wait_for_id(struct direct *direct)
{
    struct mono deadline = mono_add_ms(loop_refresh(direct->loop), STORE_ID_MS);
    while (direct->status.state == STORE_UP && direct->status.id[0] == '\0' &&
           direct->status.reason[0] == '\0' && mono_before(loop_now(direct->loop), deadline)) {
        (void)wait_for_status(direct, CONNECT_POLL_MS);
    }
}

static enum err connect_store(struct direct *direct, bool read_only, struct error *error)
{
    const struct store_options options = {.workers = &direct->loop,
                                          .n_workers = 1,
                                          .clock = &clock_system,
                                          .max_term_ms = TERM_MAX_MS,
                                          .read_only = read_only,
                                          .on_event = on_event,
                                          .on_lagged = on_lagged,
                                          .user = direct};
    enum err err = drivers_open(&direct->store, &direct->settings, options, error);
    struct mono deadline = mono_add_ms(loop_refresh(direct->loop), CONNECT_MS);
    while (err == EA_OK && !wait_for_status(direct, CONNECT_POLL_MS) && !direct->status.permanent &&
           mono_before(loop_now(direct->loop), deadline)) {
    }
    return err;
}

/*
 * A writable PostgreSQL store creates its tables, so it is first opened read-only. If the database contains only
 * another store, the user has probably forgotten the key prefix, and a write would not reach the application.
 */
static enum err reopen_for_writing(struct direct *direct, enum direct_access access, struct error *error)
{
    direct->needs_tables = access != DIRECT_WRITE || (!settings_has_prefix(direct->invocation) &&
                                                      postgres_has_other_store(direct->store));
    bool is_up = direct->status.state == STORE_UP;
    direct->must_reopen = direct->needs_tables && !is_up;
    /* A writer can repair a store that a reader rejects, such as one without an epoch row. */
    if (direct->needs_tables ? !is_up || direct_is_missing(direct) : !is_up && !direct->status.permanent) {
        return EA_OK;
    }
    direct_warn_if_missing(direct);
    store_close(direct->store);
    direct->store = NULL;
    return connect_store(direct, false, error);
}

bool direct_wait(struct direct *direct, int64_t ms)
{
    if (wait_for_status(direct, ms) && direct->must_reopen) {
        struct error error;
        /* The same settings have opened the store before. */
        if (reopen_for_writing(direct, DIRECT_CHANGE, &error) != EA_OK) {
            exit(command_fail(&error));
        }
        direct_observe(direct, direct->observer);
    }
    return direct->status.state == STORE_UP;
}

enum err direct_open(struct direct **out, const struct invocation *invocation,
                     const struct election_config *config, enum direct_access access, struct error *error)
{
    struct direct *direct = mem_zalloc(sizeof *direct);
    struct election_config scope = *config;
    bool is_for_all = access == DIRECT_READ_ALL || access == DIRECT_CHANGE_ALL;
    bool is_reader = access == DIRECT_READ || access == DIRECT_READ_ALL;
    direct->invocation = invocation;
    log_set_level(LOG_ERROR); /* each request reports its own failure, so hide warnings */
    if (is_for_all) {         /* the arguments name no election, and the kind can be "*" */
        scope.project = "electctl";
        scope.kind = KIND_DEFAULT;
    }
    enum err err = settings_load(&direct->settings, &scope, error);
    bool is_postgres = direct->settings.driver == &store_postgres_ops;
    if (err == EA_OK) {
        err = loop_new(&direct->loop, &(struct loop_options){0}, error);
    }
    if (err == EA_OK) {
        direct->settings.redis.other_prefix = NULL;
        direct->settings.redis.waits_for_layout = is_reader;
        if (is_for_all) {
            direct->settings.postgres.election = STR("");
        }
        err = connect_store(direct, access != DIRECT_WRITE || is_postgres, error);
    }
    if (err == EA_OK && !is_postgres) {
        while (!is_reader && direct->status.connecting && wait_for_status(direct, CONNECT_POLL_MS)) {
        }
        wait_for_id(direct);
    } else if (err == EA_OK && !is_reader) {
        err = reopen_for_writing(direct, access, error);
    }
    if (err != EA_OK) {
        direct_close(direct);
        return err;
    }
    *out = direct;
    return EA_OK;
}

void direct_warn_if_missing(struct direct *direct)
{
    if (seems_missing(direct) && !direct->has_reported_missing) {
        (void)fprintf(stderr, "electctl: %s\n", direct->status.reason);
    }
    direct->has_reported_missing = true;
}

bool direct_store_id(struct direct *direct, char out[STORE_ID_BYTES])
{
    wait_for_id(direct);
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
