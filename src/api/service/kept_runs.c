#include "api/service/kept_runs.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "base/map.h"

#define SUFFIX_BYTES 13 /* A dot and 12 digits, as in the libraries' names. */

static void copy_text(char *to, size_t size, struct str text)
{
    (void)snprintf(to, size, "%.*s", STR_ARG(text));
}

static bool is_for(const struct kept_run *run, const struct election_request *request)
{
    return run->is_used && str_eq(str_of(run->election), request->election) &&
           str_eq(str_of(run->kind), request->kind);
}

struct kept_runs *kept_runs_new(void)
{
    void *memory =
        mmap(NULL, sizeof(struct kept_runs), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return memory != MAP_FAILED ? memory : NULL;
}

struct kept_run *kept_runs_add(struct kept_runs *runs, const struct election_request *renewal,
                               const char *file, int64_t timeout_ms)
{
    size_t index = 0;
    while (index < runs->n && runs->entries[index].is_used) {
        index++;
    }
    if (index == KEPT_RUNS_MAX) {
        return NULL;
    }
    struct kept_run *run = &runs->entries[index];
    *run = (struct kept_run){.term_ms = renewal->term_ms,
                             .priority = renewal->priority,
                             .timeout_ms = timeout_ms,
                             .first_seen = renewal->start,
                             .last_request = renewal->start};
    copy_text(run->file, sizeof run->file, str_of(file));
    copy_text(run->kind, sizeof run->kind, renewal->kind);
    copy_text(run->election, sizeof run->election, renewal->election);
    kept_run_set_lease(run, renewal);
    job_text_set(run->candidate, sizeof run->candidate - SUFFIX_BYTES, run->leader);
    (void)snprintf(run->candidate + strlen(run->candidate), SUFFIX_BYTES + 1, ".%012" PRIx64,
                   str_hash(str_of(file), 0) >> 16);
    if (index == runs->n) {
        runs->n++;
    }
    run->is_used = true;
    return run;
}

struct kept_run *kept_runs_find(struct kept_runs *runs, const struct election_request *request,
                                struct str file)
{
    for (size_t i = 0; i < runs->n; i++) {
        struct kept_run *run = &runs->entries[i];
        if (is_for(run, request) && str_eq(str_of(run->file), file)) {
            return run;
        }
    }
    return NULL;
}

void kept_runs_note_checkpoint(struct kept_runs *runs, const struct election_request *write)
{
    for (size_t i = 0; i < runs->n; i++) {
        struct kept_run *run = &runs->entries[i];
        struct job_record record;
        if (run->token != write->token || !is_for(run, write) ||
            !job_record_parse(write->checkpoint, &record)) {
            continue;
        }
        if (record.attempt.result == JOB_RESULT_TIMEOUT) {
            continue; /* A watchdog also stores this result early, so the library closes the file instead. */
        }
        if (record.attempt.result != JOB_RESULT_RUNNING) {
            run->keep_until = (struct mono){0}; /* The process can still stall, for example in after_run. */
        } else if (run->started.us == 0) {
            run->period = record.attempt.period;
            run->previous_started = record.last_failure.started;
            run->keep_until = run->timeout_ms > 0 ? mono_add_ms(write->start, run->timeout_ms) : MONO_NEVER;
            run->started = record.attempt.started;
        }
    }
}

void kept_run_set_lease(struct kept_run *run, const struct election_request *request)
{
    /* If this ignores a newer lease, the next campaign finds it. */
    if (!mono_before(request->start, run->renewed)) {
        copy_text(run->leader, sizeof run->leader, request->candidate);
        run->token = request->lease.token;
        run->renewed = request->start;
        run->drain = KEPT_RUN_NO_DRAIN;
    }
}

bool kept_run_has_first_lease(const struct kept_run *run)
{
    return strcmp(run->leader, run->candidate) != 0;
}

struct mono kept_run_late_at(const struct kept_run *run, struct mono previous)
{
    /* The libraries renew after at most a third of the term. */
    return mono_add_ms(previous, run->term_ms * INT64_C(2) / 5);
}

bool kept_run_is_replaced(const struct kept_run *run, const struct job_record *record)
{
    const struct job_attempt *last = &record->attempt;
    if (record->success.invoked.us >= run->period.us || last->period.us > run->period.us) {
        return true;
    }
    return last->period.us == run->period.us && last->started.us != run->started.us &&
           last->started.us != run->previous_started.us;
}
