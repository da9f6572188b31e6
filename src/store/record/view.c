#include "store/record/view.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

void view_init(struct view *view, const struct election_id *id, const struct cas_format *format)
{
    *view = (struct view){.id = *id, .format = format, .record.last = ACTION_COUNT, .learnt = {INT64_MIN}};
}

void view_fini(struct view *view)
{
    cas_record_fini(&view->record);
    cas_history_fini(&view->history);
}

/* --- events --- */

static void tell(struct view *view, enum election_action action, struct wall at, struct str previous)
{
    struct election_event event = {
        .at = at,
        .action = action,
        .kind = view_kind(view),
        .election = view_election(view),
        .leader = view_leader(view),
        .previous = previous,
        .token = view->token,
        .metadata =
            view->led && view->token == (uint64_t)view->record.token ? view->record.metadata : STR(""),
    };
    cas_history_event(&view->history, &event);
    if (view->on_event != NULL) {
        view->on_event(view->arg, &event);
    }
}

static void unseat(struct view *view, struct mono now)
{
    view->led = false;
    cas_history_see(&view->history, view_leader(view), view->priority, view->seen, view->renewed_at, now);
}

static struct mono lock_from(const struct view *view, struct mono ended)
{
    struct mono open = {0};
    return ended.us != 0 && view->options.lock_delay_ms > 0 ? mono_add_ms(ended, view->options.lock_delay_ms)
                                                            : open;
}

struct mono view_locked(const struct view *view)
{
    return lock_from(view, view->led ? view->expires : view->lapsed);
}

static void end(struct view *view, enum election_action action, struct wall at, struct mono now)
{
    struct mono open = {0};
    view->lapsed = action == ACTION_EXPIRED ? mono_min(view->expires, now) : open;
    unseat(view, now);
    tell(view, action, at, str_from(NULL, 0));
}

void view_end(struct view *view, struct mono now, struct wall wall)
{
    if (view->led && !view_is_led(view, now)) {
        end(view, ACTION_EXPIRED, (struct wall){wall.us - mono_sub(now, view->expires)}, now);
    }
}

static void report_lagged(const struct view *view)
{
    if (view->on_lagged != NULL) {
        view->on_lagged(view->arg, view);
    }
}

/* --- epochs --- */

struct mono view_holdoff_end(const struct view *view, int32_t term_ms)
{
    if (!view->epoch.follows_loss) {
        return (struct mono){INT64_MIN};
    }
    int64_t ms = term_ms > view->longest_ms ? term_ms : view->longest_ms;
    return mono_add_ms(view->epoch.began, ms > view->epoch.holdoff_ms ? ms : view->epoch.holdoff_ms);
}

/* Renewals of an inherited record may have been lost, so its duration means nothing. */
static void expire_with_holdoff(struct view *view)
{
    if (view->led && view->record.inherited && view->epoch.follows_loss) {
        view->expires = view_holdoff_end(view, 0);
    }
}

void view_begin_epoch(struct view *view, struct cas_epoch epoch)
{
    view->epoch = epoch;
    view->record.inherited = true;
    expire_with_holdoff(view);
}

/* --- reading a record --- */

static bool is_same_tenure(const struct view *view, const struct cas_record *record)
{
    return view->led && view->token == (uint64_t)record->token &&
           str_eq(view_leader(view), str_of(record->holder));
}

/* The tenure before, if it is still running by our clock, gives way to the one in the record. True if that is one
 * event and not two. */
static bool give_way(struct view *view, const struct cas_record *record, struct mono now, struct wall wall)
{
    if (!view->led) {
        return false;
    }
    if (record->last == ACTION_HANDED_OVER) {
        return true;
    }
    bool itself = str_eq(view_leader(view), str_of(record->holder)); /* started over, with `past` */
    end(view, itself ? ACTION_RESIGNED : ACTION_EXPIRED, wall, now);
    return false;
}

static void seat(struct view *view, const struct cas_record *record, struct mono now)
{
    struct str holder = str_of(record->holder);
    view->led = true;
    view->lapsed = (struct mono){0};
    view->token = (uint64_t)record->token;
    view->elected_at = record->acquired;
    memcpy(view->leader, holder.p, holder.n);
    view->leader_bytes = holder.n;
    view->priority = cas_history_take(&view->history, holder, now);
}

static void begin(struct view *view, const struct cas_record *record, bool first, struct mono now,
                  struct wall wall)
{
    char previous[NAME_BYTES_MAX];
    int32_t priority = view->priority;
    bool moved = give_way(view, record, now, wall);
    bool itself = moved && str_eq(view_leader(view), str_of(record->holder));
    size_t previous_bytes = view->leader_bytes;
    memcpy(previous, view->leader, previous_bytes);
    if (moved) {
        unseat(view, now);
    }
    seat(view, record, now);
    view->priority = itself ? priority : view->priority;
    if (!first) {
        tell(view, moved ? ACTION_HANDED_OVER : ACTION_ELECTED, wall, str_from(previous, previous_bytes));
    }
}

static void take_holder(struct view *view, const struct cas_record *record, bool first, struct mono now,
                        struct wall wall)
{
    bool same = is_same_tenure(view, record);
    if (!same) {
        begin(view, record, first, now, wall);
    }
    view->forever = record->duration_ms == 0;
    view->ours = record->last != ACTION_COUNT;
    view->expires = view->forever ? MONO_NEVER : mono_add_ms(view->written, record->duration_ms);
    view->term_ms = record->term_ms;
    view->renewed_at = record->renewed.us != 0 ? record->renewed : record->acquired;
    view->seen = view->written;
}

/*
 * The lock delay starts when the lease expired. This process may have missed the last renewals, so it also considers the time in
 * the record. That time is from the writer's clock, and never counts as later than now.
 */
static void take_end(struct view *view, const struct cas_record *record, struct mono now, struct wall wall)
{
    int64_t ago_us = wall.us - record->renewed.us;
    struct mono recorded = mono_add_us(now, ago_us > 0 ? -ago_us : 0);
    if (view->led) {
        end(view, record->last == ACTION_EXPIRED ? ACTION_EXPIRED : ACTION_RESIGNED, wall, now);
    }
    if (record->last == ACTION_EXPIRED) {
        view->lapsed = view->lapsed.us == 0 ? recorded : mono_max(view->lapsed, recorded);
    }
}

/* The view knows what came after this. */
static bool is_old_news(const struct view *view, const struct cas_record *record)
{
    assert(record != NULL);
    return (view->gone[0] != '\0' && strcmp(record->uid, view->gone) == 0) ||
           (view_exists(view) && cas_version_is_older(record->version, view->record.version));
}

/* Every renewal changes `renewed`. A write that leaves the lease as it was has changed only options, a checkpoint or labels. */
static bool is_only_noted(const struct view *view, const struct cas_record *record)
{
    const struct cas_record *known = &view->record;
    return view_exists(view) && record->renewed.us != 0 && record->renewed.us == known->renewed.us &&
           record->acquired.us == known->acquired.us && record->duration_ms == known->duration_ms &&
           record->token == known->token && strcmp(record->holder, known->holder) == 0 &&
           strcmp(record->uid, known->uid) == 0;
}

/* Whether the record shows that the current lease did not expire, however late this process learns of it. */
static bool disproves_expiry(const struct view *view, const struct cas_record *record)
{
    bool released = record->last == ACTION_RESIGNED || record->last == ACTION_STEPPED_DOWN;
    return is_same_tenure(view, record) || record->last == ACTION_HANDED_OVER ||
           (released && view->token == (uint64_t)record->token);
}

static void apply(struct view *view, const struct cas_record *record, bool first, struct mono now,
                  struct wall wall)
{
    if (!disproves_expiry(view, record)) {
        view_end(view, now, wall); /* an expiry comes before what follows it (V2) */
    }
    if (record->holder[0] != '\0' && record->invalid == NULL) {
        take_holder(view, record, first, now, wall);
    } else {
        take_end(view, record, now, wall);
    }
}

/* R1: publishes the changes that the feed skipped. The last of the `unseen` changes is the record itself. */
static void replay(struct view *view, const struct cas_record *record, int64_t unseen, struct mono now,
                   struct wall wall)
{
    for (size_t i = 0; i + 1 < record->n_recent; i++) {
        const struct cas_change *change = &record->recent[i];
        if ((int64_t)(record->n_recent - i) > unseen) {
            continue;
        }
        struct cas_record skipped = {.token = change->token,
                                     .last = change->action,
                                     .duration_ms = 1,
                                     .acquired = wall,
                                     .renewed = wall};
        if (change->holder.n > 0) {
            memcpy(skipped.holder, change->holder.p, change->holder.n);
        }
        apply(view, &skipped, false, now, wall);
    }
}

/* Starts the history of a new process with the changes that the record contains. */
static void load_history(struct view *view, const struct cas_record *record)
{
    struct str leader = STR("");
    for (size_t i = 0; i < record->n_recent; i++) {
        const struct cas_change *change = &record->recent[i];
        struct election_event event = {
            .at = change->at, .action = change->action, .token = (uint64_t)change->token};
        if (change->holder.n > 0) {
            event.previous = leader;
            leader = change->holder;
        }
        event.leader = leader;
        if (leader.n > 0) {
            cas_history_event(&view->history, &event);
        }
    }
}

/* The record is from before a loss of writes, and the view has already seen this state or a later one. */
static bool is_rolled_back(const struct view *view, const struct cas_record *record)
{
    return record->inherited && record->invalid == NULL &&
           (record->token < view->token_max ||
            (record->token == view->token_max && record->holder[0] != '\0'));
}

/* Adopts the record's version, and keeps what a renewal should write back. */
static void take_rolled_back(struct view *view, const struct cas_record *record)
{
    struct cas_record merged = *record;
    merged.metadata = view->record.metadata;
    cas_record_copy(&view->record, &merged);
}

/* Observers cannot follow from events alone: the record shows a leader that was reported or listed as gone. */
static bool returns(const struct view *view, const struct cas_record *record, struct mono now)
{
    if (is_same_tenure(view, record)) {
        return !view_is_led(view, now);
    }
    /* A view is dropped when a failover loses its record, so a new one cannot know whether a restored lease was seen to end. */
    bool restored = view->epoch.follows_loss && !record->settled;
    return record->holder[0] != '\0' &&
           (view->leader_bytes > 0 ? record->token <= view->token_max : restored);
}

static void take_record(struct view *view, const struct cas_record *record, bool first, struct mono now,
                        struct wall wall)
{
    bool only_noted = is_only_noted(view, record);
    int64_t unseen = first ? 0 : record->changes - view->record.changes;
    bool lagged = unseen > CAS_CHANGES_KEPT || (!first && returns(view, record, now));
    cas_record_copy(&view->record, record);
    view->options = record->options;
    view->token_max = record->token > view->token_max ? record->token : view->token_max;
    if (only_noted) {
        return; /* neither extends nor revives the lease */
    }
    if (first) {
        load_history(view, record);
    }
    replay(view, record, unseen, now, wall);
    apply(view, record, first, now, wall);
    if (lagged) {
        report_lagged(view);
    }
}

void view_see(struct view *view, const struct cas_record *record, bool first, struct mono now,
              struct wall wall)
{
    if (is_old_news(view, record)) {
        return;
    }
    view->learnt = now;
    if (view_exists(view) && strcmp(record->version, view->record.version) == 0) {
        return;
    }
    view->mine = false;
    view->written = first && record->age_us > 0 ? mono_add_us(now, -record->age_us) : now; /* R3 */
    /* Only a grant in the current epoch proves that the longer leases seen here are over. */
    int32_t longest_ms = cas_record_longest_ms(record);
    if (longest_ms > view->longest_ms || (record->settled && !record->inherited)) {
        view->longest_ms = longest_ms;
    }
    if (is_rolled_back(view, record)) {
        take_rolled_back(view, record);
    } else {
        take_record(view, record, first, now, wall);
    }
    expire_with_holdoff(view);
}

bool view_see_answer(struct view *view, const struct cas_record *record, struct mono sent, struct mono now,
                     struct wall wall)
{
    bool turned = is_old_news(view, record) && !mono_before(sent, view->learnt);
    if (!turned) {
        view_see(view, record, false, now, wall);
        return false;
    }
    view->gone[0] = '\0';
    view->record.version[0] = '\0'; /* compares with nothing */
    if (view_is_led(view, now) && !view->forever) {
        take_rolled_back(view, record);
        view->learnt = now;
    } else {
        view_see(view, record, false, now, wall);
    }
    return true;
}

void view_see_gone(struct view *view, const char *uid, struct mono now, struct wall wall)
{
    if (!view_exists(view) || (uid != NULL && strcmp(uid, view->record.uid) != 0)) {
        return;
    }
    view->learnt = now;
    memcpy(view->gone, view->record.uid, sizeof view->gone);
    view->record.uid[0] = view->record.version[0] = '\0';
    json_decref(view->record.extra); /* was the deleted object's: owners, finalizers */
    view->record.extra = NULL;
    view->record.invalid = NULL;
    view_end(view, now, wall);
    if (view->led && view->forever) { /* it was led by existing */
        end(view, ACTION_EXPIRED, wall, now);
    }
}

struct election_lease view_tenure(const struct view *view, struct mono now)
{
    if (!view_is_led(view, now)) {
        return (struct election_lease){.token = 0};
    }
    struct mono unknown = {0};
    return (struct election_lease){
        .leader = view_leader(view),
        .token = view->token,
        .expires = view->forever ? unknown : view->expires,
        .term_ms = view->term_ms,
        .elected_at = view->elected_at,
        .renewed_at = view->renewed_at,
        .options = view->options,
        .metadata = view->record.metadata,
    };
}
