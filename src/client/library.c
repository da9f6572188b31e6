/* The public functions for starting, closing and leadership. election.h documents them. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "base/fd.h"
#include "client/internal.h"

#define PAGE_BYTES 4096

/* --- detecting calls from callbacks --- */

static bool is_callback_thread(const struct election *e)
{
    return atomic_load_explicit(&e->callbacks.id, memory_order_relaxed) == gettid();
}

/*
 * Returns true if the current thread is running the engine. The program's code runs on that thread only
 * inside on_change or the logger, so the call must come from one of those.
 */
static bool is_engine_thread(const struct election *e)
{
    return atomic_load_explicit(&e->engine_tid, memory_order_relaxed) == gettid();
}

static void mark_engine_thread(struct election *e)
{
    atomic_store_explicit(&e->engine_tid, gettid(), memory_order_relaxed);
}

static void unmark_engine_thread(struct election *e)
{
    atomic_store_explicit(&e->engine_tid, 0, memory_order_relaxed);
}

/* --- starting --- */

static enum election_error error_of(enum err err)
{
    switch (err) {
    case EA_OK:
        return ELECTION_OK;
    case EA_NOMEM:
        return ELECTION_NOMEM;
    case EA_CONFIG:
    case EA_INVALID:
        return ELECTION_CONFIG;
    default:
        return ELECTION_SYSTEM;
    }
}

static enum err map_shared_lease(struct election *e, struct error *error)
{
    void *page = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED) {
        return error_set(error, EA_NOMEM, "out of memory");
    }
    if (madvise(page, PAGE_BYTES, MADV_WIPEONFORK) != 0) {
        int errnum = errno;
        (void)munmap(page, PAGE_BYTES);
        return error_set_errno(error, errnum == ENOMEM ? EA_NOMEM : EA_IO, errnum,
                               "cannot guard against fork()");
    }
    e->lease = page;
    e->context.lease = page;
    atomic_store_explicit(&e->lease->is_creator, 1, memory_order_relaxed);
    return EA_OK;
}

/*
 * Creates the descriptor of election_fd(). It becomes readable when the loop has I/O to process or its next
 * timer is due.
 */
static enum err open_program_fd(struct election *e, struct error *error)
{
    struct epoll_event event = {.events = EPOLLIN};
    e->program_fd = fd_above_standard(epoll_create1(EPOLL_CLOEXEC));
    e->program_timer = fd_above_standard(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK));
    if (e->program_fd < 0 || e->program_timer < 0 ||
        epoll_ctl(e->program_fd, EPOLL_CTL_ADD, e->program_timer, &event) != 0 ||
        epoll_ctl(e->program_fd, EPOLL_CTL_ADD, uv_backend_fd(loop_uv(e->loop)), &event) != 0) {
        return error_set_errno(error, errno == ENOMEM ? EA_NOMEM : EA_IO, errno,
                               "cannot create a descriptor to poll");
    }
    return EA_OK;
}

static void *run_loop(void *arg)
{
    struct election *e = arg;
    mark_engine_thread(e);
    engine_run(e);
    unmark_engine_thread(e);
    return NULL;
}

static enum err start_loop(struct election *e, struct error *error)
{
    if (!e->settings.has_loop_thread) {
        return open_program_fd(e, error);
    }
    int failed = pthread_create(&e->loop_thread, NULL, run_loop, e);
    if (failed != 0) {
        return error_set_errno(error, failed == EAGAIN || failed == ENOMEM ? EA_NOMEM : EA_IO, failed,
                               "cannot create a thread");
    }
    return EA_OK;
}

static void close_fds(struct election *e)
{
    if (e->program_fd >= 0) {
        (void)close(e->program_fd);
    }
    if (e->program_timer >= 0) {
        (void)close(e->program_timer);
    }
    e->program_fd = -1;
    e->program_timer = -1;
}

static struct election *new_election(const struct election_config *config)
{
    struct election *e = calloc(1, sizeof *e);
    pthread_condattr_t attributes;
    if (e == NULL) {
        return NULL;
    }
    /*
     * A program that was built with an older header passes a shorter struct, so copy only config->size bytes.
     * settings_load() validates the size.
     */
    memcpy(&e->settings.program, config, config->size < sizeof *config ? config->size : sizeof *config);
    e->settings.program.size = config->size;
    e->references = 1;
    e->context.epoll_fd = -1;
    e->context.over_fd = -1;
    e->context.timer_fd = -1;
    e->program_fd = -1;
    e->program_timer = -1;
    /* These calls neither allocate nor fail in glibc and musl, so their results are ignored. */
    (void)pthread_condattr_init(&attributes);
    (void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    (void)pthread_mutex_init(&e->lock, NULL);
    (void)pthread_mutex_init(&e->dispatch_lock, NULL);
    (void)pthread_cond_init(&e->changed, &attributes);
    (void)pthread_cond_init(&e->callbacks.wake, NULL);
    (void)pthread_condattr_destroy(&attributes);
    return e;
}

void instance_release(struct election *e)
{
    (void)pthread_mutex_lock(&e->lock);
    bool last = --e->references == 0;
    (void)pthread_mutex_unlock(&e->lock);
    if (!last) {
        return;
    }
    callbacks_close(e);
    if (e->lease != NULL) {
        (void)munmap(e->lease, PAGE_BYTES);
    }
    (void)pthread_mutex_destroy(&e->lock);
    (void)pthread_mutex_destroy(&e->dispatch_lock);
    (void)pthread_cond_destroy(&e->changed);
    (void)pthread_cond_destroy(&e->callbacks.wake);
    free(e);
}

/* Stops the callback thread, which must be idle, and waits for it to exit. */
static void join_callback_thread(struct election *e)
{
    if (e->callbacks.started) {
        (void)pthread_mutex_lock(&e->lock);
        callbacks_quit(e);
        (void)pthread_mutex_unlock(&e->lock);
        (void)pthread_join(e->callbacks.thread, NULL);
        e->callbacks.started = false;
    }
}

static enum err open_all(struct election *e, struct error *error)
{
    enum err err = map_shared_lease(e, error);
    if (err == EA_OK) {
        err = engine_open(e, error);
    }
    if (err == EA_OK) {
        err = callbacks_open(e, error);
    }
    if (err == EA_OK) {
        err = start_loop(e, error);
    }
    return err;
}

enum election_error election_run(struct election **out, const struct election_config *config, char *message,
                                 size_t message_bytes)
{
    struct error error = ERROR_NONE;
    enum err err = EA_NOMEM;
    sigset_t all;
    sigset_t before;
    if (out == NULL || config == NULL) {
        return ELECTION_INVALID;
    }
    *out = NULL;
    struct election *e = new_election(config);
    if (e != NULL) {
        *out = e; /* set before any thread starts, because callbacks may read it */
        (void)sigfillset(&all);
        (void)pthread_sigmask(SIG_SETMASK, &all, &before);
        err = open_all(e, &error);
        (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    }
    if (err == EA_OK) {
        return ELECTION_OK;
    }
    *out = NULL;
    if (message != NULL && message_bytes > 0) {
        (void)snprintf(message, message_bytes, "%s", error.text[0] != '\0' ? error.text : err_text(err));
    }
    if (e != NULL) {
        join_callback_thread(e);
        engine_free(e);
        close_fds(e);
        instance_release(e);
    }
    return error_of(err);
}

/* --- leadership --- */

bool instance_is_forked(const struct election *e)
{
    return shared_lease_is_forked(e->lease);
}

bool election_is_leader(const struct election *e)
{
    if (e == NULL) {
        return false;
    }
    return shared_lease_deadline_us(e->lease, clock_mono(&clock_system)) != 0;
}

uint64_t election_revision(const struct election *e)
{
    return e != NULL ? shared_lease_token(e->lease, clock_mono(&clock_system)) : 0;
}

/* --- running in the program's loop --- */

int election_fd(const struct election *e)
{
    return e->program_fd;
}

static void arm_program_timer(struct election *e)
{
    struct mono next = loop_next(e->loop);
    struct itimerspec spec = {{0, 0}, {0, 0}};
    if (next.us != MONO_NEVER.us) {
        spec.it_value =
            (struct timespec){.tv_sec = next.us / 1000000, .tv_nsec = next.us % 1000000 * 1000 + 1};
    }
    (void)timerfd_settime(e->program_timer, TFD_TIMER_ABSTIME, &spec, NULL);
}

enum election_error election_dispatch(struct election *e)
{
    if (e == NULL || e->settings.has_loop_thread) {
        return ELECTION_INVALID;
    }
    if (instance_is_forked(e)) {
        return ELECTION_FORKED;
    }
    if (is_engine_thread(e)) {
        return ELECTION_CALLBACK;
    }
    (void)pthread_mutex_lock(&e->dispatch_lock);
    enum election_error result = ELECTION_CLOSED;
    if (e->loop != NULL) {
        mark_engine_thread(e);
        engine_dispatch(e);
        unmark_engine_thread(e);
        result = e->is_out_of_memory ? ELECTION_NOMEM : ELECTION_OK;
        if (!e->is_out_of_memory) {
            arm_program_timer(e);
        }
    }
    (void)pthread_mutex_unlock(&e->dispatch_lock);
    return result;
}

/* --- closing --- */

/*
 * With ELECTION_LOOP_PROGRAM, the thread that closes the instance runs the loop until the node has resigned.
 */
static void dispatch_until_closed(struct election *e)
{
    mark_engine_thread(e);
    while (!engine_is_over(e)) {
        engine_dispatch(e);
        if (!e->is_out_of_memory && !engine_is_over(e)) {
            arm_program_timer(e);
            struct pollfd fd = {.fd = e->program_fd, .events = POLLIN};
            (void)poll(&fd, 1, 100);
        }
    }
    unmark_engine_thread(e);
}

/*
 * Waits a limited time for on_start and on_stop to return, if the instance has run out of memory. Normally
 * the state machine waits for these callbacks, but running out of memory stops the state machine. The caller
 * must hold the lock.
 */
static void wait_for_callbacks(struct election *e)
{
    struct timespec until;
    int64_t ms = e->settings.failover.close_timeout_ms + FAILOVER_STOP_MS;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (ms + 999) / 1000;
    while (e->is_out_of_memory && e->callbacks.is_busy &&
           pthread_cond_clockwait(&e->changed, &e->lock, CLOCK_MONOTONIC, &until) == 0) {
    }
}

static enum election_error finish_close(struct election *e)
{
    (void)pthread_mutex_lock(&e->lock);
    wait_for_callbacks(e);
    bool busy = e->callbacks.is_busy;
    bool failed = e->is_out_of_memory;
    e->is_loop_stopped = true; /* keeps the callback thread from posting to the loop */
    (void)pthread_mutex_unlock(&e->lock);
    if (busy) {
        (void)pthread_detach(e->callbacks.thread); /* the thread exits when the callback returns */
    } else {
        join_callback_thread(e);
    }
    engine_free(e);
    return busy ? ELECTION_ABANDONED : failed ? ELECTION_NOMEM : ELECTION_OK;
}

static enum election_error close_now(struct election *e)
{
    (void)pthread_mutex_lock(&e->lock);
    if (!e->is_loop_stopped) {
        loop_post(e->loop, &e->close);
    }
    (void)pthread_mutex_unlock(&e->lock);
    if (e->settings.has_loop_thread) {
        (void)pthread_join(e->loop_thread, NULL);
        mark_engine_thread(e);
    } else {
        (void)pthread_mutex_lock(&e->dispatch_lock);
        dispatch_until_closed(e);
        mark_engine_thread(e);
    }
    enum election_error result = finish_close(e);
    unmark_engine_thread(e);
    if (!e->settings.has_loop_thread) {
        (void)pthread_mutex_unlock(&e->dispatch_lock);
    }
    return result;
}

enum election_error election_close(struct election *e)
{
    if (e == NULL) {
        return ELECTION_OK;
    }
    if (instance_is_forked(e)) {
        return ELECTION_FORKED;
    }
    if (is_callback_thread(e) || is_engine_thread(e)) {
        return ELECTION_CALLBACK;
    }
    (void)pthread_mutex_lock(&e->lock);
    bool first = e->phase == PHASE_OPEN;
    if (first) {
        e->phase = PHASE_CLOSING;
        (void)pthread_mutex_unlock(&e->lock);
        enum election_error result = close_now(e);
        (void)pthread_mutex_lock(&e->lock);
        e->result = result;
        e->phase = PHASE_CLOSED;
        (void)pthread_cond_broadcast(&e->changed);
    }
    while (e->phase != PHASE_CLOSED) {
        (void)pthread_cond_wait(&e->changed, &e->lock);
    }
    enum election_error result = e->result;
    (void)pthread_mutex_unlock(&e->lock);
    return result;
}

enum election_error election_free(struct election *e)
{
    enum election_error result = election_close(e);
    if (e == NULL || result == ELECTION_CALLBACK || result == ELECTION_FORKED) {
        return result;
    }
    close_fds(e);
    instance_release(e);
    return result;
}

/* --- stepping down and waiting --- */

/*
 * Posts a step-down request to the loop's thread. The node then hands the lease over to `successor`. If
 * `successor` is empty, the node resigns.
 */
static enum election_error request_step_down(struct election *e, const char *successor)
{
    if (instance_is_forked(e)) {
        return ELECTION_FORKED;
    }
    (void)pthread_mutex_lock(&e->lock);
    enum election_error result = ELECTION_OK;
    if (e->phase != PHASE_OPEN || e->is_loop_stopped) {
        result = ELECTION_CLOSED;
    } else if (!election_is_leader(e)) {
        result = ELECTION_NOT_LEADING;
    } else {
        (void)snprintf(e->step_down_to, sizeof e->step_down_to, "%s", successor);
        if (!e->step_down_posted) {
            e->step_down_posted = true;
            loop_post(e->loop, &e->step_down);
        }
    }
    (void)pthread_mutex_unlock(&e->lock);
    return result;
}

enum election_error election_step_down(struct election *e)
{
    return e != NULL ? request_step_down(e, "") : ELECTION_INVALID;
}

enum election_error election_hand_over(struct election *e, const char *node_id)
{
    struct str node = str_of(node_id);
    if (e == NULL || node.n >= ELECTION_NAME_BYTES || name_check_holder("node_id", node, NULL) != EA_OK) {
        return ELECTION_INVALID;
    }
    return request_step_down(e, node_id);
}

static bool is_condition_met(const struct election *e, enum election_until until)
{
    switch (until) {
    case ELECTION_UNTIL_LEADING:
        return election_is_leader(e);
    case ELECTION_UNTIL_NOT_LEADING:
        return !election_is_leader(e);
    default:
        return e->phase == PHASE_CLOSED;
    }
}

/*
 * Returns the time at which election_wait() must wake up: the earlier of `end` and max_drift after the last
 * renewal. The leadership ends then, and the condition variable is not necessarily signaled.
 */
static struct mono next_check(const struct election *e, struct mono end)
{
    int64_t until = atomic_load_explicit(&e->lease->deadline_us, memory_order_acquire);
    return until == 0 ? end : mono_min(end, (struct mono){until});
}

static void sleep_until(struct election *e, struct mono at)
{
    if (at.us == MONO_NEVER.us) {
        (void)pthread_cond_wait(&e->changed, &e->lock);
        return;
    }
    int64_t us = mono_sub(at, clock_mono(&clock_system));
    struct timespec until;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    us = us > 0 ? us + 1 : 0;
    until.tv_sec += us / 1000000;
    until.tv_nsec += us % 1000000 * 1000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    (void)pthread_cond_clockwait(&e->changed, &e->lock, CLOCK_MONOTONIC, &until);
}

enum election_error election_wait(struct election *e, enum election_until until, int64_t timeout_ms)
{
    if (e == NULL || (unsigned)until > ELECTION_UNTIL_CLOSED) {
        return ELECTION_INVALID;
    }
    if (instance_is_forked(e)) {
        return ELECTION_FORKED;
    }
    if (is_engine_thread(e) || (is_callback_thread(e) && until != ELECTION_UNTIL_NOT_LEADING)) {
        return ELECTION_CALLBACK;
    }
    struct mono end = timeout_ms < 0 ? MONO_NEVER : mono_add_ms(clock_mono(&clock_system), timeout_ms);
    enum election_error result = ELECTION_OK;
    (void)pthread_mutex_lock(&e->lock);
    while (!is_condition_met(e, until)) {
        if (e->phase == PHASE_CLOSED || (e->is_out_of_memory && until != ELECTION_UNTIL_CLOSED)) {
            result = ELECTION_CLOSED;
            break;
        }
        if (!mono_before(clock_mono(&clock_system), end)) {
            result = ELECTION_TIMEOUT;
            break;
        }
        sleep_until(e, next_check(e, end));
    }
    (void)pthread_mutex_unlock(&e->lock);
    return result;
}
