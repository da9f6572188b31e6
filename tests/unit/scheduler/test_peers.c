/* Two schedulers on one in-memory store, with a fake clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../base/sm_table.h"
#include "base/buf.h"
#include "base/mem.h"
#include "core/placeholders.h"
#include "invariants.h"
#include "model_store.h"
#include "scheduler/peers.h"
#include "scheduler/succession.h"
#include "scheduler/withdrawal.h"
#include "store/driver.h"

#define AGENTS  2
#define TERM_MS 6000

struct candidate {
    struct waiter waiter;
    struct waiter_work work;
    struct election_request request;
    bool elected;
    bool failed;
    bool withdrawn;
};

static struct world {
    struct clock_fake clock;
    struct store *store;
    struct store_ops ops;
    enum store_state status;
    struct arena arena;
    struct agent {
        struct loop *loop;
        struct scheduler *scheduler;
        struct buf inbox;
        bool paused;
        bool standby;
    } agents[AGENTS];
    struct candidate candidates[4];
    size_t n_candidates;
    unsigned messages;
} world;

static void publish(struct store *store, unsigned worker, struct str kind, struct str election,
                    struct str text)
{
    world.messages++;
    for (size_t i = 0; i < AGENTS; i++) {
        buf_format(&world.agents[i].inbox, "%.*s\n", STR_ARG(text));
    }
}

static void status(struct store *store, struct store_status *out)
{
    *out = (struct store_status){.state = world.status};
}

static void on_event(void *user, unsigned worker, const struct election_event *event)
{
    for (size_t i = 0; i < AGENTS; i++) {
        scheduler_event(world.agents[i].scheduler, event);
    }
}

static bool is_active(void *agent)
{
    return !((struct agent *)agent)->standby;
}

static void step(struct agent *agent)
{
    struct buf inbox = agent->inbox;
    struct str line;
    agent->inbox = BUF_EMPTY;
    while (loop_step(agent->loop)) {
    }
    for (struct str rest = buf_str(&inbox); str_split(&rest, '\n', &line);) {
        scheduler_message(agent->scheduler, line);
    }
    buf_fini(&inbox);
    assert_null(scheduler_check(agent->scheduler));
}

/* Agent 0 runs first, so it wins every race. */
static void run_ms(int64_t ms)
{
    for (; ms > 0; ms -= 10) {
        clock_fake_advance_us(&world.clock, 10000);
        model_store_sweep(world.store);
        for (size_t i = 0; i < AGENTS; i++) {
            if (!world.agents[i].paused) {
                step(&world.agents[i]);
            }
        }
    }
}

static int setup(void **state)
{
    world = (struct world){.status = STORE_UP};
    clock_fake_init(&world.clock);
    arena_init(&world.arena, NULL, 0);
    struct store_options options = {
        .n_workers = 1, .clock = &world.clock.clock, .max_term_ms = 60000, .on_event = on_event};
    assert_int_equal(store_open_driver(&world.store, &model_store_ops, &options, NULL), EA_OK);
    world.ops = *world.store->ops;
    world.ops.sharing = STORE_SHARED;
    world.ops.peers.publish = publish;
    world.ops.status = status;
    world.store->ops = &world.ops;
    for (struct agent *agent = world.agents; agent < world.agents + AGENTS; agent++) {
        assert_int_equal(
            loop_new(&agent->loop, &(struct loop_options){.clock = &world.clock.clock, .seed = 1}, NULL),
            EA_OK);
        agent->scheduler = scheduler_new(&(struct scheduler_options){.store = world.store,
                                                                     .loops = &agent->loop,
                                                                     .n_workers = 1,
                                                                     .operation_timeout_ms = 1000,
                                                                     .is_active = is_active,
                                                                     .user = agent});
    }
    return 0;
}

static int teardown(void **state)
{
    for (size_t i = 0; i < world.n_candidates; i++) {
        if (!waiter_is(&world.candidates[i].waiter, WAITER_IDLE)) {
            waiter_leave(&world.candidates[i].waiter);
        }
    }
    world.agents[0].paused = world.agents[1].paused = false;
    run_ms(50);
    for (size_t i = 0; i < AGENTS; i++) {
        scheduler_free(world.agents[i].scheduler);
        loop_free(world.agents[i].loop);
        buf_fini(&world.agents[i].inbox);
    }
    store_close(world.store);
    arena_reset(&world.arena);
    return 0;
}

static void on_done(struct election_request *request) {}

static struct election_request request_of(const char *name, int32_t priority)
{
    return (struct election_request){.kind = STR("k"),
                                     .election = STR("e"),
                                     .candidate = str_of(name),
                                     .priority = priority,
                                     .term_ms = TERM_MS,
                                     .start = world.clock.mono,
                                     .deadline = MONO_NEVER,
                                     .arena = &world.arena,
                                     .done = on_done};
}

/* The leader has priority 5 and no stream. */
static struct election_request leader_sends(enum election_op op, int32_t lock_delay_ms)
{
    struct election_request request = request_of("leader", 5);
    request.op = op;
    request.options.lock_delay_ms = lock_delay_ms;
    store_submit(world.store, 0, &request);
    assert_int_equal(request.err, EA_OK);
    return request;
}

static bool successor_is(const char *name, struct election_options options)
{
    struct election_request renewal = leader_sends(OP_RENEW, 0);
    return str_eq(
        succession_find_successor(scheduler_worker(world.agents[0].scheduler, 0), &renewal, &options),
        str_of(name));
}

static void on_elected(struct waiter *waiter)
{
    CONTAINER_OF(waiter, struct candidate, waiter)->elected = true;
}

static void on_failed(struct waiter *waiter)
{
    CONTAINER_OF(waiter, struct candidate, waiter)->failed = waiter->request->err == EA_UNAVAILABLE;
}

static void on_notice(struct waiter *waiter, enum waiter_notice notice)
{
    CONTAINER_OF(waiter, struct candidate, waiter)->withdrawn = notice == WAITER_WITHDRAWN;
}

static void ignore(struct waiter *waiter) {}

static void init(struct candidate *candidate, unsigned agent, const char *name, int32_t priority)
{
    static const struct waiter_callbacks callbacks = {
        .elected = on_elected, .lost = ignore, .failed = on_failed, .left = ignore, .notify = on_notice};
    struct waiter *waiter = &candidate->waiter;
    candidate->request = request_of(name, priority);
    struct waiter_candidacy bid = waiter_candidacy_of(&candidate->request);
    waiter_init(waiter, scheduler_worker(world.agents[agent].scheduler, 0), &callbacks, &bid);
    waiter->request = &candidate->request;
    waiter->work = &candidate->work;
}

static struct candidate *begin(unsigned agent, const char *name, int32_t priority, int32_t drain_ms)
{
    struct candidate *candidate = &world.candidates[world.n_candidates++];
    struct waiter *waiter = &candidate->waiter;
    init(candidate, agent, name, priority);
    waiter->is_exclusive = waiter->is_handover = drain_ms > 0;
    waiter->drain_ms = drain_ms;
    waiter_begin(waiter, 0);
    run_ms(100);
    return candidate;
}

static struct candidate *wait_at(unsigned agent, const char *name, int32_t priority)
{
    return begin(agent, name, priority, 0);
}

static void a_vacancy_goes_to_the_best_waiter_at_any_agent(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    const struct candidate *best = wait_at(1, "best", 6);
    const struct candidate *worse = wait_at(0, "worse", 9);
    leader_sends(OP_RESIGN, 0);
    run_ms(20);
    assert_true(best->elected && !worse->elected);
}

static void the_order_also_holds_after_a_lock_delay(void **state)
{
    leader_sends(OP_CAMPAIGN, 3500);
    const struct candidate *best = wait_at(1, "best", 6);
    const struct candidate *worse = wait_at(0, "worse", 9);
    run_ms(TERM_MS + 3500);
    assert_true(best->elected && !worse->elected);
}

static void a_dead_agent_delays_the_next_waiter_briefly(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    wait_at(1, "best", 6);
    const struct candidate *worse = wait_at(0, "worse", 9);
    world.agents[1].paused = true;
    leader_sends(OP_RESIGN, 0);
    run_ms(200);
    assert_false(worse->elected);
    run_ms(100);
    assert_true(worse->elected);
}

static void a_target_that_wins_by_a_campaign_has_won_by_the_handover(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    const struct candidate *target = wait_at(0, "target", 9);
    (void)begin(1, "target", 1, 1000);
    leader_sends(OP_RESIGN, 0);
    run_ms(20);
    assert_true(target->elected && target->waiter.won_by_handover);
}

static void a_handover_is_announced_before_it_drains_a_local_leader(void **state)
{
    struct candidate *leader = wait_at(0, "leader", 1);
    struct succession_challenger challenger;
    succession_lead(&leader->waiter, leader->request.lease.token);
    world.agents[0].standby = true; /* This delays the announcement. */
    (void)begin(0, "target", 1, 5000);
    assert_false(succession_find_challenger(&leader->waiter, &challenger));
    world.agents[0].standby = false;
    run_ms(1000);
    assert_true(succession_find_challenger(&leader->waiter, &challenger) && challenger.is_handover);
    succession_end(&leader->waiter);
}

static void a_former_leader_waits_for_the_target_of_a_pending_handover(void **state)
{
    for (unsigned agent = 0; agent < AGENTS; agent++) {
        setup(state);
        leader_sends(OP_CAMPAIGN, 0);
        (void)begin(agent, "target", 1, 5000);
        struct candidate *former = wait_at(0, "former", 0);
        deference_step_down(&former->waiter.deference);
        queue_note_successor(&former->waiter, &(struct election_lease){.leader = STR("other"), .token = 7});
        queue_note_successor(&former->waiter, &(struct election_lease){.leader = STR("target"), .token = 8});
        queue_note_successor(&former->waiter, &(struct election_lease){.leader = STR("other"), .token = 9});
        assert_int_equal(former->waiter.deference.successor_token, 8);
        teardown(state);
    }
}

static void a_former_leader_defers_only_until_the_next_vacancy(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    struct candidate *former = wait_at(1, "former", 0);
    deference_step_down(&former->waiter.deference);
    run_ms(1000);
    assert_int_equal(former->waiter.deference.successor_token, leader_sends(OP_RENEW, 0).lease.token);
    leader_sends(OP_RESIGN, 0);
    leader_sends(OP_CAMPAIGN, 0);
    run_ms(100);
    assert_true(successor_is("former", (struct election_options){0}));
}

static int64_t event_delay_ms;

static int64_t get_event_delay_ms(struct store *store)
{
    return event_delay_ms;
}

static void a_resignation_leaves_the_best_waiter_time_to_notice_it(void **state)
{
    static const struct {
        int64_t event_delay_ms;
        bool resigns;
        int64_t yield_ms;
    } rows[] = {{1000, true, 1250}, {1000, false, 250}, {TERM_MS + 5000, true, TERM_MS + 250}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        setup(state);
        event_delay_ms = rows[i].event_delay_ms;
        world.ops.peers.event_delay_ms = get_event_delay_ms;
        leader_sends(OP_CAMPAIGN, 0);
        wait_at(1, "best", 6);
        const struct candidate *worse = wait_at(0, "worse", 9);
        world.agents[1].paused = true;
        leader_sends(rows[i].resigns ? OP_RESIGN : OP_RENEW, 0);
        run_ms((rows[i].resigns ? 0 : TERM_MS) + rows[i].yield_ms - 50);
        assert_false(worse->elected);
        run_ms(100);
        assert_true(worse->elected);
        teardown(state);
    }
}

static void a_waiter_that_has_left_neither_delays_nor_preempts(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    struct candidate *best = wait_at(1, "best", 0);
    const struct candidate *worse = wait_at(0, "worse", 9);
    assert_true(successor_is("best", (struct election_options){0}));
    waiter_leave(&best->waiter);
    run_ms(10);
    assert_true(successor_is("", (struct election_options){0}));
    leader_sends(OP_RESIGN, 0);
    run_ms(10);
    assert_true(worse->elected);
}

static void the_options_delay_the_successor(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    run_ms(1000);
    wait_at(1, "best", 0);
    run_ms(900);
    assert_true(successor_is("", (struct election_options){.fail_back_delay_ms = 1100}));
    assert_true(successor_is("", (struct election_options){.min_tenure_ms = 2100}));
    assert_true(
        successor_is("best", (struct election_options){.fail_back_delay_ms = 900, .min_tenure_ms = 1900}));
}

static void a_challenge_applies_only_to_the_lease_that_it_specifies(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    run_ms(1000);
    wait_at(1, "best", 0);
    assert_true(successor_is("best", (struct election_options){0}));
    world.agents[1].paused = true;
    leader_sends(OP_HANDOVER, 0);
    run_ms(10);
    assert_true(successor_is("", (struct election_options){0}));
}

static void a_waiter_at_a_dead_or_standby_agent_is_no_successor(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    world.agents[1].standby = true;
    wait_at(1, "best", 0);
    assert_true(successor_is("", (struct election_options){0}));
    world.agents[1].standby = false;
    run_ms(1000);
    assert_true(successor_is("best", (struct election_options){0}));
    world.agents[1].paused = true;
    world.messages = 0;
    for (int i = 0; i < 20; i++) {
        run_ms(TERM_MS / 2);
        assert_true(successor_is("", (struct election_options){0}) || i == 0);
    }
    assert_in_range(world.messages, 1, 6); /* polling stops */
}

static void the_target_completes_a_handover_whose_agent_is_paused(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    const struct candidate *other = wait_at(0, "other", 5);
    const struct candidate *target = wait_at(0, "target", 7);
    const struct candidate *handover = begin(1, "target", 0, 1000);
    world.agents[1].paused = true;
    run_ms(TERM_MS);
    assert_true(target->elected && !other->elected);
    world.agents[1].paused = false;
    run_ms(20);
    assert_true(handover->elected);
}

static void a_handover_survives_a_pause_of_all_agents(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    const struct candidate *other = wait_at(0, "other", 5);
    const struct candidate *handover = begin(1, "target", 0, 1000);
    clock_fake_advance_us(&world.clock, TERM_MS * INT64_C(1000));
    run_ms(50);
    assert_true(handover->elected && !other->elected);
}

static void waiters_fail_after_three_seconds_without_the_store(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    const struct candidate *first = wait_at(0, "first", 5);
    const struct candidate *second = wait_at(0, "second", 5);
    world.status = STORE_DOWN;
    run_ms(2900);
    world.status = STORE_UP;
    leader_sends(OP_RENEW, 0);
    run_ms(600);
    world.status = STORE_DOWN;
    run_ms(2900);
    assert_false(first->failed || second->failed);
    run_ms(700);
    assert_true(first->failed && second->failed);
    assert_true(sm_table_is_sound(first->waiter.state.table, WAITER_STATES, WAITER_IDLE));
}

/* Makes one waiting call at agent 1, as a library does. */
static void call_again(struct candidate *candidate, const char *name, int32_t priority)
{
    init(candidate, 1, name, priority);
    waiter_begin(&candidate->waiter, 60000);
    run_ms(TERM_MS / 3);
}

static void a_quiet_waiter_preempts_although_every_report_of_the_priority_was_lost(void **state)
{
    struct candidate *candidate = &world.candidates[world.n_candidates++];
    const struct scheduler_worker *worker = scheduler_worker(world.agents[0].scheduler, 0);
    /* The last report that arrives has priority 1. The leader then renews with priority 5. */
    peers_send_routine(worker, (struct peer_message){.type = PEER_LEADER_PRIORITY,
                                                     .kind = STR("k"),
                                                     .election = STR("e"),
                                                     .token = leader_sends(OP_CAMPAIGN, 0).lease.token,
                                                     .priority = 1});
    world.agents[0].paused = true;
    call_again(candidate, "quiet", 1);
    buf_clear(&world.agents[0].inbox); /* As if the leader's agent had restarted. */
    world.agents[0].paused = false;
    unsigned messages = world.messages;
    for (int call = 0; !successor_is("quiet", (struct election_options){0}); call++) {
        assert_in_range(call, 0, 10 * 60000 / (TERM_MS / 3));
        waiter_time_out(&candidate->waiter);
        call_again(candidate, "quiet", 1);
    }
    assert_int_equal(world.messages, messages + 1);
}

static void an_old_announcement_does_not_hide_a_recent_one_of_equal_priority(void **state)
{
    struct scheduler_worker *worker = scheduler_worker(world.agents[0].scheduler, 0);
    struct election_request renewal = leader_sends(OP_CAMPAIGN, 0);
    struct peer_message message = {.type = PEER_STEP_DOWN,
                                   .kind = STR("k"),
                                   .election = STR("e"),
                                   .token = renewal.lease.token,
                                   .candidate = STR("old"),
                                   .priority = 1};
    peers_receive(worker, &message);
    run_ms(1500);
    message.candidate = STR("worse");
    message.priority = 2;
    peers_receive(worker, &message);
    assert_true(successor_is("old", (struct election_options){0}));
    message.candidate = STR("recent");
    message.priority = 1;
    peers_receive(worker, &message);
    assert_true(successor_is("recent", (struct election_options){0}));
}

static void a_remote_namesake_with_a_better_priority_preempts(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    wait_at(0, "twin", 9);
    wait_at(1, "twin", 1);
    assert_true(successor_is("twin", (struct election_options){0}));
}

static void an_abandoned_call_keeps_a_lease_that_was_handed_over(void **state)
{
    uint64_t token = leader_sends(OP_CAMPAIGN, 0).lease.token;
    struct candidate *target = wait_at(0, "target", 5);
    struct peer_message offer = peers_message_of(&target->waiter.candidacy, PEER_TAKE_OVER, token);
    offer.by_handover = true;
    peers_receive(target->waiter.worker, &offer);
    for (int i = 0; !waiter_is(&target->waiter, WAITER_SETTLING); i++) {
        assert_in_range(i, 0, 10);
        (void)loop_step(world.agents[0].loop);
    }
    waiter_leave(&target->waiter);
    run_ms(100);
    struct election_request read = request_of("", 0);
    read.op = OP_GET;
    store_submit(world.store, 0, &read);
    assert_false(target->elected);
    assert_int_equal(read.err, EA_OK);
    assert_true(read.lease.token > token);
}

static void a_quiet_announcement_does_not_cover_a_better_priority(void **state)
{
    const struct quiet_lease lease = {
        .priority = 1, .is_settled = true, .announced_hash = 1, .announced_priority = 5};
    assert_true(quiet_covers(&lease, 5));
    assert_false(quiet_covers(&lease, 4));
}

/* Elects the leader, which then resigns because of a handover to `target`. Returns its fencing token. */
static uint64_t drain_for(const char *target)
{
    const struct peer_message handover = {.kind = STR("k"),
                                          .election = STR("e"),
                                          .candidate = str_of(target),
                                          .token = leader_sends(OP_CAMPAIGN, 0).lease.token};
    (void)peers_note_departure(world.agents[0].scheduler, &handover, STR("leader"), world.clock.mono);
    leader_sends(OP_RESIGN, 0);
    return handover.token;
}

static bool may_campaign(const char *name, uint64_t past)
{
    struct election_request request = request_of(name, 5);
    request.op = OP_CAMPAIGN;
    request.past = past;
    return mono_before(world.clock.mono,
                       scheduler_allow(world.agents[0].scheduler, &request, world.clock.mono));
}

static void after_a_step_down_the_former_leader_pauses_longer_than_its_replica(void **state)
{
    uint64_t token = drain_for(STEP_DOWN_NAME);
    assert_true(may_campaign("other", 0));
    assert_false(may_campaign("leader.123abc", 0));
    run_ms(2000);
    assert_true(may_campaign("leader.123abc", 0));
    assert_false(may_campaign("leader", 0));
    assert_false(may_campaign("renamed", token));
    run_ms(500);
    assert_true(may_campaign("leader", token));
}

static void a_handover_to_a_candidate_causes_no_pause(void **state)
{
    assert_true(may_campaign("leader", drain_for("target")));
}

static void a_handover_ends_the_pause_of_its_target(void **state)
{
    drain_for(STEP_DOWN_NAME);
    const struct candidate *former = wait_at(0, "leader", 5);
    assert_false(former->elected);
    begin(0, "leader", 0, 1000);
    assert_true(former->elected);
}

static void each_lease_is_extended_once_for_a_drain(void **state)
{
    struct scheduler *scheduler = world.agents[0].scheduler;
    leader_sends(OP_CAMPAIGN, 0);
    begin(0, "target", 0, 1000);
    struct election_request renewal = leader_sends(OP_RENEW, 0);
    renewal.token = renewal.lease.token;
    assert_true(scheduler_drain_term_ms(scheduler, &renewal, true, world.clock.mono) > 1000);
    scheduler_drain_began(scheduler, &renewal, world.clock.mono);
    assert_int_equal(scheduler_drain_term_ms(scheduler, &renewal, true, world.clock.mono), 0);
    renewal.token++; /* A later lease, whose event has not arrived yet. */
    assert_true(scheduler_drain_term_ms(scheduler, &renewal, true, world.clock.mono) > 1000);
}

static void a_renewal_after_a_lost_rejection_restarts_the_drain(void **state)
{
    static const struct {
        const char *leader;
        int64_t after_ms; /* since the first rejection, with a term of 15 s */
        bool has_token;
        bool is_from_client;
        bool restarts;
    } rows[] = {
        {"a.0123456789ab", 249, true, true, false},
        {"a.0123456789ab", 250, true, true, true},
        {"a.0123456789ab", 300, true, true, false}, /* follows the previous restart closely */
        {"a.0123456789ab", 5000, false, true, false},
        {"a.0123456789ab", 5000, true, false, false},
        {"a", 5000, true, true, false},
        {"a.0123456789ab", 9000, true, true, true},
        {"a.0123456789ab", 10000, true, true, false},
    };
    struct scheduler *scheduler = world.agents[0].scheduler;
    leader_sends(OP_CAMPAIGN, 0);
    begin(0, "target", 0, 1000);
    struct election_request renewal = leader_sends(OP_RENEW, 0);
    renewal.term_ms = 15000;
    scheduler_drain_began(scheduler, &renewal, world.clock.mono);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct mono now = mono_add_ms(world.clock.mono, rows[i].after_ms);
        renewal.candidate = str_of(rows[i].leader);
        renewal.token = rows[i].has_token ? renewal.lease.token : 0;
        bool restarts = scheduler_drain_term_ms(scheduler, &renewal, rows[i].is_from_client, now) > 0;
        assert_int_equal(restarts, rows[i].restarts);
        if (restarts) {
            scheduler_drain_began(scheduler, &renewal, now);
        }
    }
}

static void a_withdrawal_affects_only_the_campaign_with_its_id(void **state)
{
    leader_sends(OP_CAMPAIGN, 0);
    struct candidate *first = wait_at(0, "twin", 5);
    struct candidate *second = wait_at(0, "twin", 5);
    first->waiter.campaign_id = 1;
    second->waiter.campaign_id = 1 + RECENT_CAMPAIGNS_MAX; /* The same entry of the hash table. */
    withdrawal_begin(scheduler_worker(world.agents[1].scheduler, 0), &first->request, 1);
    run_ms(50);
    assert_true(first->withdrawn && !second->withdrawn);
    assert_true(withdrawal_is_known(first->waiter.worker, &first->request, 1));
    assert_false(withdrawal_is_known(second->waiter.worker, &second->request, second->waiter.campaign_id));
}

static void a_late_withdrawal_keeps_a_later_lease_of_the_same_name(void **state)
{
    struct scheduler_worker *worker = scheduler_worker(world.agents[0].scheduler, 0);
    struct election_request first = leader_sends(OP_CAMPAIGN, 0);
    assert_true(withdrawal_note_grant(worker, &first, 1));
    leader_sends(OP_RESIGN, 0);
    uint64_t token = leader_sends(OP_CAMPAIGN, 0).lease.token;
    withdrawal_begin(worker, &first, 1);
    assert_int_equal(leader_sends(OP_RENEW, 0).lease.token, token);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_resignation_leaves_the_best_waiter_time_to_notice_it),
        TEST(a_vacancy_goes_to_the_best_waiter_at_any_agent),
        TEST(a_target_that_wins_by_a_campaign_has_won_by_the_handover),
        TEST(a_handover_is_announced_before_it_drains_a_local_leader),
        cmocka_unit_test(a_former_leader_waits_for_the_target_of_a_pending_handover),
        TEST(a_former_leader_defers_only_until_the_next_vacancy),
        TEST(the_order_also_holds_after_a_lock_delay),
        TEST(a_dead_agent_delays_the_next_waiter_briefly),
        TEST(a_waiter_that_has_left_neither_delays_nor_preempts),
        TEST(the_options_delay_the_successor),
        TEST(a_challenge_applies_only_to_the_lease_that_it_specifies),
        TEST(a_waiter_at_a_dead_or_standby_agent_is_no_successor),
        TEST(the_target_completes_a_handover_whose_agent_is_paused),
        TEST(a_handover_survives_a_pause_of_all_agents),
        TEST(a_quiet_waiter_preempts_although_every_report_of_the_priority_was_lost),
        TEST(an_old_announcement_does_not_hide_a_recent_one_of_equal_priority),
        TEST(a_remote_namesake_with_a_better_priority_preempts),
        TEST(an_abandoned_call_keeps_a_lease_that_was_handed_over),
        TEST(waiters_fail_after_three_seconds_without_the_store),
        TEST(a_quiet_announcement_does_not_cover_a_better_priority),
        TEST(after_a_step_down_the_former_leader_pauses_longer_than_its_replica),
        TEST(a_handover_to_a_candidate_causes_no_pause),
        TEST(a_handover_ends_the_pause_of_its_target),
        TEST(each_lease_is_extended_once_for_a_drain),
        TEST(a_renewal_after_a_lost_rejection_restarts_the_drain),
        TEST(a_withdrawal_affects_only_the_campaign_with_its_id),
        TEST(a_late_withdrawal_keeps_a_later_lease_of_the_same_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
