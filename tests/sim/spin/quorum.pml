/*
 * The stored state of one election on three Redis nodes, and its recovery. README.md states the bounds.
 * Each rule is named after its invariant in src/store/redis/quorum/DESIGN.md, and -DWITHOUT=NAME removes it.
 */
#define I1_TOKEN_ABOVE_FENCE        1
#define I2_CLAIM_NEEDS_MAJORITY     2
#define I3_RENEWAL_NEEDS_MAJORITY   3
#define I4_CLAIM_ONLY_IF_READY      4
#define I4_ADOPT_ONLY_IF_READY      5
#define I4_RENEW_IF_CORROBORATED    6
#define I12_RESIGNATION_FENCES      7
#define I14_REFILL_CHECKS_FENCE     8
#define I16_COPY_ONLY_IF_VERIFIED   9
#define I16_MAJORITY_IS_UNDISPUTED  10
#define I16_COPY_KEEPS_TTL          11
#define I17_WAIT_IF_UNVERIFIED      12
#define I17_REMOVE_ONLY_IF_ENDED    13
#define I17_NO_OLD_GRANT_AFTER_WAIT 14
#define I19_NO_LATER_TOKEN          15
#define I22_FLOOR_BEFORE_REJOINING  16
#define I22_LEASE_BEFORE_REJOINING  17
#define I22_WAIT_FOR_LONGEST_TERM   18
#define I29_BLOCK_KEEPS_TTL         19
#define I29_BLOCK_HAS_NO_CANDIDATE  20
#define I29_BLOCK_IS_READ_AGAIN     21

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(rule, condition) (WITHOUT == rule || (condition))

/* Tokens are even, because a resignation raises the fence by 1. */
#ifndef TOKENS
#define TOKENS 2
#endif
#ifndef RESTARTS
#define RESTARTS 1
#endif

#define DISPUTED 3 /* the holder of a block */

#define EACH(i)     for (i : 0 .. 2)
#define COUNT(test) (test(0) + test(1) + test(2))
#define IN(set, i)  ((set >> i) & 1)

typedef Keys {
    byte name;  /* the lease's holder, or 0 */
    byte token;
    byte fence;
    bit lasts   /* the lease outlives the deadline of the current leader */
};

Keys node[3];
byte low[3]; /* the floor */
bit recovering[3], is_restored[3];
bit must_wait;   /* the leader's deadline dates from before the loss of data */
Keys snapshot; /* of node 0, which is the only one that loses data */
Keys known;    /* the grant that an agent remembers */
byte ceiling, restarts;
bit has_lost_data;

/* The clients' view, against which the guarantees are checked. `has_ended` means that the end was acknowledged. */
byte leader, last_leader, highest;
bit has_ended;

/* These variables are used within one step. `c` and `t` are the candidate and the token. */
byte i, c, t, reach, part;
bit ok, lasting, remembers;

#define READY(i)       (!recovering[i])
#define HOLDS(i)       (node[i].token == t && node[i].name == c)
#define REJECTS(i)     (node[i].fence > t || low[i] > t)
#define READY_HOLDS(i) (READY(i) && HOLDS(i))
#define VERIFIED       (COUNT(READY_HOLDS) >= 2 || COUNT(HOLDS) == 3)

inline end_step() { i = 0; c = 0; t = 0; reach = 0; part = 0; ok = 0; lasting = 0; remembers = 0 }
inline clear(keys) { keys.name = 0; keys.token = 0; keys.lasts = 0 }
inline assign(to, from) { to.name = from.name; to.token = from.token; to.fence = from.fence; to.lasts = from.lasts }

/* A write never shortens the holder's own lease. */
inline write(is_lasting) {
    node[i].lasts = is_lasting || (node[i].lasts && node[i].name == c);
    node[i].name = c; node[i].token = t; node[i].fence = t
}

inline end_deadline() {
    must_wait = 0; leader = 0; node[0].lasts = 0; node[1].lasts = 0; node[2].lasts = 0; snapshot.lasts = 0; known.lasts = 0
}

inline grant() {
    assert(leader == 0 || leader == c);                  /* guarantee 1 */
    assert(t > highest || (t == highest && !has_ended)); /* guarantee 2 */
    end_deadline();
    leader = c; last_leader = c; highest = t; has_ended = 0;
    if :: remembers -> known.name = c; known.token = t; known.lasts = 1 :: else fi
}

/* --- Operations. Each reaches the nodes in `reach`. --- */

#define RESERVES(i) (RULE(I4_CLAIM_ONLY_IF_READY, READY(i)) && (node[i].name == 0 || node[i].name == c))
#define ACCEPTS(i)  (IN(reach, i) && RESERVES(i) && RULE(I1_TOKEN_ABOVE_FENCE, node[i].fence < t && low[i] < t))

/* The agent's clock can have any value, and the claim can stop after any node. */
inline claim() {
    if
    :: COUNT(ACCEPTS) > 0 ->
        ceiling = (t > ceiling -> t : ceiling);
        ok = RULE(I2_CLAIM_NEEDS_MAJORITY, COUNT(ACCEPTS) >= 2);
        if :: ok -> assert(t > highest); grant() :: else fi; /* guarantee 2 */
        EACH(i) { if :: ACCEPTS(i) -> write(ok) :: else fi }
    :: else
    fi
}

#define ADOPTS(i) (IN(reach, i) && HOLDS(i) && RULE(I4_ADOPT_ONLY_IF_READY, READY(i)))

inline adopt() {
    if :: COUNT(ADOPTS) >= 2 -> grant(); EACH(i) { node[i].lasts = ADOPTS(i) } :: else fi
}

/* A renewal carries the leader's token. It counts recovering nodes (I4), and refills ready ones (I14). */
#define RENEWS(i)  (IN(reach, i) && (HOLDS(i) || (READY(i) && node[i].name == 0 && !REJECTS(i))))
#define REPAIRS(i) (node[i].fence <= t && (node[i].token < t || HOLDS(i)))

inline renew() {
    c = leader; t = highest;
    if
    :: COUNT(HOLDS) > 0 && RULE(I3_RENEWAL_NEEDS_MAJORITY, COUNT(RENEWS) >= 2) ->
        grant();
        EACH(i) { if :: IN(reach, i) && REPAIRS(i) -> write(1) :: else fi } /* I15 */
    :: else
    fi
}

/* A former leader repeats its renewal. With a recovering node, that has a documented exception. */
#define REFILLS(i)      (node[i].name == 0 && RULE(I14_REFILL_CHECKS_FENCE, !REJECTS(i)))
#define RENEWS_READY(i) (IN(reach, i) && READY(i) && (HOLDS(i) || REFILLS(i)))

inline renew_late() {
    c = last_leader; t = highest;
    if
    :: COUNT(READY_HOLDS) > 0 && COUNT(RENEWS_READY) >= 2 -> grant(); EACH(i) { if :: RENEWS_READY(i) -> write(1) :: else fi }
    :: else
    fi
}

/* A renewal without a token counts recovering nodes only if every node shows that no later token exists. */
#define AGREES(i) (HOLDS(i) || ((READY(i) || node[i].token != 0) && node[i].token < t && !REJECTS(i)))

inline renew_without_token() {
    if
    :: COUNT(HOLDS) >= 2 && RULE(I4_RENEW_IF_CORROBORATED, COUNT(AGREES) == 3) -> grant(); EACH(i) { node[i].lasts = HOLDS(i) }
    :: else
    fi
}

#define SEALS(i) (IN(reach, i) && (HOLDS(i) || node[i].name == 0))

/* The resignation goes to another agent than the one that remembers the grant. */
inline resign() {
    c = leader; t = highest;
    has_ended = COUNT(SEALS) >= 2;
    end_deadline();
    EACH(i) {
        if
        :: SEALS(i) ->
            clear(node[i]);
            node[i].fence = (RULE(I12_RESIGNATION_FENCES, node[i].fence > t) -> node[i].fence : t + 1)
        :: else
        fi
    }
}

/* --- Recovery, as in restore.c. `ok` means that the recovering nodes may rejoin. --- */

#define KNOWS_LATER(i) (!HOLDS(i) && (node[i].fence > t || (READY(i) && low[i] > t)))
#define FENCED(i)      (READY(i) && node[i].name == 0 && REJECTS(i))
#define DISPUTES(i)    (KNOWS_LATER(i) || (!HOLDS(i) && node[i].token != 0))
#define UNDISPUTED     (COUNT(READY) < 2 && COUNT(HOLDS) >= 2 && RULE(I16_MAJORITY_IS_UNDISPUTED, COUNT(DISPUTES) == 0))
#define LASTS(i)       (HOLDS(i) && node[i].lasts)

inline copy_grant() {
    lasting = WITHOUT != I16_COPY_KEEPS_TTL && (COUNT(LASTS) > 0 || (known.token == t && known.lasts));
    EACH(i) {
        if
        :: IN(reach, i) && REPAIRS(i) && (recovering[i] || !HOLDS(i)) -> write(lasting)
        :: else -> ok = ok && RULE(I22_LEASE_BEFORE_REJOINING, READY(i))
        fi
    }
}

/* Selects the verified grant, or else the highest one. */
inline choose_grant() {
    part = 0;
    EACH(i) { part = (node[i].token > node[part].token -> i : part) }
    EACH(i) { c = node[i].name; t = node[i].token; part = (t != 0 && VERIFIED -> i : part) }
    c = node[part].name; t = node[part].token
}

/* Replaces the grants on any of the nodes. Only a later restore can verify the block. */
inline block() {
    t = 0;
    EACH(i) {
        part = node[i].token + (node[i].name != DISPUTED);
        t = (part > t -> part : t);
        t = (node[i].fence > t -> node[i].fence : t);
        lasting = lasting || (WITHOUT != I29_BLOCK_KEEPS_TTL && node[i].lasts)
    }
    c = DISPUTED;
    EACH(i) { if :: IN(reach, i) -> write(lasting) :: else fi }
    ok = RULE(I29_BLOCK_IS_READ_AGAIN, false)
}

inline restore() {
    ok = 1; c = known.name; t = known.token;
    if
    :: remembers && t != 0 && RULE(I19_NO_LATER_TOKEN, COUNT(KNOWS_LATER) == 0) -> copy_grant()
    :: else ->
        choose_grant();
        if
        :: t == 0
        :: t != 0 && RULE(I16_COPY_ONLY_IF_VERIFIED, VERIFIED || UNDISPUTED) -> copy_grant()
        :: t != 0 && !VERIFIED && !UNDISPUTED && COUNT(READY) < 2 -> block()
        :: else ->
            ok = RULE(I17_WAIT_IF_UNVERIFIED, false);
            EACH(i) {
                if
                :: recovering[i] && HOLDS(i) && RULE(I17_REMOVE_ONLY_IF_ENDED, COUNT(FENCED) >= 2) -> clear(node[i])
                :: else
                fi
            }
        fi
    fi;
    EACH(i) { is_restored[i] = recovering[i] && (is_restored[i] || ok) }
}

inline rejoin() {
    recovering[i] = 0; is_restored[i] = 0;
    low[i] = (WITHOUT == I22_FLOOR_BEFORE_REJOINING -> low[i] : ceiling + 1)
}

inline restart() { recovering[i] = 1; is_restored[i] = 0 }
inline choose_route() { select (reach : 1 .. 7); if :: remembers = 0 :: remembers = 1 fi }

/* The candidates are interchangeable, so the first claim is always that of candidate 1. */
inline choose_claim() { if :: c = 1 :: ceiling > 0 -> c = 2 fi; select (t : 1 .. TOKENS); t = 2 * t }

active proctype world() {
    do
    :: atomic { choose_claim(); reach = 7;
                if :: COUNT(RESERVES) >= 2 && COUNT(ACCEPTS) > 0 -> choose_route(); d_step { claim(); end_step() } :: else -> end_step() fi }
    :: atomic { select (i : 0 .. 1); c = node[i].name; t = node[i].token; reach = 7;
                if
                :: t != 0 && RULE(I29_BLOCK_HAS_NO_CANDIDATE, c != DISPUTED) && COUNT(ADOPTS) >= 2 ->
                    choose_route(); d_step { adopt(); end_step() }
                :: t != 0 && c == last_leader && COUNT(READY) < 3 -> d_step { renew_without_token(); end_step() }
                :: else -> end_step()
                fi }
    :: atomic { leader == 0 && highest != 0 -> choose_route(); d_step { renew_late(); end_step() } }
    :: atomic { leader != 0 -> choose_route(); d_step { renew(); end_step() } }
    :: atomic { leader != 0 -> select (reach : 0 .. 7); d_step { resign(); end_step() } } /* or its deadline passes */
    :: atomic { choose_route(); d_step { restore(); end_step() } }
    :: atomic {
           select (i : 0 .. 2);
           if
           :: !node[i].lasts -> clear(node[i]) /* the lease expires */
           :: restarts < RESTARTS -> restarts++; restart() /* with its data */
           :: is_restored[i] -> rejoin()
           :: recovering[i] && RULE(I22_WAIT_FOR_LONGEST_TERM, !must_wait) && RULE(I17_NO_OLD_GRANT_AFTER_WAIT, node[i].token == 0) ->
               rejoin()
           :: else
           fi;
           end_step()
       }
    :: d_step { !has_lost_data -> assign(snapshot, node[0]) }
    :: d_step { /* Node 0 restarts from its snapshot, which is initially empty. */
           !has_lost_data -> has_lost_data = 1; must_wait = leader != 0; restart(); low[0] = 0;
           assign(node[0], snapshot); clear(snapshot); snapshot.fence = 0
       }
    od
}
