/*
 * Reports waiting candidates to other processes, and adds candidates and events to the result of OP_INFO.
 * This information is for display only, and never affects who is elected.
 */
#include "base/mem.h"
#include "store/record/holdoff.h"
#include "store/record/internal.h"

/*
 * The rate limit for reporting the candidates of lost campaigns to other processes: one per 5 ms (200 per
 * second), with bursts of up to one second's worth.
 */
#define SHARE_COST_US  5000
#define SHARE_BURST_MS 1000

/*
 * The minimum time between two reports of one candidate. It is shorter than STORE_NOTE_MS, so that a call that
 * arrives slightly early is not skipped. The reports of a waiting candidate are then at most 20 s apart,
 * however its calls are spaced. electctl considers a candidate live for 25 s.
 */
#define SHARE_INTERVAL_MS (STORE_NOTE_MS - 1000)
#define SHARE_GAP_MAX_MS  (INT64_C(2) * STORE_NOTE_MS)

/*
 * Reports of candidates from other processes arrive with a delay. Each report is treated as this much older
 * than it states, so that it cannot override newer information in this process.
 */
#define REPORT_DELAY_US 1000000

/* Carries a candidate from another worker to worker 0. */
struct candidate_message {
    struct loop_message message;
    struct cas_store *store;
    struct cas_candidate candidate;
    char names[];
};

static struct cas_candidate candidate_of(const struct election_request *campaign)
{
    return (struct cas_candidate){.kind = campaign->kind,
                                  .election = campaign->election,
                                  .name = campaign->candidate,
                                  .priority = campaign->priority,
                                  .term_ms = campaign->term_ms};
}

/* Adds a waiting candidate to the election's history, unless the history has a more recent report of it. */
static void record_candidate(struct cas_entry *entry, const struct cas_candidate *candidate)
{
    struct cas_view *view = &entry->view;
    struct mono now = loop_now(entry->store->loop);
    if (view_has_active_lease(view, now) && str_eq(view_leader(view), candidate->name)) {
        return;
    }
    struct mono seen = mono_add_us(now, -candidate->age_us);
    struct wall seen_at = {loop_wall(entry->store->loop).us - candidate->age_us};
    struct recent_candidate *recent = election_history_find(&view->history, candidate->name, now);
    if (recent == NULL || !mono_before(seen, recent->seen)) {
        recent =
            election_history_put(&view->history, candidate->name, candidate->priority, seen, seen_at, now);
    }
    if (recent != NULL && candidate->term_ms != 0) {
        recent->term_ms = candidate->term_ms;
    }
}

/* Reports a recorded candidate to other processes, unless that was done recently. Returns true if it did. */
static bool share_if_due(struct cas_entry *entry, const struct cas_candidate *candidate)
{
    struct cas_store *store = entry->store;
    struct mono now = loop_now(store->loop);
    struct recent_candidate *recent = election_history_find(&entry->view.history, candidate->name, now);
    if (store->backend->share_candidate == NULL || recent == NULL ||
        (recent->shared.us != 0 && mono_before(now, mono_add_ms(recent->shared, SHARE_INTERVAL_MS)))) {
        return false;
    }
    struct cas_candidate report = *candidate;
    report.is_repeated =
        recent->shared.us != 0 && mono_before(now, mono_add_ms(recent->shared, SHARE_GAP_MAX_MS));
    recent->shared = now;
    store->backend->share_candidate(store, &report);
    return true;
}

void cas_candidate_lost(struct cas_entry *entry, const struct election_request *campaign)
{
    struct cas_store *store = entry->store;
    struct mono now = loop_now(store->loop);
    struct cas_candidate candidate = candidate_of(campaign);
    record_candidate(entry, &candidate);
    if (!mono_before(now, store->next_share_at) && share_if_due(entry, &candidate)) {
        store->next_share_at =
            mono_add_us(mono_max(store->next_share_at, mono_add_ms(now, -SHARE_BURST_MS)), SHARE_COST_US);
    }
}

/*
 * Returns the cache entry of the candidate's election, creating it if necessary. An entry without a stored
 * record must not stay in the cache, so its timer is started. The timer frees the entry if no request needs
 * it.
 */
static struct cas_entry *entry_for(struct cas_store *store, const struct cas_candidate *candidate)
{
    struct cas_entry *entry = cas_cache_entry(store, candidate->kind, candidate->election);
    if (!view_exists(&entry->view) && !wheel_started(&entry->timer.entry)) {
        loop_timer_start(store->loop, &entry->timer, loop_now(store->loop));
    }
    return entry;
}

/*
 * The record has no priority. If another process granted the lease, the leader's priority is known only from
 * its report as a waiting candidate, which can arrive after the grant.
 */
static void learn_leader_priority(struct cas_view *view, const struct cas_candidate *report, struct mono now)
{
    const struct recent_candidate recent = {.seen = mono_add_us(now, -report->age_us)};
    if (view->priority == PRIORITY_DEFAULT && view->confirmed_token != view->token &&
        str_eq(view_leader(view), report->name) && recent_candidate_is_live(&recent, now)) {
        view->priority = report->priority;
    }
}

void cas_candidate_update(struct cas_store *store, const struct cas_candidate *candidate)
{
    if (store->synced && !store->closing) {
        struct cas_candidate report = *candidate;
        report.age_us += REPORT_DELAY_US;
        struct cas_entry *entry = entry_for(store, candidate);
        learn_leader_priority(&entry->view, &report, loop_now(store->loop));
        record_candidate(entry, &report);
    }
}

static void deliver(struct loop *loop, struct loop_message *message)
{
    struct candidate_message *report = CONTAINER_OF(message, struct candidate_message, message);
    struct cas_store *store = report->store;
    if (store->synced && !store->closing) {
        struct cas_entry *entry = entry_for(store, &report->candidate);
        record_candidate(entry, &report->candidate);
        (void)share_if_due(entry, &report->candidate);
    }
    mem_free(report);
    store->n_in_progress--;
}

static struct str append(char **end, struct str text)
{
    struct str copy = str_from(memcpy(*end, text.p, text.n), text.n);
    *end += text.n;
    return copy;
}

void cas_note_candidate(struct store *base, unsigned worker, const struct election_request *campaign)
{
    struct candidate_message *report =
        mem_zalloc(sizeof *report + campaign->kind.n + campaign->election.n + campaign->candidate.n);
    char *end = report->names;
    report->store = CONTAINER_OF(base, struct cas_store, store);
    report->candidate = candidate_of(campaign);
    report->candidate.kind = append(&end, campaign->kind);
    report->candidate.election = append(&end, campaign->election);
    report->candidate.name = append(&end, campaign->candidate);
    report->message.deliver = deliver;
    report->store->n_in_progress++;
    loop_post(report->store->loop, &report->message);
}

/* Returns the shortest term that a recent candidate has requested, or 0 if none is known. */
static int32_t shortest_term_ms(const struct election_history *history, struct mono now)
{
    int32_t shortest = 0;
    for (uint32_t i = 0; i < history->n_candidates; i++) {
        const struct recent_candidate *recent = &history->candidates[i];
        if (recent_candidate_is_live(recent, now) && recent->term_ms > 0 &&
            (shortest == 0 || recent->term_ms < shortest)) {
            shortest = recent->term_ms;
        }
    }
    return shortest;
}

/*
 * Returns true if other processes apply a longer hold-off than the one that ended here at `ended`. Their
 * store.holdoff is not stored, but it leaves a trace: a lease that outlasts its term, or a candidate that still
 * waits although the election has had no grant since the loss.
 */
static bool is_held_off_elsewhere(const struct cas_view *view, struct mono ended, struct mono now)
{
    if (!view->epoch.follows_loss || !view_exists(view) ||
        (view->record.settled && !view->record.inherited)) {
        return false;
    }
    if (view_has_active_lease(view, now)) {
        return view->record.duration_ms > view->longest_ms;
    }
    struct mono vacant_since =
        mono_max(mono_max(ended, view_lock_delay_end(view)), mono_max(view->expires, view->written));
    for (uint32_t i = 0; i < view->history.n_candidates; i++) {
        const struct recent_candidate *recent = &view->history.candidates[i];
        if (recent_candidate_is_live(recent, now) && mono_before(vacant_since, recent->seen)) {
            return true;
        }
    }
    return false;
}

/*
 * Adds a hold-off or lock delay to the result. A hold-off is also reported during a lease, because it keeps a
 * dead leader from being replaced. Its length depends on the candidate's term. The result uses the shortest term
 * among the recent candidates, which gives the earliest end.
 */
static void explain_block(const struct cas_entry *entry, struct election_request *request, struct mono now)
{
    const struct cas_view *view = &entry->view;
    const struct election_request campaign = {.op = OP_CAMPAIGN,
                                              .term_ms = shortest_term_ms(&view->history, now)};
    struct mono until = holdoff_until(view, &campaign, now);
    if (mono_before(now, until)) {
        election_request_block(request, BLOCK_HOLD_OFF, until);
    } else if (request->err != EA_OK && mono_before(now, view_lock_delay_end(view))) {
        election_request_block(request, BLOCK_LOCK_DELAY, view_lock_delay_end(view));
    } else if (entry->store->options.read_only && is_held_off_elsewhere(view, until, now)) {
        election_request_block(request, BLOCK_HOLD_OFF, request->lease.expires);
    }
}

void cas_info_complete(struct cas_entry *entry, struct election_request *request)
{
    struct cas_view *view = &entry->view;
    struct mono now = loop_now(entry->store->loop);
    bool has_leader = request->err == EA_OK;
    struct election_candidate leader = {.name = view_leader(view),
                                        .priority = view->priority,
                                        .last_seen = view->renewed_at,
                                        .leading = true};
    election_history_list_candidates(&view->history, has_leader ? &leader : NULL, view->seen, now, request);
    /* The history receives an expiry only when the lease is ended in the background. */
    struct election_event expiry = {
        .action = ACTION_EXPIRED, .leader = view_leader(view), .token = view->token};
    bool has_expired = view->has_leader && !view_has_active_lease(view, now);
    if (has_expired) {
        expiry.at.us = loop_wall(entry->store->loop).us - mono_sub(now, view->expires);
    }
    election_history_list_events(&view->history, has_expired ? &expiry : NULL, request);
    request->info.options = view->options;
    explain_block(entry, request, now);
    if (request->err == EA_NOT_FOUND && (request->info.n_candidates > 0 || request->info.n_events > 0 ||
                                         election_options_are_set(&view->options))) {
        request->err = EA_OK;
    }
}
