/* A slot's seats while its servers come, go and change, without a server that answers: every command comes back once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/redis.h"
#include "store/redis/topology/topology.h"

#define NODES 3

struct town {
    struct clock_fake clock;
    struct loop *loop;
    struct store *store;
    struct redis_worker *worker;
    struct redis_group *group;   /* of slot 0 */
    struct redis_member *member; /* its first */
};

static int set_up(void **state)
{
    static struct town town;
    static const char *const urls[NODES] = {"redis://127.0.0.1:1", "redis://127.0.0.1:2",
                                            "redis://127.0.0.1:3"};
    struct town *t = &town;
    struct error error;
    clock_fake_init(&t->clock);
    struct loop_options loop_options = {.clock = &t->clock.clock, .seed = 1};
    assert_int_equal(loop_new(&t->loop, &loop_options, &error), EA_OK);
    struct redis_options redis = {.mode = REDIS_CLUSTER,
                                  .layout = REDIS_KIND,
                                  .urls = urls,
                                  .n_urls = NODES,
                                  .prefix = "ela",
                                  .operation_timeout_ms = 1000};
    struct store_options options = {.driver = "redis",
                                    .workers = &t->loop,
                                    .n_workers = 1,
                                    .clock = &t->clock.clock,
                                    .seed = 5,
                                    .max_term_ms = 60000,
                                    .driver_options = &redis};
    assert_int_equal(store_redis_ops.open(&t->store, &options, &error), EA_OK);
    t->worker = &CONTAINER_OF(t->store, struct redis_store, store)->workers[0];
    t->group = t->worker->groups[0];
    t->member = &t->group->members[0];
    *state = t;
    return 0;
}

static int tear_down(void **state)
{
    struct town *t = *state;
    store_close(t->store);
    loop_free(t->loop);
    return 0;
}

/* One that says of itself what a server says at connect. */
static struct redis_server *server_of(struct town *t, unsigned node, uint64_t port, bool master)
{
    struct redis_server *seed = worker_next_server(t->worker, NULL);
    while (seed->node != node) {
        seed = worker_next_server(t->worker, seed);
    }
    struct redis_server *server = cluster_server(seed, STR("127.0.0.1"), port);
    assert_non_null(server);
    (void)snprintf(server->conn.hello.run_id, sizeof server->conn.hello.run_id, "%u-%u", node,
                   (unsigned)port);
    server->conn.hello.master = master;
    return server;
}

static size_t waiting(const struct redis_queue *queue)
{
    size_t n = 0;
    for (const struct quorum_command *command = queue->head; command != NULL; command = command->next) {
        n++;
    }
    return n;
}

static void test_a_member_that_moves_takes_its_questions_along(void **state)
{
    struct town *t = *state;
    struct redis_server *first = server_of(t, 0, 7001, true);
    struct redis_server *second = server_of(t, 0, 7002, true);
    member_move(t->member, first);
    member_up(t->member);
    assert_int_equal(waiting(&first->queue), 1); /* what does it remember? */
    member_move(t->member, second);
    assert_true(t->member->moving);
    member_up(t->member);
    assert_false(t->member->moving);
    /* Its answer is of no interest any more, but it is under way. */
    assert_int_equal(waiting(&first->queue), 1);
    assert_true(server_drop_commands(first, t->member));
    assert_int_equal(waiting(&second->queue), 1);
}

/* The answer of the first server, which no longer matters, makes the quorum ask anew, where nobody can be asked yet. */
static void test_a_member_goes_down_while_it_moves_on_from_where_it_had_just_moved(void **state)
{
    struct town *t = *state;
    member_move(t->member, server_of(t, 0, 7001, true));
    member_up(t->member);
    member_move(t->member, server_of(t, 0, 7002, true));
    member_up(t->member);
    member_move(t->member, server_of(t, 0, 7003, false));
    member_up(t->member); /* a replica: first it goes down */
    assert_false(t->member->moving);
    assert_int_equal(t->member->state, QUORUM_NODE_UNFIT);
    member_down(t->member);
    assert_int_equal(t->member->state, QUORUM_NODE_DOWN);
    for (struct redis_server *server = worker_next_server(t->worker, NULL); server != NULL;
         server = worker_next_server(t->worker, server)) {
        assert_int_equal(waiting(&server->queue), 0);
    }
    assert_int_equal(waiting(&t->group->unrouted), 0);
}

static void test_a_member_that_loses_its_server_has_nothing_under_way(void **state)
{
    struct town *t = *state;
    struct redis_server *first = server_of(t, 0, 7001, true);
    member_move(t->member, first);
    member_up(t->member);
    member_move(t->member, NULL);
    assert_int_equal(t->member->state, QUORUM_NODE_DOWN);
    assert_int_equal(waiting(&first->queue), 0);
    member_move(t->member, first);
    member_up(t->member);
    assert_int_equal(t->member->state, QUORUM_NODE_CHECKING);
    assert_int_equal(waiting(&first->queue), 1);
}

/* The one question that waits for the server: what does it remember? Nothing; and its marker was written. */
static void answer_that_nothing_is_remembered(struct redis_member *member)
{
    struct quorum_reply reply = {.result = QUORUM_OK, .left_ms = -1};
    for (int i = 0; i < 2; i++) {
        struct quorum_command *command = queue_take(&member->server->queue);
        assert_non_null(command);
        assert_null(command->next);
        reply.marker = command->verb == QUORUM_NODE_MARK ? command->marker : reply.marker;
        group_reply(member, command, &reply);
    }
}

static void test_what_a_former_owner_refused_is_sent_when_the_new_one_was_looked_at(void **state)
{
    struct town *t = *state;
    struct redis_server *first = server_of(t, 0, 7001, true);
    struct redis_server *second = server_of(t, 0, 7002, true);
    const struct redis_error *moved = redis_error_of(STR("MOVED 0 127.0.0.1:7002"));
    const struct quorum_names names = {STR("default"), STR("job"), STR("alice"), {NULL, 0}, 1};
    struct quorum_command look = {
        .verb = QUORUM_RENEW, .names = &names, .deadline = MONO_NEVER, .user = t->member};
    member_move(t->member, first);
    member_up(t->member);
    assert_ptr_equal(redirect_target(first, moved, STR("MOVED 0 127.0.0.1:7002")), second);
    assert_true(redirect(first, &look, moved, second));
    assert_ptr_equal(t->member->server, second);
    member_up(t->member);
    assert_true(server_drop_commands(first, t->member)); /* the question about the former owner */
    t->member->retry.fire(t->loop, &t->member->retry);
    assert_int_equal(waiting(&t->member->redirected), 1);
    answer_that_nothing_is_remembered(t->member);
    assert_int_equal(t->member->state, QUORUM_NODE_RECOVERING);
    size_t before = waiting(&second->queue);
    t->member->retry.fire(t->loop, &t->member->retry);
    assert_int_equal(waiting(&t->member->redirected), 0);
    assert_int_equal(waiting(&second->queue), before + 1);
    struct quorum_command *command = queue_take(&second->queue);
    for (struct quorum_command *next; command != NULL; command = next) {
        next = command->next;
        if (command != &look) { /* which no quorum has sent */
            queue_put(&second->queue, command);
        }
    }
    assert_int_equal(waiting(&second->queue), before);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_member_that_moves_takes_its_questions_along, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(
            test_a_member_goes_down_while_it_moves_on_from_where_it_had_just_moved, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_member_that_loses_its_server_has_nothing_under_way, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(
            test_what_a_former_owner_refused_is_sent_when_the_new_one_was_looked_at, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
