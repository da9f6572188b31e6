/*
 * A library to preload into a program, which then takes its time from the shared struct server_clock. A server keeps
 * responding while that clock stands still, because the kernel times its sleep in epoll_wait().
 */
#undef _FILE_OFFSET_BITS /* else fopen() would be another name of fopen64() */
#undef _FORTIFY_SOURCE   /* it would define poll() inline */
#include "server_clock.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define US_PER_S  INT64_C(1000000)
#define NS_PER_US 1000

#define WAKE_EVENT     UINT64_C(0xc10cc10cc10cc10c) /* neither a descriptor nor a pointer */
#define TIMERFD_MAX_US 20000
#define TIMER_FDS_MAX  256
#define POLL_FDS_MAX   16

#define EXPORT __attribute__((visibility("default")))

static struct server_clock *shared; /* NULL: libc is asked before we are there, and gets the kernel's time */
static int (*next_clock_gettime)(clockid_t, struct timespec *);
static int (*next_epoll_pwait)(int, struct epoll_event *, int, int, const sigset_t *);
static char pids_path[PATH_MAX];
static char wake_path[PATH_MAX];
static int wake_fd = -1;
static _Atomic int64_t timer_due_us[TIMER_FDS_MAX]; /* by descriptor; 0 unless it is an absolute timer */

/*
 * A running CLOCK_MONOTONIC moves only in threads with an event loop, from their first wait on. Other threads pass
 * its values to the kernel as deadlines, as in pthread_cond_timedwait().
 */
static _Thread_local bool has_loop __attribute__((tls_model("initial-exec")));
static _Thread_local int64_t offset_before_loop_us __attribute__((tls_model("initial-exec")));

static void register_process(void)
{
    int32_t pid = getpid();
    int fd = open(pids_path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (fd >= 0) { /* the test may have ended */
        (void)!write(fd, &pid, sizeof pid);
        (void)close(fd);
    }
}

/* The monitor of `election-agent exec` closes all inherited descriptors before it forks the agent. */
static void after_fork(void)
{
    struct stat wanted;
    struct stat actual;
    if (stat(wake_path, &wanted) == 0 &&
        (fstat(wake_fd, &actual) != 0 || actual.st_ino != wanted.st_ino || actual.st_dev != wanted.st_dev)) {
        wake_fd = open(wake_path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    }
    register_process();
}

__attribute__((constructor)) static void map_clock(void)
{
    const char *path = getenv(SERVER_CLOCK_VARIABLE);
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        abort(); /* a server on its own time would make the suite lie */
    }
    void *mapped = mmap(NULL, sizeof *shared, PROT_READ, MAP_SHARED, fd, 0);
    (void)close(fd);
    if (mapped == MAP_FAILED) {
        abort();
    }
    *(void **)&next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    *(void **)&next_epoll_pwait = dlsym(RTLD_NEXT, "epoll_pwait");
    shared = mapped;
    if (shared->running) {
        (void)snprintf(wake_path, sizeof wake_path, "%s.wake", path);
        (void)snprintf(pids_path, sizeof pids_path, "%s.pids", path);
        wake_fd = open(wake_path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if (wake_fd < 0 || pthread_atfork(NULL, NULL, after_fork) != 0) {
            abort();
        }
        register_process();
    }
}

static int64_t to_us(struct timespec t)
{
    return t.tv_sec * US_PER_S + t.tv_nsec / NS_PER_US;
}

static struct timespec from_us(int64_t us)
{
    return (struct timespec){.tv_sec = us / US_PER_S, .tv_nsec = us % US_PER_S * NS_PER_US};
}

/* False: another clock (of CPU time). */
static bool read_us(clockid_t id, int64_t *us)
{
    switch (id) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
        *us = atomic_load(&shared->wall_us) + (shared->running ? atomic_load(&shared->mono_us) : 0);
        return true;
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_MONOTONIC_RAW:
        *us = atomic_load(&shared->mono_us);
        if (shared->running) {
            *us = has_loop ? *us - offset_before_loop_us : 0;
        }
        return true;
    case CLOCK_BOOTTIME:
        *us = atomic_load(&shared->mono_us);
        return true;
    default:
        return false;
    }
}

EXPORT int clock_gettime(clockid_t id, struct timespec *out)
{
    int64_t us;
    if (shared == NULL || !read_us(id, &us)) {
        return (int)syscall(SYS_clock_gettime, id, out);
    }
    if (shared->running) {
        (void)next_clock_gettime(id, out);
        us += to_us(*out);
    }
    *out = from_us(us);
    return 0;
}

/* A change of the time interrupts the wait like a signal, so the caller computes its timeout again. */
EXPORT int epoll_pwait(int fd, struct epoll_event *events, int capacity, int timeout_ms, const sigset_t *mask)
{
    if (!has_loop) {
        has_loop = true;
        offset_before_loop_us = atomic_load(&shared->mono_us);
    }
    if (wake_fd >= 0) {
        /* The FIFO is never empty, so each write is one edge. After the first call, this fails with EEXIST. */
        struct epoll_event wake = {.events = EPOLLIN | EPOLLET, .data.u64 = WAKE_EVENT};
        (void)epoll_ctl(fd, EPOLL_CTL_ADD, wake_fd, &wake);
    }
    int count = next_epoll_pwait(fd, events, capacity, timeout_ms, mask);
    for (int i = 0; i < count; i++) {
        if (events[i].data.u64 == WAKE_EVENT) {
            events[i] = events[--count];
            if (count == 0) {
                errno = EINTR;
                return -1;
            }
            break;
        }
    }
    return count;
}

EXPORT int epoll_wait(int fd, struct epoll_event *events, int capacity, int timeout_ms)
{
    return epoll_pwait(fd, events, capacity, timeout_ms, NULL);
}

static int64_t boot_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return to_us(now);
}

/*
 * The kernel cannot move a timer when the test moves the clock, so an absolute timer expires early instead. Its users,
 * electctl and libelection, use CLOCK_BOOTTIME, read the clock when they wake up, and set the timer again.
 */
EXPORT int timerfd_settime(int fd, int flags, const struct itimerspec *value, struct itimerspec *old)
{
    struct itimerspec early = *value;
    int64_t due_us = shared->running && (flags & TFD_TIMER_ABSTIME) ? to_us(value->it_value) : 0;
    if (fd >= 0 && fd < TIMER_FDS_MAX) {
        timer_due_us[fd] = due_us;
    }
    if (due_us != 0) {
        int64_t left_us = due_us - boot_us();
        early.it_value = from_us(left_us < 1 ? 1 : left_us < TIMERFD_MAX_US ? left_us : TIMERFD_MAX_US);
        flags &= ~TFD_TIMER_ABSTIME;
    }
    return (int)syscall(SYS_timerfd_settime, fd, flags, &early, old);
}

static void expire_timers(const struct pollfd *fds, nfds_t count, int64_t now_us)
{
    for (nfds_t i = 0; i < count; i++) {
        int fd = fds[i].fd;
        int64_t due_us = fd >= 0 && fd < TIMER_FDS_MAX ? timer_due_us[fd] : 0;
        if (due_us != 0 && due_us <= now_us) {
            /* If the descriptor is no longer a timer, this fails without effect. */
            (void)timerfd_settime(fd, 0, &(struct itimerspec){.it_value.tv_nsec = 1}, NULL);
        }
    }
}

/* Returns a descriptor that becomes readable when the test changes the time, or -1. */
static int watch_clock(void)
{
    int fd = wake_fd >= 0 ? epoll_create1(EPOLL_CLOEXEC) : -1;
    if (fd >= 0 &&
        epoll_ctl(fd, EPOLL_CTL_ADD, wake_fd, &(struct epoll_event){.events = EPOLLIN | EPOLLET}) != 0) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/*
 * poll() with a timeout on the shared clock. The test takes a sleeping thread for idle, and can advance by many seconds
 * during a few milliseconds of real time. A negative timeout never expires.
 */
static int poll_us(struct pollfd *fds, nfds_t count, int64_t timeout_us)
{
    struct timespec left = from_us(timeout_us);
    int watch = timeout_us != 0 && count <= POLL_FDS_MAX ? watch_clock() : -1;
    if (watch < 0) {
        return ppoll(fds, count, timeout_us < 0 ? NULL : &left, NULL);
    }
    struct pollfd all[POLL_FDS_MAX + 1];
    for (nfds_t i = 0; i < count; i++) {
        all[i] = fds[i];
    }
    all[count] = (struct pollfd){.fd = watch, .events = POLLIN};
    int64_t end_us = boot_us() + timeout_us;
    int ready;
    do {
        (void)next_epoll_pwait(watch, &(struct epoll_event){0}, 1, 0, NULL);
        int64_t now_us = boot_us();
        expire_timers(all, count, now_us);
        left = from_us(end_us > now_us ? end_us - now_us : 0);
        ready = ppoll(all, count + 1, timeout_us < 0 ? NULL : &left, NULL);
    } while (ready == 1 && all[count].revents != 0);
    for (nfds_t i = 0; i < count; i++) {
        fds[i].revents = all[i].revents;
    }
    (void)close(watch);
    return ready > 0 && all[count].revents != 0 ? ready - 1 : ready;
}

EXPORT int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    return poll_us(fds, count, timeout_ms * INT64_C(1000));
}

/* Only short sleeps are on the clock, because tests use commands such as `sleep 1000` for work that never ends. */
EXPORT int nanosleep(const struct timespec *duration, struct timespec *remaining)
{
    if (wake_fd < 0 || duration->tv_sec != 0) {
        return (int)syscall(SYS_nanosleep, duration, remaining);
    }
    int64_t end_us = boot_us() + to_us(*duration);
    int result = poll_us(NULL, 0, to_us(*duration));
    if (result != 0 && remaining != NULL) {
        int64_t left_us = end_us - boot_us();
        *remaining = from_us(left_us > 0 ? left_us : 0);
    }
    return result;
}

/* A Python that was built for an old glibc, such as conda-forge's, waits for its locks with a deadline on this clock. */
EXPORT int sem_timedwait(sem_t *restrict semaphore, const struct timespec *restrict deadline)
{
    int64_t us = 0;
    if (shared->running) {
        (void)read_us(CLOCK_REALTIME, &us);
    }
    struct timespec real = from_us(to_us(*deadline) - us);
    return sem_clockwait(semaphore, CLOCK_REALTIME, &real);
}

EXPORT int gettimeofday(struct timeval *restrict out, void *restrict zone)
{
    struct timespec now;
    int failed = clock_gettime(CLOCK_REALTIME, &now);
    out->tv_sec = now.tv_sec;
    out->tv_usec = now.tv_nsec / NS_PER_US;
    return failed;
}

EXPORT time_t time(time_t *out)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (out != NULL) {
        *out = now.tv_sec;
    }
    return now.tv_sec;
}

/* Valkey 9.1 reads the processor's own clock where this file says that it runs evenly; else it asks libc. */
static FILE *open_other(const char *name, const char *path, const char *mode)
{
    FILE *(*next)(const char *, const char *) = NULL;
    if (strcmp(path, "/proc/cpuinfo") == 0) {
        errno = ENOENT;
        return NULL;
    }
    *(void **)&next = dlsym(RTLD_NEXT, name);
    return next(path, mode);
}

EXPORT FILE *fopen(const char *restrict path, const char *restrict mode)
{
    return open_other("fopen", path, mode);
}

EXPORT FILE *fopen64(const char *restrict path, const char *restrict mode)
{
    return open_other("fopen64", path, mode);
}
