/* Adds a mutex, a clock and the store interface to the reference model. */
#include "model_store.h"

#include <assert.h>
#include <pthread.h>
#include <string.h>

#include "base/mem.h"
#include "core/names.h"
#include "reference_model.h"

struct memory_store {
    struct store store;
    struct store_options options;
    char id[STORE_ID_BYTES];
    pthread_mutex_t lock; /* guards everything below */
    struct reference_model *model;
    unsigned worker; /* on which the model is asked now */
    char standby_state[STORE_STANDBY_STATE_BYTES];
};

static struct memory_store *memory_of(struct store *store)
{
    return CONTAINER_OF(store, struct memory_store, store);
}

static void lock(struct memory_store *self)
{
    int failed = pthread_mutex_lock(&self->lock);
    assert(failed == 0);
    (void)failed;
}

static void unlock(struct memory_store *self)
{
    int failed = pthread_mutex_unlock(&self->lock);
    assert(failed == 0);
    (void)failed;
}

static void tell_event(void *arg, const struct election_event *event)
{
    struct memory_store *self = arg;
    if (self->options.on_event != NULL) {
        self->options.on_event(self->options.user, self->worker, event);
    }
}

static enum err open_store(struct store **out, const struct store_options *options, struct error *error)
{
    assert(options->clock != NULL && options->max_term_ms > 0);
    struct memory_store *self = mem_zalloc(sizeof *self);
    self->store.ops = &model_store_ops;
    self->options = *options;
    store_id_generate(self->id);
    int failed = pthread_mutex_init(&self->lock, NULL);
    if (failed != 0) {
        mem_free(self);
        return error_set_errno(error, EA_IO, failed, "cannot create a mutex");
    }
    self->model = model_new(
        &(struct model_options){.vacant_kept = MEMORY_VACANT_KEPT, .event = tell_event, .arg = self});
    *out = &self->store;
    return EA_OK;
}

static void close_store(struct store *store)
{
    struct memory_store *self = memory_of(store);
    model_free(self->model);
    (void)pthread_mutex_destroy(&self->lock);
    mem_free(self);
}

static void submit(struct store *store, unsigned worker, struct election_request *request)
{
    struct memory_store *self = memory_of(store);
    char leader[NAME_BYTES_MAX]; /* the answer's, which must outlive the lock */
    char metadata[METADATA_BYTES_MAX];

    election_request_assert_checked(request, worker + 1, self->options.max_term_ms);
    assert((request->op != OP_INFO && request->op != OP_LIST) || request->arena != NULL);
    lock(self);
    struct mono now = clock_mono(self->options.clock);
    self->worker = worker;
    if (mono_before(now, request->deadline)) {
        model_decide(self->model, now, clock_wall(self->options.clock), request);
        if (request->lease.leader.n > 0) {
            memcpy(leader, request->lease.leader.p, request->lease.leader.n);
            request->lease.leader.p = leader;
        }
        if (request->lease.metadata.n > 0) {
            request->lease.metadata.p =
                memcpy(metadata, request->lease.metadata.p, request->lease.metadata.n);
        }
    } else { /* S5 */
        request->err = EA_UNAVAILABLE;
        request->reason = STR("the request reached the store after its deadline");
    }
    request->decided = now;
    unlock(self);
    request->done(request);
}

void model_store_sweep(struct store *store)
{
    struct memory_store *self = memory_of(store);
    lock(self);
    self->worker = 0;
    model_sweep(self->model, clock_mono(self->options.clock), clock_wall(self->options.clock));
    unlock(self);
}

static void standby_state(struct store *store, struct standby_state_request *standby_state)
{
    struct memory_store *self = memory_of(store);
    memcpy(standby_state->write ? self->standby_state : standby_state->text,
           standby_state->write ? standby_state->text : self->standby_state, STORE_STANDBY_STATE_BYTES);
    standby_state->err = EA_OK;
    standby_state->done(standby_state);
}

static void status(struct store *store, struct store_status *out)
{
    *out = (struct store_status){.state = STORE_UP};
    memcpy(out->id, memory_of(store)->id, sizeof out->id);
}

static void count(struct store *store, void (*row)(void *arg, struct str kind, uint64_t elections), void *arg)
{
    struct memory_store *self = memory_of(store);
    lock(self);
    model_count(self->model, clock_mono(self->options.clock), row, arg);
    unlock(self);
}

const struct store_ops model_store_ops = {
    .name = "model",
    .sharing = STORE_EXCLUSIVE,
    .open = open_store,
    .submit = submit,
    .status = status,
    .count = count,
    .standby_state = standby_state,
    .close = close_store,
};
