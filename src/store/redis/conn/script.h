/*
 * The embedded Lua scripts of schema/scripts, which store/redis/quorum/command.h specifies.
 *
 * The handshake loads them, and commands call them by SHA-1. After NOSCRIPT, a script is reloaded and
 * retried once. Scripts that must not be dropped, such as rollbacks, are sent in full.
 */
#pragma once

#include <stdbool.h>

#include "base/str.h"

/* SCRIPT(NAME, travels with its text) */
#define REDIS_SCRIPTS(SCRIPT)     \
    SCRIPT(SET, false)            \
    SCRIPT(CLAIM, false)          \
    SCRIPT(RENEW, false)          \
    SCRIPT(REPAIR, false)         \
    SCRIPT(UNDO, true)            \
    SCRIPT(RESIGN, false)         \
    SCRIPT(HANDOVER, false)       \
    SCRIPT(RESTORE, true)         \
    SCRIPT(RESTORE_EXPIRY, true)  \
    SCRIPT(READ, false)           \
    SCRIPT(TERM, false)           \
    SCRIPT(NODE, true)            \
    SCRIPT(PROBE, false)          \
    SCRIPT(LAYOUT, true)          \
    SCRIPT(CHECKPOINT, true)      \
    SCRIPT(METADATA, true)        \
    SCRIPT(VERSIONED_FIELD, true) \
    SCRIPT(HEARTBEAT, false)      \
    SCRIPT(OPTIONS, false)        \
    SCRIPT(CANDIDATES, false)

enum redis_script_name {
#define SCRIPT(name, sent_in_full) REDIS_SCRIPT_##name,
    REDIS_SCRIPTS(SCRIPT)
#undef SCRIPT
        REDIS_SCRIPT_COUNT
};

/* For servers before 7.0 and those that forbid PEXPIRETIME, and from 7.0 on. */
enum redis_edition { REDIS_EDITION_6, REDIS_EDITION_7, REDIS_EDITIONS };

struct redis_script {
    const char *name;
    struct {
        struct str sha;
        struct str text;
    } edition[REDIS_EDITIONS];
};

extern const struct redis_script redis_scripts[REDIS_SCRIPT_COUNT];

/* Returns the source of a script for EVAL. Use it only for scripts that are the same in every edition. */
static inline struct str redis_script_source(enum redis_script_name name)
{
    return redis_scripts[name].edition[REDIS_EDITION_6].text;
}
