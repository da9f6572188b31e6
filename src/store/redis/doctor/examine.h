/* A read-only check of a Redis deployment for `electctl doctor`. Runs on the loop thread. */
#pragma once

#include "base/error.h"
#include "net/loop.h"
#include "store/redis/options.h"

struct redis_examination;

enum redis_grade {
    REDIS_GOOD,
    REDIS_NOTE, /* elections are safe, and something could be better */
    REDIS_WRONG
};

struct redis_examine_options {
    struct loop *loop;
    struct redis_options redis; /* outlives the examination */
    /* `server` is "host:port"; NULL: it is about all of them. Printable, valid during the call. */
    void (*tell)(void *user, enum redis_grade grade, const char *server, const char *text);
    /* Everything is told, some seconds later. */
    void (*done)(void *user);
    void *user;
};

/* EA_CONFIG: the URLs are none of a deployment, and why. */
enum err redis_examine(struct redis_examination **out, const struct redis_examine_options *options,
                       struct error *error) EA_MUST_CHECK;

/* After `done`, not inside it. */
void redis_examination_free(struct redis_examination *exam);
