/*
 * The event loop, built on libuv. Each thread runs at most one. Objects that belong to a loop may be used
 * only on its thread. Other threads may call only loop_post() and loop_stop().
 *
 * One iteration reads the clock, handles all ready input, and fires timers. It then runs the stages in the
 * order of enum loop_stage, and sleeps. Because output is deferred to the stages, one flush can carry the
 * work of hundreds of clients.
 *
 * The creator owns the loop. Timers, tasks and messages are allocated by their users. Tests give the loop a
 * fake clock and drive it with loop_step().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "base/wheel.h"

struct loop;

struct loop_options {
    unsigned index;            /* The worker number. Loop 0 also runs process-wide tasks. */
    const struct clock *clock; /* Defaults to clock_system. Must outlive the loop. */
    uint64_t seed;             /* The seed of loop_rng(), or 0 for a random seed. */
};

/* Returns EA_IO if the loop cannot be created, usually for lack of file descriptors. */
enum err loop_new(struct loop **out, const struct loop_options *options, struct error *error);

/*
 * Runs the remaining tasks and frees the loop. Call it on the loop's thread, after loop_run() has returned
 * and all handles have been closed.
 */
void loop_free(struct loop *loop);

void loop_run(struct loop *loop);

/* Makes loop_run() return after the current iteration. May be called from any thread. */
void loop_stop(struct loop *loop);

/*
 * Runs one iteration without sleeping. Returns true if it did any work. For tests, and for programs that have
 * their own event loop.
 */
bool loop_step(struct loop *loop);

/*
 * Returns the time at which the next timer or task is due, or MONO_NEVER if there is none. A program that
 * uses loop_step() must call it again by that time.
 */
struct mono loop_next(const struct loop *loop);

/* --- time and accessors --- */

struct mono loop_now(const struct loop *loop); /* Returns the time cached at the start of this iteration. */
struct wall loop_wall(const struct loop *loop);

/*
 * loop_was_stalled() returns true if two recent iterations were at least LOOP_STALL_MS apart. The process may
 * have been paused, so input that is read now may be as old as that gap. A loop that merely slept for lack
 * of input looks the same.
 *
 * The result stays true for several iterations, because a new connection is accepted in one iteration and
 * read in a later one.
 */
#define LOOP_STALL_MS 100
bool loop_was_stalled(const struct loop *loop);

/*
 * Every libuv callback outside net/, such as a signal callback, must call loop_enter() first. The first call
 * in a loop iteration reads the clock. If the process was paused, that call also notifies the
 * loop_watch_pauses() watchers.
 */
void loop_enter(struct loop *loop);

/*
 * Reads the clock again, and updates and returns the cached time. Use it where a stale time is unsafe, such
 * as when computing a lease deadline. The cached time can be earlier than the data that was just read, so
 * every client connection calls this before it delivers a response or an event.
 */
struct mono loop_refresh(struct loop *loop);
const struct clock *loop_clock(const struct loop *loop);
unsigned loop_index(const struct loop *loop);
struct rng *loop_rng(struct loop *loop);
uv_loop_t *loop_uv(struct loop *loop);

/*
 * Returns how many clients have given up while their TLS handshakes waited behind others. Any thread can call
 * this.
 */
uint64_t loop_abandoned_handshakes(const struct loop *loop);

/* --- timers --- */

/*
 * A one-shot timer that fires on the loop's thread, at or after its time. The caller allocates it and must
 * zero it before first use.
 */
struct loop_timer {
    struct wheel_entry entry;
    void (*fire)(struct loop *loop, struct loop_timer *timer);
};

/* Schedules the timer to fire at `at`. If it is already running, it is rescheduled. */
void loop_timer_start(struct loop *loop, struct loop_timer *timer, struct mono at);
/* Does nothing if the timer is not running. */
void loop_timer_stop(struct loop *loop, struct loop_timer *timer);

/*
 * Returns true if some due timers had to wait for the next iteration. In that case a store briefly delays
 * sending its batch of requests, so that the requests from those timers can join the batch.
 */
bool loop_has_due_timers(const struct loop *loop);

/* --- tasks --- */

enum loop_stage {
    LOOP_STAGE_STORE,  /* Stores send their batched requests. */
    LOOP_STAGE_STREAM, /* Connections produce and write their output. */
    LOOP_STAGE_FREE,   /* Objects that were closed inside their own callbacks are freed. */
    LOOP_STAGES
};

/*
 * A deferred function call. The caller allocates it and must zero it before first use. Queuing a task that is
 * already queued has no effect.
 */
struct loop_task {
    struct loop_task *next;
    bool queued;
    void (*run)(struct loop *loop, struct loop_task *task);
};

/*
 * Queues the task for `stage` of the current iteration. If that stage has already run, the task runs in the
 * next iteration. A task that queues itself from its own callback also runs in the next iteration. The loop
 * does not sleep while a task is queued.
 */
void loop_at_end(struct loop *loop, enum loop_stage stage, struct loop_task *task);

/*
 * Queues the task to run after the loop's next poll for input, and before timers fire. Use this for work that
 * must not run inside the calling function.
 */
void loop_at_start(struct loop *loop, struct loop_task *task);

/* --- messages from other threads --- */

/*
 * A message from another thread. Posting it transfers ownership to the receiver. Messages from one thread are
 * delivered in the order in which they were posted.
 */
struct loop_message {
    struct loop_message *next;
    void (*deliver)(struct loop *loop, struct loop_message *message);
};

/*
 * Posts a message from any thread. Never blocks or fails. A batch of messages wakes the loop only once.
 * Messages posted to a stopped loop are not delivered.
 */
void loop_post(struct loop *loop, struct loop_message *message);

/* --- shared buffers --- */

/*
 * The size of the one buffer that all sockets of a loop read into. The buffer's contents are valid only until
 * the current callback returns.
 */
#define LOOP_READ_BYTES ((size_t)64 * 1024)
uint8_t *loop_read_buffer(struct loop *loop);

/*
 * The size of the pooled buffers that hold pending output. The loop keeps a few idle ones and frees the rest.
 */
#define LOOP_CHUNK_BYTES ((size_t)16 * 1024)
[[nodiscard]] void *loop_chunk_borrow(struct loop *loop) __attribute__((returns_nonnull));
void loop_chunk_return(struct loop *loop, void *chunk);

/* --- detecting pauses --- */

/*
 * If an iteration starts more than LOOP_LATE_MS late, the loop calls the watchers registered with
 * loop_watch_pauses(). It calls them before reading any input. Such a delay occurs when the process is
 * suspended or its virtual machine is migrated.
 *
 * If there are watchers, loop_run() wakes at least every LOOP_LATE_MS / 2, so that an idle loop detects
 * pauses too. loop_step() detects a pause only if a timer is overdue.
 *
 * The caller allocates each watcher. A watcher stays registered until the loop is freed.
 */
#define LOOP_LATE_MS 1000
struct loop_pause_watcher {
    struct loop_pause_watcher *next;
    void (*late)(struct loop *loop, struct loop_pause_watcher *self, int64_t late_us);
};
void loop_watch_pauses(struct loop *loop, struct loop_pause_watcher *watcher);
