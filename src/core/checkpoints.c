#include "core/checkpoints.h"

#include <string.h>

#include "base/mem.h"
#include "core/checkpoint_page.h"

/*
 * The most checkpoints that one call deletes. Each write adds at most one, so the table shrinks without
 * delaying any write for long.
 */
#define EXPIRE_MAX 8

struct checkpoint_entry {
    struct map_node node;
    struct list age;
    struct wall written;
    struct str kind;
    struct str election;
    struct str text;
    char bytes[];
};

static uint64_t hash_of(const struct checkpoints *table, struct str kind, struct str election)
{
    return str_hash(election, str_hash(kind, table->seed));
}

static struct checkpoint_entry *find(const struct checkpoints *table, struct str kind, struct str election)
{
    uint64_t hash = hash_of(table, kind, election);
    for (struct map_node *n = map_first(&table->by_name, hash); n != NULL; n = map_next(n, hash)) {
        struct checkpoint_entry *entry = CONTAINER_OF(n, struct checkpoint_entry, node);
        if (str_eq(entry->election, election) && str_eq(entry->kind, kind)) {
            return entry;
        }
    }
    return NULL;
}

static void drop(struct checkpoints *table, struct checkpoint_entry *entry)
{
    map_remove(&table->by_name, &entry->node);
    list_remove(&entry->age);
    table->n--;
    mem_free(entry);
}

void checkpoints_init(struct checkpoints *table, uint64_t seed)
{
    *table = (struct checkpoints){.seed = seed};
    map_init(&table->by_name);
    list_init(&table->by_age);
}

void checkpoints_fini(struct checkpoints *table)
{
    while (table->n > 0) {
        drop(table, CONTAINER_OF(table->by_age.next, struct checkpoint_entry, age));
    }
    map_fini(&table->by_name);
}

static struct str copy(char *to, struct str text)
{
    return str_from(memcpy(to, text.p, text.n), text.n);
}

void checkpoints_put(struct checkpoints *table, struct str kind, struct str election, struct str text,
                     struct wall now)
{
    struct checkpoint_entry *entry = find(table, kind, election);
    if (entry != NULL) {
        drop(table, entry);
    }
    entry = mem_zalloc(sizeof *entry + kind.n + election.n + text.n);
    entry->written = now;
    entry->kind = copy(entry->bytes, kind);
    entry->election = copy(entry->bytes + kind.n, election);
    entry->text = copy(entry->bytes + kind.n + election.n, text);
    map_add(&table->by_name, &entry->node, hash_of(table, kind, election));
    list_insert(&table->by_age, &entry->age);
    table->n++;
}

void checkpoints_expire(struct checkpoints *table, struct wall now,
                        void (*dropped)(void *arg, struct str kind, struct str election), void *arg)
{
    for (int i = 0; i < EXPIRE_MAX && table->n > 0; i++) {
        struct checkpoint_entry *oldest = CONTAINER_OF(table->by_age.next, struct checkpoint_entry, age);
        if (oldest->written.us >= now.us - CHECKPOINT_KEPT_MS * 1000) {
            return;
        }
        if (dropped != NULL) {
            dropped(arg, oldest->kind, oldest->election);
        }
        drop(table, oldest);
    }
}

enum err checkpoints_set(struct checkpoints *table, struct election_request *request, struct wall now)
{
    if (table->n >= CHECKPOINTS_MAX && find(table, request->kind, request->election) == NULL) {
        request->reason =
            STR("too many checkpoints: the limit is 100000 elections; a checkpoint expires after 35 days");
        return EA_FULL;
    }
    checkpoints_put(table, request->kind, request->election, request->checkpoint, now);
    return EA_OK;
}

enum err checkpoints_get(const struct checkpoints *table, struct election_request *request)
{
    const struct checkpoint_entry *entry = find(table, request->kind, request->election);
    if (entry == NULL) {
        return EA_NOT_FOUND;
    }
    request->info.checkpoint = arena_str(request->arena, entry->text);
    return EA_OK;
}

void checkpoints_list(const struct checkpoints *table, struct election_request *request)
{
    struct checkpoint_page page;
    checkpoint_page_init(&page, request);
    for (struct list *at = table->by_age.next; at != &table->by_age; at = at->next) {
        const struct checkpoint_entry *entry = CONTAINER_OF(at, struct checkpoint_entry, age);
        checkpoint_page_add(&page, &(struct election_leader){.kind = entry->kind,
                                                             .election = entry->election,
                                                             .checkpoint = entry->text});
    }
    checkpoint_page_finish(&page);
}
