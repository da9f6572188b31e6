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
 * Parses the rules in `text`. `file` is the file name for error messages. Returns EA_CONFIG for an invalid
 * line, with a message that gives the line number and the expected syntax. The message never quotes the line,
 * because a user may have pasted a secret token in place of its digest.
 */
enum err auth_new(struct auth **out, struct str text, const char *file, struct error *error);
void auth_retain(struct auth *auth);
void auth_release(struct auth *auth); /* Accepts NULL. */

/*
 * Calls `report` for each rule that parses but contains a likely mistake: a kind pattern that can never
 * match, or an as= option that has no effect. `bind` is the setting auth.bind_candidate. The `problem` text
 * never quotes the rule.
 */
void auth_lint(const struct auth *auth, bool bind,
               void (*report)(void *arg, unsigned line, const char *problem), void *arg);

/*
 * Returns true if any rule matches the caller's token or certificate.
 *
 * If the token matches no rule, this function also clears caller->has_token. That keeps a caller with a valid
 * certificate from evading per-caller limits by sending made-up tokens.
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
 * Decides whether the caller is allowed to perform the action. Sets *role to the highest role among the rules
 * that allow the action.
 *
 * `bind` is the setting auth.bind_candidate. If `bind` is true, a rule also restricts the candidate name:
 *   - A rule with an as= pattern allows the names that match the pattern.
 *   - A rule without an as= pattern allows the names in the caller's certificate.
 *   - A rule with the admin role allows any name.
 */
enum auth_decision auth_authorize(const struct auth *auth, const struct auth_caller *caller,
                                  const struct auth_action *action, bool bind, enum auth_role *role);

/*
 * auth_format_caller() writes the caller's identity for the log. The identity is either a name from the
 * caller's certificate, or "token" followed by the first bytes of the token's digest. If the caller has both
 * credentials, the one that grants the higher role for `action` is shown. If the matching rule has a label,
 * the output is "LABEL (IDENTITY)".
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
                         struct error *error);
