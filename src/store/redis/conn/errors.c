#include "store/redis/conn/errors.h"

#include <ctype.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define WORD(word)  \
    STR_INIT(word), \
    {               \
        NULL, 0     \
    }
#define SAYS(text) {NULL, 0}, STR_INIT(text)

static const struct redis_error failures[] = {
    {WORD("READONLY"), "it is a replica: name its master in redis.urls", true},
    {WORD("LOADING"), "it is loading its data and comes back by itself", true},
    {WORD("BUSY"), "somebody's script blocks it: end that with SCRIPT KILL", true},
    {WORD("MASTERDOWN"), "it is a replica that has lost its master: name the master in redis.urls", true},
    {WORD("OOM"), "its memory is full: raise maxmemory, or give the elections a server of their own", false},
    {WORD("NOAUTH"), "it wants a password: write redis://user:password@host", false},
    {WORD("WRONGPASS"), "it refuses user and password: correct them in redis.urls", false},
    {WORD("NOPERM"), "its ACL does not let this user do that: docs/redis.md lists the rights", false},
    {WORD("NOINFO"), "evictions cannot be detected; set maxmemory-policy to noeviction", false},
    {WORD("NOSCRIPT"), "its script cache was emptied; the scripts are loaded again", true},
    {WORD("TRYAGAIN"), "the slot is being moved; that ends by itself", true},
    {WORD("ASK"), "the slot is being moved; its new owner is asked", true},
    {WORD("MOVED"), "the slot has another owner, which takes over by itself", true},
    {WORD("CLUSTERDOWN"), "the cluster does not serve all slots: see CLUSTER INFO", true},
    {WORD("CROSSSLOT"), "it is part of a Redis Cluster: set redis.mode to cluster", false},
    {WORD("MISCONF"), "it cannot save and refuses writes: see its log, or set stop-writes-on-bgsave-error no",
     false},
    {WORD("NOREPLICAS"), "it refuses writes without replicas: see min-replicas-to-write", false},
    {WORD("DENIED"), "it is in protected mode: set a password, or bind it to a private address", false},
    {WORD("WRONGTYPE"), "a key of ours holds something else: let nobody else use the prefix", true},
    {SAYS("unknown command"),
     "Redis 6.2 or later has it: see rename-command, and what the provider or a proxy in between forbids",
     false},
    {SAYS("unknown subcommand"),
     "Redis 6.2 or later has it: see what the provider or a proxy in between forbids", false},
    {SAYS("scripting engine"), "it runs no Lua, which elections need: load Valkey's module lua", false},
    {SAYS("after non deterministic commands"), "set lua-replicate-commands yes", false},
    {{NULL, 0}, {NULL, 0}, "see docs/redis.md", false},
};

static struct str first_word(struct str text)
{
    size_t n = 0;
    while (n < text.n && ((text.p[n] >= 'A' && text.p[n] <= 'Z') || text.p[n] == '_')) {
        n++;
    }
    return (struct str){text.p, n};
}

/* Before 7.0 what a script's command answered stands inside: "ERR Error running script (...): ...: -OOM ...", and for the
 * script itself "@user_script: 88: -OOM ...\r\n". */
static struct str inner(struct str error)
{
    if (str_starts(error, STR("ERR ")) || str_starts(error, STR("@user_script: "))) {
        const char *found = memmem(error.p, error.n, ": -", 3);
        if (found != NULL) {
            size_t skip = (size_t)(found - error.p) + 3;
            return str_trim((struct str){error.p + skip, error.n - skip});
        }
    }
    return error;
}

static bool has(struct str text, struct str words)
{
    return text.n > 0 && memmem(text.p, text.n, words.p, words.n) != NULL;
}

/* A right that a script lacks is no NOPERM: "ERR The user executing the script can't run this command ...", and since
 * 7.2 "ERR ACL failure in script: ...". */
static bool lacks_right(struct str error)
{
    return has(error, STR("user executing the script can't")) ||
           str_starts(error, STR("ERR ACL failure in script"));
}

const struct redis_error *redis_error_of(struct str error)
{
    struct str word = lacks_right(error) ? STR("NOPERM") : first_word(inner(error));
    const struct redis_error *row = failures;
    while ((row->word.n > 0 && !str_eq(row->word, word)) || (row->says.n > 0 && !has(error, row->says))) {
        row++;
    }
    return row;
}

bool redis_error_is(const struct redis_error *failure, const char *word)
{
    return str_eq(failure->word, str_of(word));
}

bool redis_error_is_permanent(const struct redis_error *failure)
{
    bool known = failure->word.n > 0 || failure->says.n > 0;
    return known && !failure->passes && !redis_error_is(failure, "OOM") &&
           !redis_error_is(failure, "MISCONF") && !redis_error_is(failure, "NOREPLICAS");
}

/* Where what is added begins: "... script: <its SHA-1>, on @user_script:3.", or else the end. */
static size_t own_words(struct str words)
{
    for (size_t i = 0; i < words.n; i++) {
        struct str rest = {words.p + i, words.n - i};
        bool script = str_starts(rest, STR(" script: ")) && rest.n > 9 &&
                      isxdigit((unsigned char)rest.p[9]) != 0 && isupper((unsigned char)rest.p[9]) == 0;
        if (script || str_starts(rest, STR(", with args"))) {
            return i;
        }
    }
    return words.n;
}

void redis_error_words(struct str error, char out[REDIS_WORDS_BYTES])
{
    struct str words = inner(error);
    size_t n = 0;
    if (lacks_right(error)) { /* say it as a command outside of scripts does */
        n = (size_t)snprintf(out, REDIS_WORDS_BYTES, "NOPERM ");
        words = str_starts(words, STR("ERR ")) ? (struct str){words.p + 4, words.n - 4} : words;
    }
    words.n = own_words(words);
    (void)str_escape(words, out + n, REDIS_WORDS_BYTES - n);
}
