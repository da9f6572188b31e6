#include "electctl/pause/holder.h"

#include "base/list.h"
#include "base/mem.h"
#include "core/election_map.h"
#include "core/write_order.h"

#define REQUEST_MS  3000
#define ANNOUNCE_MS 750
/* A drain begins at the leader's next renewal. If it takes longer than this allows, it is repeated. */
#define DRAIN_SLACK_MS 30000

/* Each class of requests has its own limit, so that a renewal never waits behind a drain. */
enum pause_class { CLASS_URGENT, CLASS_ORDINARY, CLASS_WAITING, CLASS_COUNT };

/* Each request to an agent needs a connection. */
static const unsigned agent_limits[CLASS_COUNT] = {64, 64, 512};
#define STORE_LIMIT 256
/* Beyond this many waiting requests, a drain continues at the agent without a connection, and the pause polls it. */
#define FOREGROUND_MAX 448

struct pause_queue {
    struct list entries;
    unsigned in_flight;
};

struct pause_entry {
    struct election_key key;
    struct pause_holder *holder;
    struct pause_lease lease;
    struct loop_timer timer;
    struct list link;
    struct pause_queue *sent_from; /* NULL unless a request is in flight */
    struct election_request request;
    struct http_request http;
    struct arena arena;
    uint64_t announced_token;
    struct mono announced_at;
};

struct pause_holder {
    struct ctl_session *session;
    struct loop *loop;
    const struct pause_settings *settings;
    struct election_map by_name;
    struct pause_entry **entries;
    size_t n;
    struct pause_queue queues[CLASS_COUNT];
    struct loop_timer send_timer;
    struct direct_observer observer; /* in use once a direct pause has a command's job */
    struct direct_observer *next_observer;
    bool is_releasing;
    bool is_closed;
};

/* Does for a direct pause what an agent does for a handover (scheduler/DESIGN.md). */
static void announce(struct pause_entry *entry, struct mono now)
{
    const struct pause_lease *lease = &entry->lease;
    uint64_t token = pause_lease_challenged_token(lease, now);
    if (token == entry->announced_token &&
        (token == 0 || mono_before(now, mono_add_ms(entry->announced_at, ANNOUNCE_MS)))) {
        return;
    }
    entry->announced_token = token;
    entry->announced_at = now;
    direct_publish(entry->holder->session->direct,
                   &(struct peer_message){.type = token != 0 ? PEER_STEP_DOWN : PEER_HANDOVER_DONE,
                                          .kind = entry->key.kind,
                                          .election = entry->key.election,
                                          .token = token != 0 ? token : 1,
                                          .candidate = str_of(lease->candidate),
                                          .by_handover = true,
                                          .drain_ms = token != 0 ? lease->settings->drain_ms : 0});
}

static void schedule(struct pause_entry *entry)
{
    const struct pause_holder *holder = entry->holder;
    if (holder->is_releasing || entry->lease.is_ceded) {
        pause_lease_release(&entry->lease, loop_now(holder->loop), loop_wall(holder->loop));
    }
    if (holder->settings->is_direct) {
        announce(entry, loop_now(holder->loop));
    }
    if (entry->lease.step != PAUSE_DONE) {
        loop_timer_start(holder->loop, &entry->timer, entry->lease.due);
    }
}

static void complete(struct pause_entry *entry, struct ctl_response *response)
{
    struct pause_holder *holder = entry->holder;
    entry->sent_from->in_flight--;
    entry->sent_from = NULL;
    if (!holder->is_closed) {
        pause_lease_on_response(&entry->lease, response, entry->request.start, loop_now(holder->loop),
                                loop_wall(holder->loop));
        schedule(entry);
        loop_timer_start(holder->loop, &holder->send_timer, loop_now(holder->loop));
    }
    response_fini(response);
}

static void on_store_result(struct election_request *request)
{
    struct pause_entry *entry = request->user;
    struct ctl_response response = {.json = NULL};
    direct_convert_result(entry->holder->session->direct, request, &response);
    complete(entry, &response);
}

static void send_queued(struct loop *loop, struct loop_timer *timer);
static void enqueue(struct pause_entry *entry);

static void on_agent_response(struct http_request *request)
{
    struct pause_entry *entry = request->user;
    struct ctl_response response;
    response_init(&response, request);
    bool is_standby = election_block_parse(str_of(response_text(&response, "blocked"))) == BLOCK_STANDBY;
    if (response.err == EA_OK && (err_retryable(response.result) || is_standby)) {
        http_client_avoid(entry->holder->session->agent.client, request);
    }
    complete(entry, &response);
    /* The client keeps few idle connections, so use this one before the next response arrives. */
    if (entry->lease.write != NULL && entry->lease.step != PAUSE_DONE &&
        !mono_before(loop_now(entry->holder->loop), entry->lease.due)) {
        loop_timer_stop(entry->holder->loop, &entry->timer);
        enqueue(entry);
    }
    send_queued(entry->holder->loop, &entry->holder->send_timer);
}

static void send_request(struct pause_entry *entry)
{
    const struct pause_holder *holder = entry->holder;
    struct election_request *request = &entry->request;
    struct agent_request_fields fields;
    entry->lease.may_drain_in_background = holder->queues[CLASS_WAITING].in_flight > FOREGROUND_MAX;
    *request = pause_lease_request(&entry->lease, &fields);
    request->start = loop_refresh(holder->loop);
    request->deadline = mono_add_ms(request->start, fields.drain_ms > 0 ? fields.drain_ms + DRAIN_SLACK_MS
                                                                        : fields.wait_ms + REQUEST_MS);
    if (request->op == OP_SET_CHECKPOINT) {
        request->sequence = write_order_next_sequence(loop_wall(holder->loop));
    }
    if (holder->settings->is_direct) {
        arena_reset(&entry->arena);
        request->arena = &entry->arena;
        request->done = on_store_result;
        request->user = entry;
        direct_submit(holder->session->direct, request);
        return;
    }
    struct buf path = BUF_EMPTY;
    struct buf body = BUF_EMPTY;
    const char *method = agent_request_encode(request, &fields, &path, &body);
    entry->http = (struct http_request){.method = method,
                                        .path = buf_str(&path),
                                        .json = buf_str(&body),
                                        .deadline = request->deadline,
                                        .idempotent = true,
                                        .no_resend = true,
                                        .done = on_agent_response,
                                        .user = entry};
    http_send(holder->session->agent.client, &entry->http);
    buf_fini(&path);
    buf_fini(&body);
}

static void send_queued(struct loop *loop, struct loop_timer *timer)
{
    struct pause_holder *holder = CONTAINER_OF(timer, struct pause_holder, send_timer);
    for (size_t i = 0; i < CLASS_COUNT; i++) {
        struct pause_queue *queue = &holder->queues[i];
        unsigned limit = holder->settings->is_direct ? STORE_LIMIT : agent_limits[i];
        while (queue->in_flight < limit && !list_is_empty(&queue->entries)) {
            struct pause_entry *entry = CONTAINER_OF(queue->entries.next, struct pause_entry, link);
            list_remove(&entry->link);
            entry->sent_from = queue;
            queue->in_flight++;
            send_request(entry);
        }
    }
}

static void enqueue(struct pause_entry *entry)
{
    struct agent_request_fields fields;
    (void)pause_lease_request(&entry->lease, &fields);
    /* The requests of a write stay in one class, so that they share its connections. */
    bool is_urgent = entry->lease.step >= PAUSE_RENEW && entry->lease.write == NULL;
    enum pause_class class = fields.wait_ms + fields.drain_ms > 0 ? CLASS_WAITING
                             : is_urgent                          ? CLASS_URGENT
                                                                  : CLASS_ORDINARY;
    list_insert(&entry->holder->queues[class].entries, &entry->link);
}

static void on_due(struct loop *loop, struct loop_timer *timer)
{
    struct pause_entry *entry = CONTAINER_OF(timer, struct pause_entry, timer);
    enqueue(entry);
    send_queued(loop, &entry->holder->send_timer);
}

static void reschedule(struct pause_entry *entry)
{
    if (entry->sent_from == NULL) {
        list_remove(&entry->link);
        schedule(entry);
    }
}

/* A store has no queue. The waiting hosts of a failing command would take every vacancy before the next poll. */
static void on_store_event(struct direct_observer *observer, const struct election_event *event)
{
    struct pause_holder *holder = CONTAINER_OF(observer, struct pause_holder, observer);
    struct pause_entry *entry = election_map_find(&holder->by_name, event->kind, event->election);
    if (entry != NULL && entry->lease.is_command && entry->lease.step == PAUSE_CAMPAIGN &&
        event->action == ACTION_RESIGNED) {
        entry->lease.due = loop_now(holder->loop);
        reschedule(entry);
    }
    if (holder->next_observer != NULL) {
        holder->next_observer->on_event(holder->next_observer, event);
    }
}

static void on_store_lagged(struct direct_observer *observer, struct str kind, struct str election)
{
    const struct pause_holder *holder = CONTAINER_OF(observer, struct pause_holder, observer);
    if (holder->next_observer != NULL) {
        holder->next_observer->on_lagged(holder->next_observer, kind, election);
    }
}

struct pause_holder *pause_holder_new(struct ctl_session *session, const struct pause_settings *settings)
{
    struct pause_holder *holder = mem_alloc(sizeof *holder);
    *holder = (struct pause_holder){.session = session,
                                    .loop = session_loop(session),
                                    .settings = settings,
                                    .send_timer.fire = send_queued};
    election_map_init(&holder->by_name, rng_next(loop_rng(holder->loop)));
    for (size_t i = 0; i < CLASS_COUNT; i++) {
        list_init(&holder->queues[i].entries);
    }
    return holder;
}

struct election_name pause_name_of(const json_t *row)
{
    return (struct election_name){str_of(object_text(row, "kind")), str_of(object_text(row, "election"))};
}

struct pause_lease *pause_holder_find(struct pause_holder *holder, struct election_name name)
{
    struct pause_entry *entry = election_map_find(&holder->by_name, name.kind, name.election);
    return entry != NULL ? &entry->lease : NULL;
}

struct pause_lease *pause_holder_add(struct pause_holder *holder, const json_t *target)
{
    const struct election_name name = pause_name_of(target);
    struct pause_entry *entry = election_map_find(&holder->by_name, name.kind, name.election);
    if (entry == NULL) {
        entry = election_map_add(&holder->by_name, sizeof *entry, name.kind, name.election);
        entry->holder = holder;
        entry->timer.fire = on_due;
        list_init(&entry->link);
        arena_init(&entry->arena, NULL, 0);
        pause_lease_init(&entry->lease, holder->settings, name,
                         json_is_true(json_object_get(target, "is_job")));
        entry->lease.is_command = json_is_true(json_object_get(target, "is_command"));
        holder->entries = mem_realloc(holder->entries, (holder->n + 1) * sizeof(struct pause_entry *));
        holder->entries[holder->n++] = entry;
        schedule(entry);
    }
    if (entry->lease.is_command && holder->settings->is_direct && holder->observer.on_event == NULL) {
        holder->observer = (struct direct_observer){on_store_event, on_store_lagged};
        holder->next_observer = direct_observe(holder->session->direct, &holder->observer);
    }
    return &entry->lease;
}

struct pause_lease *pause_holder_at(const struct pause_holder *holder, size_t index)
{
    return index < holder->n ? &holder->entries[index]->lease : NULL;
}

void pause_holder_cede(struct pause_holder *holder, struct election_name name)
{
    struct pause_entry *entry = election_map_find(&holder->by_name, name.kind, name.election);
    entry->lease.may_have_run =
        entry->lease.may_have_run || pause_lease_is_pending(&entry->lease, loop_now(holder->loop));
    entry->lease.is_ceded = true;
    reschedule(entry);
}

void pause_holder_release(struct pause_holder *holder)
{
    holder->is_releasing = true;
    for (size_t i = 0; i < holder->n; i++) {
        reschedule(holder->entries[i]);
    }
}

void pause_holder_free(struct pause_holder *holder)
{
    holder->is_closed = true;
    if (holder->observer.on_event != NULL) {
        direct_observe(holder->session->direct, holder->next_observer);
    }
    loop_timer_stop(holder->loop, &holder->send_timer);
    for (size_t i = 0; i < holder->n; i++) {
        loop_timer_stop(holder->loop, &holder->entries[i]->timer);
        http_cancel(&holder->entries[i]->http);
    }
    for (size_t i = 0; i < holder->n; i++) {
        struct pause_entry *entry = holder->entries[i];
        while (holder->settings->is_direct &&
               entry->sent_from != NULL) { /* A store request cannot be canceled. */
            session_wait(holder->session, 10);
        }
        arena_fini(&entry->arena);
        election_map_remove(&holder->by_name, &entry->key);
        mem_free(entry);
    }
    election_map_fini(&holder->by_name);
    mem_free(holder->entries);
    mem_free(holder);
}
