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
    {WORD("READONLY"), "server is a replica; use the primary's endpoint or a Sentinel URL", true},
    {WORD("LOADING"), "server is loading its data; no action is needed", true},
    {WORD("BUSY"), "a script is blocking the server; stop it with SCRIPT KILL", true},
    {WORD("MASTERDOWN"), "server is a disconnected replica; use the primary's endpoint or a Sentinel URL",
     true},
    {WORD("OOM"), "server is out of memory; raise maxmemory or use a dedicated server", false},
    {WORD("NOAUTH"), "a password is required; use redis://user:password@host", false},
    {WORD("WRONGPASS"), "invalid user or password; correct them in redis.urls", false},
    {WORD("NOPERM"), "denied by the ACL; docs/stores/redis.md lists the required permissions", false},
    {WORD("NOINFO"), "evictions cannot be detected; set maxmemory-policy to noeviction", false},
    {WORD("NOSCRIPT"), "the script cache was flushed; reloading the scripts", true},
    {WORD("TRYAGAIN"), "slot migration in progress; retrying", true},
    {WORD("ASK"), "slot migration in progress; following the redirect", true},
    {WORD("MOVED"), "slot moved; following the redirect", true},
    {WORD("CLUSTERDOWN"), "the cluster does not serve all slots; check CLUSTER INFO", true},
    {WORD("CROSSSLOT"), "server is part of a Redis Cluster; set redis.mode to cluster", false},
    {WORD("MISCONF"),
     "server cannot save and rejects writes; check its log, or set stop-writes-on-bgsave-error no", false},
    {WORD("NOREPLICAS"), "too few replicas are connected; see min-replicas-to-write", false},
    {WORD("DENIED"), "server is in protected mode; set a password or bind it to a private address", false},
    {WORD("WRONGTYPE"), "an election key holds other data; use a key_prefix that no other application uses",
     true},
    {SAYS("unknown command"),
     "Redis 6.2 or later is required; check whether rename-command, the provider or a proxy blocks the "
     "command",
     false},
    {SAYS("unknown subcommand"),
     "Redis 6.2 or later is required; check whether the provider or a proxy blocks the command", false},
    {SAYS("scripting engine"), "Lua scripting is required; load Valkey's module lua", false},
    {SAYS("after non deterministic commands"), "set lua-replicate-commands yes", false},
    {{NULL, 0}, {NULL, 0}, "see docs/stores/redis.md", false},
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
