#include "store/redis/catalog/names.h"

#include <search.h>
#include <string.h>

#include "base/mem.h"

#define BYTES_MAX  ((size_t)256 * 1024 * 1024)
#define NODE_BYTES 48 /* the approximate size of a tree node */

struct redis_name {
    struct str kind;
    struct str election;
    struct mono seen;
}; /* the bytes of both strings follow the struct */

/*
 * The state of a search for the first entry after `key`. As the search descends the tree, `*next` is set to
 * the smallest entry so far that is greater than `key`.
 */
struct successor_search {
    const struct redis_name *key;
    const struct redis_name **next;
};

static int by_name(const void *a, const void *b)
{
    const struct redis_name *x = a;
    const struct redis_name *y = b;
    int order = str_cmp(x->kind, y->kind);
    return order != 0 ? order : str_cmp(x->election, y->election);
}

/*
 * A comparison function for tfind() that never reports a match, so the search descends to where the key would
 * be inserted.
 */
static int compare_for_successor(const void *key, const void *node)
{
    const struct successor_search *search = key;
    if (by_name(search->key, node) < 0) {
        *search->next = node;
        return -1;
    }
    return 1;
}

/* Returns the first entry after the given name, or NULL if there is none. The caller holds the lock. */
static const struct redis_name *find_successor(const struct redis_names *names, struct str kind,
                                               struct str election)
{
    const struct redis_name key = {.kind = kind, .election = election};
    const struct redis_name *next = NULL;
    const struct successor_search search = {.key = &key, .next = &next};
    void *tree = names->tree;
    (void)tfind(&search, &tree, compare_for_successor);
    return next;
}

/* The caller holds the lock. */
static void remove_entry(struct redis_names *names, struct redis_name *entry)
{
    (void)tdelete(entry, &names->tree, by_name);
    names->n--;
    names->bytes -= sizeof *entry + entry->kind.n + entry->election.n + NODE_BYTES;
    mem_free(entry);
}

bool redis_names_init(struct redis_names *names)
{
    *names = (struct redis_names){.tree = NULL};
    return uv_mutex_init(&names->lock) == 0;
}

void redis_names_clear(struct redis_names *names)
{
    uv_mutex_lock(&names->lock);
    tdestroy(names->tree, mem_free);
    names->tree = NULL;
    names->n = 0;
    names->bytes = 0;
    uv_mutex_unlock(&names->lock);
}

void redis_names_fini(struct redis_names *names)
{
    redis_names_clear(names);
    uv_mutex_destroy(&names->lock);
}

/* The caller holds the lock. */
static struct redis_name *find(const struct redis_names *names, struct str kind, struct str election)
{
    const struct redis_name key = {.kind = kind, .election = election};
    void *tree = names->tree;
    void *found = tfind(&key, &tree, by_name);
    return found != NULL ? *(struct redis_name **)found : NULL;
}

static struct redis_name *entry_new(struct str kind, struct str election)
{
    struct redis_name *entry = mem_alloc(sizeof *entry + kind.n + election.n);
    char *bytes = (char *)(entry + 1);
    memcpy(bytes, kind.p, kind.n);
    memcpy(bytes + kind.n, election.p, election.n);
    entry->kind = (struct str){bytes, kind.n};
    entry->election = (struct str){bytes + kind.n, election.n};
    return entry;
}

bool redis_names_add(struct redis_names *names, struct str kind, struct str election, struct mono now)
{
    bool present = true;
    uv_mutex_lock(&names->lock);
    struct redis_name *entry = find(names, kind, election);
    if (entry == NULL && names->bytes < BYTES_MAX) {
        entry = entry_new(kind, election);
        if (tsearch(entry, &names->tree, by_name) != NULL) {
            names->n++;
            names->bytes += sizeof *entry + kind.n + election.n + NODE_BYTES;
        } else { /* out of memory */
            mem_free(entry);
            entry = NULL;
        }
    }
    if (entry != NULL) {
        entry->seen = now;
    } else {
        present = false;
    }
    uv_mutex_unlock(&names->lock);
    return present;
}

void redis_names_drop(struct redis_names *names, struct str kind, struct str election,
                      struct mono requested_at)
{
    uv_mutex_lock(&names->lock);
    struct redis_name *entry = find(names, kind, election);
    if (entry != NULL && mono_before(entry->seen, requested_at)) {
        remove_entry(names, entry);
    }
    uv_mutex_unlock(&names->lock);
}

bool redis_names_sweep(struct redis_names *names, struct mono since, struct redis_names_cursor *cursor,
                       size_t max_names)
{
    struct str kind = {cursor->kind, cursor->kind_n};
    struct str election = {cursor->election, cursor->election_n};
    const struct redis_name *entry = NULL;
    uv_mutex_lock(&names->lock);
    for (size_t i = 0; i < max_names; i++) {
        entry = find_successor(names, kind, election);
        if (entry == NULL) {
            break;
        }
        cursor->kind_n = entry->kind.n;
        cursor->election_n = entry->election.n;
        memcpy(cursor->kind, entry->kind.p, entry->kind.n);
        memcpy(cursor->election, entry->election.p, entry->election.n);
        kind.n = cursor->kind_n;
        election.n = cursor->election_n;
        if (mono_before(entry->seen, since)) {
            remove_entry(names, find(names, kind, election));
        }
    }
    uv_mutex_unlock(&names->lock);
    return entry == NULL;
}

size_t redis_names_page(struct redis_names *names, struct str kind, struct str after, struct str *out,
                        size_t n, struct arena *arena)
{
    size_t found = 0;
    uv_mutex_lock(&names->lock);
    const struct redis_name *entry = find_successor(names, kind, after);
    while (found < n && entry != NULL && str_eq(entry->kind, kind)) {
        out[found++] = arena_str(arena, entry->election);
        entry = find_successor(names, kind, entry->election);
    }
    uv_mutex_unlock(&names->lock);
    return found;
}

size_t redis_names_kinds(struct redis_names *names, struct str after, struct str *out, size_t n,
                         struct arena *arena)
{
    /*
     * A string that sorts after every election name, because UTF-8 never contains the byte 0xff. Searching
     * from it skips the rest of a kind.
     */
    static const char last_name[] = "\xff";
    size_t found = 0;
    uv_mutex_lock(&names->lock);
    const struct redis_name *entry = find_successor(names, after, STR(last_name));
    while (found < n && entry != NULL) {
        out[found++] = arena_str(arena, entry->kind);
        entry = find_successor(names, entry->kind, STR(last_name));
    }
    uv_mutex_unlock(&names->lock);
    return found;
}
