/*
 * Who may do what: rules, read from a file of lines
 *
 *     SHA-256-OF-A-TOKEN | cert:NAME   ROLE   KIND [ELECTION] [as=CANDIDATE] [label=LABEL]     # a comment
 *
 * NAME, KIND, ELECTION and CANDIDATE are patterns: a `*` in them stands for any text. Several lines may be about one caller;
 * what one of them allows is allowed. Deciding code: no I/O, no clock. Rules are immutable and counted; any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/str.h"

/* Each may what those before it may. */
enum auth_role { AUTH_NOBODY, AUTH_OBSERVER, AUTH_CANDIDATE, AUTH_ADMIN };

const char *auth_role_word(enum auth_role role);

#define AUTH_DIGEST_BYTES 32

/* Who asks, as a request shows it. */
struct auth_caller {
    struct str names;                        /* of the client's certificate, each ended by a newline */
    unsigned char digest[AUTH_DIGEST_BYTES]; /* of the token, if has_token */
    bool has_token;
};

/* Takes the token of an Authorization field ("Bearer TOKEN"; or "Basic", where it is the password, for browsers). False: the
 * field has none. */
bool auth_take_token(struct auth_caller *caller, struct str authorization);

struct auth;

/* `file` is for messages. EA_CONFIG: which line is wrong, and what would be right; never what stands there, since people take
 * the token for its digest. */
enum err auth_new(struct auth **out, struct str text, const char *file, struct error *error) EA_MUST_CHECK;
void auth_hold(struct auth *auth);
void auth_release(struct auth *auth); /* NULL is allowed */

/* Reports each rule that is valid but cannot work as written. `bind`: auth.bind_candidate. `problem` never quotes the rule. */
void auth_lint(const struct auth *auth, bool bind,
               void (*report)(void *arg, unsigned line, const char *problem), void *arg);

/* Whether any rule names this caller. Discards an unknown token, so that a caller known by its certificate cannot
 * invent identities. */
bool auth_identify(const struct auth *auth, struct auth_caller *caller);

/* What is asked for. */
struct auth_wish {
    enum auth_role role;
    struct str kind;      /* p NULL: it is about no kind */
    struct str election;  /* p NULL: about none; a last `*` stands for all that begin so */
    struct str candidate; /* under this name; p NULL: under none */
};

enum auth_verdict {
    AUTH_ALLOWED,
    AUTH_DENIED,     /* no rule gives the role for this kind and election */
    AUTH_NOT_AS_THIS /* one does, but not under this name */
};

/* `bind`: a candidate acts under its own name only: that of the rule (as=), else a name of its certificate. Admins act for
 * anybody. *role: what the caller was allowed it as. */
enum auth_verdict auth_judge(const struct auth *auth, const struct auth_caller *caller,
                             const struct auth_wish *action, bool bind, enum auth_role *role);

/* For the log: the identity that gives the caller its highest role for `action`. That is a name in its
 * certificate, or "token" and the first bytes of its digest. If a rule has a label, the form is "LABEL (IDENTITY)". */
#define AUTH_SHOWN_BYTES 160
void auth_show(const struct auth *auth, const struct auth_caller *caller, const struct auth_wish *action,
               char out[AUTH_SHOWN_BYTES]);

/* A token that nobody has yet, and the line that lets it in. */
#define AUTH_TOKEN_BYTES 48
enum err auth_make_token(char token[AUTH_TOKEN_BYTES], struct buf *line, struct str rule,
                         struct error *error) EA_MUST_CHECK;
