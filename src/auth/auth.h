/*
 * Authentication and authorization for the agent's API. Each line of auth.tokens_file is a rule:
 *
 *     SHA-256-OF-A-TOKEN | cert:NAME   ROLE   KIND [ELECTION] [as=CANDIDATE] [label=LABEL]     # a comment
 *
 * NAME, KIND, ELECTION and CANDIDATE are patterns, in which `*` matches any text. A caller can have several
 * rules, and a request is allowed if any of them allows it.
 *
 * Pure logic. A struct auth is immutable and reference-counted, so any thread can use it.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/str.h"

/* Each role includes the permissions of the roles before it. */
enum auth_role { AUTH_NOBODY, AUTH_OBSERVER, AUTH_CANDIDATE, AUTH_ADMIN };

const char *auth_role_name(enum auth_role role);

#define AUTH_DIGEST_BYTES 32

/* The credentials that a request presented. */
struct auth_caller {
    struct str names; /* The names in the client certificate, each followed by a newline. */
    unsigned char digest[AUTH_DIGEST_BYTES]; /* The SHA-256 of the bearer token, if has_token is set. */
    bool has_token;
};

/*
 * Reads the token from an Authorization header and stores its digest. Accepts "Bearer TOKEN" and, for
 * browsers, "Basic" with the token as the password. Returns false if the header has no token.
 */
bool auth_read_token(struct auth_caller *caller, struct str authorization);

struct auth;

/*
 * Parses the rules. `file` is used in error messages. EA_CONFIG reports the line number and the expected
 * syntax, but never the line's text, because users may paste a token instead of its digest.
 */
enum err auth_new(struct auth **out, struct str text, const char *file, struct error *error) EA_MUST_CHECK;
void auth_retain(struct auth *auth);
void auth_release(struct auth *auth); /* Accepts NULL. */

/*
 * Reports each rule that is valid but cannot work as written. `bind` is the setting auth.bind_candidate.
 * `problem` never quotes the rule.
 */
void auth_lint(const struct auth *auth, bool bind,
               void (*report)(void *arg, unsigned line, const char *problem), void *arg);

/*
 * Returns whether any rule matches this caller. Clears has_token if no rule matches the token. Otherwise a
 * caller with a valid certificate could evade per-caller limits by sending made-up tokens.
 */
bool auth_identify(const struct auth *auth, struct auth_caller *caller);

/* The action to authorize. */
struct auth_action {
    enum auth_role role;
    struct str kind; /* kind.p is NULL if the action concerns no particular kind. */
    /*
     * election.p is NULL if the action concerns no particular election. A trailing `*` denotes all elections
     * with that prefix.
     */
    struct str election;
    struct str candidate; /* The candidate that the caller acts as. candidate.p is NULL if there is none. */
};

enum auth_decision {
    AUTH_ALLOWED,
    AUTH_DENIED,     /* No rule grants the role for this kind and election. */
    AUTH_NAME_DENIED /* A rule grants the role, but not for this candidate name. */
};

/*
 * Decides whether the caller may perform the action, and sets *role to the caller's highest role that allows
 * it.
 *
 * `bind` is the setting auth.bind_candidate. If it is true, the candidate name must match the rule's as=
 * pattern. If the rule has no such pattern, it must be a name in the caller's certificate. Admins can use any
 * name.
 */
enum auth_decision auth_authorize(const struct auth *auth, const struct auth_caller *caller,
                                  const struct auth_action *action, bool bind, enum auth_role *role);

/*
 * auth_format_caller() describes the caller for the log: by a name in its certificate, or as "token" and the first
 * bytes of the token's digest. It uses whichever gives the caller the highest role for the action. If the
 * matching rule has a label, the result is "LABEL (IDENTITY)".
 */
#define AUTH_SHOWN_BYTES 160
void auth_format_caller(const struct auth *auth, const struct auth_caller *caller,
                        const struct auth_action *action, char out[AUTH_SHOWN_BYTES]);

/*
 * auth_make_token() generates a random bearer token. It also appends the corresponding line of the tokens
 * file to *line: the token's digest, followed by `rule`.
 */
#define AUTH_TOKEN_BYTES 48
enum err auth_make_token(char token[AUTH_TOKEN_BYTES], struct buf *line, struct str rule,
                         struct error *error) EA_MUST_CHECK;
