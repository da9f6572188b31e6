/*
 * Records are numbered from 0, and each is protected by a sequence lock. A writer sets `sequence` to 0, fills
 * in the record, and then sets `sequence` to the record's number plus one. A reader uses its copy of record N
 * only if `sequence` was N + 1 both before and after copying.
 *
 * If the ring wraps around while a writer is stalled, two writers can mix their fields in one record. That
 * cannot crash the reader, because `what` always points to a string literal.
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
    /*
     * Release ordering keeps these stores after the reset of `sequence`. A reader that loads any of the new
     * values therefore finds `sequence` changed, and discards its copy.
     */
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
 * Formats record `number` into `out` and returns the text's length. Returns 0 if that record has been
 * overwritten or is still being written.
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
 * Dumps the flight recorder, and then passes the signal on to the previous handler (a sanitizer's, or the
 * default action).
 *
 * For a CPU fault, restoring the handler and returning is enough. The faulting instruction runs again, so the
 * core dump shows the original location. A signal from kill() or raise() (si_code <= 0) does not repeat by
 * itself, so this handler raises it again. It is delivered when this handler returns.
 */
static void on_fatal_signal(int number, siginfo_t *info, void *context)
{
    (void)context;
    if (atomic_flag_test_and_set(&is_crashing)) {
        /*
         * Another thread is already writing the dump, and will then terminate the process. The dumping thread
         * cannot block here by faulting again: the signal is blocked during its handler, so the kernel kills
         * the process instead.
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
