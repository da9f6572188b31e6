#include "store/embedded/syncer.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <uv.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/embedded/journal.h"

#define RETRY_AFTER_NS UINT64_C(2000000000)

struct syncer {
    int fd;
    const char *journal_path;
    uv_thread_t thread;
    uv_mutex_t lock; /* guards the fields below, and is never held during a sync */
    uv_cond_t wake;
    uint64_t requested;
    uint64_t journal_requested; /* the last request that included the journal */
    uint64_t completed;
    bool stopping;
};

/*
 * Waits until a sync is requested. Returns the sequence number of the latest request, or 0 if the thread
 * should exit. If the previous sync failed, it first pauses for RETRY_AFTER_NS.
 */
static uint64_t wait_for_request(struct syncer *syncer, bool failed, bool *with_journal)
{
    uv_mutex_lock(&syncer->lock);
    if (failed && !syncer->stopping) {
        (void)uv_cond_timedwait(&syncer->wake, &syncer->lock, RETRY_AFTER_NS);
    }
    while (syncer->requested == syncer->completed && !syncer->stopping) {
        uv_cond_wait(&syncer->wake, &syncer->lock);
    }
    uint64_t ticket = syncer->stopping ? 0 : syncer->requested;
    *with_journal = syncer->journal_requested > syncer->completed;
    uv_mutex_unlock(&syncer->lock);
    return ticket;
}

static void run(void *arg)
{
    struct syncer *syncer = arg;
    bool failed = false;
    bool with_journal = false;
    for (uint64_t ticket; (ticket = wait_for_request(syncer, failed, &with_journal)) != 0;) {
        failed = fdatasync(syncer->fd) != 0 || (with_journal && !journal_sync_path(syncer->journal_path));
        if (failed) {
            log_warning("store", "database sync failed; a power failure may lose recent changes",
                        LOG_TEXT("why", uv_strerror(uv_translate_sys_error(errno))));
            continue;
        }
        uv_mutex_lock(&syncer->lock);
        syncer->completed = ticket;
        uv_mutex_unlock(&syncer->lock);
    }
}

enum err syncer_start(struct syncer **out, const char *path, const char *journal_path, struct error *error)
{
    struct syncer *syncer = mem_zalloc(sizeof *syncer);
    int failed = 0;
    syncer->journal_path = journal_path;
    syncer->fd = open(path, O_RDWR | O_CLOEXEC);
    if (syncer->fd < 0) {
        enum err err = error_set_errno(error, EA_IO, errno, "cannot open %s", path);
        mem_free(syncer);
        return err;
    }
    failed = uv_mutex_init(&syncer->lock);
    if (failed != 0) {
        goto out;
    }
    failed = uv_cond_init(&syncer->wake);
    if (failed != 0) {
        goto out_lock;
    }
    failed = uv_thread_create(&syncer->thread, run, syncer);
    if (failed == 0) {
        *out = syncer;
        return EA_OK;
    }
    uv_cond_destroy(&syncer->wake);
out_lock:
    uv_mutex_destroy(&syncer->lock);
out:
    (void)close(syncer->fd);
    mem_free(syncer);
    return error_set(error, EA_IO, "cannot start the syncing thread: %s", uv_strerror(failed));
}

uint64_t syncer_request(struct syncer *syncer, bool with_journal)
{
    uv_mutex_lock(&syncer->lock);
    uint64_t ticket = ++syncer->requested;
    if (with_journal) {
        syncer->journal_requested = ticket;
    }
    uv_cond_signal(&syncer->wake);
    uv_mutex_unlock(&syncer->lock);
    return ticket;
}

uint64_t syncer_completed(struct syncer *syncer)
{
    uv_mutex_lock(&syncer->lock);
    uint64_t completed = syncer->completed;
    uv_mutex_unlock(&syncer->lock);
    return completed;
}

void syncer_stop(struct syncer *syncer)
{
    if (syncer == NULL) {
        return;
    }
    uv_mutex_lock(&syncer->lock);
    syncer->stopping = true;
    uv_cond_signal(&syncer->wake);
    uv_mutex_unlock(&syncer->lock);
    (void)uv_thread_join(&syncer->thread);
    uv_cond_destroy(&syncer->wake);
    uv_mutex_destroy(&syncer->lock);
    (void)close(syncer->fd);
    mem_free(syncer);
}
