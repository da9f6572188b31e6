/*
 * One question after the other to election agents: a call returns when the answer is there. For commands that ask and end;
 * what asks many things at once has the client (http/client.h) to itself.
 */
#ifndef EA_ELECTCTL_ASK_H
#define EA_ELECTCTL_ASK_H

#include <jansson.h>

#include "base/buf.h"
#include "electctl/command.h"
#include "http/client.h"
#include "net/loop.h"
#include "net/tls.h"

#define ASK_PORT \
    8080 /* where none is said: that of an agent in development, as the whole default of --host */

struct asker {
    struct loop *loop;
    struct http_client *client;
    int64_t timeout_ms; /* of a question */
};

/* How a client of agents is opened, as all commands are told; `servers`: host:port[,host:port...]. `tls` outlives the opening. */
struct http_client_options ask_options(struct loop *loop, const struct shared *shared, struct str servers,
                                       struct tls_options *tls);

/* EA_CONFIG: what is wrong with the servers. */
enum err asker_open(struct asker *asker, const struct shared *shared, struct str servers, int64_t timeout_ms,
                    struct error *error) EA_MUST_CHECK;
void asker_close(struct asker *asker);

struct answer {
    enum err err; /* EA_OK: there is one, whatever its status */
    struct error error;
    int status;
    int64_t took_us;
    struct buf text;
    json_t *json; /* NULL: it is no object */
};

/* `body` may be NULL. The answer belongs to the caller, and may be of an earlier question: that is freed. */
void ask(struct asker *asker, const char *method, struct str path, const json_t *body, struct answer *answer);
void answer_fini(struct answer *answer);

/* A field of the answer: "" and 0 where there is none. */
const char *answer_text(const struct answer *answer, const char *name);
int64_t answer_number(const struct answer *answer, const char *name);
bool answer_is(const struct answer *answer, const char *name); /* true */

/* Adds "/PAGE/KIND/NAME", escaped. Without a name (NULL) it ends there. */
void add_path(struct buf *out, const char *page, const char *kind, const char *name);

#endif
