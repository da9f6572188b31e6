/*
 * Monotonic time and wall-clock time, as separate types so that they cannot be mixed. Both count microseconds
 * and are passed by value.
 *
 * `struct mono` never decreases and includes time spent in suspend (CLOCK_BOOTTIME). All deadlines use it.
 * `struct wall` is calendar time and may jump. It is used for display, for the hybrid clock and for
 * timestamps in external formats.
 *
 * Code that needs the time receives it as an argument or reads a `struct clock`, which tests can replace.
 */
#pragma once

#include <stdint.h>

#include "base/str.h"

struct mono {
    int64_t us;
};

struct wall {
    int64_t us; /* since 1970-01-01T00:00:00Z */
};

#define MONO_NEVER ((struct mono){INT64_MAX})

static inline struct mono mono_add_us(struct mono t, int64_t us)
{
    /* Saturate, so that adding to MONO_NEVER gives MONO_NEVER. */
    bool never = t.us == INT64_MAX || (us > 0 && t.us > INT64_MAX - us);
    return never ? MONO_NEVER : (struct mono){t.us + us};
}

static inline struct mono mono_add_ms(struct mono t, int64_t ms)
{
    return ms > INT64_MAX / 1000 ? MONO_NEVER : mono_add_us(t, ms * 1000);
}

/* Returns a - b in microseconds. */
static inline int64_t mono_sub(struct mono a, struct mono b)
{
    return a.us - b.us;
}

static inline bool mono_before(struct mono a, struct mono b)
{
    return a.us < b.us;
}

static inline struct mono mono_max(struct mono a, struct mono b)
{
    return a.us > b.us ? a : b;
}

static inline struct mono mono_min(struct mono a, struct mono b)
{
    return a.us < b.us ? a : b;
}

/* A source of time. Both functions may be called on any thread. */
struct clock {
    struct mono (*mono)(void *arg);
    struct wall (*wall)(void *arg);
    void *arg;
};

extern const struct clock clock_system;

static inline struct mono clock_mono(const struct clock *c)
{
    return c->mono(c->arg);
}

static inline struct wall clock_wall(const struct clock *c)
{
    return c->wall(c->arg);
}

/*
 * A clock for tests and simulations that moves only when clock_fake_advance_us() is called. It is not
 * thread-safe.
 */
struct clock_fake {
    struct clock clock; /* pass &fake->clock to the code under test */
    struct mono mono;
    struct wall wall;
};

/* Sets the monotonic time to 1 s and the wall time to 2026-01-01T00:00:00Z. */
void clock_fake_init(struct clock_fake *fake);
void clock_fake_advance_us(struct clock_fake *fake, int64_t us);

/*
 * wall_format() writes RFC 3339 in UTC with milliseconds, such as 2026-11-24T13:10:09.123Z. The text has 24
 * characters and a terminator.
 */
#define WALL_TEXT_BYTES 32
void wall_format(struct wall t, char out[WALL_TEXT_BYTES]);
/* Parses an RFC 3339 timestamp. Returns false if the text is invalid. */
bool wall_parse(struct str text, struct wall *out);
