/* Blocking HTTP requests to agents, for commands that send one request at a time. */
#ifndef EA_ELECTCTL_REQUEST_H
#define EA_ELECTCTL_REQUEST_H

#include <jansson.h>

#include "base/buf.h"
#include "electctl/command.h"
#include "http/client.h"
#include "net/loop.h"
#include "net/tls.h"

#define ASK_PORT \
    8080 /* where none is said: that of an agent in development, as the whole default of --host */

struct request_client {
    struct loop *loop;
    struct http_client *client;
    int64_t timeout_ms; /* of a question */
};

/* How a client of agents is opened, as all commands are told; `servers`: host:port[,host:port...]. `tls` outlives the opening. */
struct http_client_options request_options(struct loop *loop, const struct shared *shared, struct str servers,
                                           struct tls_options *tls);

/* EA_CONFIG: what is wrong with the servers. */
enum err request_open(struct request_client *agent, const struct shared *shared, struct str servers,
                      int64_t timeout_ms, struct error *error) EA_MUST_CHECK;
void request_close(struct request_client *agent);

struct response {
    enum err err; /* EA_OK: there is one, whatever its status */
    struct error error;
    int status;
    int64_t took_us;
    struct buf text;
    json_t *json; /* NULL: it is no object */
};

/* `body` may be NULL. The answer belongs to the caller, and may be of an earlier question: that is freed. */
void request_send(struct request_client *agent, const char *method, struct str path, const json_t *body,
                  struct response *answer);
void response_fini(struct response *answer);

/* A field of the answer: "" and 0 where there is none. */
const char *response_text(const struct response *answer, const char *name);
int64_t response_number(const struct response *answer, const char *name);
bool response_is(const struct response *answer, const char *name); /* true */

/* Adds "/PAGE/KIND/NAME", escaped. Without a name (NULL) it ends there. */
void add_path(struct buf *out, const char *page, const char *kind, const char *name);

#endif
