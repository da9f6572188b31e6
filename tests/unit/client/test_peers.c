/* A store delivers the messages of all elections to every node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/internal.h"
#include "store/driver.h"

static void skip_step(struct loop *loop, struct loop_task *task) {}

static void only_a_message_about_the_own_election_is_applied(void **state)
{
    static const struct {
        const char *kind;
        const char *election;
        uint64_t offered_token;
    } rows[] = {{"jobs", "billing", 0}, {"default", "reports", 0}, {"default", "billing", 7}};
    struct store store = {.ops = NULL};
    struct election *e = calloc(1, sizeof *e);
    assert_non_null(e);
    assert_int_equal(pthread_mutex_init(&e->lock, NULL), 0);
    assert_int_equal(loop_new(&e->loop, &(struct loop_options){.index = 0}, NULL), EA_OK);
    e->store = &store;
    e->step_task.run = skip_step;
    (void)snprintf(e->settings.kind, sizeof e->settings.kind, "default");
    (void)snprintf(e->settings.project, sizeof e->settings.project, "billing");
    failover_init(&e->failover, &(struct failover_settings){.node_id = "me"}, loop_now(e->loop));

    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct buf text = BUF_EMPTY;
        struct peer_message offer = {.type = PEER_TAKE_OVER,
                                     .kind = str_of(rows[i].kind),
                                     .election = str_of(rows[i].election),
                                     .token = 7,
                                     .candidate = STR("me")};
        peer_message_format(&offer, &text);
        peers_receive(e, buf_str(&text));
        buf_fini(&text);
        assert_int_equal(e->failover.offered_token, rows[i].offered_token);
    }
    loop_free(e->loop);
    (void)pthread_mutex_destroy(&e->lock);
    free(e);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_message_about_the_own_election_is_applied)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
