/* A contest in injected time, whose API server the test plays. */
#ifndef EA_TESTS_ELECTOR_SCENE_H
#define EA_TESTS_ELECTOR_SCENE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "elector/lease_election.h"

#define SECOND INT64_C(1000000)
#define MS     INT64_C(1000)

struct scene {
    struct lease_election election;
    struct lease_write write;
    struct mono now;
    struct wall wall;
};

void scene_init(struct scene *s, enum lease_election_strategy strategy);
void pass(struct scene *s, int64_t us);
enum lease_election_action next(struct scene *s);
struct lease_snapshot lease(const char *uid, const char *version, const char *holder);
struct lease_snapshot owned(const char *uid, const char *version, const char *holder, const char *pod);
struct lease_snapshot written(const struct scene *s, const char *uid, const char *version);
void answer(struct scene *s, enum lease_election_outcome outcome, const struct lease_snapshot *l);
void see(struct scene *s, struct lease_snapshot l);
void expect_leader(const struct scene *s, const char *name);
void find_nothing(struct scene *s);
void find_holder(struct scene *s, enum lease_election_outcome outcome, const struct holder_pod *pod);
void win_as_owner(struct scene *s);
void win_by_renewing(struct scene *s);
void follow(struct scene *s);

#endif
