#include "electctl/checkpoints/writer.h"

#include <signal.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/message_texts.h"
#include "core/pause_name.h"
#include "electctl/checkpoints/file.h"
#include "electctl/checkpoints/list.h"
#include "electctl/pause/child.h"
#include "electctl/pause/state.h"

/* A holder frees its leases only at its end. */
#define BATCH_SIZE 4096
/* More leases would wait in the holder's queue, and could expire there before their write. */
#define WINDOW_SIZE 192
#define TICK_MS     2
#define NOTICE_MS   2000
/* This outlasts the leases of a command that was killed. */
#define STALL_MS 30000
#define WAIT_MS  300000

struct checkpoint_task {
    const json_t *target;
    const struct pause_lease *lease;
    struct pause_write write;
    struct mono started;
    struct mono unstalled_at;
};

struct checkpoint_batch {
    struct checkpoint_writer *writer;
    struct pause_holder *holder;
    struct checkpoint_task *tasks;
    size_t n;
    size_t started;
    size_t finished; /* all tasks before this one are stored */
    bool has_reported_wait;
};

/* --- failures --- */

static struct pause_write new_write(const struct checkpoint_writer *writer, const json_t *target)
{
    return (struct pause_write){.value = object_text(target, "value"),
                                .expected = writer->expected,
                                .spares_jobs = writer->spares_jobs};
}

static enum outcome fail(const struct checkpoint_writer *writer, const json_t *target, enum err err,
                         const char *reason, const char *advice)
{
    char key[CHECKPOINT_KEY_BYTES];
    return checkpoints_fail(writer->session->invocation, err, "cannot set the checkpoint of \"%s\": %s%s",
                            checkpoint_key(target, key), reason, advice);
}

enum outcome checkpoint_writer_check(const struct checkpoint_writer *writer, const json_t *target,
                                     const char *stored)
{
    const struct pause_write write = new_write(writer, target);
    char reason[CHECKPOINT_BYTES_MAX + 32] = "it has no value";
    switch (pause_write_check(&write, stored)) {
    case PAUSE_WRITE_IS_JOB:
        return fail(writer, target, EA_HELD, "it holds a job's record",
                    "; use electctl jobs, or delete the record first");
    case PAUSE_WRITE_MISMATCH:
        if (stored[0] != '\0') {
            (void)snprintf(reason, sizeof reason, "its value is \"%s\"", stored);
        }
        return fail(writer, target, EA_HELD, reason, writer->mismatch_advice);
    default:
        return OUTCOME_SUCCESS;
    }
}

static const char *advice_for(const struct checkpoint_task *task, enum err err)
{
    if (task->write.may_be_stored) {
        return "; the value may have been stored";
    }
    if (err == EA_BAD_METHOD) {
        return "; the address is read-only, like that of a monitor; use --store";
    }
    if (err == EA_INVALID && message_rejects_field(str_of(task->lease->error.text), STR("term"))) {
        return "; use --term";
    }
    if (err == EA_NOT_FOUND && task->write.result == PAUSE_WRITE_FAILED) {
        return "; the lease expired before the write, so use a longer --term";
    }
    return err == EA_DENIED ? "; use the admin role" : "";
}

static const char *describe_wait(const struct pause_lease *lease, char out[ELECTION_TEXT_BYTES])
{
    struct str host = pause_host(str_of(lease->leader));
    if (lease->error.code != EA_OK) {
        return lease->error.text;
    }
    if (host.n > 0) {
        (void)snprintf(out, ELECTION_TEXT_BYTES, "electctl on \"%.*s\" has paused the election",
                       STR_ARG(host));
    } else {
        (void)snprintf(out, ELECTION_TEXT_BYTES, "the work of \"%s\" has not stopped",
                       lease->leader[0] != '\0' ? lease->leader : "its leader");
    }
    return out;
}

/* A drain, a job's run, a hold-off and a lock delay end by themselves. An outage or a pause may not. */
static bool is_stalled(const struct pause_lease *lease)
{
    const char *text = lease->error.text;
    return pause_id(str_of(lease->leader)).n > 0 ||
           (lease->error.code != EA_OK && strstr(text, HOLD_OFF_TEXT) == NULL &&
            strstr(text, LOCK_DELAY_TEXT) == NULL);
}

static enum outcome check_wait(struct checkpoint_batch *batch, struct checkpoint_task *task, struct mono now)
{
    const struct checkpoint_writer *writer = batch->writer;
    const struct pause_lease *lease = task->lease;
    enum err err = lease->error.code != EA_OK ? lease->error.code : EA_HELD;
    char text[ELECTION_TEXT_BYTES];
    task->unstalled_at = is_stalled(lease) ? task->unstalled_at : now;
    if (err_exit(err) == OUTCOME_USAGE_ERROR ||
        !mono_before(now, mono_add_ms(task->unstalled_at, STALL_MS)) ||
        !mono_before(now, mono_add_ms(task->started, writer->drain_ms + WAIT_MS))) {
        return fail(writer, task->target, err, describe_wait(lease, text), advice_for(task, err));
    }
    if (!batch->has_reported_wait && (lease->leader[0] != '\0' || lease->error.code != EA_OK) &&
        !mono_before(now, mono_add_ms(task->started, NOTICE_MS)) && isatty(STDERR_FILENO)) {
        batch->has_reported_wait = true;
        checkpoints_progress(NULL, 0);
        pause_report("waiting for %s: %s", lease->election, describe_wait(lease, text));
    }
    return OUTCOME_SUCCESS;
}

static enum outcome check_task(struct checkpoint_batch *batch, struct checkpoint_task *task, struct mono now)
{
    const struct pause_write *write = &task->write;
    char text[ELECTION_TEXT_BYTES];
    if (task->lease->expired_leader[0] != '\0') {
        (void)snprintf(
            text, sizeof text,
            "the lease of \"%s\" expired before that leader stopped, so its work may still be running; "
            "check that process, and use a longer --drain if it is alive",
            task->lease->expired_leader);
        (void)fail(batch->writer, task->target, EA_HELD, text, advice_for(task, EA_HELD));
        return OUTCOME_WORK_MAY_RUN;
    }
    switch (write->result) {
    case PAUSE_WRITE_PENDING:
        return check_wait(batch, task, now);
    case PAUSE_WRITE_STORED:
        return OUTCOME_SUCCESS;
    case PAUSE_WRITE_FAILED:
        return fail(batch->writer, task->target, write->error.code, write->error.text,
                    advice_for(task, write->error.code));
    default:
        return checkpoint_writer_check(batch->writer, task->target, write->previous);
    }
}

/* --- progress --- */

static void start_task(struct checkpoint_batch *batch, struct mono now)
{
    struct checkpoint_task *task = &batch->tasks[batch->started++];
    struct pause_lease *lease = pause_holder_add(batch->holder, task->target);
    task->write = new_write(batch->writer, task->target);
    task->started = task->unstalled_at = now;
    task->lease = lease;
    lease->write = &task->write;
}

static int advance(struct checkpoint_batch *batch)
{
    struct mono now = pause_now();
    size_t busy = 0;
    for (size_t i = batch->finished; i < batch->started; i++) {
        struct checkpoint_task *task = &batch->tasks[i];
        enum outcome outcome = check_task(batch, task, now);
        if (outcome != OUTCOME_SUCCESS) {
            return (int)outcome;
        }
        bool is_stored = task->write.result == PAUSE_WRITE_STORED;
        batch->finished += is_stored && i == batch->finished;
        busy += !is_stored && task->lease->leader[0] == '\0'; /* Leaders are drained concurrently. */
    }
    int number = batch->finished < batch->n ? pause_child_take_signal() : 0;
    if (number != 0) {
        (void)checkpoints_fail(batch->writer->session->invocation, EA_CANCELLED,
                               "interrupted; a value may have been stored");
        return STATUS_SIGNAL + number;
    }
    for (; busy < WINDOW_SIZE && batch->started < batch->n; busy++) {
        start_task(batch, now);
    }
    return 0;
}

static int run_batch(struct checkpoint_writer *writer, const json_t *targets, size_t first, size_t n)
{
    struct ctl_session *session = writer->session;
    char id[PAUSE_ID_BYTES];
    pause_choose_id(session, id);
    const struct pause_settings settings = {.id = id,
                                            .term_ms = writer->term_ms,
                                            .term_max_ms = writer->term_max_ms,
                                            .drain_ms = writer->drain_ms,
                                            .is_direct = session->direct != NULL};
    struct checkpoint_batch batch = {.writer = writer,
                                     .holder = pause_holder_new(session, &settings),
                                     .tasks = mem_zalloc(n * sizeof *batch.tasks),
                                     .n = n};
    for (size_t i = 0; i < n; i++) {
        batch.tasks[i].target = json_array_get(targets, first + i);
    }
    int status;
    while ((status = advance(&batch)) == 0 && batch.finished < n) {
        if (json_array_size(targets) > 1) {
            checkpoints_progress("imported", first + batch.finished);
        }
        session_wait(session, TICK_MS);
    }
    pause_release(session, batch.holder);
    pause_holder_free(batch.holder);
    for (size_t i = 0; i < batch.started; i++) {
        writer->stored += batch.tasks[i].write.result == PAUSE_WRITE_STORED;
    }
    memcpy(writer->previous, batch.tasks[n - 1].write.previous, sizeof writer->previous);
    mem_free(batch.tasks);
    return status;
}

int checkpoint_writer_run(struct checkpoint_writer *writer, const json_t *targets)
{
    size_t n = json_array_size(targets);
    int status = 0;
    pause_child_catch_signals();
    for (size_t first = 0; first < n && status == 0; first += BATCH_SIZE) {
        status = run_batch(writer, targets, first, n - first < BATCH_SIZE ? n - first : BATCH_SIZE);
    }
    checkpoints_progress(NULL, 0);
    if (status ==
        STATUS_SIGNAL + SIGINT) { /* A shell script stops at Ctrl-C only if its child dies of that signal. */
        (void)fflush(stdout);
        (void)signal(SIGINT, SIG_DFL);
        (void)raise(SIGINT);
    }
    return status;
}
