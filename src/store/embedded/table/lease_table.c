/*
 * The rules of an election (../../../core/DESIGN.md, whose invariants are cited by number). One function per operation;
 * each refuses before its first write (E8). Two functions begin and end tenures, and with them all events:
 * tenure_begin and tenure_end; handover is the one that does both in one step.
 */
#include "store/embedded/table/lease_table.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "core/lease.h"
#include "store/embedded/table/internal.h"

#define US_PER_MS 1000

/* A decision under way. */
struct decision {
    struct book *book;
    struct book_now now;
    struct election_request *request;
    struct book_outcome *outcome;
    struct book_lease *lease; /* NULL: nothing is known of the election */
};

struct book *book_new(const struct book_options *options)
{
    struct book *book = mem_zalloc(sizeof *book);
    map_init(&book->leases);
    map_init(&book->kinds);
    wheel_init(&book->wheel, options->now);
    checkpoints_init(&book->checkpoints, options->seed);
    book->seed = options->seed;
    book->vacant_kept = options->vacant_kept;
    book->vacant_bytes_max = options->vacant_bytes > 0 ? options->vacant_bytes : SIZE_MAX;
    book->hooks = options->hooks;
    assert(options->first_token < HLC_LIMIT); /* T5 */
    book->hlc.last = options->first_token;
    return book;
}

/* Nothing is taken out of anything, since all goes: a million leases would take seconds, at the agent's end. */
static void free_lease(struct map_node *node, void *arg)
{
    struct book_lease *lease = CONTAINER_OF(node, struct book_lease, node);
    trail_free(lease->trail);
    mem_free(lease);
}

static void free_kind(struct map_node *node, void *arg)
{
    mem_free(CONTAINER_OF(node, struct book_kind, node));
}

void book_free(struct book *book)
{
    if (book == NULL) {
        return;
    }
    for (uint64_t cursor = 0; (cursor = map_scan(&book->leases, cursor, free_lease, NULL)) != 0;) {
    }
    for (uint64_t cursor = 0; (cursor = map_scan(&book->kinds, cursor, free_kind, NULL)) != 0;) {
    }
    map_fini(&book->leases);
    map_fini(&book->kinds);
    checkpoints_fini(&book->checkpoints);
    mem_free(book);
}

/* --- what hooks and answers say of a lease --- */

static struct election_options options_of(const struct book_lease *lease)
{
    return lease->trail != NULL ? lease->trail->options : (struct election_options){0};
}

static struct lease_version version_of(const struct book_lease *lease)
{
    return (struct lease_version){.at = (uint64_t)lease->renewed.us, .by = 1 + (uint64_t)lease->renewals};
}

static struct election_lease tenure_of(const struct book_lease *lease)
{
    return (struct election_lease){
        .options = options_of(lease),
        .metadata = lease_metadata(lease),
        .leader = lease_leader(lease),
        .token = lease->token,
        .version = version_of(lease),
        .expires = lease->expires,
        .term_ms = lease->term_ms,
        .elected_at = lease->elected_at,
        .renewed_at = lease->renewed_at,
    };
}

static void tell_keep(struct book *book, const struct book_lease *lease)
{
    if (book->hooks.keep != NULL) {
        struct book_record record = lease_record(lease);
        book->hooks.keep(book->hooks.arg, &record);
    }
}

static void tell_drop(struct book *book, const struct book_lease *lease, bool answered)
{
    if (book->hooks.drop != NULL) {
        book->hooks.drop(book->hooks.arg, lease_kind(lease), lease_election(lease), answered);
    }
}

/* Of an election with options. */
static void tell_remember(struct book *book, const struct book_lease *lease)
{
    if (book->hooks.remember != NULL) {
        struct book_memory memory = {
            .kind = lease_kind(lease),
            .election = lease_election(lease),
            .leader = lease_leader(lease),
            .options = lease->trail->options,
            .locked = lease->trail->locked,
        };
        book->hooks.remember(book->hooks.arg, &memory);
    }
}

static void tell_event(struct book *book, const struct book_lease *lease, enum election_action action,
                       struct wall at, struct str previous)
{
    if (book->hooks.event == NULL) {
        return;
    }
    struct election_event event = {
        .at = at,
        .action = action,
        .kind = lease_kind(lease),
        .election = lease_election(lease),
        .leader = lease_leader(lease),
        .previous = previous,
        .token = lease->token,
        .metadata = lease_metadata(lease),
    };
    book->hooks.event(book->hooks.arg, &event);
}

/* --- tenures begin and end --- */

static bool lease_led(const struct book_lease *lease)
{
    return lease != NULL && lease->led;
}

static bool lease_led_by(const struct book_lease *lease, struct str name)
{
    return lease_led(lease) && str_eq(lease_leader(lease), name);
}

/* The leader joins those who were seen lately. */
static void remember_leader(struct book *book, struct book_lease *lease, struct mono now)
{
    if (mono_sub(now, lease->renewed) < BOOK_CANDIDATE_US) {
        candidates_see(book, lease, lease_leader(lease), lease->priority, lease->renewed, lease->renewed_at,
                       now);
    }
}

/* E2: the callers are all the ways for a tenure to end, but a handover. The election is then neither led nor
 * on the list of vacant ones; the caller decides what it becomes. */
static void tenure_end(struct book *book, struct book_lease *lease, struct mono now, struct wall at,
                       enum election_action action)
{
    assert(lease->led);
    events_settle(lease);
    struct election_event event = {
        .at = at, .action = action, .leader = lease_leader(lease), .token = lease->token};
    events_push(lease, &event);
    lease->trail->locked = (struct mono){0};
    attachments_set_metadata(book, lease, STR(""));
    remember_leader(book, lease, now);
    table_unlead(book, lease);
    tell_event(book, lease, action, at, (struct str){NULL, 0});
}

/* Nobody follows. Returns what is left of the election, NULL if nothing is remembered. */
static struct book_lease *tenure_vacate(struct book *book, struct book_lease *lease, bool answered)
{
    tell_drop(book, lease, answered);
    table_tell_kind(book, lease->kind);
    table_vacate(book, lease);
    return book->vacant_kept > 0 ? lease : NULL;
}

static struct book_lease *expire(struct book *book, struct book_lease *lease, struct book_now now)
{
    assert(!mono_before(now.mono, lease->expires)); /* L5 */
    struct wall at = {now.wall.us - mono_sub(now.mono, lease->expires)};
    tenure_end(book, lease, now.mono, at, ACTION_EXPIRED);
    if (lease->trail->options.lock_delay_ms > 0) {
        lease->trail->locked = mono_add_ms(lease->expires, lease->trail->options.lock_delay_ms);
        tell_remember(book, lease);
    }
    return tenure_vacate(book, lease, false);
}

static void refuse(struct election_request *request, const char *reason)
{
    request->err = EA_UNAVAILABLE;
    request->reason = str_of(reason);
}

/* Whether a change can be written. */
static bool may_change(const struct decision *d)
{
    if (d->book->frozen != NULL) {
        refuse(d->request, d->book->frozen);
        return false;
    }
    return true;
}

/* 0, and the request refused, if a tenure can't begin now. Drawn before anything changes (T5). */
static uint64_t draw_token(const struct decision *d)
{
    if (!may_change(d)) {
        return 0;
    }
    uint64_t last = d->book->hlc.last;
    uint64_t token = hlc_next(&d->book->hlc, d->now.wall);
    if (token == 0) {
        refuse(d->request, "the range of fencing tokens is exhausted");
        return 0;
    }
    assert(token > last && token < HLC_LIMIT);           /* T1, T5 */
    assert(d->lease == NULL || token > d->lease->token); /* T1, T2 */
    return token;
}

/* Writes a tenure into an election that is neither led nor on the list of vacant ones. */
static struct book_lease *tenure_begin(struct decision *d, uint64_t token, struct mono expires,
                                       int32_t recorded_ms)
{
    const struct election_request *request = d->request;
    struct book *book = d->book;
    struct book_lease *lease = d->lease != NULL
                                   ? table_rename(book, d->lease, request->candidate)
                                   : table_add(book, request->kind, request->election, request->candidate);
    assert(mono_before(d->now.mono, expires)); /* L4 */
    lease->token = token;
    lease->mark = 0;
    lease->renewals = 0;
    lease->expires = expires;
    lease->term_ms = request->term_ms;
    lease->recorded_ms = recorded_ms;
    lease->renewed = d->now.mono;
    lease->renewed_at = d->now.wall;
    lease->elected_at = d->now.wall;
    table_lead(book, lease);
    d->lease = lease;
    d->outcome->changed = true;
    tell_keep(book, lease);
    attachments_set_metadata(book, lease, request->metadata);
    return lease;
}

/* The first candidate that names any sets them. */
static void set_options(struct book *book, struct book_lease *lease, const struct election_options *options)
{
    if (election_options_are_set(options) &&
        !(lease->trail != NULL && election_options_are_set(&lease->trail->options))) {
        trail_get(lease)->options = *options;
        tell_remember(book, lease);
    }
}

/* Somebody leads again. */
static void unlock(struct book *book, struct book_lease *lease)
{
    if (lease->trail != NULL && lease->trail->locked.us != 0) {
        lease->trail->locked = (struct mono){0};
        tell_remember(book, lease);
    }
}

/* Nobody leads: d->lease is NULL, or neither led nor on the list of vacant ones. */
static void grant(struct decision *d, uint64_t token, int32_t priority)
{
    const struct election_request *request = d->request;
    char name[UINT8_MAX];
    struct str previous = {name, 0};
    assert(request != NULL);
    if (d->lease != NULL) {
        previous.n = d->lease->leader_bytes;
        memcpy(name, lease_leader(d->lease).p, previous.n);
    }
    struct mono expires = lease_expiry(d->now.mono, request->term_ms, d->now.mono);
    struct book_lease *lease = tenure_begin(d, token, expires, request->term_ms);
    lease->implied = true;
    lease->priority = priority;
    unlock(d->book, lease);
    set_options(d->book, lease, &request->options);
    table_tell_kind(d->book, lease->kind);
    tell_event(d->book, lease, ACTION_ELECTED, d->now.wall, previous);
    d->request->lease = tenure_of(lease);
}

/* The rest of a grant to somebody when the election is vacant or unknown. */
static bool grant_vacant(struct decision *d, const int32_t *priority)
{
    uint64_t token = draw_token(d);
    if (token == 0) {
        return false;
    }
    int32_t known = PRIORITY_DEFAULT;
    if (d->lease != NULL) {
        table_occupy(d->book, d->lease);
        known = candidates_take(d->book, d->lease, d->request->candidate, d->now.mono);
    }
    grant(d, token, priority != NULL ? *priority : known);
    return true;
}

/* The term starts anew; the tenure, its token and its events stay (T3). False if refused. */
static bool renew(struct decision *d)
{
    struct book_lease *lease = d->lease;
    int32_t term_ms = d->request->term_ms;
    if (term_ms > lease->recorded_ms && !may_change(d)) {
        return false;
    }
    struct lease_version replaced = version_of(lease);
    lease->term_ms = term_ms;
    lease->expires = lease_expiry(d->now.mono, term_ms, lease->expires); /* L3 */
    lease->renewals = (lease->renewals + 1) & 0x3f;
    lease->renewed = d->now.mono;
    lease->renewed_at = d->now.wall;
    if (term_ms > lease->recorded_ms) {
        lease->recorded_ms = term_ms; /* S3 */
        d->outcome->changed = true;
        tell_keep(d->book, lease);
    }
    /* A store that cannot write still renews, so that new metadata never costs a leader its lease. */
    struct str metadata = d->request->metadata;
    if (metadata.n > 0 && d->book->frozen == NULL && !str_eq(metadata, lease_metadata(lease))) {
        attachments_set_metadata(d->book, lease, metadata);
    }
    d->request->lease = tenure_of(lease);
    d->request->lease.replaced = replaced;
    return true;
}

/* --- operations --- */

/* Nobody leads, and the work of the last leader may not have ended yet (E10). */
static bool is_locked(const struct decision *d)
{
    const struct book_lease *lease = d->lease;
    return lease != NULL && lease->trail != NULL && mono_before(d->now.mono, lease->trail->locked) &&
           !d->request->named && !str_eq(lease_leader(lease), d->request->candidate);
}

static void decide_campaign(struct decision *d)
{
    struct election_request *request = d->request;
    struct book_lease *lease = d->lease;
    request->renewed = false;
    if (!lease_led(lease) && is_locked(d)) {
        request->lease =
            (struct election_lease){.expires = lease->trail->locked, .options = options_of(lease)};
        election_request_block(request, BLOCK_LOCK_DELAY, lease->trail->locked);
        return;
    }
    if (!lease_led(lease)) {
        request->elected = grant_vacant(d, &request->priority);
        return;
    }
    set_options(d->book, lease, &request->options);
    if (!lease_led_by(lease, request->candidate)) {
        candidates_see(d->book, lease, request->candidate, request->priority, d->now.mono, d->now.wall,
                       d->now.mono);
        request->lease = tenure_of(lease);
        return;
    }
    if (lease->token > request->past) {
        request->elected = renew(d);
        request->renewed = request->elected;
        if (request->elected) {
            lease->priority = request->priority;
        }
        return;
    }
    /* T4: its own resignation of this tenure may still be under way. */
    uint64_t token = draw_token(d);
    if (token == 0) {
        return;
    }
    tenure_end(d->book, lease, d->now.mono, d->now.wall, ACTION_RESIGNED);
    (void)candidates_take(d->book, lease, request->candidate, d->now.mono);
    grant(d, token, request->priority);
    request->elected = true;
}

/* Fails the request unless its candidate holds the lease. */
static bool require_leader(struct decision *d)
{
    struct election_request *request = d->request;
    if (!lease_led(d->lease)) {
        request->err = EA_NOT_FOUND; /* E4 */
    } else if (!lease_led_by(d->lease, request->candidate) ||
               (request->token != 0 && request->token != d->lease->token)) {
        request->err = EA_HELD;
        request->lease = tenure_of(d->lease);
    }
    return request->err == EA_OK;
}

static void decide_extend(struct decision *d)
{
    if (require_leader(d)) {
        (void)renew(d); /* E3 */
    }
}

static void decide_resign(struct decision *d)
{
    struct election_request *request = d->request;
    if (!lease_led_by(d->lease, request->candidate) ||
        (request->token != 0 && request->token != d->lease->token) ||
        (request->version.by != 0 && !lease_version_is(request->version, version_of(d->lease)))) {
        request->err = EA_NOT_FOUND; /* E5 */
        return;
    }
    if (!may_change(d)) {
        return;
    }
    tenure_end(d->book, d->lease, d->now.mono, d->now.wall, ACTION_RESIGNED);
    d->outcome->changed = true;
    d->lease = tenure_vacate(d->book, d->lease, true);
}

/* From the present leader to another tenure in one step (E6, E7): nobody else comes in between. */
static void move(struct decision *d, uint64_t token)
{
    struct election_request *request = d->request;
    struct book *book = d->book;
    struct book_lease *lease = d->lease;
    int64_t left_ms = (mono_sub(lease->expires, d->now.mono) + US_PER_MS - 1) / US_PER_MS;
    int32_t recorded_ms = left_ms > request->term_ms ? (int32_t)left_ms : request->term_ms;
    struct mono expires = lease_expiry(d->now.mono, request->term_ms, lease->expires); /* L3, E7 */
    char name[UINT8_MAX];
    struct str previous = {name, lease->leader_bytes};
    memcpy(name, lease_leader(lease).p, previous.n);

    events_settle(lease);
    if (!str_eq(previous, request->candidate)) {
        remember_leader(book, lease, d->now.mono);
        lease->priority = candidates_take(book, lease, request->candidate, d->now.mono);
    }
    table_unlead(book, lease);
    lease = tenure_begin(d, token, expires, recorded_ms);
    struct election_event event = {.at = d->now.wall,
                                   .action = ACTION_HANDED_OVER,
                                   .leader = lease_leader(lease),
                                   .previous = previous,
                                   .token = token};
    events_push(lease, &event);
    tell_event(book, lease, ACTION_HANDED_OVER, d->now.wall, previous);
    request->lease = tenure_of(lease);
}

static void decide_handover(struct decision *d)
{
    struct election_request *request = d->request;
    bool led = lease_led(d->lease);
    if ((request->from.n > 0 && !lease_led_by(d->lease, request->from)) ||
        (request->token != 0 && !(led && d->lease->token == request->token)) ||
        (request->version.by != 0 && !(led && lease_version_is(request->version, version_of(d->lease))))) {
        request->err = EA_HELD;
        if (led) {
            request->lease = tenure_of(d->lease);
        }
        return;
    }
    if (!led) {
        (void)grant_vacant(d, NULL);
        return;
    }
    uint64_t token = draw_token(d);
    if (token != 0) {
        move(d, token);
    }
}

static void decide_get(struct decision *d)
{
    if (lease_led(d->lease)) {
        d->request->lease = tenure_of(d->lease);
    } else {
        d->request->err = EA_NOT_FOUND;
    }
}

static void decide_info(struct decision *d)
{
    if (d->lease == NULL) {
        d->request->err = EA_NOT_FOUND;
        return;
    }
    if (d->lease->led) {
        d->request->lease = tenure_of(d->lease);
    } else if (d->lease->trail != NULL && mono_before(d->now.mono, d->lease->trail->locked)) {
        election_request_block(d->request, BLOCK_LOCK_DELAY, d->lease->trail->locked);
    }
    d->request->info.options = options_of(d->lease);
    candidates_list(d->lease, d->now.mono, d->request->arena, &d->request->info);
    events_list(d->lease, d->request->arena, &d->request->info);
}

/* Adds an election that has no leader. The caller puts it on the vacant list. */
static struct book_lease *add_leaderless(struct book *book, struct str kind, struct str election,
                                         struct str last_leader)
{
    struct book_lease *lease = table_add(book, kind, election, last_leader);
    book->hlc.last = book->hlc.last > 0 ? book->hlc.last : 1;
    lease->token = book->hlc.last; /* no earlier token of this election was greater */
    return lease;
}

static void decide_set_options(struct decision *d)
{
    const struct election_request *request = d->request;
    if (!may_change(d)) {
        return;
    }
    if (d->lease == NULL) {
        d->lease = add_leaderless(d->book, request->kind, request->election, STR(""));
    } else if (!d->lease->led) {
        table_occupy(d->book, d->lease);
    }
    struct book_trail *trail = trail_get(d->lease);
    if (mono_before(d->now.mono, trail->locked)) {
        trail->locked =
            mono_add_ms(trail->locked, request->options.lock_delay_ms - trail->options.lock_delay_ms);
    }
    trail->options = request->options;
    d->outcome->changed = true;
    tell_remember(d->book, d->lease);
    if (!d->lease->led) {
        table_vacate(d->book, d->lease);
    }
    d->lease = NULL; /* renewals need not wait for this write */
}

static void decide_set_checkpoint(struct decision *d)
{
    if (require_leader(d) && may_change(d)) {
        d->request->err = attachments_set_checkpoint(d->book, d->request, d->now.wall);
        d->outcome->changed = d->request->err == EA_OK;
    }
    d->lease = NULL; /* renewals need not wait for this write */
}

static void decide_get_checkpoint(struct decision *d)
{
    d->request->err = checkpoints_get(&d->book->checkpoints, d->request);
}

void book_decide(struct book *book, struct mono now, struct wall wall, struct election_request *request,
                 struct book_outcome *outcome)
{
    static void (*const operations[OP_COUNT])(struct decision * d) = {
        [OP_CAMPAIGN] = decide_campaign,
        [OP_RENEW] = decide_extend,
        [OP_RESIGN] = decide_resign,
        [OP_HANDOVER] = decide_handover,
        [OP_GET] = decide_get,
        [OP_INFO] = decide_info,
        [OP_SET_OPTIONS] = decide_set_options,
        [OP_SET_CHECKPOINT] = decide_set_checkpoint,
        [OP_GET_CHECKPOINT] = decide_get_checkpoint,
    };
    *outcome = (struct book_outcome){.changed = false};
    election_request_clear(request, EA_OK, (struct str){NULL, 0});
    if (election_op_is_paged(request->op)) {
        book_list(book, now, request);
        return;
    }
    struct decision d = {
        .book = book,
        .now = {now, wall},
        .request = request,
        .outcome = outcome,
        .lease = table_find(book, request->kind, request->election),
    };
    if (lease_led(d.lease) && !mono_before(now, d.lease->expires)) {
        d.lease = expire(book, d.lease, d.now); /* L5 */
    }
    operations[request->op](&d);
    outcome->mark = lease_led(d.lease) ? &d.lease->mark : NULL;
}

/* --- without a request --- */

void book_freeze(struct book *book, const char *reason)
{
    book->frozen = reason;
}

bool book_withdraw(struct book *book, struct mono now, struct wall wall, struct str kind, struct str election,
                   uint64_t token)
{
    struct book_lease *lease = table_find(book, kind, election);
    if (!lease_led(lease) || lease->token != token) {
        return false;
    }
    tenure_end(book, lease, now, wall, ACTION_STEPPED_DOWN);
    (void)tenure_vacate(book, lease, false);
    return true;
}

bool book_expire(struct book *book, struct mono now, struct wall wall, size_t most)
{
    for (; most > 0; most--) {
        struct wheel_entry *entry = wheel_pop(&book->wheel, now);
        if (entry == NULL) {
            break;
        }
        struct book_lease *lease = CONTAINER_OF(entry, struct book_lease, timer);
        if (mono_before(now, lease->expires)) {
            wheel_start(&book->wheel, &lease->timer, lease->expires); /* extended since */
        } else {
            (void)expire(book, lease, (struct book_now){now, wall});
        }
    }
    return !mono_before(now, wheel_next(&book->wheel));
}

struct mono book_next(const struct book *book)
{
    return wheel_next(&book->wheel);
}

bool book_restore(struct book *book, struct mono now, const struct book_record *record)
{
    if (table_find(book, record->kind, record->election) != NULL) {
        return false;
    }
    bool observed = hlc_observe(&book->hlc, record->token);
    assert(observed && record->token > 0 && record->term_ms > 0); /* T5, S4 */
    (void)observed;
    struct book_lease *lease = table_add(book, record->kind, record->election, record->leader);
    lease->token = record->token;
    lease->expires = lease_expiry(now, record->term_ms, now); /* S3 */
    lease->term_ms = record->term_ms;
    lease->recorded_ms = record->term_ms;
    lease->priority = PRIORITY_DEFAULT;
    lease->renewed = now;
    lease->renewed_at = record->elected_at;
    lease->elected_at = record->elected_at;
    table_lead(book, lease);
    table_tell_kind(book, lease->kind);
    return true;
}

void book_recall(struct book *book, const struct book_memory *memory)
{
    struct book_lease *lease = table_find(book, memory->kind, memory->election);
    assert(election_options_are_set(&memory->options));
    if (lease_led(lease)) {
        trail_get(lease)->options = memory->options;
    } else if (lease == NULL) {
        bool locked = memory->locked.us != 0; /* else others may have led since, and nobody wrote that down */
        lease = add_leaderless(book, memory->kind, memory->election, locked ? memory->leader : STR(""));
        trail_get(lease)->options = memory->options;
        lease->trail->locked = memory->locked;
        table_vacate(book, lease);
    }
}

uint64_t book_last_token(const struct book *book)
{
    return book->hlc.last;
}
