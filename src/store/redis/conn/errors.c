#include "store/redis/conn/errors.h"

#include <ctype.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define CODE(code)   STR_INIT(code), {NULL, 0}
#define PHRASE(text) {NULL, 0}, STR_INIT(text)

static const struct redis_error known_errors[] = {
    {CODE("READONLY"), "server is a replica; use the primary's endpoint or a Sentinel URL", true},
    {CODE("LOADING"), "server is loading its data; no action is needed", true},
    {CODE("BUSY"), "a script is blocking the server; stop it with SCRIPT KILL", true},
    {CODE("MASTERDOWN"), "server is a disconnected replica; use the primary's endpoint or a Sentinel URL",
     true},
    {CODE("OOM"), "server is out of memory; raise maxmemory or use a dedicated server", false},
    {CODE("NOAUTH"), "a password is required; use redis://user:password@host", false},
    {CODE("WRONGPASS"), "invalid user or password; correct them in redis.urls", false},
    {CODE("NOPERM"), "denied by the ACL; docs/stores/redis.md lists the required permissions", false},
    {CODE("NOINFO"),
     "evictions cannot be detected; set maxmemory-policy to noeviction (a full cache then rejects writes)",
     false},
    {CODE("NOSCRIPT"), "the script cache was flushed; reloading the scripts", true},
    {CODE("TRYAGAIN"), "slot migration in progress; retrying", true},
    {CODE("ASK"), "slot migration in progress; following the redirect", true},
    {CODE("MOVED"), "slot moved; following the redirect", true},
    {CODE("CLUSTERDOWN"), "the cluster does not serve all slots; check CLUSTER INFO", true},
    {CODE("CROSSSLOT"), "server is part of a Redis Cluster; set redis.mode to cluster", false},
    {CODE("MISCONF"),
     "server cannot save and rejects writes; check its log, or set stop-writes-on-bgsave-error no", false},
    {CODE("NOREPLICAS"), "too few replicas are connected; see min-replicas-to-write", false},
    {CODE("DENIED"),
     "server is in protected mode; set requirepass, or set protected-mode no on a private network", false},
    {CODE("WRONGTYPE"),
     "an election key holds other data; stop all clients, then use a key_prefix that no other application "
     "uses",
     true},
    {PHRASE("unknown command"),
     "Redis 6.2 or later is required; check whether rename-command, the provider or a proxy blocks the "
     "command",
     false},
    {PHRASE("unknown subcommand"),
     "Redis 6.2 or later is required; check whether the provider or a proxy blocks the command", false},
    {PHRASE("scripting engine"), "Lua scripting is required; load Valkey's module lua", false},
    {PHRASE("after non deterministic commands"), "set lua-replicate-commands yes", false},
    {{NULL, 0}, {NULL, 0}, "see docs/stores/redis.md", false},
};

static struct str error_code(struct str text)
{
    size_t n = 0;
    while (n < text.n && ((text.p[n] >= 'A' && text.p[n] <= 'Z') || text.p[n] == '_')) {
        n++;
    }
    return (struct str){text.p, n};
}

/*
 * Before Redis 7.0, an error inside a script is wrapped, as in "ERR Error running script (...): ...: -OOM
 * ..." or "@user_script: 88: -OOM ...". Returns the inner error.
 */
static struct str unwrap_script_error(struct str error)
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

static bool contains(struct str text, struct str message)
{
    return text.n > 0 && memmem(text.p, text.n, message.p, message.n) != NULL;
}

/*
 * An ACL violation inside a script is not reported as NOPERM. It reads "ERR The user executing the script
 * can't run this command ...", or "ERR ACL failure in script: ..." since Redis 7.2.
 */
static bool is_script_acl_error(struct str error)
{
    return contains(error, STR("user executing the script can't")) ||
           str_starts(error, STR("ERR ACL failure in script"));
}

const struct redis_error *redis_error_of(struct str error)
{
    struct str code = is_script_acl_error(error) ? STR("NOPERM") : error_code(unwrap_script_error(error));
    const struct redis_error *row = known_errors;
    while ((row->code.n > 0 && !str_eq(row->code, code)) ||
           (row->phrase.n > 0 && !contains(error, row->phrase))) {
        row++;
    }
    return row;
}

bool redis_error_is(const struct redis_error *failure, const char *code)
{
    return str_eq(failure->code, str_of(code));
}

bool redis_error_is_permanent(const struct redis_error *failure)
{
    bool known = failure->code.n > 0 || failure->phrase.n > 0;
    return known && !failure->is_transient && !redis_error_is(failure, "OOM") &&
           !redis_error_is(failure, "MISCONF") && !redis_error_is(failure, "NOREPLICAS");
}

/*
 * Returns the length of the message without a suffix such as " script: <SHA-1>, on @user_script:3." or ",
 * with args ...".
 */
static size_t message_length(struct str message)
{
    for (size_t i = 0; i < message.n; i++) {
        struct str rest = {message.p + i, message.n - i};
        bool script = str_starts(rest, STR(" script: ")) && rest.n > 9 &&
                      isxdigit((unsigned char)rest.p[9]) != 0 && isupper((unsigned char)rest.p[9]) == 0;
        if (script || str_starts(rest, STR(", with args"))) {
            return i;
        }
    }
    return message.n;
}

void redis_error_message(struct str error, char out[REDIS_MESSAGE_BYTES])
{
    struct str message = unwrap_script_error(error);
    size_t n = 0;
    if (is_script_acl_error(error)) { /* Redis omits the NOPERM code inside scripts, so add it */
        n = (size_t)snprintf(out, REDIS_MESSAGE_BYTES, "NOPERM ");
        if (str_starts(message, STR("ERR "))) {
            message = (struct str){message.p + 4, message.n - 4};
        }
    }
    message.n = message_length(message);
    (void)str_escape(message, out + n, REDIS_MESSAGE_BYTES - n);
}

enum err redis_error_duplicate_node(const char *other, struct error *error)
{
    return error_set(error, EA_UNAVAILABLE,
                     "duplicate node: this is the same server as %s; correct redis.urls", other);
}
