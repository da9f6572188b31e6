/*
 * The rules of core/DESIGN.md, checked on the stored record at every commit, and on every response and event. A commit is checked
 * whether or not its request still waits for it.
 *
 * A process can learn of a renewal late, so a lease may outlast `expires` here. It must never end before it.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/hlc.h"
#include "rsim.h"

#define HISTORY_MAX 4096

struct lease {
    struct tenure_facts facts;
    struct mono confirmed_until[PROCESSES]; /* the latest deadline that each process has written */
    bool replaced_another;                  /* by a handover */
    bool never_granted;     /* its commit was lost before the acknowledgment, so its token is free again */
    bool may_lack_renewals; /* it was written back after a failover (H4), and has not been renewed since */
};

/* What a read could return between two commits. */
struct state {
    const struct lease *held; /* NULL: vacant */
    struct mono expires;
    size_t n_leases;
    bool after_loss; /* nothing has been written in this epoch, so processes may know more than the record */
    bool row_was_lost; /* a process that read the row keeps its lease, as after a deletion */
};

struct commit {
    struct cas_record before;
    struct cas_record after;
    bool inherited;     /* `before` is from an earlier epoch */
    bool inserts_again; /* the row was lost, and a new row starts with a token from the clock */
    struct mono decided;
    unsigned process;
    const struct exchange *cause;    /* NULL: no request */
    const struct question *question; /* of the cause */
};

static struct lease leases[HISTORY_MAX]; /* all that were committed, including lost ones */
static size_t n_leases;
static struct state states[HISTORY_MAX];
static size_t n_states;
static unsigned granted_epoch; /* of the last grant */

unsigned name_index(struct str name)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        if (str_eq(name, str_of(names[i]))) {
            return i;
        }
    }
    return SIM_NOBODY;
}

/*
 * Lost grants that were decided at the same instant share a token. Among those, prefers the one of `leader`, and
 * otherwise the latest.
 */
static struct lease *find_lease_of(uint64_t token, unsigned leader)
{
    struct lease *latest = NULL;
    for (size_t i = n_leases; i-- > 0;) {
        if (leases[i].facts.token != token) {
            continue;
        }
        if (!leases[i].never_granted || leases[i].facts.leader == leader) {
            return &leases[i];
        }
        latest = latest != NULL ? latest : &leases[i];
    }
    return latest;
}

static struct lease *find_lease(uint64_t token)
{
    return find_lease_of(token, SIM_NOBODY);
}

static struct lease *held_lease(const struct cas_record *record)
{
    return record->holder[0] != '\0'
               ? find_lease_of((uint64_t)record->token, name_index(str_of(record->holder)))
               : NULL;
}

bool was_forced_to_end(uint64_t token)
{
    const struct lease *lease = find_lease(token);
    return lease != NULL && lease->facts.uncovered;
}

static void add_state(struct state state)
{
    if (n_states == HISTORY_MAX) {
        abort();
    }
    state.n_leases = n_leases;
    states[n_states++] = state;
}

void checks_init(void)
{
    n_leases = n_states = 0;
    granted_epoch = world.epoch;
    add_state((struct state){.held = NULL});
}

void check_failover(void)
{
    add_state((struct state){.after_loss = true});
}

void check_rollback(const struct row *row)
{
    struct state state = states[row->state];
    struct lease *held = held_lease(row->record);
    if (held != NULL) {
        held->facts.expires = state.expires;
        held->facts.uncovered = false;
    }
    state.row_was_lost = row->version[0] == '\0';
    for (struct lease *lease = &leases[state.n_leases]; lease < leases + n_leases; lease++) {
        check(!lease->facts.told, "R9", "a confirmed lease was lost without a hold-off");
        lease->never_granted = true;
        lease->facts.expires = (struct mono){0};
    }
    add_state(state);
}

/* --- commits --- */

static bool is_op(const struct commit *c, enum election_op op)
{
    return c->question != NULL && c->question->op == op;
}

static bool has_expired(const struct lease *lease, struct mono now)
{
    return !mono_before(now, lease->facts.expires);
}

static bool matches(const struct commit *c, const struct lease *lease)
{
    return c->question != NULL &&
           operation_result(c->question, lease != NULL ? &lease->facts : NULL) == EA_OK;
}

static void check_end(const struct commit *c, struct lease *lease, enum election_action action)
{
    check(operation_may_end(c->question, &lease->facts, action, c->decided), "E2",
          action == ACTION_EXPIRED ? "a lease expired early" : "a lease ended without a matching request");
    check(action != ACTION_STEPPED_DOWN || !lease->replaced_another, "E7",
          "a handover was rolled back while its former leader may still be acting");
    if (action == ACTION_RESIGNED || action == ACTION_HANDED_OVER) {
        const struct lease_version *version = c->cause != NULL ? &c->cause->request.version : NULL;
        uint64_t stored = (uint64_t)c->before.renewed.us;
        check(version == NULL || version->by == 0 || c->inherited || version->at == stored ||
                  (lease->may_lack_renewals && version->at > stored),
              "E5", "a request ended a lease that was renewed after the version it specified");
        if (c->cause != NULL && c->cause->client == NULL) {
            lease->facts.uncovered = true;
            world.counters->forced_resignations += action == ACTION_RESIGNED;
            world.counters->forced_handovers += action == ACTION_HANDED_OVER;
        }
    }
    world.counters->expiries += action == ACTION_EXPIRED;
    world.counters->grants_undone += action == ACTION_STEPPED_DOWN;
}

static struct mono holdoff_end(const struct cas_record *record, int64_t term_ms)
{
    int64_t ms = cas_record_longest_ms(record) > term_ms ? cas_record_longest_ms(record) : term_ms;
    return mono_add_ms(world.epoch_began, ms > world.holdoff_ms ? ms : world.holdoff_ms);
}

static void check_waited(const struct commit *c)
{
    check(granted_epoch == world.epoch ||
              !mono_before(c->decided, holdoff_end(&c->before, c->question->term_ms)),
          "H1", "a lease was granted during the hold-off");
    granted_epoch = world.epoch;

    const struct lease *last = find_lease((uint64_t)c->before.token);
    bool expired = last != NULL && (c->before.holder[0] != '\0' || c->before.last == ACTION_EXPIRED);
    /* After a failover has lost a grant, the former leader is not the one that the record names. */
    if (expired && !c->inherited && is_op(c, OP_CAMPAIGN) && c->question->candidate != last->facts.leader &&
        c->question->candidate != leases[n_leases - 1].facts.leader) {
        check(!mono_before(c->decided, mono_add_ms(last->facts.expires, c->before.options.lock_delay_ms)),
              "E10", "another candidate was elected before the lease and its lock delay had ended");
    }
}

static void check_grant(const struct commit *c)
{
    uint64_t token = (uint64_t)c->after.token;
    for (const struct lease *earlier = leases; earlier < leases + n_leases; earlier++) {
        check(earlier->never_granted || token > earlier->facts.token, "T1",
              "a token does not exceed all earlier ones");
    }
    check(token > 0 && token < HLC_LIMIT, "T5", "a token is out of range");
    if (!is_op(c, OP_CAMPAIGN) && !is_op(c, OP_HANDOVER)) {
        check(false, "E4", "a lease began without a campaign or handover");
        return;
    }
    check_waited(c);
    struct lease lease = {.facts = {.token = token,
                                    .leader = c->question->candidate,
                                    .expires = mono_add_ms(c->decided, c->question->term_ms)},
                          .replaced_another = c->after.last == ACTION_HANDED_OVER};
    lease.confirmed_until[c->process] = lease.facts.expires;
    struct lease *old = held_lease(&c->before);
    check(old == NULL || !c->inherited || has_expired(old, c->decided), "H5",
          "an inherited lease was replaced before its deadline");
    if (old != NULL && lease.replaced_another) {
        check_end(c, old, ACTION_HANDED_OVER);
        world.counters->shorter_handovers += mono_before(lease.facts.expires, old->facts.expires);
        lease.facts.expires = mono_max(lease.facts.expires, old->facts.expires);
    } else if (old != NULL && !c->inherited && !has_expired(old, c->decided)) {
        check_end(c, old, ACTION_RESIGNED);
        world.counters->campaigns_with_past++;
    } else {
        check(matches(c, NULL), "E6", "a handover with a condition succeeded in a vacant election");
    }
    leases[n_leases++] = lease; /* there are more states than leases */
}

/* The record shows a lease that was committed before. */
static void check_continuation(const struct commit *c, struct lease *lease)
{
    check(c->inherited || held_lease(&c->before) == lease, "E4", "a lease was revived");
    check(!c->inherited || mono_before(c->decided, lease->confirmed_until[c->process]), "H2",
          "a lease was restored by a process that had no running confirmation of it");
    bool renews = (is_op(c, OP_CAMPAIGN) || is_op(c, OP_RENEW)) && matches(c, lease);
    lease->may_lack_renewals = !renews && (lease->may_lack_renewals || c->inherited);
    if (renews) {
        struct mono expires = mono_add_ms(c->decided, c->question->term_ms);
        check(!is_op(c, OP_CAMPAIGN) || lease->facts.token > c->question->past, "T4",
              "a campaign resumed a lease that its candidate had given up");
        world.counters->shorter_renewals += mono_before(expires, lease->facts.expires);
        world.counters->restored_leases += held_lease(&c->before) != lease;
        lease->facts.expires = mono_max(lease->facts.expires, expires);
        lease->confirmed_until[c->process] = mono_max(lease->confirmed_until[c->process], expires);
    } else {
        check(c->inherited || c->after.renewed.us == c->before.renewed.us, "E8",
              "a lease was renewed without a matching request");
        world.counters->write_backs += c->cause == NULL;
    }
}

static void check_lease(const struct commit *c)
{
    check(c->after.token >= c->before.token, "T1", "the stored token decreased");
    struct lease *lease = find_lease_of((uint64_t)c->after.token, name_index(str_of(c->after.holder)));
    if (c->after.holder[0] == '\0') {
        check(c->inherited || c->inserts_again || c->before.token == 0 || c->after.token == c->before.token ||
                  lease != NULL,
              "T3", "the token changed without a grant");
        if (c->before.holder[0] != '\0' && lease != NULL) {
            check_end(c, lease, c->after.last);
        }
        return;
    }
    if (lease == NULL || (lease->never_granted && c->before.token != c->after.token)) {
        check_grant(c);
    } else {
        lease->never_granted = false;
        check_continuation(c, lease);
    }
    lease = held_lease(&c->after);
    if (lease == NULL) {
        return; /* reported by check_grant() */
    }
    check(name_index(str_of(c->after.holder)) == lease->facts.leader, "T2",
          "a token is stored with another leader");
    check(!mono_before(mono_add_ms(c->decided, c->after.duration_ms), lease->facts.expires), "L3",
          "the stored lease ends before a deadline that it has confirmed");
    int64_t longest_ms = c->inherited ? LONG_MS : c->before.holder[0] != '\0' ? c->before.duration_ms : 0;
    check(c->after.duration_ms <= longest_ms ||
              (c->question != NULL && c->after.duration_ms <= c->question->term_ms),
          "L4", "the stored lease is longer than any requested term");
}

/* Returns whether the commit must store the checkpoint of its request. */
static bool check_write_order(const struct commit *c)
{
    bool is_same_lease = c->before.token == c->after.token && strcmp(c->before.holder, c->after.holder) == 0;
    uint64_t position = is_same_lease ? c->before.position : 0;
    uint64_t sequence = is_op(c, OP_SET_CHECKPOINT) ? c->cause->request.sequence : 0;
    bool takes_effect = is_op(c, OP_SET_CHECKPOINT) && (sequence == 0 || 2 * sequence >= position);
    if (takes_effect) {
        position = sequence != 0 ? 2 * sequence : position | (position != 0);
    }
    check(c->inherited || c->inserts_again || c->after.position == position, is_same_lease ? "C1" : "C2",
          "the position does not follow from the writes of the lease");
    return takes_effect;
}

static void check_attachments(const struct commit *c)
{
    if (is_op(c, OP_SET_CHECKPOINT)) {
        check(held_lease(&c->after) != NULL && matches(c, held_lease(&c->after)), "E8",
              "a checkpoint was written without the lease");
        world.counters->checkpoints++;
    }
    bool takes_effect = check_write_order(c);
    struct str checkpoint = takes_effect ? c->cause->request.checkpoint : c->before.checkpoint;
    check(c->inherited || str_eq(c->after.checkpoint, checkpoint), "E8",
          "the checkpoint is not the last one written");
    const struct election_options *options =
        is_op(c, OP_SET_OPTIONS) ? &c->cause->request.options : &c->before.options;
    check(c->inherited || c->after.options.lock_delay_ms == options->lock_delay_ms, "E8",
          "the options are not the last ones set");
    check(c->after.metadata.n == 0 || str_eq(c->after.metadata, str_of(c->after.holder)), "E8",
          "metadata outlived its lease");
}

/* Other processes derive their events from this list. */
static void check_changes(const struct commit *c)
{
    bool changed = strcmp(c->before.holder, c->after.holder) != 0 ||
                   (c->before.token != c->after.token && c->after.last != ACTION_COUNT);
    check(c->inherited || c->after.changes == c->before.changes + changed, "V2",
          "a leader change is not recorded exactly once");
    if (changed && c->after.n_recent > 0) {
        const struct cas_change *last = &c->after.recent[c->after.n_recent - 1];
        check(last->token == c->after.token && str_eq(last->holder, str_of(c->after.holder)), "V1",
              "the last change does not lead to the stored state");
    }
}

size_t check_commit(const struct row *before, const struct message *write)
{
    const struct exchange *cause = write->cause;
    /* Inserting a lost row again is the same as if its writes had arrived late. */
    struct commit c = {.before = write->cached != NULL ? *write->cached : *before->record,
                       .after = *write->row.record,
                       .inherited = states[n_states - 1].after_loss,
                       .inserts_again = write->cached != NULL,
                       .decided = write->decided,
                       .process = write->process,
                       .cause = cause,
                       .question = cause != NULL ? &cause->question : NULL};
    if (world.tracing) {
        trace_note(world.trace, world.clock.mono,
                   "commit for %s, decided at %" PRId64 ": %s \"%s\" %" PRId64 " for %" PRId64 " ms",
                   cause != NULL ? election_op_name(cause->question.op) : "no request", c.decided.us / 1000,
                   c.after.last != ACTION_COUNT ? election_action_name(c.after.last) : "-", c.after.holder,
                   c.after.token, c.after.duration_ms);
    }
    check(cause == NULL || !mono_before(cause->request.deadline, c.decided), "S5",
          "a request was decided after its deadline");
    if (cause != NULL && cause->answered) {
        world.counters->writes_after_timeout++;
        world.counters->handovers_after_timeout +=
            c.after.last == ACTION_HANDED_OVER && is_op(&c, OP_HANDOVER);
    }
    if (c.after.nonce == c.before.nonce) {
        check(c.after.token == c.before.token && strcmp(c.after.holder, c.before.holder) == 0 &&
                  c.after.changes == c.before.changes,
              "R4", "a repeated write changed the lease");
        world.counters->repeated_writes++;
    } else {
        check_lease(&c);
        check_attachments(&c);
        check_changes(&c);
    }
    const struct lease *held = held_lease(&c.after);
    add_state((struct state){.held = held, .expires = held != NULL ? held->facts.expires : MONO_NEVER});
    return n_states - 1;
}

/* --- responses and events --- */

void check_submit(struct exchange *exchange)
{
    exchange->first_state = n_states - 1;
}

static bool explains(const struct exchange *x, const struct lease *lease)
{
    const struct election_request *r = &x->request;
    enum err expected = operation_result(&x->question, lease != NULL ? &lease->facts : NULL);
    bool result_matches = r->op == OP_CAMPAIGN ? expected == EA_HELD || r->blocked == BLOCK_LOCK_DELAY
                                               : expected == r->err || r->version.by != 0;
    return result_matches &&
           (r->op == OP_RESIGN || r->lease.token == (lease != NULL ? lease->facts.token : 0));
}

/* A response without a write describes a state that was stored while the request was pending. */
static void check_read(const struct exchange *x)
{
    /* A waiter may sleep on an outdated lease of another candidate, until that lease would expire (R12). */
    const struct election_lease *lease = &x->request.lease;
    if (x->accepts_cached && find_lease(lease->token) != NULL && !is_due(lease->expires) &&
        !str_eq(lease->leader, x->request.candidate)) {
        world.counters->cached_results += x->is_being_submitted;
        return;
    }
    bool only_inherited = x->first_state == n_states - 1 && states[x->first_state].after_loss;
    check(!only_inherited || is_due(holdoff_end(world.commits[world.n_commits - 1].record, 0)), "H3",
          "an inherited record was reported during the hold-off");
    bool explained = false;
    for (const struct state *s = &states[x->first_state]; s < states + n_states; s++) {
        explained = explained || s->after_loss || s->row_was_lost || explains(x, s->held) ||
                    (s->held != NULL && is_due(s->expires) && explains(x, NULL));
    }
    check(explained, "R2", "a response matches no state that was stored during the request");
}

void check_response(const struct exchange *exchange)
{
    const struct election_request *r = &exchange->request;
    world.counters->hold_offs += r->blocked == BLOCK_HOLD_OFF;
    world.counters->lock_delays += r->blocked == BLOCK_LOCK_DELAY;
    if (r->err == EA_UNAVAILABLE) {
        return;
    }
    if (r->err != EA_OK || r->op == OP_GET || (r->op == OP_CAMPAIGN && !r->elected)) {
        check_read(exchange);
        return;
    }
    check(world.acknowledging, "S1", "a request succeeded without an acknowledged write");
    if (r->op == OP_CAMPAIGN || r->op == OP_RENEW || r->op == OP_HANDOVER) {
        struct lease *lease = find_lease(r->lease.token);
        check(lease != NULL && lease->facts.leader == exchange->question.candidate &&
                  !mono_before(lease->facts.expires, mono_add_ms(r->start, r->term_ms)),
              "L2", "a response confirms more than was stored");
        if (lease != NULL) {
            lease->facts.told = true;
        }
    }
}

/* A lost lease that was never confirmed can have the same token as the next one. */
static bool was_stored(const struct election_event *event)
{
    for (size_t i = n_leases; i-- > 0;) {
        if (leases[i].facts.token == event->token && leases[i].facts.leader == name_index(event->leader)) {
            return true;
        }
    }
    return false;
}

void check_event(struct process *process, const struct election_event *event)
{
    uint64_t leader = process->last_event_leader;
    bool begins = event->action == ACTION_ELECTED || event->action == ACTION_HANDED_OVER;
    bool follows = event->action == ACTION_ELECTED ? leader == 0
                   : begins                        ? leader != 0
                                                   : leader == event->token;
    check(leader == UINT64_MAX || follows, "V1",
          "an event does not apply to the state after the previous one");
    check(was_stored(event), "V1", "an event reports a lease that was never stored");
    process->last_event_leader = begins ? event->token : 0;
}
