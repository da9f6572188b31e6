#include "core/checkpoints.h"

#include <string.h>

#include "base/mem.h"
#include "core/checkpoint_page.h"
#include "core/checkpoint_text.h"

struct checkpoint_entry {
    struct election_key key;
    struct tree_node order;
    struct list retired; /* empty unless it is in the table's list */
    /* Until checkpoints_settle() or a read, the request that wrote this entry and the entry that it replaced. */
    const struct election_request *writer;
    struct checkpoint_entry *replaced;
    struct str text;
    char bytes[];
};

static int compare_name(const void *name, const struct tree_node *node)
{
    const struct election_key *key = &CONTAINER_OF(node, const struct checkpoint_entry, order)->key;
    return election_name_cmp(*(const struct election_name *)name,
                             (struct election_name){key->kind, key->election});
}

static size_t cost_bytes(struct str kind, struct str election, struct str text)
{
    return CHECKPOINT_OVERHEAD_BYTES + kind.n + election.n + text.n;
}

static atomic_size_t *account_of(const struct checkpoints *table, const struct checkpoint_entry *entry)
{
    return list_is_empty(&entry->retired) ? &table->budget->used_bytes : &table->budget->retired_bytes;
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
    if (table->budget != NULL) {
        *account_of(table, entry) -= cost_bytes(name.kind, name.election, entry->text);
    }
    list_remove(&entry->retired);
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
    list_init(&table->retired);
    table->budget = NULL;
}

void checkpoints_fini(struct checkpoints *table)
{
    while (table->ordered != NULL) {
        drop(table, CONTAINER_OF(table->ordered, struct checkpoint_entry, order));
    }
    election_map_fini(&table->by_name);
}

static struct checkpoint_entry *add(struct checkpoints *table, struct str kind, struct str election,
                                    struct str text)
{
    struct checkpoint_entry *entry =
        election_map_add(&table->by_name, sizeof *entry + text.n, kind, election);
    entry->text = str_from(memcpy(entry->bytes, text.p, text.n), text.n);
    tree_insert(&table->ordered, &entry->order, &(struct election_name){kind, election}, compare_name);
    list_init(&entry->retired);
    if (checkpoint_is_retired(text)) {
        list_insert(&table->retired, &entry->retired);
    }
    if (table->budget != NULL) {
        *account_of(table, entry) += cost_bytes(kind, election, text);
    }
    return entry;
}

void checkpoints_put(struct checkpoints *table, struct str kind, struct str election, struct str text)
{
    struct checkpoint_entry *entry = election_map_find(&table->by_name, kind, election);
    if (entry != NULL) {
        drop(table, entry);
    }
    if (text.n > 0) {
        (void)add(table, kind, election, text);
    }
}

enum err checkpoints_set(struct checkpoints *table, struct election_request *request)
{
    if (request->checkpoint.n == 0) {
        checkpoints_put(table, request->kind, request->election, STR(""));
        return EA_OK;
    }
    struct checkpoint_entry *replaced = election_map_find(&table->by_name, request->kind, request->election);
    if (replaced == NULL && table->budget != NULL &&
        table->budget->used_bytes >= table->budget->limit_bytes) {
        request->reason = STR("too many checkpoints: they have reached embedded.checkpoint_memory; raise it, "
                              "or remove unused ones with electctl checkpoints delete");
        return EA_FULL;
    }
    if (replaced != NULL) {
        unlink_entry(table, replaced);
    }
    struct checkpoint_entry *entry = add(table, request->kind, request->election, request->checkpoint);
    entry->writer = request;
    entry->replaced = replaced;
    return EA_OK;
}

const struct election_key *checkpoints_surplus(const struct checkpoints *table)
{
    const struct checkpoint_budget *budget = table->budget;
    bool is_exceeded = budget != NULL && budget->used_bytes + budget->retired_bytes > budget->limit_bytes;
    return is_exceeded && !list_is_empty(&table->retired)
               ? &CONTAINER_OF(table->retired.next, struct checkpoint_entry, retired)->key
               : NULL;
}

bool checkpoints_settle(struct checkpoints *table, const struct election_request *request, struct str *text)
{
    struct checkpoint_entry *entry = election_map_find(&table->by_name, request->kind, request->election);
    if (entry == NULL || entry->writer != request) {
        return false;
    }
    if (request->err == EA_OK || !checkpoint_may_undo(entry->text)) {
        make_final(entry);
        return false;
    }
    struct checkpoint_entry *replaced = entry->replaced;
    entry->replaced = NULL;
    drop(table, entry);
    *text = STR("");
    if (replaced != NULL) {
        *text = add(table, request->kind, request->election, replaced->text)->text;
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

static struct checkpoint_entry *next_entry(struct tree_cursor *cursor)
{
    const struct tree_node *node = tree_next(cursor);
    return node != NULL ? CONTAINER_OF(node, struct checkpoint_entry, order) : NULL;
}

static struct election_name name_of(const struct checkpoint_entry *entry)
{
    return (struct election_name){entry->key.kind, entry->key.election};
}

void checkpoints_put_options(struct checkpoints *table, struct str kind, struct str election,
                             const struct election_options *options)
{
    size_t n = election_options_are_set(options) ? sizeof *options : 0;
    checkpoints_put(table, kind, election, str_from((const char *)options, n));
}

void checkpoints_list(const struct checkpoints *table, const struct checkpoints *options_table,
                      struct election_request *request)
{
    const struct election_name after = checkpoint_page_begin(request);
    struct tree_cursor values;
    struct tree_cursor options;
    tree_seek(&values, table->ordered, &after, compare_name);
    tree_seek(&options, request->is_complete ? options_table->ordered : NULL, &after, compare_name);
    struct checkpoint_entry *value = next_entry(&values);
    const struct checkpoint_entry *option = next_entry(&options);
    while (value != NULL || option != NULL) {
        int order = value == NULL    ? 1
                    : option == NULL ? -1
                                     : election_name_cmp(name_of(value), name_of(option));
        const struct election_name name = name_of(order <= 0 ? value : option);
        struct election_leader row = {.kind = name.kind, .election = name.election};
        if (order <= 0) {
            make_final(value);
            row.checkpoint = value->text;
            value = next_entry(&values);
        }
        if (order >= 0) {
            memcpy(&row.options, option->text.p, sizeof row.options);
            option = next_entry(&options);
        }
        if (!checkpoint_page_add(request, &row)) {
            break;
        }
    }
}
