/*
 * A read-only check of a Redis deployment for `electctl doctor`. The caller frees the examination. All calls
 * and callbacks run on the loop's thread.
 */
#pragma once

#include "base/error.h"
#include "net/loop.h"
#include "store/redis/options.h"
#include "store/store.h"

struct redis_examination;

enum redis_grade {
    REDIS_GOOD,
    REDIS_NOTE, /* elections are safe, but something could be improved */
    REDIS_WRONG
};

struct redis_examine_options {
    struct loop *loop;
    struct redis_options redis; /* the store's settings; the strings in them must outlive the examination */
    /*
     * Reports one finding. `server` is "host:port", or NULL if the finding concerns the whole deployment. The
     * strings are printable, and valid only during the call.
     */
    void (*on_finding)(void *user, enum redis_grade grade, const char *server, const char *text);
    standby_state_row *on_standby_state; /* optional; called for each state that a server holds */
    /* Called once, after the last finding has been reported. An examination takes a few seconds. */
    void (*done)(void *user);
    void *user;
};

/* Starts an examination. Returns EA_CONFIG if the URLs, key prefix or TLS files are invalid. */
enum err redis_examine(struct redis_examination **out, const struct redis_examine_options *options,
                       struct error *error);

/* Whether a server has yet to recover from a possible data loss. Opening the store would begin that recovery. */
bool redis_examination_found_recovery(const struct redis_examination *exam);

/* Call this after the `done` callback has returned, and not from within it. */
void redis_examination_free(struct redis_examination *exam);
