#include "core/checkpoints.h"

#include <string.h>

#include "base/mem.h"
#include "core/checkpoint_page.h"

/*
 * The maximum number of checkpoints that one checkpoints_expire() call deletes, to keep the call fast. Old
 * checkpoints cannot pile up, because each write adds at most one and calls checkpoints_expire() first.
 */
#define EXPIRE_MAX 8

struct checkpoint_entry {
    struct election_key key;
    struct tree_node order;
    struct list age;
    struct wall written;
    /* Until checkpoints_settle() or a read, the request that wrote this entry and the entry that it replaced. */
    const struct election_request *writer;
    struct checkpoint_entry *replaced;
    struct str text;
    char bytes[];
};

static bool contains(struct str text, const char *part)
{
    return memmem(text.p, text.n, part, strlen(part)) != NULL;
}

/*
 * Looks for the members that job_record_parse() requires. Parsing would be too slow for every write, and a false
 * match only keeps a checkpoint for longer.
 */
static bool is_job_record(struct str text)
{
    return str_starts(text, STR("{")) && !contains(text, "\"forgotten\":true") &&
           ((contains(text, "\"job\":") && contains(text, "\"due_at\":")) ||
            (contains(text, "\"invoked_at\":") && contains(text, "\"finished_at\":")));
}

/* Undoing the record of a finished attempt would lose its result, so that a job that has succeeded runs again. */
static bool may_undo(struct str text)
{
    return !is_job_record(text) || contains(text, "\"result\":\"running\"");
}

int64_t checkpoint_kept_ms(struct str text)
{
    return is_job_record(text) ? JOB_RECORD_KEPT_MS : CHECKPOINT_KEPT_MS;
}

static int compare_name(const void *name, const struct tree_node *node)
{
    const struct election_key *key = &CONTAINER_OF(node, const struct checkpoint_entry, order)->key;
    return election_name_cmp(*(const struct election_name *)name,
                             (struct election_name){key->kind, key->election});
}

static void make_final(struct checkpoint_entry *entry)
{
    mem_free(entry->replaced);
    entry->replaced = NULL;
    entry->writer = NULL;
}

static void unlink_entry(struct checkpoints *table, struct checkpoint_entry *entry)
{
    const struct election_name name = {entry->key.kind, entry->key.election};
    tree_remove(&table->ordered, &entry->order, &name, compare_name);
    election_map_remove(&table->by_name, &entry->key);
    list_remove(&entry->age);
    make_final(entry);
}

static void drop(struct checkpoints *table, struct checkpoint_entry *entry)
{
    unlink_entry(table, entry);
    mem_free(entry);
}

void checkpoints_init(struct checkpoints *table, uint64_t seed)
{
    election_map_init(&table->by_name, seed);
    table->ordered = NULL;
    list_init(&table->by_age[0]);
    list_init(&table->by_age[1]);
}

void checkpoints_fini(struct checkpoints *table)
{
    for (size_t i = 0; i < ARRAY_LENGTH(table->by_age); i++) {
        while (!list_is_empty(&table->by_age[i])) {
            drop(table, CONTAINER_OF(table->by_age[i].next, struct checkpoint_entry, age));
        }
    }
    election_map_fini(&table->by_name);
}

static struct checkpoint_entry *add(struct checkpoints *table, struct str kind, struct str election,
                                    struct str text, struct wall now)
{
    struct checkpoint_entry *entry =
        election_map_add(&table->by_name, sizeof *entry + text.n, kind, election);
    entry->written = now;
    entry->text = str_from(memcpy(entry->bytes, text.p, text.n), text.n);
    tree_insert(&table->ordered, &entry->order, &(struct election_name){kind, election}, compare_name);
    list_insert(&table->by_age[is_job_record(entry->text)], &entry->age);
    return entry;
}

void checkpoints_put(struct checkpoints *table, struct str kind, struct str election, struct str text,
                     struct wall now)
{
    struct checkpoint_entry *entry = election_map_find(&table->by_name, kind, election);
    if (entry != NULL) {
        drop(table, entry);
    }
    (void)add(table, kind, election, text, now);
}

static void expire_list(struct checkpoints *table, struct list *by_age, struct wall now,
                        void (*dropped)(void *arg, struct str kind, struct str election), void *arg)
{
    for (int i = 0; i < EXPIRE_MAX && !list_is_empty(by_age); i++) {
        struct checkpoint_entry *oldest = CONTAINER_OF(by_age->next, struct checkpoint_entry, age);
        if (oldest->written.us >= now.us - checkpoint_kept_ms(oldest->text) * 1000) {
            return;
        }
        if (dropped != NULL) {
            dropped(arg, oldest->key.kind, oldest->key.election);
        }
        drop(table, oldest);
    }
}

void checkpoints_expire(struct checkpoints *table, struct wall now,
                        void (*dropped)(void *arg, struct str kind, struct str election), void *arg)
{
    expire_list(table, &table->by_age[0], now, dropped, arg);
    expire_list(table, &table->by_age[1], now, dropped, arg);
}

enum err checkpoints_set(struct checkpoints *table, struct election_request *request, struct wall now)
{
    struct checkpoint_entry *replaced = election_map_find(&table->by_name, request->kind, request->election);
    if (election_map_size(&table->by_name) >= CHECKPOINTS_MAX && replaced == NULL) {
        request->reason =
            STR("too many checkpoints: the limit is 100000 elections; a checkpoint expires after 35 days, "
                "and a job record after 400");
        return EA_FULL;
    }
    if (replaced != NULL) {
        unlink_entry(table, replaced);
    }
    struct checkpoint_entry *entry = add(table, request->kind, request->election, request->checkpoint, now);
    entry->writer = request;
    entry->replaced = replaced;
    return EA_OK;
}

bool checkpoints_settle(struct checkpoints *table, const struct election_request *request, struct str *text,
                        struct wall *written)
{
    struct checkpoint_entry *entry = election_map_find(&table->by_name, request->kind, request->election);
    if (entry == NULL || entry->writer != request) {
        return false;
    }
    if (request->err == EA_OK || !may_undo(entry->text)) {
        make_final(entry);
        return false;
    }
    struct checkpoint_entry *replaced = entry->replaced;
    entry->replaced = NULL;
    drop(table, entry);
    *text = STR("");
    *written = (struct wall){0};
    if (replaced != NULL) {
        *text = add(table, request->kind, request->election, replaced->text, replaced->written)->text;
        *written = replaced->written;
        mem_free(replaced);
    }
    return true;
}

enum err checkpoints_get(const struct checkpoints *table, struct election_request *request)
{
    struct checkpoint_entry *entry = election_map_find(&table->by_name, request->kind, request->election);
    if (entry == NULL) {
        return EA_NOT_FOUND;
    }
    make_final(entry);
    request->info.checkpoint = arena_str(request->arena, entry->text);
    return EA_OK;
}

void checkpoints_list(const struct checkpoints *table, struct election_request *request)
{
    const struct election_name after = checkpoint_page_begin(request);
    struct tree_cursor cursor;
    tree_seek(&cursor, table->ordered, &after, compare_name);
    for (const struct tree_node *node; (node = tree_next(&cursor)) != NULL;) {
        struct checkpoint_entry *entry = CONTAINER_OF(node, struct checkpoint_entry, order);
        make_final(entry);
        const struct election_leader row = {
            .kind = entry->key.kind, .election = entry->key.election, .checkpoint = entry->text};
        if (!checkpoint_page_add(request, &row)) {
            break;
        }
    }
}
