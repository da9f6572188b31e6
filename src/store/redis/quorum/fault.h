/*
 * Deliberate protocol bugs for mutation testing. The simulation enables one at a time and checks that it
 * detects the resulting violation. All are off in production. Mutations of the Lua scripts are implemented in
 * the simulated nodes instead.
 */
#pragma once

struct quorum;

/*
 * Each FAULT(name) becomes a flag in struct quorum_faults. Its comment describes the bug that the flag
 * enables.
 */
#define QUORUM_FAULTS(FAULT)                                                                         \
    FAULT(resign_any_token)    /* bug: a resignation ignores the given token and owner */            \
    FAULT(set_on_recovering)   /* bug: campaigns write to recovering nodes and count them */         \
    FAULT(owner_clock_frozen)  /* bug: all operation IDs of this agent are equal */                  \
    FAULT(adopt_without_renew) /* bug: a candidate wins if a majority has its name, without RENEW */ \
    FAULT(undo_adopted)        /* bug: a failed campaign also undoes a lease that existed before */  \
    FAULT(final_with_floor)    /* bug: a node rejoins before its leases are restored */              \
    FAULT(any_owner_counts)    /* bug: RENEW counts nodes that a newer operation has renewed */      \
    FAULT(past_ignored)        /* bug: a campaign reuses a token that its client has resigned */     \
    FAULT(renew_not_undone)    /* bug: a failed renewal keeps the extended expiry */                 \
    FAULT(validity_unchecked)  /* bug: a request succeeds after its lease deadline */                \
    FAULT(ceiling_not_raised)  /* bug: tokens and terms may exceed the bounds that nodes store */    \
    FAULT(fresh_when_quorum)   /* bug: any majority of empty nodes counts as a new deployment */     \
    FAULT(claim_all_at_once)   /* bug: a claim replaces a grant that may still reach a majority */   \
    FAULT(undo_before_reply)   /* bug: the undo for an unresponsive node is dropped */               \
    FAULT(refill_unchecked)    /* bug: a renewal rewrites a missing lease despite a higher token */  \
    FAULT(undo_earlier_lease)  /* bug: the undo of a lost SET removes an earlier lease */            \
    FAULT(token_proves_claim)  /* bug: a campaign undoes any claim that has its token */             \
    FAULT(release_adopted)     /* bug: an agent releases an earlier claim that it has adopted */     \
    FAULT(adopt_old_data)      /* bug: a campaign adopts a lease from recovering nodes */            \
    FAULT(renew_old_data)      /* bug: a renewal takes any token from recovering nodes */            \
    FAULT(trust_old_fence)     /* bug: the fence of a recovering node proves that a lease ended */   \
    FAULT(remove_unverified)   /* bug: a restore removes a lease that may be active */               \
    FAULT(rejoin_unverified)   /* bug: a node rejoins although a lease is unverified */              \
    FAULT(dispute_stops_all)   /* bug: a recovering majority waits for a disputed lease */           \
    FAULT(await_rejecting)     /* bug: recovery waits for a node that rejects its marker */          \
    FAULT(twins_compete)       /* bug: a campaign never yields to another one of its candidate */    \
    FAULT(read_old_data)       /* bug: recovering nodes confirm a leader like ready ones */          \
    FAULT(copy_from_too_few)   /* bug: checkpoints are copied without a recovery quorum */           \
    FAULT(new_term_waits)      /* bug: a new term waits for the running verification */              \
    FAULT(renewal_claims)      /* bug: a renewal gives an uncommitted node a new token */            \
    FAULT(uncommitted_absent)  /* bug: a resignation takes its uncommitted lease for none */         \
    FAULT(rejoin_without_data) /* bug: a node rejoins before checkpoints and options are copied */   \
    FAULT(holdoff_one_term)    /* bug: the hold-off after a failover lasts one term, not two */      \
    FAULT(holdoff_adopts)      /* bug: a former leader's campaign can win during a hold-off */       \
    FAULT(holdoff_no_request)  /* bug: the hold-off ignores the requested term */                    \
    FAULT(holdoff_no_election) /* bug: the hold-off ignores the election's stored term */            \
    FAULT(holdoff_no_recent)   /* bug: the hold-off length ignores other elections' terms */         \
    FAULT(holdoff_no_setting)  /* bug: store.holdoff is ignored */                                   \
    FAULT(holdoff_uncapped)    /* bug: one long term delays all elections */                         \
    FAULT(holdoff_stale_terms) /* bug: the terms of long-expired leases lengthen the hold-off */     \
    FAULT(holdoff_restarts)    /* bug: each agent starts the hold-off again */                       \
    FAULT(holdoff_not_carried) /* bug: a second loss discards the running hold-off */                \
    FAULT(blank_slot_is_new)   /* bug: a blank slot has no hold-off after a failover */              \
    FAULT(blank_slot_waits)    /* bug: a blank slot's hold-off starts at its first use */            \
    FAULT(count_recovering)    /* bug: recovering nodes count like ready ones */

struct quorum_faults {
#define FAULT(name) bool name;
    QUORUM_FAULTS(FAULT)
#undef FAULT
    /* If set, a violated invariant does not abort. The first violation's message is stored here instead. */
    const char **broken;
};

/* Copies `faults` into the quorum. Call it on the quorum's thread. */
void quorum_set_faults(struct quorum *quorum, const struct quorum_faults *faults);
