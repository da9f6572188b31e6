#include "store/redis/catalog/names.h"

#include <search.h>
#include <string.h>

#include "base/mem.h"

#define BYTES_MAX  ((size_t)256 * 1024 * 1024)
#define NODE_BYTES 48 /* what the tree takes for each, about */

struct redis_name {
    struct str kind;
    struct str election;
    struct mono seen;
}; /* its bytes come behind it */

/* What is looked for: it remembers the least entry above it that was passed on the way down. */
struct search {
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

/* The first argument is the key. It is never found, so that the way ends where it would stand. */
static int upwards(const void *key, const void *node)
{
    const struct search *search = key;
    if (by_name(search->key, node) < 0) {
        *search->next = node;
        return -1;
    }
    return 1;
}

/* With the lock. NULL: it was the last. */
static const struct redis_name *behind(const struct redis_names *roster, struct str kind, struct str election)
{
    const struct redis_name key = {.kind = kind, .election = election};
    const struct redis_name *next = NULL;
    const struct search search = {.key = &key, .next = &next};
    void *tree = roster->tree;
    (void)tfind(&search, &tree, upwards);
    return next;
}

/* With the lock. */
static void drop(struct redis_names *roster, struct redis_name *entry)
{
    (void)tdelete(entry, &roster->tree, by_name);
    roster->n--;
    roster->bytes -= sizeof *entry + entry->kind.n + entry->election.n + NODE_BYTES;
    mem_free(entry);
}

bool redis_names_init(struct redis_names *roster)
{
    *roster = (struct redis_names){.tree = NULL};
    return uv_mutex_init(&roster->lock) == 0;
}

void redis_names_clear(struct redis_names *roster)
{
    uv_mutex_lock(&roster->lock);
    tdestroy(roster->tree, mem_free);
    roster->tree = NULL;
    roster->n = 0;
    roster->bytes = 0;
    uv_mutex_unlock(&roster->lock);
}

void redis_names_fini(struct redis_names *roster)
{
    redis_names_clear(roster);
    uv_mutex_destroy(&roster->lock);
}

/* With the lock. */
static struct redis_name *find(const struct redis_names *roster, struct str kind, struct str election)
{
    const struct redis_name key = {.kind = kind, .election = election};
    void *tree = roster->tree;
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

bool redis_names_add(struct redis_names *roster, struct str kind, struct str election, struct mono now)
{
    bool there = true;
    uv_mutex_lock(&roster->lock);
    struct redis_name *entry = find(roster, kind, election);
    if (entry == NULL && roster->bytes < BYTES_MAX) {
        entry = entry_new(kind, election);
        if (tsearch(entry, &roster->tree, by_name) != NULL) {
            roster->n++;
            roster->bytes += sizeof *entry + kind.n + election.n + NODE_BYTES;
        } else { /* out of memory */
            mem_free(entry);
            entry = NULL;
        }
    }
    if (entry != NULL) {
        entry->seen = now;
    } else {
        there = false;
    }
    uv_mutex_unlock(&roster->lock);
    return there;
}

void redis_names_drop(struct redis_names *roster, struct str kind, struct str election, struct mono asked)
{
    uv_mutex_lock(&roster->lock);
    struct redis_name *entry = find(roster, kind, election);
    if (entry != NULL && mono_before(entry->seen, asked)) {
        drop(roster, entry);
    }
    uv_mutex_unlock(&roster->lock);
}

bool redis_names_sweep(struct redis_names *roster, struct mono since, struct redis_names_place *place,
                       size_t most)
{
    struct str kind = {place->kind, place->kind_n};
    struct str election = {place->election, place->election_n};
    const struct redis_name *entry = NULL;
    uv_mutex_lock(&roster->lock);
    for (size_t i = 0; i < most; i++) {
        entry = behind(roster, kind, election);
        if (entry == NULL) {
            break;
        }
        place->kind_n = entry->kind.n;
        place->election_n = entry->election.n;
        memcpy(place->kind, entry->kind.p, entry->kind.n);
        memcpy(place->election, entry->election.p, entry->election.n);
        kind.n = place->kind_n;
        election.n = place->election_n;
        if (mono_before(entry->seen, since)) {
            drop(roster, find(roster, kind, election));
        }
    }
    uv_mutex_unlock(&roster->lock);
    return entry == NULL;
}

size_t redis_names_page(struct redis_names *roster, struct str kind, struct str after, struct str *out,
                        size_t n, struct arena *arena)
{
    size_t found = 0;
    uv_mutex_lock(&roster->lock);
    const struct redis_name *entry = behind(roster, kind, after);
    while (found < n && entry != NULL && str_eq(entry->kind, kind)) {
        out[found++] = arena_str(arena, entry->election);
        entry = behind(roster, kind, entry->election);
    }
    uv_mutex_unlock(&roster->lock);
    return found;
}

size_t redis_names_kinds(struct redis_names *roster, struct str after, struct str *out, size_t n,
                         struct arena *arena)
{
    static const char last_name[] = "\xff"; /* above every name: they are UTF-8 */
    size_t found = 0;
    uv_mutex_lock(&roster->lock);
    const struct redis_name *entry = behind(roster, after, STR(last_name));
    while (found < n && entry != NULL) {
        out[found++] = arena_str(arena, entry->kind);
        entry = behind(roster, entry->kind, STR(last_name));
    }
    uv_mutex_unlock(&roster->lock);
    return found;
}
