/*
 * A model of a server: one command at a time, as command.h words it, keys that expire by its own clock, and
 * what can befall its memory. Mutations of the scripts lie here.
 *
 * tests/conformance/scripts compares this model's replies and state with those of the real scripts.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "qsim.h"

#define FENCE_MS (INT64_C(7) * 24 * 3600 * 1000)

int64_t node_ms(const struct qsim *sim, unsigned node)
{
    return ticker_read(&sim->nodes[node].clock, sim->now) / US_PER_MS;
}

void node_hello(const struct qsim *sim, unsigned node, struct quorum_hello *hello)
{
    const struct node_model *self = &sim->nodes[node];
    *hello = (struct quorum_hello){
        .master = !self->replica, .evicts = self->evicts, .never_promoted = !self->promoted};
    (void)snprintf(hello->run_id, sizeof hello->run_id, "run%" PRIu64, self->run);
    (void)snprintf(hello->replication_id, sizeof hello->replication_id, "rep%" PRIu64, self->replication);
}

static bool has_evicted(const struct node_model *self)
{
    return self->memory.has_evictions && self->memory.evictions != self->evictions;
}

bool node_admitted(const struct qsim *sim, unsigned node)
{
    struct quorum_hello hello;
    node_hello(sim, node, &hello);
    return sim->nodes[node].up && !has_evicted(&sim->nodes[node]) &&
           quorum_marker_matches(&sim->nodes[node].memory.marker, hello.run_id, 0);
}

/* --- Memory --- */

static struct memory nothing(void)
{
    struct memory memory = {0};
    for (unsigned i = 0; i < QSIM_ELECTIONS; i++) {
        memory.keys[i].lease = NOBODY;
    }
    return memory;
}

void node_boot(struct qsim *sim, unsigned node, enum memory_fate fate)
{
    struct node_model *self = &sim->nodes[node];
    self->up = true;
    self->run = ++sim->runs;
    self->stopped_until = 0;
    self->promoted = false;
    self->evictions = 0;
    if (fate == MEMORY_EMPTY) {
        self->memory = nothing();
        self->replication = self->run;
    } else if (fate == MEMORY_OLD) {
        self->memory = self->snapshot;
    }
    if (self->run <= sim->n_nodes) {
        self->snapshot = self->memory;
    }
    NOTE(sim, "node %u starts, %s", node,
         fate == MEMORY_EMPTY ? "empty"
         : fate == MEMORY_OLD ? "from a snapshot"
                              : "with its memory");
}

void node_die(struct qsim *sim, unsigned node)
{
    NOTE(sim, "node %u dies", node);
    sim->nodes[node].up = false;
    for (struct conn *conn = sim->conns; conn != NULL; conn = conn->all) {
        if (conn->node == node && !conn->killed) {
            conn->killed = true;
            conn->broken = true;
            if (sim->agents[conn->agent].conns[node] == conn && sim->agents[conn->agent].boot == conn->boot) {
                qsim_after(sim, sim->directed ? US_PER_MS : rng_range(&sim->rng, 100, 20 * US_PER_MS),
                           (struct event){.kind = EV_NOTICE, .what = conn});
            }
        }
    }
}

void node_flush(struct qsim *sim, unsigned node)
{
    NOTE(sim, "node %u: FLUSHALL", node);
    sim->nodes[node].memory = nothing();
}

void node_evict(struct qsim *sim, unsigned node, uint8_t election, unsigned which)
{
    struct keys *keys = &sim->nodes[node].memory.keys[election];
    NOTE(sim, "node %u evicts keys of e%u (%u)", node, election, which);
    sim->counters->evictions++;
    sim->nodes[node].evictions++;
    keys->lease = (which & 1) != 0 ? NOBODY : keys->lease;
    keys->grant.exists = keys->grant.exists && (which & 2) == 0;
    keys->fence = (which & 4) != 0 ? 0 : keys->fence;
    keys->granted_ms = (which & 8) != 0 ? 0 : keys->granted_ms;
}

void node_back_up(struct qsim *sim, unsigned node)
{
    NOTE(sim, "node %u gets a replica", node);
    sim->nodes[node].replication = ++sim->runs;
}

/* --- Keys --- */

static struct keys *keys_now(struct qsim *sim, unsigned node, uint8_t election)
{
    struct keys *keys = &sim->nodes[node].memory.keys[election];
    int64_t now = node_ms(sim, node);
    if (keys->lease != NOBODY && now > keys->lease_expires_ms) {
        keys->lease = NOBODY;
    }
    if (keys->grant.exists && now > keys->grant.expires_ms) {
        keys->grant.exists = false;
    }
    if (keys->fence != 0 && now > keys->fence_expires_ms) {
        keys->fence = 0;
    }
    if (now > keys->meta_expires_ms) {
        keys->granted_ms = 0;
    }
    return keys;
}

static const struct tenure_key *counted(const struct qsim *sim, const struct keys *keys)
{
    const struct tenure_key *t = &keys->grant;
    bool same_time = t->expires_ms == keys->lease_expires_ms || sim->mutation == MUTATION_STALE_TENURE_COUNTS;
    return keys->lease != NOBODY && t->exists && t->name == keys->lease && same_time ? t : NULL;
}

const struct tenure_key *node_tenure(struct qsim *sim, unsigned node, uint8_t election)
{
    return counted(sim, keys_now(sim, node, election));
}

uint8_t node_lease(struct qsim *sim, unsigned node, uint8_t election)
{
    return keys_now(sim, node, election)->lease;
}

bool node_is_named(struct qsim *sim, unsigned node, uint8_t election)
{
    const struct keys *keys = keys_now(sim, node, election);
    return keys->grant.exists && keys->grant.name == keys->lease;
}

/* What foreign programs do: SET NX PX, compare-and-expire (they set what is missing), compare-and-delete, by name. */
bool node_foreign_step(struct qsim *sim, unsigned node, uint8_t election, unsigned op, uint8_t name,
                       int64_t px)
{
    struct keys *keys = keys_now(sim, node, election);
    int64_t until = node_ms(sim, node) + px;
    if (op == 1 && keys->lease == NOBODY) {
        keys->lease = name;
        keys->lease_expires_ms = until;
        return true;
    }
    if (op == 2 && (keys->lease == name || keys->lease == NOBODY)) {
        keys->lease = name;
        keys->lease_expires_ms = until;
        return true;
    }
    if (op == 3 && keys->lease == name) {
        keys->lease = NOBODY;
        return true;
    }
    return false;
}

struct call {
    struct qsim *sim;
    unsigned node;
    struct node_model *self;
    struct keys *keys;
    const struct tenure_key *t;
    int64_t now_ms;
    uint64_t f;
    bool amnesiac;
    struct flight *flight;
    const struct quorum_command *c;
    struct quorum_reply *r;
};

static void reply_name(struct call *call, uint8_t name)
{
    call->flight->name = name;
    call->flight->letter = name_letter(name);
    call->r->name = name == NOBODY ? STR("") : letter_name(&call->flight->letter);
}

static void reply_holder(struct call *call)
{
    reply_name(call, call->keys->lease);
    call->r->token = call->t != NULL ? call->t->claim.token : 0;
    call->r->committed = call->t != NULL;
}

/* The fence expires a week after the lease ends. */
static void raise_fence(struct call *call, uint64_t token, int64_t ends_ms)
{
    call->keys->fence = token > call->keys->fence ? token : call->keys->fence;
    call->keys->fence_expires_ms = ends_ms + FENCE_MS;
}

/* As notice() in history.lua. Of the meta key, the quorum reads only the term. */
static void note_event(struct call *call)
{
    if (call->c->verb != QUORUM_RESIGN) {
        call->keys->granted_ms = call->c->term_ms;
    }
    call->keys->meta_expires_ms = call->now_ms + FENCE_MS + call->c->term_ms;
}

/* As in loss.lua. */
static void note_term(struct call *call, int64_t term_ms)
{
    struct memory *memory = &call->self->memory;
    if (!memory->has_terms) {
        return;
    }
    if (call->now_ms >=
        memory->terms_since_ms + (memory->old_term_ms > 60000 ? memory->old_term_ms : 60000)) {
        memory->terms_since_ms = call->now_ms;
        memory->old_term_ms = memory->new_term_ms;
        memory->new_term_ms = 0;
    }
    memory->new_term_ms = term_ms > memory->new_term_ms ? term_ms : memory->new_term_ms;
}

static void write_until(struct call *call, uint8_t name, struct quorum_claim claim, int64_t expires_ms)
{
    call->keys->lease = name;
    call->keys->lease_expires_ms = expires_ms;
    call->keys->grant =
        (struct tenure_key){.exists = true, .name = name, .claim = claim, .expires_ms = expires_ms};
}

/* write(name, t, owner) of command.h. */
static void write_lease(struct call *call, uint8_t name, struct quorum_claim claim)
{
    int64_t until = call->now_ms + call->c->term_ms;
    bool blocks =
        name == DISPUTED && call->keys->lease != NOBODY && call->sim->mutation != MUTATION_BLOCK_SHORTENS;
    if ((call->keys->lease == name || blocks) && call->keys->lease_expires_ms > until &&
        call->sim->mutation != MUTATION_SHORTENED) {
        until = call->keys->lease_expires_ms;
    }
    check_placed(call->sim, call->node, until - call->now_ms);
    note_term(call, call->c->term_ms);
    write_until(call, name, claim, until);
}

static void delete_both(struct call *call)
{
    call->keys->lease = NOBODY;
    call->keys->grant.exists = false;
}

static bool too_low(const struct call *call)
{
    return call->sim->mutation == MUTATION_FENCE_NOT_STRICT ? call->f > call->c->token
                                                            : call->f >= call->c->token;
}

/* --- Verbs --- */

static void run_set(struct call *call, bool sets)
{
    struct keys *keys = call->keys;
    call->r->fence = keys->fence;
    if (keys->lease != NOBODY) {
        call->r->result = QUORUM_NAME;
        call->r->left_ms = keys->lease_expires_ms - call->now_ms;
        reply_name(call, keys->lease);
        const struct tenure_key *t = &keys->grant;
        call->r->token = t->exists && t->name == keys->lease ? t->claim.token : 0;
        return;
    }
    call->r->result = sets ? QUORUM_NEW : QUORUM_NONE;
    if (sets) {
        keys->lease = call->flight->candidate;
        keys->lease_expires_ms = call->now_ms + call->c->term_ms;
        if (call->c->term_ms > call->sim->operation_timeout_ms) {
            trace_fail(call->sim->trace, "check_transient_lease", "a set for %" PRId64 " ms",
                       call->c->term_ms);
        }
    }
}

/* As commit_owner() in common.lua. */
static struct quorum_owner commit_owner(const struct call *call)
{
    const struct keys *keys = call->keys;
    bool is_separated = call->t == NULL && keys->grant.exists && keys->grant.name == keys->lease;
    struct quorum_owner owner = call->c->owner;
    struct quorum_owner held_by = keys->grant.claim.owner;
    bool is_newer = quorum_owner_cmp(owner, held_by) > 0;
    bool is_refill = call->c->verb == QUORUM_REPAIR && !call->c->force;
    if (!is_separated || (is_refill && is_newer)) {
        return owner;
    }
    return (struct quorum_owner){is_newer ? owner.clock : held_by.clock, UINT64_MAX};
}

static void run_claim(struct call *call)
{
    const struct quorum_command *c = call->c;
    struct quorum_claim seen = call->t != NULL ? call->t->claim : (struct quorum_claim){0};
    bool expected = c->expect.token == 0
                        ? call->t == NULL
                        : seen.token == c->expect.token && quorum_owner_equal(seen.owner, c->expect.owner);
    if (call->keys->lease != call->flight->candidate) {
        call->r->result = QUORUM_NO;
    } else if (!expected && call->sim->mutation != MUTATION_CLAIM_EXPECTS_NOTHING) {
        call->r->result = QUORUM_CHANGED;
    } else if (too_low(call)) {
        call->r->result = QUORUM_LOW;
        call->r->fence = call->f;
        call->sim->counters->claims_low++;
    } else if (call->amnesiac && call->sim->mutation != MUTATION_AMNESIACS_GRANT) {
        call->r->result = QUORUM_RECOVERING;
    } else {
        uint64_t former = call->t != NULL && call->t->claimed ? call->t->old_fence : call->keys->fence;
        write_lease(call, call->flight->candidate, (struct quorum_claim){c->token, commit_owner(call)});
        call->keys->grant.claimed = true;
        call->keys->grant.old_fence = former;
        raise_fence(call, c->token, call->keys->lease_expires_ms);
        note_event(call);
    }
}

static void run_look(struct call *call)
{
    const struct quorum_command *c = call->c;
    struct quorum_reply *r = call->r;
    bool final = quorum_marker_matches(&call->self->memory.marker, call->flight->conn->hello.run_id, 0);
    if (call->keys->lease == NOBODY || (call->t == NULL && call->amnesiac) ||
        (c->exact && !final && call->sim->mutation != MUTATION_LOOK_IN_RECOVERY)) {
        r->result = call->amnesiac ? QUORUM_RECOVERING : QUORUM_MISSING;
        r->raw_fence = call->amnesiac && (final || !c->exact) ? call->keys->fence : 0;
    } else if (call->keys->lease != call->flight->candidate) {
        r->result = QUORUM_OTHER;
        r->left_ms = call->keys->lease_expires_ms - call->now_ms;
        reply_holder(call);
    } else if (call->t == NULL) {
        r->result = QUORUM_UNCOMMITTED;
        r->left_ms = call->keys->lease_expires_ms - call->now_ms;
    } else {
        struct quorum_claim claim = call->t->claim;
        if (quorum_owner_cmp(c->owner, claim.owner) > 0 || call->sim->mutation == MUTATION_OWNER_GOES_BACK) {
            claim.owner = c->owner;
        }
        r->expires_ms = call->keys->lease_expires_ms;
        r->replaced = call->t->claim.owner;
        struct tenure_key before = *call->t;
        if (c->token == 0 || c->token == claim.token) {
            write_lease(call, call->flight->candidate, claim);
            call->keys->fence_expires_ms = call->keys->lease_expires_ms + FENCE_MS;
        } else {
            note_term(call, c->term_ms);
            write_until(call, call->flight->candidate, claim, r->expires_ms);
        }
        if (quorum_owner_equal(claim.owner, before.claim.owner)) {
            call->keys->grant.claimed = before.claimed;
            call->keys->grant.old_fence = call->keys->fence;
            call->keys->grant.n_replaced = before.n_replaced > 0 ? 1 : 0;
            call->keys->grant.replaced[0].name = NOBODY;
        }
        r->token = claim.token;
        r->owner = claim.owner;
    }
    r->fence = r->result == QUORUM_RECOVERING ? 0 : call->f;
}

static void run_repair(struct call *call)
{
    const struct quorum_command *c = call->c;
    enum mutation mutation = call->sim->mutation;
    bool own = call->keys->lease == call->flight->candidate;
    bool same = call->t != NULL && own && call->t->claim.token == c->token;
    bool replaceable = call->t != NULL ? c->force && call->t->claim.token < c->token
                                       : own || call->flight->candidate == DISPUTED ||
                                             (c->force && mutation == MUTATION_FORCE_OVER_BARE);
    const struct quorum_marker *marker = &call->self->memory.marker;
    const struct quorum_hello *hello = &call->flight->conn->hello;
    bool very_nonce = c->force && c->nonce != 0 && quorum_marker_matches(marker, hello->run_id, c->nonce);
    /* The floor speaks for what the node has forgotten; the nodes that the leader counted speak against it. */
    uint64_t f = c->force && mutation != MUTATION_FLOOR_STOPS_REPAIR ? call->keys->fence : call->f;
    bool is_kept = very_nonce && same && mutation != MUTATION_FENCE_REJECTS_OWN;
    if (f > c->token && !is_kept && mutation != MUTATION_REPAIR_ABOVE_FENCE) {
        call->r->result = QUORUM_LOW;
        call->r->fence = call->f;
    } else if (call->keys->lease != NOBODY && !same && !replaceable) {
        call->r->result = QUORUM_OTHER;
    } else if (call->amnesiac && !very_nonce) {
        call->r->result = QUORUM_RECOVERING;
    } else {
        struct quorum_claim claim = {c->token, commit_owner(call)};
        if (same && quorum_owner_cmp(call->t->claim.owner, c->owner) > 0) {
            claim.owner = call->t->claim.owner;
        }
        call->sim->counters->repairs++;
        struct facts *facts = &call->sim->facts[call->flight->election];
        if (call->flight->candidate == DISPUTED && c->token > facts->blocked_below) {
            facts->blocked_below = c->token;
        }
        write_lease(call, call->flight->candidate, claim);
        raise_fence(call, c->token, call->keys->lease_expires_ms);
    }
}

static void run_undo(struct call *call)
{
    const struct quorum_command *c = call->c;
    const struct tenure_key *tenure = &call->keys->grant; /* whether it counts or not */
    bool named = tenure->exists && tenure->name == call->keys->lease;
    bool brief = call->keys->lease_expires_ms - call->now_ms <= c->term_ms;
    bool was_granted = c->max_fence != 0 && call->keys->fence > c->max_fence;
    bool ours = (!named && brief && !was_granted) || call->sim->mutation == MUTATION_UNDO_BY_NAME;
    bool committed = call->t != NULL || (named && call->sim->mutation == MUTATION_UNDO_AFTER_FOREIGN);
    bool is_removable =
        committed && (c->nonce != 0 || tenure->claimed || call->sim->mutation == MUTATION_UNDO_REMOVES_COPY);
    for (unsigned i = 0; i < c->n_tried && is_removable && !ours; i++) {
        ours = tenure->claim.token == c->tried[i].token &&
               quorum_owner_equal(tenure->claim.owner, c->tried[i].owner);
    }
    bool late = c->nonce != 0 && !quorum_marker_matches(&call->self->memory.marker,
                                                        call->flight->conn->hello.run_id, c->nonce);
    call->sim->counters->undos++;
    if (!late && call->keys->lease == call->flight->candidate && ours) {
        if (named && tenure->claimed && call->keys->fence == tenure->claim.token &&
            call->sim->mutation != MUTATION_UNDO_KEEPS_FENCE) {
            call->keys->fence = tenure->old_fence;
        }
        delete_both(call);
    }
}

/* As forget_replaced() in resign.lua. */
static void forget_replaced(struct call *call)
{
    const struct quorum_command *c = call->c;
    struct tenure_key *grant = &call->keys->grant;
    for (unsigned i = 0; i < grant->n_replaced; i++) {
        struct replaced_lease *saved = &grant->replaced[i];
        if (saved->name == call->flight->candidate && (c->token == 0 || saved->claim.token == c->token) &&
            (c->owner.clock == 0 || quorum_owner_equal(saved->claim.owner, c->owner))) {
            *saved = (struct replaced_lease){.name = NOBODY};
            grant->n_replaced = i + 1;
        }
    }
}

static void run_resign(struct call *call)
{
    const struct quorum_command *c = call->c;
    bool skips =
        call->keys->lease == call->flight->candidate && call->sim->mutation == MUTATION_RESIGN_SKIPS_OWN;
    if (call->t == NULL && !skips && c->force && c->token != 0) {
        raise_fence(call, c->token + 1, call->now_ms);
    }
    if (call->keys->lease == NOBODY) {
        call->r->result = QUORUM_NONE;
        return;
    }
    struct quorum_claim seen = call->t != NULL ? call->t->claim : (struct quorum_claim){0};
    bool any = call->sim->mutation == MUTATION_RESIGN_BY_NAME;
    bool owner_fits = c->owner.clock == 0 || quorum_owner_equal(seen.owner, c->owner) || any;
    bool token_fits = c->token == 0 || seen.token == c->token || any;
    if (call->keys->lease != call->flight->candidate || !owner_fits || !token_fits) {
        if (call->t != NULL && call->sim->mutation != MUTATION_RESIGN_KEEPS_SAVED) {
            forget_replaced(call);
        }
        struct tenure_key *grant = &call->keys->grant;
        if (c->force && c->token != 0 && c->token < seen.token && c->owner.clock == 0 && grant->claimed &&
            grant->old_fence <= c->token) {
            grant->old_fence = c->token + 1;
        }
        call->r->result = QUORUM_NO;
        reply_holder(call);
        return;
    }
    call->r->token = seen.token;
    if (seen.token != 0 && (c->owner.clock == 0 || c->force)) {
        raise_fence(call, seen.token + 1, call->now_ms);
    }
    if (seen.token != 0) {
        note_event(call);
    }
    delete_both(call);
}

static void replace_lease(struct call *call)
{
    const struct quorum_command *c = call->c;
    struct keys *keys = call->keys;
    struct tenure_key old = call->t != NULL ? *call->t : (struct tenure_key){0};
    struct replaced_lease replaced = {
        .name = keys->lease,
        .expires_ms = keys->lease != NOBODY ? keys->lease_expires_ms : 0,
        .claim = old.claim,
        .claimed = old.claimed,
        .old_fence = old.old_fence,
    };
    int64_t until = call->now_ms + c->term_ms;
    note_term(call, c->term_ms);
    write_until(call, call->flight->candidate, (struct quorum_claim){c->token, c->owner},
                replaced.expires_ms > until ? replaced.expires_ms : until);
    keys->grant.n_replaced = old.n_replaced < QSIM_REPLACED ? old.n_replaced + 1 : QSIM_REPLACED;
    keys->grant.replaced[0] = replaced;
    memcpy(&keys->grant.replaced[1], old.replaced, (QSIM_REPLACED - 1) * sizeof replaced);
    raise_fence(call, c->token, keys->lease_expires_ms);
    note_event(call);
}

static void run_handover(struct call *call)
{
    const struct quorum_command *c = call->c;
    struct keys *keys = call->keys;
    struct quorum_claim seen = call->t != NULL ? call->t->claim : (struct quorum_claim){0};
    bool asks = call->flight->from != NOBODY || c->expect.token != 0 || c->expect.owner.clock != 0;
    bool bare_suffices = call->sim->mutation == MUTATION_HANDOVER_FROM_BARE && keys->lease != NOBODY;
    bool fits = (!asks || call->t != NULL || bare_suffices) &&
                (call->flight->from == NOBODY || keys->lease == call->flight->from) &&
                (c->expect.token == 0 || c->expect.token == seen.token) &&
                (c->expect.owner.clock == 0 || quorum_owner_cmp(seen.owner, c->expect.owner) <= 0);
    if (call->amnesiac) {
        call->r->result = QUORUM_RECOVERING;
    } else if (!fits) {
        call->r->result = QUORUM_NO;
        reply_holder(call);
    } else if (too_low(call)) {
        call->r->result = QUORUM_LOW;
        call->r->fence = call->f;
    } else {
        reply_holder(call);
        replace_lease(call);
    }
}

static bool is_that(const struct call *call)
{
    return call->keys->lease == call->flight->candidate && call->t != NULL &&
           call->t->claim.token == call->c->token && quorum_owner_equal(call->t->claim.owner, call->c->owner);
}

static void run_restore(struct call *call)
{
    if (!is_that(call) || (!call->t->claimed && call->t->n_replaced == 0)) {
        return;
    }
    struct tenure_key t = *call->t;
    delete_both(call);
    call->sim->counters->restores++;
    const struct replaced_lease *old = &t.replaced[0];
    if (t.n_replaced > 0 && old->name != NOBODY && call->now_ms < old->expires_ms) {
        struct tenure_key *grant = &call->keys->grant;
        write_until(call, old->name, old->claim, old->expires_ms);
        grant->exists = old->claim.token != 0;
        grant->claimed = old->claimed;
        grant->old_fence = old->old_fence;
        grant->n_replaced = t.n_replaced - 1;
        memcpy(grant->replaced, &t.replaced[1], grant->n_replaced * sizeof *old);
    }
}

static void run_restore_expiry(struct call *call)
{
    if (is_that(call)) {
        call->sim->counters->expiries_put_back++;
        call->keys->lease_expires_ms = call->c->expires_ms;
        call->keys->grant.expires_ms = call->c->expires_ms;
        if (call->c->expires_ms <= call->now_ms) {
            delete_both(call);
        }
    }
}

static void run_read(struct call *call)
{
    const struct keys *keys = call->keys;
    call->r->fence = call->c->exact ? call->f : 0;
    call->r->raw_fence = call->c->exact ? keys->fence : 0;
    bool forgot = call->c->exact && call->amnesiac && call->t == NULL;
    if (keys->lease == NOBODY || forgot) {
        call->r->result = forgot ? QUORUM_RECOVERING : QUORUM_NONE;
        return;
    }
    const struct tenure_key *t = &keys->grant;
    call->r->result = QUORUM_NAME;
    reply_name(call, keys->lease);
    call->r->left_ms = keys->lease_expires_ms - call->now_ms;
    if (call->c->exact) {
        reply_holder(call);
        call->r->owner = call->t != NULL ? call->t->claim.owner : (struct quorum_owner){0};
    } else {
        call->r->token = t->exists && t->name == keys->lease ? t->claim.token : 0;
    }
}

/* --- Verbs about the node --- */

static void reply_node(struct call *call)
{
    const struct memory *memory = &call->self->memory;
    call->r->marker = memory->marker;
    call->r->evicted = call->c->verb != QUORUM_NODE_RAISE && memory->evictions != call->self->evictions;
    call->r->holdoff = memory->holdoff;
    call->r->synced_ms = memory->synced_ms;
    int64_t recent_ms = memory->old_term_ms > memory->new_term_ms ? memory->old_term_ms : memory->new_term_ms;
    call->r->recent_term_ms = memory->has_terms ? recent_ms : memory->max_term_ms;
    call->r->floor = memory->floor;
    call->r->ceiling = memory->ceiling;
    call->r->max_term_ms = memory->max_term_ms;
    call->r->node_us = ticker_read(&call->self->clock, call->sim->now);
    if (call->sim->cluster && call->self->promoted && call->self->loss_ms == 0) {
        call->self->loss_ms = call->now_ms + 1;
    }
    call->r->server_loss_ms = call->self->loss_ms;
}

static void raise_numbers(struct call *call)
{
    struct memory *memory = &call->self->memory;
    const struct quorum_command *c = call->c;
    memory->floor = c->verb == QUORUM_NODE_MARK && c->floor > memory->floor ? c->floor : memory->floor;
    memory->ceiling = c->ceiling > memory->ceiling ? c->ceiling : memory->ceiling;
    memory->max_term_ms = c->max_term_ms > memory->max_term_ms ? c->max_term_ms : memory->max_term_ms;
}

static void note_sync(struct call *call)
{
    struct memory *memory = &call->self->memory;
    if (!memory->has_terms) {
        memory->has_terms = true;
        memory->terms_since_ms = call->now_ms;
        memory->old_term_ms = memory->max_term_ms;
    }
    note_term(call, 0);
    memory->synced_ms = call->now_ms;
}

static void run_node(struct call *call)
{
    const struct quorum_command *c = call->c;
    struct memory *memory = &call->self->memory;
    memory->has_evictions |= c->verb != QUORUM_NODE_RAISE && call->self->evictions == 0;
    if (c->verb == QUORUM_NODE_MARK) {
        bool very = quorum_marker_equal(&memory->marker, &c->marker_old);
        if (very || call->sim->mutation == MUTATION_MARK_ANYTHING) {
            raise_numbers(call);
            call->sim->counters->readmissions += c->marker.nonce == 0 && memory->marker.nonce != 0 ? 1 : 0;
            if (c->marker.nonce != 0 && !quorum_marker_equal(&c->marker, &memory->marker)) {
                memory->has_evictions = true; /* a new recovery covers all evictions so far */
                memory->evictions = call->self->evictions;
            }
            memory->holdoff = c->holdoff != NULL ? *c->holdoff : memory->holdoff;
            memory->marker = c->marker;
        } else {
            call->r->result = QUORUM_CHANGED;
        }
    } else if (c->verb == QUORUM_NODE_RAISE) {
        if (call->amnesiac) {
            call->r->result = QUORUM_RECOVERING;
            return;
        }
        if (call->sim->n_nodes == 1) {
            note_sync(call);
        }
        raise_numbers(call);
    }
    reply_node(call);
}

/* One election an answer. */
static void run_scan(struct call *call)
{
    static const struct quorum_election elections[] = {
        {STR_INIT("default"), STR_INIT("0")},
        {STR_INIT("default"), STR_INIT("1")},
        {STR_INIT("default"), STR_INIT("2")},
        {STR_INIT("default"), STR_INIT("3")},
    };
    static_assert(ARRAY_LENGTH(elections) == QSIM_ELECTIONS, "a name for each");
    uint64_t at = call->c->cursor;
    (void)keys_now(call->sim, call->node, (uint8_t)at);
    call->r->elections = &elections[at];
    call->r->n_elections = call->self->memory.keys[at].grant.exists ? 1 : 0;
    call->r->cursor = (at + 1) % call->sim->n_elections;
}

static void run_verb(struct call *call)
{
    switch (call->c->verb) {
    case QUORUM_SET:
        run_set(call, true);
        break;
    case QUORUM_PEEK:
        run_set(call, false);
        break;
    case QUORUM_CLAIM:
        run_claim(call);
        break;
    case QUORUM_RENEW:
        run_look(call);
        break;
    case QUORUM_REPAIR:
        run_repair(call);
        break;
    case QUORUM_UNDO:
        run_undo(call);
        break;
    case QUORUM_RESIGN:
        run_resign(call);
        break;
    case QUORUM_HANDOVER:
        run_handover(call);
        break;
    case QUORUM_UNDO_HANDOVER:
        run_restore(call);
        break;
    case QUORUM_UNDO_RENEW:
        run_restore_expiry(call);
        break;
    case QUORUM_READ:
        run_read(call);
        break;
    case QUORUM_TERM:
        call->r->max_term_ms = call->keys->granted_ms;
        call->r->expires_ms = call->keys->fence != 0 ? call->keys->fence_expires_ms - FENCE_MS : -1;
        break;
    case QUORUM_NODE_SCAN:
        run_scan(call);
        break;
    default:
        run_node(call);
        break;
    }
}

void node_execute(struct qsim *sim, struct flight *flight)
{
    unsigned node = flight->conn->stale ? FORMER_PRIMARY : flight->conn->node;
    struct node_model *self = &sim->nodes[node];
    const struct quorum_command *c = &flight->copy;
    flight->reply = (struct quorum_reply){.result = QUORUM_OK, .left_ms = -1};
    flight->name = NOBODY;
    flight->replication = self->replication;
    sim->counters->commands++;
    sim->counters->stale_commands += flight->conn->stale;
    bool writes = c->verb != QUORUM_PEEK && c->verb != QUORUM_READ && c->verb != QUORUM_NODE_READ &&
                  c->verb != QUORUM_NODE_SCAN && c->verb != QUORUM_TERM;
    if (sim->now < self->failing_until || ((self->replica || self->is_full) && writes)) {
        flight->reply.result = QUORUM_FAILED;
        return;
    }
    struct call call = {
        .sim = sim,
        .node = node,
        .self = self,
        .now_ms = node_ms(sim, node),
        .amnesiac = !quorum_marker_matches(&self->memory.marker, flight->conn->hello.run_id, 0),
        .flight = flight,
        .c = c,
        .r = &flight->reply,
    };
    if (flight->copy.names != NULL) {
        call.amnesiac |= has_evicted(self) && sim->mutation != MUTATION_EVICTION_POLLED;
        call.keys = keys_now(sim, node, flight->election);
        call.t = counted(sim, call.keys);
        call.f = call.keys->fence > self->memory.floor ? call.keys->fence : self->memory.floor;
    }
    struct quorum_claim before = call.t != NULL ? call.t->claim : (struct quorum_claim){0};
    run_verb(&call);
    if (call.keys != NULL) {
        check_owner_kept(sim, node, flight->election, before);
        bool ends = writes && c->verb != QUORUM_SET && c->verb != QUORUM_RENEW && c->verb != QUORUM_REPAIR;
        /* The grant key can outlive an evicted lease key. A command that leaves it in place ends nothing. */
        bool keeps_grant =
            call.t == NULL && node_tenure(sim, node, flight->election) == NULL && call.keys->grant.exists;
        check_held(sim, node, flight->election, ends && !keeps_grant);
    }
    NOTE(sim,
         "  n%u a%u: %s e%u %c t=%" PRIu64 " o=%" PRIu64 ".%" PRIu64 " -> %s %c t=%" PRIu64 " F=%" PRIu64,
         node, flight->conn->agent, quorum_verb_name(c->verb), flight->election,
         name_letter(flight->candidate), c->token, c->owner.clock, c->owner.agent,
         quorum_result_name(flight->reply.result), name_letter(flight->name), flight->reply.token, call.f);
}
