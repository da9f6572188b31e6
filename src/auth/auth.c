#include "auth/auth.h"

#include <stdatomic.h>
#include <stdio.h>

#include <openssl/crypto.h>

#include "base/map.h"
#include "base/mem.h"

#define RULES_MAX 10000
#define CERT      STR("cert:")
#define AS        STR("as=")
#define LABEL     STR("label=")

#define LABEL_BYTES_MAX 64
#define IDENTITY_BYTES  80
#define KIND_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
#define KIND_LENGTH_MAX 63 /* Must equal KIND_BYTES_MAX in core/names.h. */

struct auth_rule {
    struct map_node node; /* In auth->index. */
    bool by_cert;
    unsigned char digest[AUTH_DIGEST_BYTES];
    struct str name; /* The pattern for certificate names, if by_cert is set. */
    enum auth_role role;
    struct str kind;
    struct str election;
    /*
     * The as= pattern for candidate names. If candidate.p is NULL, the caller can use the names in its
     * certificate.
     */
    struct str candidate;
    struct str label;
    unsigned line;
};

struct auth {
    atomic_uint references;
    char *text; /* A copy of the file. The strings in the rules point into it. */
    size_t n;
    struct auth_rule *rules;
    struct map index; /* The rules, keyed by token digest or certificate name. */
};

static const char *const role_names[] = {
    [AUTH_NOBODY] = "nobody",
    [AUTH_OBSERVER] = "observer",
    [AUTH_CANDIDATE] = "candidate",
    [AUTH_ADMIN] = "admin",
};

const char *auth_role_name(enum auth_role role)
{
    return role_names[role];
}

/* --- patterns --- */

/*
 * Matches a pattern with `*` wildcards. It backtracks only to the last `*`, so it takes at most pattern.n *
 * text.n steps.
 */
static bool matches(struct str pattern, struct str text, bool ignore_case)
{
    size_t p = 0;
    size_t star = SIZE_MAX;
    size_t mark = 0;
    for (size_t t = 0; t < text.n;) {
        if (p < pattern.n && pattern.p[p] == '*') {
            star = p++;
            mark = t;
        } else if (p < pattern.n && (ignore_case ? ascii_lower(pattern.p[p]) == ascii_lower(text.p[t])
                                                 : pattern.p[p] == text.p[t])) {
            p++;
            t++;
        } else if (star != SIZE_MAX) {
            p = star + 1;
            t = ++mark;
        } else {
            return false;
        }
    }
    while (p < pattern.n && pattern.p[p] == '*') {
        p++;
    }
    return p == pattern.n;
}

static bool matches_exact_case(struct str pattern, struct str text)
{
    return matches(pattern, text, false);
}

/*
 * Returns true if a certificate name looks like a DNS name, and is therefore matched without regard to case.
 * URIs, email addresses and names without a dot, such as user names, are case-sensitive.
 */
static bool is_dns_name(struct str name)
{
    for (size_t i = 0; i < name.n; i++) {
        char c = ascii_lower(name.p[i]);
        if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '.' && c != '-' && c != '_' && c != '*') {
            return false;
        }
    }
    return memchr(name.p, '.', name.n) != NULL;
}

/* --- the index --- */

/* The index key shared by all certificate rules that contain a `*`. They are tried one by one. */
#define WILDCARD_KEY 0

/*
 * Returns the index key for a token's digest. The key is a hash of the digest, so the time that a lookup
 * takes reveals nothing about the token.
 */
static uint64_t digest_key(const unsigned char digest[AUTH_DIGEST_BYTES])
{
    return str_hash(str_from((const char *)digest, AUTH_DIGEST_BYTES), 0);
}

static uint64_t name_key(struct str name)
{
    char folded[256] = "";
    size_t n = name.n < sizeof folded ? name.n : sizeof folded;
    for (size_t i = 0; i < n; i++) {
        folded[i] = ascii_lower(name.p[i]);
    }
    return str_hash(str_from(folded, n), 0);
}

static void build_index(struct auth *auth)
{
    for (size_t i = 0; i < auth->n; i++) {
        struct auth_rule *rule = &auth->rules[i];
        uint64_t key = WILDCARD_KEY;
        if (!rule->by_cert) {
            key = digest_key(rule->digest);
        } else if (memchr(rule->name.p, '*', rule->name.n) == NULL) {
            key = name_key(rule->name);
        }
        map_add(&auth->index, &rule->node, key);
    }
}

/* --- parsing --- */

static bool next_field(struct str *rest, struct str *field)
{
    size_t from = 0;
    while (from < rest->n && (rest->p[from] == ' ' || rest->p[from] == '\t')) {
        from++;
    }
    size_t to = from;
    while (to < rest->n && rest->p[to] != ' ' && rest->p[to] != '\t') {
        to++;
    }
    *field = str_from(rest->p + from, to - from);
    *rest = str_from(rest->p + to, rest->n - to);
    return field->n > 0 && field->p[0] != '#';
}

static bool read_digest(struct str field, unsigned char out[AUTH_DIGEST_BYTES])
{
    if (field.n != (size_t)2 * AUTH_DIGEST_BYTES) {
        return false;
    }
    for (size_t i = 0; i < AUTH_DIGEST_BYTES; i++) {
        int high = hex_value(ascii_lower(field.p[2 * i]));
        int low = hex_value(ascii_lower(field.p[2 * i + 1]));
        if (high < 0 || low < 0) {
            return false;
        }
        out[i] = (unsigned char)(high << 4 | low);
    }
    return true;
}

static const char *read_identity(struct auth_rule *rule, struct str field)
{
    rule->by_cert = str_starts(field, CERT);
    if (rule->by_cert) {
        rule->name = str_from(field.p + CERT.n, field.n - CERT.n);
        return rule->name.n > 0 ? NULL : "expected a certificate name after \"cert:\"";
    }
    return read_digest(field, rule->digest)
               ? NULL
               : "expected the SHA-256 of a token (64 hexadecimal digits) or cert:NAME; "
                 "election-agent --new-token generates a token and its line";
}

static const char *read_role(struct auth_rule *rule, struct str field)
{
    for (enum auth_role role = AUTH_OBSERVER; role <= AUTH_ADMIN; role++) {
        if (str_eq(field, str_of(role_names[role]))) {
            rule->role = role;
            return NULL;
        }
    }
    return "expected a role: observer, candidate or admin";
}

/* Parses the rule's fields. Returns NULL on success, or a description of the problem. */
static const char *read_rule(struct auth_rule *rule, struct str identity, struct str rest)
{
    struct str field;
    const char *problem = read_identity(rule, identity);
    if (problem == NULL) {
        problem = read_role(rule, next_field(&rest, &field) ? field : STR(""));
    }
    if (problem != NULL) {
        return problem;
    }
    if (!next_field(&rest, &rule->kind) || str_starts(rule->kind, AS) || str_starts(rule->kind, LABEL)) {
        return "expected a kind after the role, or * for all kinds";
    }
    rule->election = STR("*");
    for (unsigned i = 0; next_field(&rest, &field); i++) {
        if (str_starts(field, AS) && field.n > AS.n && rule->candidate.p == NULL) {
            rule->candidate = str_from(field.p + AS.n, field.n - AS.n);
        } else if (str_starts(field, LABEL) && rule->label.p == NULL) {
            rule->label = str_from(field.p + LABEL.n, field.n - LABEL.n);
            if (rule->label.n == 0 || rule->label.n > LABEL_BYTES_MAX) {
                return "expected a label of 1 to 64 bytes, without spaces";
            }
        } else if (i == 0 && !str_starts(field, AS)) {
            rule->election = field;
        } else {
            return "expected at most an election pattern, as=CANDIDATE and label=LABEL after the kind";
        }
    }
    return NULL;
}

static enum err read_all(struct auth *auth, const char *file, struct error *error)
{
    struct str rest = str_of(auth->text);
    struct str line;
    size_t capacity = 0;
    for (unsigned number = 1; str_split(&rest, '\n', &line); number++) {
        struct str identity;
        if (line.n > 0 && line.p[line.n - 1] == '\r') {
            line.n--;
        }
        if (!next_field(&line, &identity)) {
            continue;
        }
        if (auth->n == RULES_MAX) {
            return error_set(error, EA_CONFIG, "%s: more than %d rules", file, RULES_MAX);
        }
        if (auth->n == capacity) {
            capacity = capacity == 0 ? 16 : 2 * capacity;
            auth->rules = mem_realloc(auth->rules, capacity * sizeof *auth->rules);
        }
        auth->rules[auth->n] = (struct auth_rule){.role = AUTH_NOBODY, .line = number};
        const char *problem = read_rule(&auth->rules[auth->n++], identity, line);
        if (problem != NULL) {
            return error_set(error, EA_CONFIG, "%s:%u: %s", file, number, problem);
        }
    }
    return EA_OK;
}

enum err auth_new(struct auth **out, struct str text, const char *file, struct error *error)
{
    *out = NULL;
    if (memchr(text.p, '\0', text.n) != NULL) { /* A NUL would silently hide the rules after it. */
        return error_set(error, EA_CONFIG, "%s: file contains NUL characters; save it as plain text", file);
    }
    struct auth *auth = mem_zalloc(sizeof *auth);
    atomic_init(&auth->references, 1);
    map_init(&auth->index);
    auth->text = mem_text(text);
    enum err err = read_all(auth, file, error);
    if (err != EA_OK) {
        auth_release(auth);
        auth = NULL;
    } else {
        build_index(auth);
    }
    *out = auth;
    return err;
}

static bool can_match_a_kind(struct str pattern)
{
    size_t literal = 0;
    for (size_t i = 0; i < pattern.n; i++) {
        if (pattern.p[i] != '*' &&
            (strchr(KIND_CHARACTERS, pattern.p[i]) == NULL || ++literal > KIND_LENGTH_MAX)) {
            return false;
        }
    }
    return true;
}

void auth_lint(const struct auth *auth, bool bind,
               void (*report)(void *arg, unsigned line, const char *problem), void *arg)
{
    for (size_t i = 0; i < auth->n; i++) {
        const struct auth_rule *rule = &auth->rules[i];
        if (!can_match_a_kind(rule->kind)) {
            report(
                arg, rule->line,
                "the kind matches no request, because a kind has at most 63 letters, digits, dots, hyphens "
                "and "
                "underscores; write one rule per kind, without quotes, and put a space before the election");
        } else if (rule->candidate.p != NULL && rule->role != AUTH_CANDIDATE) {
            report(arg, rule->line, "as= restricts only the role candidate; remove it or change the role");
        } else if (rule->candidate.p != NULL && !bind) {
            report(arg, rule->line,
                   "as= is ignored, so the caller can use any candidate name; set auth.bind_candidate=true");
        }
    }
}

void auth_retain(struct auth *auth)
{
    (void)atomic_fetch_add_explicit(&auth->references, 1, memory_order_relaxed);
}

void auth_release(struct auth *auth)
{
    if (auth == NULL || atomic_fetch_sub_explicit(&auth->references, 1, memory_order_acq_rel) != 1) {
        return;
    }
    map_fini(&auth->index);
    mem_free(auth->text);
    mem_free(auth->rules);
    mem_free(auth);
}

/* --- authorization --- */

static bool may_use_name(const struct auth_rule *rule, const struct auth_caller *caller, struct str candidate)
{
    struct str names = caller->names;
    struct str name;
    if (rule->candidate.p != NULL) {
        return matches_exact_case(rule->candidate, candidate);
    }
    while (names.n > 0 && str_split(&names, '\n', &name)) {
        if (candidate.n > 0 && str_eq(name, candidate)) {
            return true;
        }
    }
    return false;
}

/* A search for the rule that gives a caller the highest role for a request. */
struct rule_search {
    const struct auth_caller *caller;
    const struct auth_action *action;
    bool bind;
    bool known;         /* Some rule matches the caller's token or certificate. */
    bool token_known;   /* Some rule matches the caller's token. */
    bool name_mismatch; /* Some rule would allow the request under another candidate name. */
    enum auth_role role;
    struct str name; /* The certificate name that matched. Empty if the token matched. */
    /*
     * The label= value to log for the caller. It is taken from the rule that grants `role`. If that rule has
     * no label, it is taken from any other rule that matches the caller.
     */
    struct str label;
};

static void consider(struct rule_search *search, const struct auth_rule *rule, struct str name)
{
    const struct auth_action *action = search->action;
    if (!search->known) {
        search->known = true;
        search->name = name;
    }
    if (search->label.n == 0) {
        search->label = rule->label;
    }
    if (rule->role < action->role ||
        (action->kind.p != NULL && !matches_exact_case(rule->kind, action->kind)) ||
        (action->election.p != NULL && !matches_exact_case(rule->election, action->election))) {
        return;
    }
    bool bound = search->bind && rule->role < AUTH_ADMIN && action->candidate.p != NULL;
    if (bound && !may_use_name(rule, search->caller, action->candidate)) {
        search->name_mismatch = true;
    } else if (rule->role > search->role) {
        search->role = rule->role;
        if (rule->label.n > 0) {
            search->label = rule->label;
        }
        search->name = name;
    }
}

/*
 * Calls consider() for each rule that is indexed under `key` and matches the caller. To search certificate
 * rules, pass a name from the caller's certificate as `name`. To search token rules, pass an empty `name`.
 */
static void search_key(const struct auth *auth, struct rule_search *search, uint64_t key, struct str name)
{
    for (struct map_node *node = map_first(&auth->index, key); node != NULL; node = map_next(node, key)) {
        const struct auth_rule *rule = CONTAINER_OF(node, struct auth_rule, node);
        if (rule->by_cert ? name.n > 0 && matches(rule->name, name, is_dns_name(name))
                          : name.n == 0 &&
                                CRYPTO_memcmp(rule->digest, search->caller->digest, AUTH_DIGEST_BYTES) == 0) {
            consider(search, rule, name);
        }
    }
}

static struct rule_search search_rules(const struct auth *auth, const struct auth_caller *caller,
                                       const struct auth_action *action, bool bind)
{
    struct rule_search search = {.caller = caller, .action = action, .bind = bind};
    if (caller->has_token) {
        search_key(auth, &search, digest_key(caller->digest), STR(""));
        search.token_known = search.known;
    }
    for (struct str name, rest = caller->names; rest.n > 0 && str_split(&rest, '\n', &name);) {
        if (name.n > 0) {
            search_key(auth, &search, name_key(name), name);
            search_key(auth, &search, WILDCARD_KEY, name);
        }
    }
    return search;
}

bool auth_identify(const struct auth *auth, struct auth_caller *caller)
{
    const struct auth_action anything = {.role = AUTH_NOBODY};
    struct rule_search search = search_rules(auth, caller, &anything, false);
    caller->has_token = search.token_known;
    return search.known;
}

enum auth_decision auth_authorize(const struct auth *auth, const struct auth_caller *caller,
                                  const struct auth_action *action, bool bind, enum auth_role *role)
{
    struct rule_search search = search_rules(auth, caller, action, bind);
    *role = search.role;
    if (search.role != AUTH_NOBODY) {
        return AUTH_ALLOWED;
    }
    return search.name_mismatch ? AUTH_NAME_DENIED : AUTH_DENIED;
}

void auth_format_caller(const struct auth *auth, const struct auth_caller *caller,
                        const struct auth_action *action, char out[AUTH_SHOWN_BYTES])
{
    struct str names = caller->names;
    struct rule_search search = search_rules(auth, caller, action, false);
    struct str name = search.name;
    char identity[IDENTITY_BYTES] = "nobody";
    if (name.n == 0 && caller->has_token) {
        const unsigned char *d = caller->digest;
        (void)snprintf(identity, sizeof identity, "token %02x%02x%02x%02x", d[0], d[1], d[2], d[3]);
    } else if (name.n > 0 || (names.n > 0 && str_split(&names, '\n', &name))) {
        (void)str_escape(name, identity, sizeof identity);
    }
    if (search.label.n > 0) {
        (void)snprintf(out, AUTH_SHOWN_BYTES, "%.*s (%s)", STR_ARG(search.label), identity);
    } else {
        (void)snprintf(out, AUTH_SHOWN_BYTES, "%s", identity);
    }
}
