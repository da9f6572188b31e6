#include "store/redis/catalog/unused_rows.h"

#include "core/checkpoint_page.h"
#include "store/redis/metadata/checkpoint_read.h"
#include "store/redis/worker/broadcast.h"

struct row_search {
    const struct election_request *names;
    struct redis_group **groups; /* for each row that still needs an MGET, and otherwise NULL */
    struct str *values;          /* for each row, from the first node that replied */
    bool *is_unused;
    size_t pending;
    unused_rows_fn *done;
    void *user;
};

/* The MGET for the rows of one group. */
struct row_batch {
    struct row_search *search;
    bool has_reply;
    size_t n;
    size_t rows[];
};

static void release(struct row_search *search)
{
    if (--search->pending == 0) {
        search->done(search->user, search->is_unused);
    }
}

static void keep_all(const struct row_batch *batch)
{
    for (size_t i = 0; i < batch->n; i++) {
        batch->search->is_unused[batch->rows[i]] = false;
    }
}

static bool uses_value(const struct election_request *names, struct str stored)
{
    struct checkpoint_read read = {.n_copies = 0};
    checkpoint_read_add(&read, stored, names->arena);
    return read.newest.text.n > 0 && names->filter->uses_value(read.newest.text);
}

/* A row on which the nodes differ is always read, because that finds its newest value and repairs the others. */
static void on_values(void *user, const struct resp_value *reply)
{
    struct row_batch *batch = user;
    struct row_search *search = batch->search;
    bool is_first = !batch->has_reply;
    batch->has_reply = true;
    if (reply->type != RESP_ARRAY || reply->n != batch->n) {
        keep_all(batch);
        return;
    }
    for (size_t i = 0; i < batch->n; i++) {
        size_t row = batch->rows[i];
        struct str value = reply->items[i].type == RESP_STRING ? reply->items[i].str : STR("");
        if (is_first) {
            search->values[row] = arena_str(search->names->arena, value);
            search->is_unused[row] = !uses_value(search->names, value);
        } else {
            search->is_unused[row] = search->is_unused[row] && str_eq(value, search->values[row]);
        }
    }
}

static void on_batch_done(void *user, const char *failure)
{
    const struct row_batch *batch = user;
    if (failure != NULL) {
        keep_all(batch);
    }
    release(batch->search);
}

/* Reads the values of the row `first`, and of the later rows in its group. */
static void send_batch(struct row_search *search, size_t first)
{
    const struct election_request *names = search->names;
    struct redis_group *group = search->groups[first];
    size_t n = 0;
    for (size_t row = first; row < names->list.n; row++) {
        n += search->groups[row] == group;
    }
    struct row_batch *batch = arena_zalloc(names->arena, sizeof *batch + n * sizeof batch->rows[0]);
    struct str *command = arena_alloc(names->arena, (n + 1) * sizeof *command);
    batch->search = search;
    command[0] = STR("MGET");
    for (size_t row = first; row < names->list.n; row++) {
        if (search->groups[row] == group) {
            const struct election_leader *name = &names->list.leaders[row];
            char key[REDIS_KEY_BYTES_MAX];
            search->groups[row] = NULL;
            batch->rows[batch->n++] = row;
            command[batch->n] =
                arena_str(names->arena, redis_key_str(&group->worker->store->deployment.keys,
                                                      REDIS_KEY_CHECKPOINT, name->kind, name->election, key));
        }
    }
    const struct broadcast broadcast = {.group = group,
                                        .deadline = names->deadline,
                                        .linger_ms = CHECKPOINT_READ_LINGER_MS,
                                        .needs_intact_nodes = true,
                                        .reply = on_values,
                                        .done = on_batch_done,
                                        .user = batch};
    search->pending++;
    broadcast_send(&broadcast, (struct resp_argv){command, n + 1});
}

void unused_rows_find(struct redis_worker *worker, const struct election_request *names, unused_rows_fn *done,
                      void *user)
{
    const struct checkpoint_filter *filter = names->filter;
    size_t n = names->list.n;
    struct row_search *search = arena_alloc(names->arena, sizeof *search);
    *search = (struct row_search){.names = names,
                                  .groups = arena_zalloc(names->arena, n * sizeof(struct redis_group *)),
                                  .values = arena_zalloc(names->arena, n * sizeof *search->values),
                                  .is_unused = arena_zalloc(names->arena, n * sizeof *search->is_unused),
                                  .pending = 1, /* so that the search cannot finish inside the loop below */
                                  .done = done,
                                  .user = user};
    for (size_t row = 0; filter != NULL && row < n; row++) {
        const struct election_name name = {names->list.leaders[row].kind, names->list.leaders[row].election};
        if (filter->uses_name != NULL && !filter->uses_name(filter, name)) {
            search->is_unused[row] = true;
        } else if (filter->uses_value != NULL) {
            search->groups[row] = group_of(worker, name.kind, name.election);
        }
    }
    for (size_t row = 0; row < n; row++) {
        if (search->groups[row] != NULL) {
            send_batch(search, row);
        }
    }
    release(search);
}
