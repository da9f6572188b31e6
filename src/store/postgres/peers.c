/*
 * Handles the rows of the records table that are not elections. These rows are overwritten without a version
 * check. Safety does not depend on them. Their keys are:
 *
 *  message/KIND/NAME/ID        a message to other processes
 *  alive/KIND/NAME/CANDIDATE   a heartbeat with the candidate's priority; empty after the candidate has left
 *  alive//KIND/NAME/CANDIDATE  a waiting candidate's priority and term
 *  PG_STANDBY_STATE_PREFIX NAME  the standby state of agents (store_sync_standby_state())
 *  store/id                    the store ID, which is inserted once and never overwritten
 *
 * Messages are stored as rows because NOTIFY does not pass through a pooler.
 */
#include "base/map.h"
#include "store/postgres/internal.h"

#define MESSAGE_SLOTS 4096
/* The queue length at which new peer messages, heartbeats and candidate updates are dropped. */
#define QUEUED_MAX            10000
#define STANDBY_STATE_POLL_MS 250 /* most of these reads need no query */

struct live_candidate {
    char name[NAME_BYTES_MAX + 1];
    int32_t priority;
    int64_t age_us;
};

/* A message or heartbeat in transit between the calling worker thread and worker thread 0. */
struct pg_transit {
    struct loop_message message;
    struct postgres *pg;
    struct buf key;
    struct buf text; /* the text of a peer message; empty for a heartbeat */
    bool notify;     /* wake the other processes, so that they read the message immediately */
    size_t prefix_bytes;
    unsigned worker;
    struct election_heartbeat heartbeat; /* a shallow copy; its strings are dangling and must not be used */
    struct live_candidate *live;
    size_t n_live;
};

static struct pg_transit *transit_new(struct store *store,
                                      void (*deliver)(struct loop *, struct loop_message *))
{
    struct pg_transit *transit = mem_zalloc(sizeof *transit);
    transit->pg = postgres_of(store);
    transit->message.deliver = deliver;
    transit->pg->cas.n_in_progress++;
    return transit;
}

static void transit_free(struct pg_transit *transit)
{
    transit->pg->cas.n_in_progress--;
    buf_fini(&transit->key);
    buf_fini(&transit->text);
    mem_free(transit->live);
    mem_free(transit);
}

/* --- messages --- */

static void on_published(struct postgres *pg, struct pg_op *op)
{
    /* Poll now, because a peer message must also be delivered to the process that sent it. */
    pg->poll_due = true;
}

static void queue_message(struct loop *loop, struct loop_message *message)
{
    struct pg_transit *transit = CONTAINER_OF(message, struct pg_transit, message);
    struct postgres *pg = transit->pg;
    if (pg->n_queued < QUEUED_MAX) {
        struct pg_op *op = pg_op_queue(pg, PG_PUT, false);
        buf_format(&op->key, "%.*s%s-%04u", STR_ARG(transit->key), pg->process_id,
                   pg->n_published++ % MESSAGE_SLOTS);
        pg_escape(&op->value, buf_str(&transit->text));
        op->notify = transit->notify;
        op->done = on_published;
    }
    transit_free(transit);
}

static void publish(struct store *store, struct str kind, struct str election, struct str text, bool notify)
{
    struct pg_transit *transit = transit_new(store, queue_message);
    transit->notify = notify;
    pg_key_prefix("message", kind, election, &transit->key);
    buf_add_str(&transit->text, text);
    loop_post(transit->pg->cas.loop, &transit->message);
}

void pg_publish(struct store *store, unsigned worker, struct str kind, struct str election, struct str text)
{
    publish(store, kind, election, text, true);
}

/* A notification costs every agent two transactions: one to receive it, and one for the poll. */
void pg_publish_lazily(struct store *store, unsigned worker, struct str kind, struct str election,
                       struct str text)
{
    publish(store, kind, election, text, false);
}

/* --- heartbeats --- */

static void report_live(struct loop *loop, struct loop_message *message)
{
    struct pg_transit *transit = CONTAINER_OF(message, struct pg_transit, message);
    for (size_t i = 0; i < transit->n_live; i++) {
        const struct live_candidate *live = &transit->live[i];
        transit->heartbeat.seen(transit->heartbeat.user, str_of(live->name), live->priority, live->age_us);
    }
    if (transit->heartbeat.done != NULL) {
        transit->heartbeat.done(transit->heartbeat.user);
    }
    transit_free(transit);
}

static void on_heartbeat(struct postgres *pg, struct pg_op *op)
{
    struct pg_transit *transit = op->user;
    struct buf text = BUF_EMPTY;
    transit->live = mem_zalloc((size_t)op->n_rows * sizeof *transit->live);
    for (int row = op->first_row; row < op->first_row + op->n_rows; row++) {
        struct error ignored;
        uint64_t priority;
        struct str key = pg_field(op->rows, row, PG_KEY);
        struct str name =
            key.n > op->read_bytes ? pg_unescape(str_of(key.p + op->read_bytes), &text) : STR("");
        int64_t age_us = pg_age_us(op->rows, row, PG_AGE);
        if (age_us <= transit->heartbeat.max_age_us &&
            str_to_u64(pg_field(op->rows, row, PG_VALUE), &priority) && priority <= INT32_MAX &&
            name_check("candidate", name, &ignored) == EA_OK) {
            struct live_candidate *live = &transit->live[transit->n_live++];
            memcpy(live->name, name.p, name.n);
            live->priority = (int32_t)priority;
            live->age_us = age_us;
        }
    }
    buf_fini(&text);
    loop_post(pg->cas.workers[transit->worker], &transit->message);
}

static void queue_heartbeat(struct loop *loop, struct loop_message *message)
{
    struct pg_transit *transit = CONTAINER_OF(message, struct pg_transit, message);
    struct postgres *pg = transit->pg;
    message->deliver = report_live;
    if (pg->n_queued >= QUEUED_MAX) {
        loop_post(pg->cas.workers[transit->worker], message);
        return;
    }
    struct pg_op *op = pg_op_queue(pg, PG_PUT, false);
    buf_add_str(&op->key, buf_str(&transit->key));
    if (transit->heartbeat.is_candidate) {
        buf_format(&op->value, "%d", transit->heartbeat.priority);
    }
    op->read_bytes = transit->prefix_bytes;
    op->done = on_heartbeat;
    op->user = transit;
}

void pg_heartbeat(struct store *store, unsigned worker, const struct election_heartbeat *heartbeat)
{
    struct pg_transit *transit = transit_new(store, queue_heartbeat);
    transit->worker = worker;
    transit->heartbeat = *heartbeat;
    pg_key_prefix("alive", heartbeat->kind, heartbeat->election, &transit->key);
    transit->prefix_bytes = transit->key.n;
    pg_escape(&transit->key, heartbeat->candidate);
    if (worker == 0) {
        /*
         * Already on the store's thread, so queue the heartbeat directly. The last heartbeat of a departing
         * candidate then goes in the same batch as its resignation.
         */
        queue_heartbeat(transit->pg->cas.loop, &transit->message);
    } else {
        loop_post(transit->pg->cas.loop, &transit->message);
    }
}

/* --- waiting candidates --- */

#define WAITING_SPACE "alive/"

void pg_share_candidate(struct cas_store *cas, const struct cas_candidate *candidate)
{
    struct postgres *pg = postgres_of(&cas->store);
    if (pg->n_queued < QUEUED_MAX) {
        bool may_wait = candidate->is_repeated && !cas->closing;
        struct pg_op *op = may_wait ? pg_op_defer(pg, PG_PUT) : pg_op_queue(pg, PG_PUT, false);
        pg_key_prefix(WAITING_SPACE, candidate->kind, candidate->election, &op->key);
        pg_escape(&op->key, candidate->name);
        buf_format(&op->value, "%d %d", candidate->priority, candidate->term_ms);
    }
}

/* Parses the value of a waiting candidate's row ("PRIORITY TERM") or of a heartbeat row ("PRIORITY"). */
static bool read_candidate(struct str value, struct cas_candidate *out)
{
    struct str first;
    uint64_t priority;
    uint64_t term_ms = 0;
    if (!str_split(&value, ' ', &first) || !str_to_u64(first, &priority) || priority > INT32_MAX ||
        (value.n > 0 && !str_to_u64(value, &term_ms)) || term_ms > INT32_MAX) {
        return false;
    }
    out->priority = (int32_t)priority;
    out->term_ms = (int32_t)term_ms;
    return name_check("candidate", out->name, NULL) == EA_OK;
}

static void on_candidates(struct postgres *pg, struct pg_op *op)
{
    struct election_id *id = op->user;
    struct buf text = BUF_EMPTY;
    for (int row = op->first_row; row < op->first_row + op->n_rows; row++) {
        struct str key = pg_field(op->rows, row, PG_KEY);
        struct cas_candidate candidate = {
            .kind = str_from(id->kind, id->kind_bytes),
            .election = str_from(id->election, id->election_bytes),
            .name = key.n > op->read_bytes ? pg_unescape(str_of(key.p + op->read_bytes), &text) : STR(""),
            .age_us = pg_age_us(op->rows, row, PG_AGE)};
        if (read_candidate(pg_field(op->rows, row, PG_VALUE), &candidate)) {
            cas_candidate_update(&pg->cas, &candidate);
        }
    }
    buf_fini(&text);
    mem_free(id);
}

void pg_load_candidates(struct cas_store *cas, struct str kind, struct str election)
{
    static const char *const spaces[] = {"alive", WAITING_SPACE};
    struct postgres *pg = postgres_of(&cas->store);
    struct election_id id = {.kind_bytes = kind.n, .election_bytes = election.n};
    memcpy(id.kind, kind.p, kind.n);
    memcpy(id.election, election.p, election.n);
    for (size_t i = 0; i < ARRAY_LENGTH(spaces) && pg->n_queued < QUEUED_MAX; i++) {
        struct pg_op *op = pg_op_queue(pg, PG_NO_WRITE, false);
        pg_key_prefix(spaces[i], kind, election, &op->key);
        op->read_bytes = op->key.n;
        /*
         * Read all rows with this key prefix. A batch treats the key as a prefix only if the key is longer
         * than read_bytes, so append an arbitrary character.
         */
        buf_add_str(&op->key, STR("*"));
        op->done = on_candidates;
        op->user = mem_dup(&id, sizeof id);
    }
}

/* --- the store ID --- */

static void on_id(struct postgres *pg, struct pg_op *op);

static struct pg_op *queue_id(struct postgres *pg, enum pg_write write)
{
    struct pg_op *op = pg_op_queue(pg, write, false);
    buf_add_str(&op->key, STR("store/id"));
    op->read_bytes = op->key.n;
    op->notify = write != PG_NO_WRITE; /* a read-only store may be waiting for the ID */
    op->done = on_id;
    return op;
}

static void on_id(struct postgres *pg, struct pg_op *op)
{
    struct store_status status;
    cas_status(&pg->cas.store, &status);
    if (op->n_rows > 0 && store_id_parse(pg_field(op->rows, op->first_row, PG_VALUE), status.id)) {
        cas_set_id(&pg->cas, status.id);
    } else if (op->write == PG_NO_WRITE && op->outcome == CAS_DONE && !pg->cas.options.read_only) {
        /* The row is missing. Write back the ID that this process already knows, or generate one. */
        if (status.id[0] == '\0') {
            store_id_generate(status.id);
        }
        buf_add_str(&queue_id(pg, PG_INSERT)->value, str_of(status.id));
    }
}

void pg_load_store_id(struct postgres *pg)
{
    (void)queue_id(pg, PG_NO_WRITE);
}

/* --- the agents' standby state --- */

static void on_standby_state(struct postgres *pg, struct pg_op *op)
{
    struct standby_state_request *standby_state = op->user;
    standby_state->err = op->outcome == CAS_DONE ? EA_OK : EA_UNAVAILABLE;
    (void)snprintf(standby_state->reason, sizeof standby_state->reason, "%s",
                   op->reason != NULL ? op->reason : "the status row is locked; retry");
    if (standby_state->err == EA_OK) {
        struct buf buffer = BUF_EMPTY;
        struct str text =
            pg_unescape(op->n_rows > 0 ? pg_field(op->rows, op->first_row, PG_VALUE) : STR(""), &buffer);
        (void)snprintf(standby_state->text, sizeof standby_state->text, "%.*s", STR_ARG(text));
        buf_fini(&buffer);
        pg->standby_state.name_hash = str_hash(str_of(standby_state->name), 0);
        memcpy(pg->standby_state.text, standby_state->text, sizeof pg->standby_state.text);
    }
    pg->standby_state.is_current = standby_state->err == EA_OK;
    standby_state->done(standby_state);
}

static void on_standby_states(struct postgres *pg, struct pg_op *op)
{
    struct standby_state_request *request = op->user;
    struct buf name = BUF_EMPTY;
    for (int row = op->first_row; row < op->first_row + op->n_rows; row++) {
        struct str key = pg_field(op->rows, row, PG_KEY);
        if (key.n > op->read_bytes) {
            request->row(request->user, pg_unescape(str_of(key.p + op->read_bytes), &name),
                         pg_field(op->rows, row, PG_VALUE), 1);
        }
    }
    buf_fini(&name);
    request->err = op->outcome == CAS_DONE ? EA_OK : EA_UNAVAILABLE;
    (void)snprintf(request->reason, sizeof request->reason, "%s", op->reason != NULL ? op->reason : "");
    request->done(request);
}

static void list_standby_states(struct postgres *pg, struct standby_state_request *request)
{
    struct pg_op *op = pg_op_queue(pg, PG_NO_WRITE, false);
    buf_add_str(&op->key, STR(PG_STANDBY_STATE_PREFIX "*"));
    op->read_bytes = op->key.n - 1;
    op->done = on_standby_states;
    op->user = request;
}

void pg_standby_state(struct store *store, struct standby_state_request *standby_state)
{
    struct postgres *pg = postgres_of(store);
    if (standby_state->row != NULL) {
        list_standby_states(pg, standby_state);
        return;
    }
    standby_state->poll_ms = STANDBY_STATE_POLL_MS;
    if (!standby_state->write && pg->knows_epoch && pg->standby_state.is_current &&
        pg->standby_state.name_hash == str_hash(str_of(standby_state->name), 0)) {
        memcpy(standby_state->text, pg->standby_state.text, sizeof standby_state->text);
        standby_state->err = EA_OK;
        standby_state->done(standby_state);
        return;
    }
    struct pg_op *op = pg_op_queue(pg, standby_state->write ? PG_PUT : PG_NO_WRITE, false);
    buf_add_str(&op->key, STR(PG_STANDBY_STATE_PREFIX));
    pg_escape(&op->key, str_of(standby_state->name));
    pg_escape(&op->value, standby_state->write ? str_of(standby_state->text) : STR(""));
    op->read_bytes = op->key.n;
    op->notify = standby_state->write;
    op->done = on_standby_state;
    op->user = standby_state;
}
