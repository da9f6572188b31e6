/*
 * A seeded simulation of a shard group in virtual time. The agents run the real Assign service. The store and
 * the workers are models: each agent lists rows that are up to a second old and loses some or all events, and
 * workers join, leave, crash, change agents, lose leases and hang.
 *
 * After the last fault, the group must settle and stay settled. The first argument is the number of seeds.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>

#include "base/log.h"
#include "core/shards/vacancy.h"
#include "support.h"

#define AGENTS      3
#define WORKERS     6
#define SHARDS      10 /* at most; with SLOTS, this keeps the rows in byte order */
#define SLOTS       10
#define TICK_MS     50
#define TERM_MS     3000
#define STALE_MS    1000
#define FAULTS_MS   (INT64_C(5) * TERM_MS)
#define SETTLE_MS   (INT64_C(10) * TERM_MS)
#define QUIET_MS    (INT64_C(2) * TERM_MS)
#define ASSIGN_PATH "/grpc.election_agent.v1.Election/Assign"

enum mutation { NO_MUTATION, NO_SUBSTITUTES, NO_ROUND_ON_ARRIVAL };

struct lease {
    int process; /* 0: vacant */
    uint64_t token;
    int64_t expires;
};

struct election {
    struct lease lease;
    struct lease seen[AGENTS];   /* as each agent would list it now */
    struct lease listed[AGENTS]; /* as each agent last listed it */
    int64_t seen_at[AGENTS];     /* when `seen` catches up; 0: it is current */
};

struct worker {
    int process; /* unique for each start; 0: not running */
    int agent;
    struct fake_exchange *call;
    const PB(Assignment) * last;
    bool assigned[SHARDS];
    bool hung[SHARDS]; /* the work ignores cancellation, so its candidate never campaigns again */
    int64_t waiting_since[SHARDS];
};

struct world {
    struct rng rng;
    enum mutation mutation;
    int64_t now;
    int n_shards;
    uint64_t lost_percent;
    int processes;
    uint64_t tokens;
    uint64_t changes;
    struct fixture *agents[AGENTS];
    bool notified[AGENTS]; /* since the agent's last list */
    struct election elections[SHARDS + SLOTS];
    struct worker workers[WORKERS];
};

static struct world world;
static uint64_t seeds = 30;

/* The linker's --wrap option routes the service's calls through this function. NOLINTBEGIN(*-reserved-identifier,cert-dcl*) */
typeof(shard_vacancies_update) __real_shard_vacancies_update, __wrap_shard_vacancies_update;

struct vacancy_update __wrap_shard_vacancies_update(struct shard_vacancies *vacancies,
                                                    const struct shard_plan *plan,
                                                    const bool waiting[SLOTS_MAX], int32_t term_ms,
                                                    struct mono now)
{
    static const bool nobody[SLOTS_MAX];
    return __real_shard_vacancies_update(vacancies, plan, world.mutation == NO_SUBSTITUTES ? nobody : waiting,
                                         term_ms, now);
}
/* NOLINTEND(*-reserved-identifier,cert-dcl*) */

static int below(int bound)
{
    return (int)rng_below(&world.rng, (uint64_t)bound);
}

/* --- The store --- */

static struct str name_of(int index, struct arena *arena)
{
    const struct shard_name name = {
        .group = STR("g"), .is_slot = index >= SHARDS, .index = index % SHARDS, .shards = world.n_shards};
    return shard_name_format(&name, arena);
}

static void set_leader(struct election *election, int process)
{
    election->lease = (struct lease){process, process != 0 ? ++world.tokens : 0, world.now + TERM_MS};
    world.changes++;
    for (int a = 0; a < AGENTS; a++) {
        if (election->seen_at[a] == 0) {
            election->seen_at[a] = world.now + below(STALE_MS);
        }
    }
}

static void catch_up(int agent, int index)
{
    struct election *election = &world.elections[index];
    election->seen[agent] = election->lease;
    election->seen_at[agent] = 0;
    if (rng_below(&world.rng, 100) >= world.lost_percent) {
        struct arena arena;
        arena_init(&arena, NULL, 0);
        api_event(world.agents[agent]->api,
                  &(struct election_event){.kind = STR("default"), .election = name_of(index, &arena)});
        arena_reset(&arena);
        world.notified[agent] = true;
    }
}

static void expire_and_replicate(void)
{
    for (int i = 0; i < SHARDS + SLOTS; i++) {
        struct election *election = &world.elections[i];
        if (election->lease.process != 0 && election->lease.expires <= world.now) {
            set_leader(election, 0);
        }
        for (int a = 0; a < AGENTS; a++) {
            if (election->seen_at[a] != 0 && election->seen_at[a] <= world.now) {
                catch_up(a, i);
            }
        }
    }
}

static void serve_list(int agent, struct election_request *request)
{
    /* Without the round on arrival, a call would be served from the list that the last event caused. */
    bool is_fresh = world.mutation != NO_ROUND_ON_ARRIVAL || world.notified[agent];
    struct election_list *list = &request->list;
    world.notified[agent] = false;
    list->leaders = arena_alloc(request->arena, (SHARDS + SLOTS) * sizeof *list->leaders);
    for (int i = 0; i < SHARDS + SLOTS; i++) {
        struct election *election = &world.elections[i];
        const struct lease *lease = &election->listed[agent];
        if (is_fresh) {
            election->listed[agent] = election->seen[agent];
        }
        struct str name = lease->process != 0 ? name_of(i, request->arena) : STR("");
        if (str_cmp(name, request->after) <= 0) {
            continue;
        }
        list->more = list->n == request->page_size;
        if (!list->more) {
            list->leaders[list->n++] = (struct election_leader){
                .election = name,
                .leader = arena_format(request->arena, "%d%s", lease->process, i < SHARDS ? ".x" : ""),
                .token = lease->token,
                .metadata = arena_format(request->arena, "%d", world.n_shards)};
        }
    }
    fixture_decide(request, EA_OK);
}

static void serve_slot(int agent, struct election_request *request)
{
    struct shard_name name = {.is_slot = false};
    int64_t process = 0;
    assert_true(shard_name_parse(request->election, &name) && str_to_i64(request->candidate, &process));
    assert_true(name.is_slot); /* the agent never grants or ends the lease of a shard */
    if (name.index >= SLOTS) {
        fixture_decide(request, EA_FULL);
        return;
    }
    struct election *slot = &world.elections[SHARDS + name.index];
    request->renewed =
        slot->lease.process == process && (request->op == OP_CAMPAIGN || slot->lease.token == request->token);
    request->elected = request->renewed || (request->op == OP_CAMPAIGN && slot->lease.process == 0);
    if (request->elected && request->op == OP_RESIGN) {
        set_leader(slot, 0);
    } else if (request->renewed) {
        slot->lease.expires = world.now + TERM_MS;
    } else if (request->elected) {
        set_leader(slot, (int)process);
    }
    slot->seen[agent] = slot->lease; /* an agent lists its own writes immediately */
    slot->listed[agent] = slot->lease;
    request->lease.token = slot->lease.token;
    fixture_decide(request, request->elected || request->op == OP_CAMPAIGN ? EA_OK : EA_NOT_FOUND);
}

static void run_agent(int agent)
{
    struct fixture *fx = world.agents[agent];
    fixture_advance_ms(fx, TICK_MS);
    while (fx->store.n > 0) {
        struct election_request *request = fixture_take(fx);
        (request->op == OP_LIST ? serve_list : serve_slot)(agent, request);
    }
}

/* --- The workers, which behave like the libraries --- */

static void call_assign(struct worker *worker)
{
    char member[24] = "";
    PB(AssignRequest) request = GRPC__ELECTION_AGENT__V1__ASSIGN_REQUEST__INIT;
    (void)str_from_u64((uint64_t)worker->process, member);
    request.group = (char *)"g";
    request.member = member;
    request.shards = world.n_shards;
    request.term = TERM_MS;
    request.wait = TERM_MS / 3;
    if (worker->last != NULL) {
        request.slot = worker->last->slot;
        request.token = worker->last->token;
        request.version = worker->last->version;
    }
    worker->call = grpc_unary(world.agents[worker->agent], ASSIGN_PATH, &request.base, NULL);
}

static void follow_assignment(struct worker *worker)
{
    if (worker->call != NULL && !worker->call->finished) {
        return;
    }
    if (worker->call != NULL && grpc_message_count(worker->call) > 0) {
        worker->last = grpc_message_at(worker->call, 0, EA_PB(assignment));
        memset(worker->assigned, 0, sizeof worker->assigned);
        for (size_t i = 0; i < worker->last->n_assigned; i++) {
            assert_in_range(worker->last->assigned[i], 0, world.n_shards - 1);
            worker->assigned[worker->last->assigned[i]] = true;
        }
    }
    call_assign(worker);
}

static bool is_preempted(int shard)
{
    for (int w = 0; w < WORKERS; w++) {
        int64_t since = world.workers[w].waiting_since[shard];
        if (since != 0 && world.now - since >= TERM_MS) {
            return true;
        }
    }
    return false;
}

static void run_candidate(struct worker *worker, int index)
{
    struct election *shard = &world.elections[index];
    bool leads = shard->lease.process == worker->process;
    if (leads || worker->hung[index] || !worker->assigned[index]) {
        worker->waiting_since[index] = 0;
    } else if (shard->lease.process == 0) {
        set_leader(shard, worker->process);
    } else if (worker->waiting_since[index] == 0) {
        worker->waiting_since[index] = world.now;
    }
    if (leads && !worker->hung[index]) {
        shard->lease.expires = world.now + TERM_MS;
        if (!worker->assigned[index] && is_preempted(index)) {
            set_leader(shard, 0);
        }
    }
}

static void disconnect(struct worker *worker)
{
    if (worker->call != NULL && !worker->call->finished) {
        exchange_leave(worker->call);
    }
    worker->call = NULL;
}

static void start(struct worker *worker)
{
    *worker = (struct worker){.process = ++world.processes, .agent = below(AGENTS)};
}

/* Half of the time, a proxy keeps the call open. */
static void stop_worker(struct worker *worker, bool gracefully)
{
    if (below(2) == 0) {
        disconnect(worker);
    }
    for (int i = 0; gracefully && i < SHARDS + SLOTS; i++) {
        if (world.elections[i].lease.process == worker->process) {
            set_leader(&world.elections[i], 0);
        }
    }
    *worker = (struct worker){.process = 0};
}

/* Worker 0 neither stops nor hangs, so every shard can have an owner. */
static void inject_fault(bool with_hangs)
{
    struct worker *worker = &world.workers[below(WORKERS)];
    struct election *election = &world.elections[below(SHARDS + SLOTS)];
    bool is_spared = worker == &world.workers[0];
    int fault = below(5);
    if (worker->process == 0) {
        start(worker);
    } else if (fault < 2 && !is_spared) {
        stop_worker(worker, fault == 0);
    } else if (fault == 2 && with_hangs && !is_spared) {
        for (int i = 0; i < world.n_shards; i++) {
            worker->hung[i] |= world.elections[i].lease.process == worker->process && below(2) == 0;
        }
    } else if (fault == 3 && election->lease.process != 0) {
        set_leader(election, 0);
    } else {
        disconnect(worker);
        worker->agent = below(AGENTS);
    }
}

/* --- Runs --- */

static void tick(void)
{
    world.now += TICK_MS;
    expire_and_replicate();
    for (int w = 0; w < WORKERS; w++) {
        struct worker *worker = &world.workers[w];
        if (worker->process != 0) {
            follow_assignment(worker);
        }
        for (int i = 0; worker->process != 0 && i < world.n_shards; i++) {
            run_candidate(worker, i);
        }
    }
    for (int a = 0; a < AGENTS; a++) {
        run_agent(a);
    }
}

static int count_leases(int process, int first, int n)
{
    int count = 0;
    for (int i = first; i < first + n; i++) {
        count += world.elections[i].lease.process == process;
    }
    return count;
}

/* Returns NULL if the group is in its final state. */
static const char *find_violation(void)
{
    int least = SHARDS;
    int most = 0;
    int owned = 0;
    bool any_hung = false;
    for (int w = 0; w < WORKERS; w++) {
        const struct worker *worker = &world.workers[w];
        if (worker->process == 0) {
            continue;
        }
        if (count_leases(worker->process, SHARDS, SLOTS) != 1) {
            return "a worker does not have exactly one slot";
        }
        int load = count_leases(worker->process, 0, SHARDS);
        least = load < least ? load : least;
        most = load > most ? load : most;
        owned += load;
        for (int i = 0; i < world.n_shards; i++) {
            any_hung |= worker->hung[i];
        }
    }
    if (owned != world.n_shards) {
        return "a shard has no running owner";
    }
    return most - least > 1 && !any_hung ? "the group is not balanced" : NULL;
}

static const char *settle(void)
{
    int64_t deadline = world.now + SETTLE_MS;
    int64_t changed_at = world.now;
    uint64_t changes = world.changes;
    /* Every delay of the protocol is shorter than QUIET_MS, so nothing is pending after so long without a change. */
    while (world.now - changed_at < QUIET_MS) {
        tick();
        changed_at = world.changes != changes ? world.now : changed_at;
        changes = world.changes;
        if (changed_at > deadline) {
            return "leaders keep changing";
        }
    }
    return find_violation();
}

static const char *run(uint64_t seed, enum mutation mutation)
{
    static const uint64_t lost_percent[] = {0, 50, 100};
    world = (struct world){.mutation = mutation, .now = 1, .lost_percent = lost_percent[seed % 3]};
    rng_seed(&world.rng, seed);
    world.n_shards = 1 + below(SHARDS);
    for (int a = 0; a < AGENTS; a++) {
        void *fixture = NULL;
        fixture_setup(&fixture);
        world.agents[a] = fixture;
    }
    start(&world.workers[0]);
    while (world.now < FAULTS_MS) {
        if (below(10) == 0) {
            inject_fault(seed % 2 == 0);
        }
        tick();
    }
    const char *violation = settle();
    for (int a = 0; a < AGENTS; a++) {
        void *fixture = world.agents[a];
        api_set_draining(world.agents[a]->api);
        run_agent(a);
        fixture_teardown(&fixture);
    }
    return violation;
}

static void every_run_settles(void **state)
{
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        const char *violation = run(seed, NO_MUTATION);
        if (violation != NULL) {
            fail_msg("seed %" PRIu64 ": %s", seed, violation);
        }
    }
}

static void assert_detected(enum mutation mutation)
{
    uint64_t seed = 1;
    while (run(seed, mutation) == NULL) {
        assert_in_range(++seed, 1, 50);
    }
    print_message("detected with seed %" PRIu64 "\n", seed);
}

static void removing_substitutes_is_detected(void **state)
{
    assert_detected(NO_SUBSTITUTES);
}

static void removing_the_round_on_arrival_is_detected(void **state)
{
    assert_detected(NO_ROUND_ON_ARRIVAL);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_run_settles),
        cmocka_unit_test(removing_substitutes_is_detected),
        cmocka_unit_test(removing_the_round_on_arrival_is_detected),
    };
    if (argc > 1 && !str_to_u64(str_of(argv[1]), &seeds)) {
        return 2;
    }
    log_set_level(LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
