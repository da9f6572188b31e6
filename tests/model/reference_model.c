/* The rules in their simplest form: see model.h, and core/DESIGN.md for the numbers. */
#include "reference_model.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "core/checkpoints.h"
#include "core/lease.h"
#include "core/names.h"

#define CANDIDATES_KEPT   64
#define CANDIDATE_KEPT_MS 60000
#define US_PER_MS         1000

struct text {
    size_t n;
    char bytes[NAME_BYTES_MAX];
};

struct candidate {
    struct text name;
    int32_t priority;
    struct mono seen;
    struct wall last_seen;
};

struct happening { /* an event, with the words it points at */
    struct election_event event;
    struct text leader;
    struct text previous;
};

struct tenure {
    struct text leader;
    uint64_t token;
    struct mono expires;
    int32_t term_ms;
    int32_t recorded_ms; /* the longest term promised, which a restart grants again (S3) */
    struct wall elected_at;
    struct wall renewed_at;
    uint64_t renewals; /* campaigns and extensions of the leader since it was elected */
    struct mono seen;
    int32_t priority;
    uint64_t sequence;   /* of the last checkpoint write that had one */
    bool is_overwritten; /* a write without a sequence number has followed it */
};

struct election {
    struct text kind;
    struct text name;
    bool led;
    struct tenure lease; /* of the present leader, or of the last one */
    struct buf metadata; /* the current leader's */
    struct election_options options;
    bool is_kept;                 /* an operator has set the options */
    struct mono locked_until;     /* not led: until then only the last leader is elected */
    uint64_t vacated;             /* not led: its place in the order in which elections became vacant */
    struct candidate *candidates; /* without the leader, most recently seen first */
    size_t n_candidates;
    struct happening *events; /* oldest first */
    size_t n_events;
};

struct reference_model {
    struct model_options options;
    struct hlc tokens;
    struct election **elections;
    size_t n;
    uint64_t vacations;
    struct checkpoints checkpoints;
    struct checkpoints kept_options;
};

/* --- words and lists --- */

static struct text text_of(struct str s)
{
    struct text text = {.n = s.n};
    assert(s.n <= sizeof text.bytes);
    if (s.n > 0) {
        memcpy(text.bytes, s.p, s.n);
    }
    return text;
}

static struct str str_of_text(const struct text *text)
{
    return (struct str){text->bytes, text->n};
}

static bool same(const struct text *text, struct str s)
{
    return str_eq(str_of_text(text), s);
}

struct reference_model *model_new(const struct model_options *options)
{
    struct reference_model *model = mem_zalloc(sizeof *model);
    model->options = *options;
    model->tokens.last = options->first_token;
    checkpoints_init(&model->checkpoints, 0);
    checkpoints_init(&model->kept_options, 0);
    return model;
}

static void free_election(struct election *election)
{
    mem_free(election->candidates);
    mem_free(election->events);
    buf_fini(&election->metadata);
    mem_free(election);
}

void model_free(struct reference_model *model)
{
    for (size_t i = 0; i < model->n; i++) {
        free_election(model->elections[i]);
    }
    mem_free(model->elections);
    checkpoints_fini(&model->checkpoints);
    checkpoints_fini(&model->kept_options);
    mem_free(model);
}

static struct election *find(const struct reference_model *model, struct str kind, struct str name)
{
    for (size_t i = 0; i < model->n; i++) {
        struct election *election = model->elections[i];
        if (same(&election->kind, kind) && same(&election->name, name)) {
            return election;
        }
    }
    return NULL;
}

static struct election *add(struct reference_model *model, struct str kind, struct str name)
{
    struct election *election = mem_zalloc(sizeof *election);
    election->kind = text_of(kind);
    election->name = text_of(name);
    model->elections = mem_realloc(model->elections, (model->n + 1) * sizeof(struct election *));
    model->elections[model->n++] = election;
    return election;
}

/* V3: of the vacant elections the ones that became vacant last are remembered. */
static void forget_vacant(struct reference_model *model)
{
    size_t vacant = 0;
    size_t oldest = 0;
    for (size_t i = 0; i < model->n; i++) {
        const struct election *election = model->elections[i];
        if (!election->led && !election->is_kept) {
            if (vacant++ == 0 || election->vacated < model->elections[oldest]->vacated) {
                oldest = i;
            }
        }
    }
    if (vacant > model->options.vacant_kept) {
        free_election(model->elections[oldest]);
        model->elections[oldest] = model->elections[--model->n];
    }
}

/* --- candidates --- */

static void forget_candidates(struct election *election, struct mono now)
{
    while (election->n_candidates > 0) {
        const struct candidate *last = &election->candidates[election->n_candidates - 1];
        if (mono_before(now, mono_add_ms(last->seen, CANDIDATE_KEPT_MS)) &&
            election->n_candidates <= CANDIDATES_KEPT) {
            break;
        }
        election->n_candidates--;
    }
}

/* Removes a candidate; its priority, or the default if it is not remembered. */
static int32_t take_candidate(struct election *election, struct str name)
{
    for (size_t i = 0; i < election->n_candidates; i++) {
        if (same(&election->candidates[i].name, name)) {
            int32_t priority = election->candidates[i].priority;
            election->n_candidates--;
            memmove(&election->candidates[i], &election->candidates[i + 1],
                    (election->n_candidates - i) * sizeof election->candidates[0]);
            return priority;
        }
    }
    return PRIORITY_DEFAULT;
}

static void put_candidate(struct election *election, struct mono now, const struct candidate *candidate)
{
    (void)take_candidate(election, str_of_text(&candidate->name));
    forget_candidates(election, now);
    size_t i = 0;
    while (i < election->n_candidates && mono_before(candidate->seen, election->candidates[i].seen)) {
        i++;
    }
    election->candidates =
        mem_realloc(election->candidates, (election->n_candidates + 1) * sizeof election->candidates[0]);
    memmove(&election->candidates[i + 1], &election->candidates[i],
            (election->n_candidates - i) * sizeof election->candidates[0]);
    election->candidates[i] = *candidate;
    election->n_candidates++;
    forget_candidates(election, now);
}

/* --- beginning and ending a tenure: the only sources of events (V1) --- */

static void tell(struct reference_model *model, struct election *election, enum election_action action,
                 struct wall at, const struct text *previous)
{
    if (election->n_events == ELECTION_EVENTS_KEPT) {
        election->n_events--;
        memmove(&election->events[0], &election->events[1], election->n_events * sizeof election->events[0]);
    }
    election->events = mem_realloc(election->events, (election->n_events + 1) * sizeof election->events[0]);
    struct happening *happening = &election->events[election->n_events++];
    happening->leader = election->lease.leader;
    happening->previous = *previous;
    happening->event = (struct election_event){.at = at, .action = action, .token = election->lease.token};
    if (model->options.event != NULL) {
        struct election_event event = happening->event;
        event.kind = str_of_text(&election->kind);
        event.election = str_of_text(&election->name);
        event.leader = str_of_text(&happening->leader);
        event.previous = str_of_text(&happening->previous);
        event.metadata = buf_str(&election->metadata);
        model->options.event(model->options.arg, &event);
    }
}

/* The present leader leads no more, and becomes a candidate like any other. */
static void unseat(struct election *election, struct mono now)
{
    const struct tenure *old = &election->lease;
    assert(election->led);
    election->led = false;
    buf_clear(&election->metadata);
    put_candidate(election, now, &(struct candidate){old->leader, old->priority, old->seen, old->renewed_at});
}

/* Starts a tenure. `token` is greater than every earlier one (T1). */
static void seat(struct election *election, struct mono now, struct wall wall, struct str leader,
                 uint64_t token, int32_t term_ms, struct mono not_before)
{
    assert(!election->led && token > election->lease.token);
    forget_candidates(election, now);
    int32_t priority = take_candidate(election, leader);
    election->led = true;
    election->locked_until = (struct mono){0};
    election->lease = (struct tenure){
        .leader = text_of(leader),
        .token = token,
        .expires = lease_expiry(now, term_ms, not_before),
        .term_ms = term_ms,
        .recorded_ms = term_ms,
        .elected_at = wall,
        .renewed_at = wall,
        .seen = now,
        .priority = priority,
    };
}

static void grant(struct reference_model *model, struct election *election, struct mono now, struct wall wall,
                  struct str leader, uint64_t token, int32_t term_ms)
{
    struct text previous = election->lease.leader;
    seat(election, now, wall, leader, token, term_ms, now);
    tell(model, election, ACTION_ELECTED, wall, &previous);
}

static void end(struct reference_model *model, struct election *election, struct mono now, struct wall at,
                enum election_action action)
{
    unseat(election, now);
    tell(model, election, action, at, &(struct text){0});
}

static void set_options(struct election *election, const struct election_options *options)
{
    if (!election_options_are_set(&election->options)) {
        election->options = *options;
    }
}

static void vacate(struct reference_model *model, struct election *election, struct mono now, struct wall at,
                   enum election_action action)
{
    end(model, election, now, at, action);
    election->vacated = ++model->vacations;
    forget_vacant(model); /* the election itself may be gone now */
}

/* L5: over at exactly `expires`. */
static bool is_over(const struct election *election, struct mono now)
{
    return election->led && !mono_before(now, election->lease.expires);
}

static void expire(struct reference_model *model, struct election *election, struct mono now,
                   struct wall wall)
{
    struct wall at = {wall.us - mono_sub(now, election->lease.expires)};
    election->locked_until = mono_add_ms(election->lease.expires, election->options.lock_delay_ms);
    vacate(model, election, now, at, ACTION_EXPIRED);
}

void model_sweep(struct reference_model *model, struct mono now, struct wall wall)
{
    for (;;) {
        struct election *first = NULL;
        for (size_t i = 0; i < model->n; i++) {
            struct election *election = model->elections[i];
            if (is_over(election, now) &&
                (first == NULL || mono_before(election->lease.expires, first->lease.expires))) {
                first = election;
            }
        }
        if (first == NULL) {
            return;
        }
        expire(model, first, now, wall);
    }
}

/* --- the operations; `election` is NULL when nothing is known of it --- */

struct question {
    struct reference_model *model;
    struct election *election;
    struct mono now;
    struct wall wall;
    struct election_request *request;
};

static bool is_led(const struct question *q)
{
    return q->election != NULL && q->election->led;
}

static bool leads(const struct question *q, struct str name)
{
    return is_led(q) && same(&q->election->lease.leader, name);
}

static struct lease_version version_of(const struct tenure *tenure)
{
    return (struct lease_version){.at = (uint64_t)tenure->seen.us, .by = 1 + tenure->renewals};
}

static enum err show_tenure(const struct question *q, enum err err)
{
    if (is_led(q)) {
        const struct tenure *tenure = &q->election->lease;
        q->request->lease = (struct election_lease){
            .leader = str_of_text(&tenure->leader),
            .token = tenure->token,
            .version = version_of(tenure),
            .expires = tenure->expires,
            .term_ms = tenure->term_ms,
            .elected_at = tenure->elected_at,
            .renewed_at = tenure->renewed_at,
            .options = q->election->options,
            .metadata = buf_str(&q->election->metadata),
        };
    }
    return err;
}

/* T5: 0 when there are no more; then nothing may change. */
static uint64_t next_token(const struct question *q)
{
    uint64_t token = hlc_next(&q->model->tokens, q->wall);
    if (token == 0) {
        q->request->reason = STR("the range of fencing tokens is exhausted");
    }
    return token;
}

static void take_metadata(const struct question *q)
{
    if (q->request->metadata.n > 0) {
        buf_clear(&q->election->metadata);
        buf_add_str(&q->election->metadata, q->request->metadata);
    }
}

/* A leader is heard of again: its term starts anew, and nothing it was promised gets shorter. */
static void renew(const struct question *q)
{
    struct tenure *tenure = &q->election->lease;
    tenure->term_ms = q->request->term_ms;
    tenure->expires = lease_expiry(q->now, q->request->term_ms, tenure->expires); /* L3 */
    if (tenure->recorded_ms < q->request->term_ms) {
        tenure->recorded_ms = q->request->term_ms;
    }
    tenure->renewed_at = q->wall;
    tenure->renewals++;
    tenure->seen = q->now;
    take_metadata(q);
}

static enum err campaign(struct question *q)
{
    struct election_request *request = q->request;
    request->renewed = false;
    if (q->election != NULL && !is_led(q) && mono_before(q->now, q->election->locked_until) &&
        !request->by_handover && !same(&q->election->lease.leader, request->candidate)) { /* E10 */
        request->lease.expires = q->election->locked_until;
        request->lease.options = q->election->options;
        election_request_block(request, BLOCK_LOCK_DELAY, q->election->locked_until);
        return EA_OK;
    }
    if (is_led(q)) {
        set_options(q->election, &request->options);
    }
    if (is_led(q) && !leads(q, request->candidate)) {
        put_candidate(q->election, q->now,
                      &(struct candidate){text_of(request->candidate), request->priority, q->now, q->wall});
        return show_tenure(q, EA_OK);
    }
    request->renewed = is_led(q) && q->election->lease.token > request->past;
    if (request->renewed) { /* T3, T4: adopted */
        renew(q);
    } else {
        uint64_t token = next_token(q);
        if (token == 0) {
            return EA_UNAVAILABLE;
        }
        if (is_led(q)) { /* T4 */
            end(q->model, q->election, q->now, q->wall, ACTION_RESIGNED);
        } else if (q->election == NULL) {
            q->election = add(q->model, request->kind, request->election);
        }
        take_metadata(q);
        grant(q->model, q->election, q->now, q->wall, request->candidate, token, request->term_ms);
        set_options(q->election, &request->options);
    }
    q->election->lease.priority = request->priority;
    request->elected = true;
    return show_tenure(q, EA_OK);
}

static enum err extend(struct question *q)
{
    if (!is_led(q)) {
        return EA_NOT_FOUND; /* E4 */
    }
    uint64_t token = q->request->token;
    if (!leads(q, q->request->candidate) || (token != 0 && token != q->election->lease.token)) {
        return show_tenure(q, EA_HELD);
    }
    struct lease_version replaced = version_of(&q->election->lease);
    renew(q);
    enum err err = show_tenure(q, EA_OK);
    q->request->lease.replaced = replaced;
    return err;
}

static enum err resign(struct question *q)
{
    const struct election_request *request = q->request;
    bool led = leads(q, request->candidate);
    bool other = led && request->token != 0 && request->token != q->election->lease.token;
    bool promised = led && request->version.by != 0 &&
                    !lease_version_equal(request->version, version_of(&q->election->lease));
    if (!led || other || promised) {
        return EA_NOT_FOUND; /* E5 */
    }
    vacate(q->model, q->election, q->now, q->wall, ACTION_RESIGNED);
    return EA_OK;
}

static enum err handover(struct question *q)
{
    const struct election_request *request = q->request;
    bool from_fails = request->from.n > 0 && !leads(q, request->from);
    bool token_fails = request->token != 0 && (!is_led(q) || request->token != q->election->lease.token);
    bool promised = request->version.by != 0 &&
                    (!is_led(q) || !lease_version_equal(request->version, version_of(&q->election->lease)));
    if (from_fails || token_fails || promised) {
        return show_tenure(q, EA_HELD); /* E6 */
    }
    uint64_t token = next_token(q);
    if (token == 0) {
        return EA_UNAVAILABLE;
    }
    if (!is_led(q)) {
        if (q->election == NULL) {
            q->election = add(q->model, request->kind, request->election);
        }
        take_metadata(q);
        grant(q->model, q->election, q->now, q->wall, request->candidate, token, request->term_ms);
        return show_tenure(q, EA_OK);
    }
    /* E7: in one step, and not shorter than what the old leader was promised. */
    bool to_itself = leads(q, request->candidate);
    int32_t old_priority = q->election->lease.priority;
    struct text previous = q->election->lease.leader;
    struct mono old_expires = q->election->lease.expires;
    int64_t old_left_ms = (mono_sub(old_expires, q->now) + US_PER_MS - 1) / US_PER_MS;
    unseat(q->election, q->now);
    seat(q->election, q->now, q->wall, request->candidate, token, request->term_ms, old_expires);
    if (q->election->lease.recorded_ms < old_left_ms) {
        q->election->lease.recorded_ms = (int32_t)old_left_ms;
    }
    if (to_itself) {
        q->election->lease.priority = old_priority;
    }
    take_metadata(q);
    tell(q->model, q->election, ACTION_HANDED_OVER, q->wall, &previous);
    return show_tenure(q, EA_OK);
}

static enum err get(struct question *q)
{
    return show_tenure(q, is_led(q) ? EA_OK : EA_NOT_FOUND);
}

static enum err replace_options(struct question *q)
{
    const struct election_request *request = q->request;
    struct election *election =
        q->election != NULL ? q->election : add(q->model, request->kind, request->election);
    if (mono_before(q->now, election->locked_until)) {
        election->locked_until = mono_add_ms(election->locked_until, request->options.lock_delay_ms -
                                                                         election->options.lock_delay_ms);
    }
    election->options = request->options;
    election->is_kept = election_options_are_set(&request->options);
    checkpoints_put_options(&q->model->kept_options, request->kind, request->election, &request->options);
    if (!election->led) {
        election->vacated = ++q->model->vacations;
        forget_vacant(q->model);
    }
    return EA_OK;
}

static enum err set_checkpoint(struct question *q)
{
    uint64_t token = q->request->token;
    if (!leads(q, q->request->candidate) || (token != 0 && token != q->election->lease.token)) {
        return show_tenure(q, is_led(q) ? EA_HELD : EA_NOT_FOUND);
    }
    struct tenure *lease = &q->election->lease;
    uint64_t sequence = q->request->sequence;
    q->request->is_overtaken = sequence != 0 && (sequence < lease->sequence ||
                                                 (sequence == lease->sequence && lease->is_overwritten));
    if (q->request->is_overtaken) {
        return EA_OK; /* C1 */
    }
    lease->is_overwritten = sequence == 0;
    lease->sequence = sequence != 0 ? sequence : lease->sequence;
    return checkpoints_set(&q->model->checkpoints, q->request);
}

static enum err get_checkpoint(struct question *q)
{
    return checkpoints_get(&q->model->checkpoints, q->request);
}

/* --- the large answers, copied into the request's arena --- */

static void show_candidate(const struct question *q, struct election_candidate candidate)
{
    struct election_info *info = &q->request->info;
    candidate.name = arena_str(q->request->arena, candidate.name);
    info->candidates[info->n_candidates++] = candidate;
}

static void show_candidates(const struct question *q)
{
    const struct election *election = q->election;
    const struct election_candidate leader = {str_of_text(&election->lease.leader), election->lease.priority,
                                              election->lease.renewed_at, true};
    bool leader_due = election->led;
    q->request->info.candidates =
        arena_alloc(q->request->arena, (election->n_candidates + 1) * sizeof(struct election_candidate));
    for (size_t i = 0; i < election->n_candidates; i++) {
        const struct candidate *candidate = &election->candidates[i];
        if (leader_due && !mono_before(election->lease.seen, candidate->seen)) {
            show_candidate(q, leader);
            leader_due = false;
        }
        show_candidate(q, (struct election_candidate){str_of_text(&candidate->name), candidate->priority,
                                                      candidate->last_seen, false});
    }
    if (leader_due) {
        show_candidate(q, leader);
    }
}

static enum err info(struct question *q)
{
    if (q->election == NULL) {
        return EA_NOT_FOUND;
    }
    struct election_info *answer = &q->request->info;
    struct arena *arena = q->request->arena;
    forget_candidates(q->election, q->now);
    answer->options = q->election->options;
    if (!is_led(q) && mono_before(q->now, q->election->locked_until)) {
        election_request_block(q->request, BLOCK_LOCK_DELAY, q->election->locked_until);
    }
    show_candidates(q);
    answer->n_events = q->election->n_events;
    answer->events = arena_zalloc(arena, (answer->n_events + 1) * sizeof answer->events[0]);
    for (size_t i = 0; i < answer->n_events; i++) {
        const struct happening *happening = &q->election->events[i];
        answer->events[i] = happening->event;
        answer->events[i].kind = q->request->kind;
        answer->events[i].election = q->request->election;
        answer->events[i].leader = arena_str(arena, str_of_text(&happening->leader));
        answer->events[i].previous = arena_str(arena, str_of_text(&happening->previous));
    }
    return show_tenure(q, EA_OK);
}

static int compare_leaders(const void *a, const void *b)
{
    const struct election_leader *left = a;
    const struct election_leader *right = b;
    return str_cmp(left->election, right->election);
}

static enum err list(struct question *q)
{
    const struct reference_model *model = q->model;
    const struct election_request *request = q->request;
    struct election_list *answer = &q->request->list;
    answer->leaders = arena_zalloc(request->arena, (model->n + 1) * sizeof answer->leaders[0]);
    for (size_t i = 0; i < model->n; i++) {
        const struct election *election = model->elections[i];
        if (election->led && !is_over(election, q->now) && same(&election->kind, request->kind) &&
            str_cmp(str_of_text(&election->name), request->after) > 0) {
            answer->leaders[answer->n++] = (struct election_leader){
                .election = arena_str(request->arena, str_of_text(&election->name)),
                .leader = arena_str(request->arena, str_of_text(&election->lease.leader)),
                .token = election->lease.token,
                .metadata = arena_str(request->arena, buf_str(&election->metadata)),
            };
        }
    }
    qsort(answer->leaders, answer->n, sizeof answer->leaders[0], compare_leaders);
    if (answer->n > request->page_size) {
        answer->n = request->page_size;
        answer->more = true;
    }
    return EA_OK;
}

static enum err list_checkpoints(struct question *q)
{
    checkpoints_list(&q->model->checkpoints, &q->model->kept_options, q->request);
    for (size_t i = 0; i < q->request->list.n; i++) {
        struct election_leader *row = &q->request->list.leaders[i];
        const struct election *election = find(q->model, row->kind, row->election);
        if (election != NULL && election->led && !is_over(election, q->now)) {
            row->leader = arena_str(q->request->arena, str_of_text(&election->lease.leader));
        }
    }
    return EA_OK;
}

void model_decide(struct reference_model *model, struct mono now, struct wall wall,
                  struct election_request *request)
{
    static enum err (*const operations[OP_COUNT])(struct question *) = {
        [OP_CAMPAIGN] = campaign,
        [OP_RENEW] = extend,
        [OP_RESIGN] = resign,
        [OP_HANDOVER] = handover,
        [OP_GET] = get,
        [OP_INFO] = info,
        [OP_LIST] = list,
        [OP_SET_OPTIONS] = replace_options,
        [OP_SET_CHECKPOINT] = set_checkpoint,
        [OP_GET_CHECKPOINT] = get_checkpoint,
        [OP_LIST_CHECKPOINTS] = list_checkpoints,
    };
    struct question q = {.model = model, .now = now, .wall = wall, .request = request};
    election_request_clear(request, EA_OK, (struct str){0});
    if (!election_op_is_paged(request->op)) {
        struct election *election = find(model, request->kind, request->election);
        if (election != NULL && is_over(election, now)) {
            expire(model, election, now, wall); /* before whatever follows (V2) */
            election = find(model, request->kind, request->election);
        }
        q.election = election;
    }
    assert(operations[request->op] != NULL);
    request->err = operations[request->op](&q);
}

/* --- restarts, counts, checks --- */

bool model_restore(struct reference_model *model, struct mono now, const struct stored_lease *record)
{
    if (find(model, record->kind, record->election) != NULL) {
        return false;
    }
    struct election *election = add(model, record->kind, record->election);
    seat(election, now, record->elected_at, record->leader, record->token, record->term_ms, now); /* S3 */
    if (model->tokens.last < record->token) {
        model->tokens.last = record->token;
    }
    return true;
}

void model_each(const struct reference_model *model,
                void (*visit)(void *arg, const struct stored_lease *record), void *arg)
{
    for (size_t i = 0; i < model->n; i++) {
        const struct election *election = model->elections[i];
        if (election->led) {
            struct stored_lease record = {
                .kind = str_of_text(&election->kind),
                .election = str_of_text(&election->name),
                .leader = str_of_text(&election->lease.leader),
                .token = election->lease.token,
                .term_ms = election->lease.recorded_ms,
                .elected_at = election->lease.elected_at,
            };
            visit(arg, &record);
        }
    }
}

static uint64_t count_kind(const struct reference_model *model, struct mono now, size_t from, size_t to,
                           struct str kind)
{
    uint64_t found = 0;
    for (size_t i = from; i < to; i++) {
        const struct election *election = model->elections[i];
        found += election->led && !is_over(election, now) && same(&election->kind, kind);
    }
    return found;
}

void model_count(const struct reference_model *model, struct mono now,
                 void (*row)(void *arg, struct str kind, uint64_t elections), void *arg)
{
    for (size_t i = 0; i < model->n; i++) {
        struct str kind = str_of_text(&model->elections[i]->kind);
        bool is_first = count_kind(model, now, 0, i, kind) == 0;
        uint64_t elections = count_kind(model, now, i, model->n, kind);
        if (is_first && elections > 0 && count_kind(model, now, i, i + 1, kind) == 1) {
            row(arg, kind, elections);
        }
    }
}

static void check_election(const struct reference_model *model, const struct election *election,
                           struct mono now)
{
    const struct tenure *tenure = &election->lease;
    assert(find(model, str_of_text(&election->kind), str_of_text(&election->name)) == election); /* N2, E1 */
    if (!election->led && tenure->token == 0) {
        return; /* it has options, and never had a leader */
    }
    assert(tenure->token > 0 && tenure->token < HLC_LIMIT && tenure->token <= model->tokens.last); /* T5 */
    assert(tenure->term_ms > 0 && tenure->term_ms <= tenure->recorded_ms);
    assert(!election->led ||
           mono_sub(tenure->expires, now) <= (int64_t)tenure->recorded_ms * US_PER_MS);              /* L4 */
    assert(election->n_candidates <= CANDIDATES_KEPT && election->n_events <= ELECTION_EVENTS_KEPT); /* V3 */
    for (size_t i = 0; i < election->n_candidates; i++) {
        const struct candidate *candidate = &election->candidates[i];
        assert(i == 0 || !mono_before(election->candidates[i - 1].seen, candidate->seen));
        assert(!election->led || !same(&candidate->name, str_of_text(&tenure->leader)));
    }
}

void model_check(const struct reference_model *model, struct mono now)
{
    size_t vacant = 0;
    for (size_t i = 0; i < model->n; i++) {
        vacant += !model->elections[i]->led;
        check_election(model, model->elections[i], now);
    }
    assert(vacant <= model->options.vacant_kept); /* V3 */
}
