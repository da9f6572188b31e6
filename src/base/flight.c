/*
 * Each record is protected by a sequence lock. `sequence` is the record's number plus one, or 0 while the
 * record is being written. A reader accepts a record only if `sequence` has the expected value both before
 * and after the copy. If 4,096 other records are written during one write, two records can get mixed. That is
 * harmless, because `what` always points to a string literal.
 *
 * The crash dump is async-signal-safe: it uses no heap, locks or stdio.
 */
#include "base/flight.h"

#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/mem.h"

#define US_PER_S 1000000U
/*
 * The size of the signal stack, which must hold the buffer of flight_dump_fd() and the kernel's signal frame.
 */
#define STACK_BYTES      ((size_t)64 * 1024)
#define BLOCK_BYTES      ((size_t)8 * 1024)
#define WRITE_TIMEOUT_MS 100 /* how long a crashing process waits to write each block */

struct flight_record {
    _Atomic uint64_t sequence;
    _Atomic int64_t at_us;
    const char *_Atomic what;
    _Atomic uint64_t a;
    _Atomic uint64_t b;
};

static struct flight_record records[FLIGHT_RECORDS];
static _Atomic uint64_t n_recorded;

static const int signals[] = {SIGABRT, SIGSEGV, SIGBUS, SIGILL, SIGFPE};
static struct sigaction previous_actions[ARRAY_LENGTH(signals)];
static atomic_flag is_crashing = ATOMIC_FLAG_INIT;

void flight_note(struct mono now, const char *what, uint64_t a, uint64_t b)
{
    uint64_t number = atomic_fetch_add_explicit(&n_recorded, 1, memory_order_relaxed);
    struct flight_record *record = &records[number % FLIGHT_RECORDS];
    atomic_store_explicit(&record->sequence, 0, memory_order_relaxed);
    /* These are release stores, so a reader that sees any new value also sees that `sequence` was reset. */
    atomic_store_explicit(&record->at_us, now.us, memory_order_release);
    atomic_store_explicit(&record->what, what, memory_order_release);
    atomic_store_explicit(&record->a, a, memory_order_release);
    atomic_store_explicit(&record->b, b, memory_order_release);
    atomic_store_explicit(&record->sequence, number + 1, memory_order_release);
}

static size_t add_text(char *out, size_t n, const char *text, size_t length_max)
{
    size_t length = strnlen(text, length_max);
    memcpy(out + n, text, length);
    return n + length;
}

/* Writes a line such as "12.000345 what a b\n", and returns its length. */
static size_t format_record(int64_t at_us, const char *what, uint64_t a, uint64_t b,
                            char out[FLIGHT_LINE_BYTES])
{
    uint64_t us = at_us > 0 ? (uint64_t)at_us : 0;
    char fraction[20];
    size_t n = str_from_u64(us / US_PER_S, out);
    out[n++] = '.';
    /* Adding a million preserves the fraction's leading zeros. The extra first digit is then skipped. */
    size_t digits = str_from_u64(US_PER_S + us % US_PER_S, fraction);
    memcpy(out + n, fraction + 1, digits - 1);
    n += digits - 1;
    out[n++] = ' ';
    n = add_text(out, n, what, 64);
    out[n++] = ' ';
    n += str_from_u64(a, out + n);
    out[n++] = ' ';
    n += str_from_u64(b, out + n);
    out[n++] = '\n';
    return n;
}

/*
 * Formats the record with this number and returns the length, or 0 if the record is overwritten or
 * incomplete.
 */
static size_t format_number(uint64_t number, char out[FLIGHT_LINE_BYTES])
{
    struct flight_record *record = &records[number % FLIGHT_RECORDS];
    if (atomic_load_explicit(&record->sequence, memory_order_acquire) != number + 1) {
        return 0;
    }
    int64_t at_us = atomic_load_explicit(&record->at_us, memory_order_acquire);
    const char *what = atomic_load_explicit(&record->what, memory_order_acquire);
    uint64_t a = atomic_load_explicit(&record->a, memory_order_acquire);
    uint64_t b = atomic_load_explicit(&record->b, memory_order_acquire);
    if (atomic_load_explicit(&record->sequence, memory_order_relaxed) != number + 1) {
        return 0;
    }
    return format_record(at_us, what, a, b, out);
}

static uint64_t first_number(uint64_t end)
{
    return end > FLIGHT_RECORDS ? end - FLIGHT_RECORDS : 0;
}

void flight_dump(struct buf *out)
{
    uint64_t end = atomic_load_explicit(&n_recorded, memory_order_acquire);
    for (uint64_t number = first_number(end); number < end; number++) {
        out->n += format_number(number, buf_reserve(out, FLIGHT_LINE_BYTES));
    }
}

void flight_dump_fd(int fd)
{
    char block[BLOCK_BYTES];
    size_t n = 0;
    uint64_t end = atomic_load_explicit(&n_recorded, memory_order_acquire);
    for (uint64_t number = first_number(end); number < end; number++) {
        if (sizeof block - n < FLIGHT_LINE_BYTES) {
            if (!fd_write_timeout(fd, block, n, WRITE_TIMEOUT_MS)) {
                return;
            }
            n = 0;
        }
        n += format_number(number, block + n);
    }
    (void)fd_write_timeout(fd, block, n, WRITE_TIMEOUT_MS);
}

static void restore_handler(int number)
{
    for (size_t i = 0; i < ARRAY_LENGTH(signals); i++) {
        if (signals[i] == number) {
            sigaction(number, &previous_actions[i], NULL);
        }
    }
}

/*
 * Dumps the recorder, and restores the previous handler (a sanitizer's, or the default). After a fault,
 * returning runs the faulting instruction again, so the core dump shows where the fault occurred. A signal
 * from kill() or raise() would not recur, so it is raised again, and is delivered when this handler returns.
 */
static void on_fatal_signal(int number, siginfo_t *info, void *context)
{
    (void)context;
    if (atomic_flag_test_and_set(&is_crashing)) {
        /*
         * Another thread is already dumping, and will end the process. A fault in the dumping thread itself
         * cannot get here, because the kernel kills a process that faults while the signal is blocked.
         */
        for (;;) {
            pause();
        }
    }
    static const char head[] = "flight recorder events before the crash:\n";
    (void)fd_write_timeout(STDERR_FILENO, head, sizeof head - 1, WRITE_TIMEOUT_MS);
    flight_dump_fd(STDERR_FILENO);
    restore_handler(number);
    if (info->si_code <= 0) {
        raise(number);
    }
}

void flight_install(void)
{
    static char stack[STACK_BYTES];
    stack_t alternative = {.ss_sp = stack, .ss_size = sizeof stack};
    stack_t current;
    /* Keep an existing signal stack, which a sanitizer may have installed. */
    if (sigaltstack(NULL, &current) == 0 && (current.ss_flags & SS_DISABLE) != 0) {
        sigaltstack(&alternative, NULL);
    }
    struct sigaction action = {.sa_sigaction = on_fatal_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigemptyset(&action.sa_mask);
    for (size_t i = 0; i < ARRAY_LENGTH(signals); i++) {
        sigaddset(&action.sa_mask, signals[i]);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(signals); i++) {
        sigaction(signals[i], &action, &previous_actions[i]);
    }
}
