#include "store/redis/events/merge.h"

#include <assert.h>
#include <string.h>

#include "base/hlc.h"
#include "base/mem.h"
#include "core/names.h"

/*
 * How long to wait for a majority of the nodes to publish a change, counted from the first node's message.
 * After this time, the lease is read from the quorum instead.
 */
#define CONFIRM_WAIT_MS 100
/*
 * How long to keep a change that a majority has not confirmed. The grant that caused it may still be in
 * progress.
 */
#define UNCONFIRMED_TTL_MS 5000
#define RETRY_MS           1000 /* the delay before repeating an inconclusive read */
#define BUSY_RETRY_MS      10   /* the delay before retrying a read that could not be started */
/* a lease with less than this time left is checked for expiry exactly at its deadline */
#define EXACT_EXPIRY_MS 1000
/*
 * For any other lease, the time of the expiry check is rounded down to a multiple of this, so that checks
 * form batches.
 */
#define BATCH_WINDOW_MS 250
/* how long a vacant election is remembered, so that late messages about it are not reported twice */
#define VACANT_TTL_MS 60000
#define PENDING_MAX   64 /* the maximum number of unconfirmed changes per election */
#define SWEEP_BUCKETS 64 /* how many hash buckets are visited at a time when all elections are reread */

/* A change that at least one node has published, but that has not been reported yet. */
struct merge_change {
    struct merge_change *next;
    enum election_action action;
    uint64_t token;
    struct wall at;
    struct mono received_at;
    int32_t term_ms;
    uint16_t nodes; /* a bit mask of the nodes that have published it */
    bool confirmed; /* true if reading the lease from the quorum has confirmed the change */
    struct str leader;
    struct str previous;
    char bytes[];
};

/*
 * The state of one election. If `known` is true, `token` and `leader` identify the last reported lease, and
 * `has_leader` is true while that lease is active. The struct is freed after the election has been vacant for
 * a minute.
 */
struct merge_item {
    struct election_key key;
    struct wheel_entry timer;
    bool known;
    bool has_leader;
    bool has_resigned; /* the last reported lease ended by resignation, so no read can restore it */
    bool reading;
    bool is_read_stale; /* a lease was reported after the current read began */
    uint64_t token;
    /*
     * The fencing token of a lease whose resignation was dropped because the `pending` list was full. When
     * the end of that lease is detected later, it is reported as a resignation instead of an expiry.
     */
    uint64_t resigned_token;
    char *leader;
    uint8_t leader_bytes;
    struct mono expires;
    struct wall expires_at;
    struct mono read_at;          /* when the lease must be read again (a retry or recheck), or MONO_NEVER */
    struct mono forget_at;        /* when a vacant election is freed */
    struct merge_change *pending; /* the changes that have not been reported yet, in fencing token order */
    unsigned n_pending;
};

/* --- Parsing notices --- */

bool merge_notice_read(struct str text, struct merge_notice *out)
{
    struct str part[8];
    struct error ignored;
    int64_t term = 0;
    for (unsigned i = 0; i < 8; i++) {
        if (!str_split(&text, '\t', &part[i])) {
            return false;
        }
    }
    if (text.p != NULL || !str_to_u64(part[1], &out->token) || out->token == 0 || out->token >= HLC_LIMIT ||
        !str_to_i64(part[2], &out->at.us) || out->at.us < 0 || !str_to_i64(part[7], &term) || term < 0 ||
        term > INT32_MAX) {
        return false;
    }
    static const enum election_action actions[] = {ACTION_ELECTED, ACTION_HANDED_OVER, ACTION_RESIGNED};
    unsigned i = 0;
    while (i < 3 && !str_eq(part[0], str_of(election_action_name(actions[i])))) {
        i++;
    }
    if (i == 3 || name_check_kind(part[3], &ignored) != EA_OK ||
        name_check("election", part[4], &ignored) != EA_OK ||
        name_check("leader", part[5], &ignored) != EA_OK ||
        (part[6].n > 0 && name_check("previous", part[6], &ignored) != EA_OK)) {
        return false;
    }
    out->action = actions[i];
    out->kind = part[3];
    out->election = part[4];
    out->leader = part[5];
    out->previous = part[6];
    out->term_ms = (int32_t)term;
    return true;
}

/* --- Elections and their pending changes --- */

static char *copy_bytes(char **at, struct str s)
{
    char *out = *at;
    if (s.n > 0) {
        memcpy(out, s.p, s.n);
    }
    *at += s.n;
    return out;
}

static struct str leader_of(const struct merge_item *item)
{
    return (struct str){item->leader, item->leader_bytes};
}

static struct merge_item *find_or_add(struct merge *merge, struct str kind, struct str election)
{
    struct merge_item *item = election_map_find(&merge->items, kind, election);
    if (item != NULL) {
        return item;
    }
    if (election_map_size(&merge->items) >= MERGE_ELECTIONS_MAX) {
        merge->dropped++;
        return NULL;
    }
    item = election_map_add(&merge->items, sizeof *item, kind, election);
    item->read_at = MONO_NEVER;
    return item;
}

static void set_leader(struct merge_item *item, struct str leader)
{
    char *copy = mem_dup(leader.p, leader.n); /* copy first, because `leader` may point into item->leader */
    mem_free(item->leader);
    item->leader = copy;
    item->leader_bytes = (uint8_t)leader.n;
}

static void drop_first(struct merge_item *item)
{
    struct merge_change *change = item->pending;
    item->pending = change->next;
    item->n_pending--;
    mem_free(change);
}

static void free_item(struct merge *merge, struct merge_item *item)
{
    while (item->pending != NULL) {
        drop_first(item);
    }
    wheel_stop(&merge->wheel, &item->timer);
    election_map_remove(&merge->items, &item->key);
    mem_free(item->leader);
    mem_free(item);
}

static bool is_resignation(enum election_action action)
{
    return action == ACTION_RESIGNED;
}

/*
 * Compares a received notice with a pending change, and returns 0 if both describe the same change. Changes
 * are ordered by fencing token, and the start of a lease comes before its end.
 *
 * After a campaign fails, another candidate can get the same token. The changes of the two candidates are
 * ordered by arrival.
 */
static int compare_change(const struct merge_notice *notice, const struct merge_change *change)
{
    if (notice->token != change->token) {
        return notice->token < change->token ? -1 : 1;
    }
    if (is_resignation(notice->action) != is_resignation(change->action)) {
        return is_resignation(notice->action) ? 1 : -1;
    }
    return str_eq(notice->leader, change->leader) ? 0 : 1;
}

/*
 * Returns true if this fencing token was already reported with another leader. That can happen when a
 * majority accepts a campaign, but the campaign times out and is rolled back. Another candidate can then win
 * with the same token.
 */
static bool contradicts(const struct merge_item *item, uint64_t token, struct str leader)
{
    return item->known && token == item->token && !str_eq(leader, leader_of(item));
}

/* Returns true if this change, or a later one, has already been reported. */
static bool is_stale(const struct merge_item *item, uint64_t token, bool end)
{
    if (!item->known || token > item->token) {
        return false;
    }
    return token < item->token || !end || !item->has_leader;
}

static void add_pending(struct merge_item *item, struct mono now, unsigned node,
                        const struct merge_notice *notice)
{
    struct merge_change **at = &item->pending;
    while (*at != NULL && compare_change(notice, *at) > 0) {
        at = &(*at)->next;
    }
    if (*at != NULL && compare_change(notice, *at) == 0) {
        (*at)->nodes |= (uint16_t)(1U << node);
        return;
    }
    struct merge_change *change = mem_zalloc(sizeof *change + notice->leader.n + notice->previous.n);
    char *bytes = change->bytes;
    change->next = *at;
    change->action = notice->action;
    change->token = notice->token;
    change->at = notice->at;
    change->received_at = now;
    change->term_ms = notice->term_ms;
    change->nodes = (uint16_t)(1U << node);
    change->leader = (struct str){copy_bytes(&bytes, notice->leader), notice->leader.n};
    change->previous = (struct str){copy_bytes(&bytes, notice->previous), notice->previous.n};
    *at = change;
    item->n_pending++;
}

/* --- Emitting events --- */

static void emit_event(struct merge *merge, const struct merge_item *item, enum election_action action,
                       struct str leader, struct str previous, uint64_t token, struct wall at)
{
    merge->hooks.event(merge->hooks.arg, &(struct election_event){
                                             .at = at,
                                             .action = action,
                                             .kind = item->key.kind,
                                             .election = item->key.election,
                                             .leader = leader,
                                             .previous = previous,
                                             .token = token,
                                         });
}

static struct wall earlier(struct wall a, struct wall b)
{
    return a.us < b.us ? a : b;
}

static void end_lease(struct merge *merge, struct merge_item *item, enum election_action action,
                      struct wall at)
{
    item->has_leader = false;
    item->has_resigned = action == ACTION_RESIGNED || item->resigned_token == item->token;
    emit_event(merge, item, item->has_resigned ? ACTION_RESIGNED : action, leader_of(item),
               (struct str){NULL, 0}, item->token, at);
}

/*
 * Reports the end of the current lease. Called when candidate `next` has a new lease, but the end of the
 * current one was never confirmed.
 *
 * The end is normally reported as an expiry. It is reported as a resignation if the same leader was elected
 * again before its old lease expired.
 */
static void end_lease_before(struct merge *merge, struct merge_item *item, struct str next, struct wall at)
{
    bool is_same_leader_again = str_eq(next, leader_of(item)) && at.us < item->expires_at.us;
    end_lease(merge, item, is_same_leader_again ? ACTION_RESIGNED : ACTION_EXPIRED,
              is_same_leader_again ? at : earlier(at, item->expires_at));
}

static void begin_lease(struct merge *merge, struct merge_item *item, enum election_action action,
                        struct str leader, struct str previous, uint64_t token, struct wall at)
{
    bool is_handover = action == ACTION_HANDED_OVER && (item->has_leader || (!item->known && previous.n > 0));
    if (item->has_leader && !is_handover) {
        end_lease_before(merge, item, leader, at);
    }
    if (item->known) {
        previous = leader_of(item);
    }
    emit_event(merge, item, is_handover ? ACTION_HANDED_OVER : ACTION_ELECTED, leader, previous, token, at);
    set_leader(item, leader);
    item->known = true;
    item->has_leader = true;
    item->token = token;
    item->is_read_stale = true;
}

static void apply(struct merge *merge, struct merge_item *item, const struct merge_change *change,
                  struct mono now)
{
    if (!is_resignation(change->action)) {
        begin_lease(merge, item, change->action, change->leader, change->previous, change->token, change->at);
        item->expires = mono_add_ms(now, change->term_ms);
        item->expires_at.us = change->at.us + (int64_t)change->term_ms * 1000;
        return;
    }
    if (!item->known || change->token > item->token) { /* the start of this lease was never reported */
        if (item->has_leader) {
            end_lease_before(merge, item, change->leader, change->at);
        }
        set_leader(item, change->leader);
        item->known = true;
        item->token = change->token;
    }
    end_lease(merge, item, ACTION_RESIGNED, change->at);
}

/* --- Confirming changes --- */

static unsigned popcount(unsigned bits)
{
    return (unsigned)__builtin_popcount(bits);
}

/*
 * Returns true if a majority can still publish this change. Nodes publish in order, so one that has published
 * a later change will not publish this one.
 */
static bool can_be_confirmed(const struct merge *merge, const struct merge_change *change)
{
    unsigned passed = 0;
    for (const struct merge_change *later = change->next; later != NULL; later = later->next) {
        passed |= later->nodes;
    }
    return merge->nodes - popcount(passed & ~(unsigned)change->nodes) >= merge->quorum;
}

/*
 * Returns when to check whether the lease has expired. A distant deadline is rounded down, so that many
 * checks share a batch. The check then comes slightly early, and usually finds the lease renewed. If the
 * lease was not renewed, it is checked again at its exact deadline.
 */
static struct mono expiry_check_time(const struct merge_item *item, struct mono now)
{
    bool soon = mono_before(item->expires, mono_add_ms(now, EXACT_EXPIRY_MS));
    return mono_add_us(item->expires, soon ? 0 : -(item->expires.us % (BATCH_WINDOW_MS * INT64_C(1000))));
}

static void schedule(struct merge *merge, struct merge_item *item, struct mono now)
{
    struct mono at = item->read_at;
    if (item->has_leader) {
        at = mono_min(at, expiry_check_time(item, now));
    }
    if (item->pending != NULL) {
        at = mono_min(at, mono_add_ms(item->pending->received_at, CONFIRM_WAIT_MS));
    }
    /*
     * If a retry or recheck is scheduled (read_at), wait for it even if another check is due sooner.
     * Otherwise a lease past its deadline would be reread in a tight loop.
     */
    if (item->read_at.us != MONO_NEVER.us) {
        at = item->read_at;
    }
    if (at.us == MONO_NEVER.us) {
        item->forget_at = mono_add_ms(now, VACANT_TTL_MS);
        at = item->forget_at;
    }
    wheel_start(&merge->wheel, &item->timer, item->reading ? MONO_NEVER : at);
}

static void report_lag(const struct merge *merge, const struct merge_item *item)
{
    if (merge->hooks.lagged != NULL) {
        merge->hooks.lagged(merge->hooks.arg, item->key.kind, item->key.election);
    }
}

/*
 * Handles a change that is dropped because more than PENDING_MAX changes are unconfirmed. That can happen
 * after the agent has stalled. The agent then reads all queued messages from one node before any from the
 * other nodes, so no change has a majority yet.
 */
static void handle_overflow(const struct merge *merge, struct merge_item *item,
                            const struct merge_change *dropped)
{
    if (is_resignation(dropped->action) && dropped->token == item->token) {
        item->resigned_token = dropped->token;
    }
    report_lag(merge, item);
}

/*
 * Works through the pending changes in order. It reports those that are confirmed, discards those that are
 * stale or can no longer be confirmed, and stops at the first that is still undecided.
 */
static void emit_confirmed(struct merge *merge, struct merge_item *item, struct mono now)
{
    while (item->pending != NULL) {
        struct merge_change *change = item->pending;
        bool stale = is_stale(item, change->token, is_resignation(change->action));
        if (!stale && (change->confirmed || popcount(change->nodes) >= merge->quorum)) {
            apply(merge, item, change, now);
        } else if (!stale && can_be_confirmed(merge, change)) {
            if (item->n_pending <= PENDING_MAX) {
                break;
            }
            handle_overflow(merge, item, change);
        }
        drop_first(item);
    }
    schedule(merge, item, now);
}

void merge_on_notice(struct merge *merge, struct merge_now now, unsigned node,
                     const struct merge_notice *notice)
{
    assert(node < merge->nodes);
    struct merge_item *item = find_or_add(merge, notice->kind, notice->election);
    if (item != NULL && contradicts(item, notice->token, notice->leader)) {
        item->read_at = mono_min(item->read_at, mono_add_ms(now.mono, CONFIRM_WAIT_MS));
        schedule(merge, item, now.mono);
    } else if (item != NULL && !is_stale(item, notice->token, is_resignation(notice->action))) {
        add_pending(item, now.mono, node, notice);
        emit_confirmed(merge, item, now.mono);
    }
}

/* --- Results of quorum reads --- */

/*
 * Confirms or discards pending changes by comparing them with the lease that was just read. `token` and
 * `leader` identify that lease, and `token` is 0 if the election is vacant.
 */
static void reconcile_pending(struct merge_item *item, struct merge_now now, uint64_t token,
                              struct str leader)
{
    struct merge_change **at = &item->pending;
    while (*at != NULL) {
        struct merge_change *change = *at;
        bool ends_known_lease = is_resignation(change->action) && item->known && change->token == item->token;
        bool old = mono_sub(now.mono, change->received_at) >= UNCONFIRMED_TTL_MS * INT64_C(1000);
        bool failed = change->token == token && !str_eq(change->leader, leader);
        bool obsolete = (token != 0 && change->token < token && !ends_known_lease) || old || failed;
        change->confirmed = change->confirmed ||
                            (!is_resignation(change->action) && change->token == token && !failed) ||
                            (ends_known_lease && change->token != token);
        if (obsolete && !change->confirmed) {
            *at = change->next;
            item->n_pending--;
            mem_free(change);
        } else {
            at = &change->next;
        }
    }
}

static void set_expiry(struct merge_item *item, struct merge_now now, const struct merge_lease *lease)
{
    item->expires = lease->expires.us != 0 ? lease->expires : mono_add_ms(now.mono, RETRY_MS);
    item->expires_at.us = now.wall.us + mono_sub(item->expires, now.mono);
}

/*
 * Updates an election's state from a read that found a leader. Returns false if the result is inconclusive
 * and the read should be repeated.
 */
static bool apply_leader(struct merge *merge, struct merge_item *item, struct merge_now now,
                         const struct merge_lease *lease)
{
    /*
     * The token is 0 if a third-party election agent granted the lease, or if too few nodes agree on the
     * token.
     */
    if (lease->token == 0) {
        if (item->has_leader && !str_eq(lease->leader, leader_of(item))) {
            end_lease(merge, item, ACTION_EXPIRED, earlier(now.wall, item->expires_at));
        }
        return false;
    }
    reconcile_pending(item, now, lease->token, lease->leader);
    emit_confirmed(merge, item, now.mono);
    if (lease->token < item->token) { /* the read is older than a change that was already reported */
        return false;
    }
    bool is_new_lease = item->known && (lease->token > item->token || !item->has_leader);
    if (contradicts(item, lease->token, lease->leader)) {
        set_leader(item, lease->leader);
        item->has_leader = true;
        /*
         * The token was already reported with another leader. Observers would discard a second "elected"
         * event with that token as a duplicate, so make them reread the election.
         */
        report_lag(merge, item);
    } else if (lease->token == item->token && !item->has_leader && item->has_resigned) {
        return true;
    } else if (is_new_lease) {
        begin_lease(merge, item, ACTION_ELECTED, lease->leader, (struct str){NULL, 0}, lease->token,
                    now.wall);
    } else if (!item->known) {
        set_leader(item, lease->leader);
        item->known = true;
        item->has_leader = true;
        item->token = lease->token;
    }
    set_expiry(item, now, lease);
    return true;
}

/* Returns false if the read should be repeated, because it has released the report of a newer lease. */
static bool apply_vacancy(struct merge *merge, struct merge_item *item, struct merge_now now)
{
    reconcile_pending(item, now, 0, STR(""));
    emit_confirmed(merge, item, now.mono);
    if (item->has_leader && !item->is_read_stale) {
        end_lease(merge, item, ACTION_EXPIRED, earlier(now.wall, item->expires_at));
    }
    return !item->has_leader;
}

/* Returns true if the read has found the last reported lease, or one with a higher fencing token. */
static bool is_current(const struct merge_item *item, const struct merge_lease *lease)
{
    return lease->result == MERGE_HAS_LEADER && lease->token >= item->token &&
           !contradicts(item, lease->token, lease->leader);
}

void merge_on_read(struct merge *merge, struct merge_now now, struct merge_item *item,
                   const struct merge_lease *lease)
{
    assert(item->reading);
    item->reading = false;
    item->read_at = MONO_NEVER;
    bool decided = false;
    bool is_usable = !item->is_read_stale || is_current(item, lease);
    if (is_usable && lease->result == MERGE_HAS_LEADER) {
        decided = apply_leader(merge, item, now, lease);
    } else if (is_usable && lease->result == MERGE_VACANT) {
        decided = apply_vacancy(merge, item, now);
    }
    if (!decided && item->is_read_stale) {
        item->read_at = mono_add_ms(now.mono, CONFIRM_WAIT_MS);
    } else if (!decided || item->pending != NULL) {
        item->read_at = mono_add_ms(now.mono, RETRY_MS);
    } else if (item->has_leader && !mono_before(now.mono, item->expires)) {
        /* Redis reports a TTL of 0 for a whole millisecond, so an immediate read would find the lease again. */
        item->read_at = mono_add_ms(now.mono, 1);
    }
    schedule(merge, item, now.mono);
}

void merge_track(struct merge *merge, struct merge_now now, struct str kind, struct str election,
                 const struct merge_lease *lease)
{
    if (lease->result != MERGE_HAS_LEADER || lease->token == 0) {
        return;
    }
    struct merge_item *item = find_or_add(merge, kind, election);
    if (item == NULL || item->reading || lease->token < item->token) {
        return;
    }
    if (lease->token > item->token && item->has_leader && mono_before(now.mono, item->expires)) {
        /* Only the notices, which the read may have overtaken, tell why the lease ended early. */
        item->read_at = mono_min(item->read_at, mono_add_ms(now.mono, CONFIRM_WAIT_MS));
    } else if (lease->token > item->token || (item->has_leader && is_current(item, lease))) {
        (void)apply_leader(merge, item, now, lease);
    } else { /* The client's read may be older than the last report, so only a new read can correct it. */
        item->read_at = mono_min(item->read_at, now.mono);
    }
    schedule(merge, item, now.mono);
}

/* --- Timers --- */

/*
 * Returns true if the expiry check needs no read, because this worker has itself renewed the lease and no
 * change is pending. In that case it also updates item->expires.
 */
static bool was_renewed_locally(const struct merge *merge, struct merge_item *item, struct merge_now now)
{
    if (!item->has_leader || item->pending != NULL || item->read_at.us != MONO_NEVER.us) {
        return false;
    }
    struct mono until =
        merge->hooks.valid_until(merge->hooks.arg, item->key.kind, item->key.election, item->token);
    if (!mono_before(now.mono, until)) {
        return false;
    }
    item->expires = until;
    item->expires_at.us = now.wall.us + mono_sub(until, now.mono);
    return true;
}

static void on_item_timer(struct merge *merge, struct merge_item *item, struct merge_now now)
{
    bool vacant = !item->has_leader && item->pending == NULL && item->read_at.us == MONO_NEVER.us;
    if (vacant) {
        free_item(merge, item);
        return;
    }
    if (was_renewed_locally(merge, item, now)) {
        schedule(merge, item, now.mono);
        return;
    }
    item->reading = true;
    item->is_read_stale = false;
    if (!merge->hooks.read(merge->hooks.arg, item, item->key.kind, item->key.election)) {
        item->reading = false;
        item->read_at = mono_add_ms(now.mono, BUSY_RETRY_MS);
    }
    schedule(merge, item, now.mono);
}

static void schedule_read(struct map_node *node, void *arg)
{
    struct merge_item *item = CONTAINER_OF(node, struct merge_item, key.node);
    struct merge *merge = arg;
    if (!item->reading) {
        item->read_at = merge->sweep_at;
        wheel_start(&merge->wheel, &item->timer, item->read_at);
    }
}

void merge_on_subscribed(struct merge *merge, struct merge_now now)
{
    merge->sweep_cursor = 0;
    wheel_start(&merge->wheel, &merge->sweep, now.mono);
}

static void sweep(struct merge *merge, struct merge_now now)
{
    merge->sweep_at = now.mono;
    for (unsigned i = 0; i < SWEEP_BUCKETS; i++) {
        merge->sweep_cursor = map_scan(&merge->items.table, merge->sweep_cursor, schedule_read, merge);
        if (merge->sweep_cursor == 0) {
            return;
        }
    }
    wheel_start(&merge->wheel, &merge->sweep, mono_add_ms(now.mono, 1));
}

void merge_timer(struct merge *merge, struct merge_now now)
{
    struct wheel_entry *entry;
    while ((entry = wheel_pop(&merge->wheel, now.mono)) != NULL) {
        if (entry == &merge->sweep) {
            sweep(merge, now);
        } else {
            on_item_timer(merge, CONTAINER_OF(entry, struct merge_item, timer), now);
        }
    }
}

struct mono merge_next(const struct merge *merge)
{
    return wheel_next(&merge->wheel);
}

/* --- Creating and freeing --- */

void merge_init(struct merge *merge, unsigned nodes, uint64_t seed, const struct merge_hooks *hooks,
                struct mono now)
{
    *merge = (struct merge){.nodes = nodes, .quorum = nodes / 2 + 1, .hooks = *hooks};
    election_map_init(&merge->items, seed);
    wheel_init(&merge->wheel, now);
}

static void free_visited(void *item, void *merge)
{
    free_item(merge, item);
}

void merge_fini(struct merge *merge)
{
    while (election_map_size(&merge->items) > 0) {
        election_map_for_each(&merge->items, free_visited, merge);
    }
    election_map_fini(&merge->items);
}
