/* Blocking HTTP requests to agents, for commands that send one request at a time. */
#pragma once

#include <jansson.h>

#include "agent_client/encode.h"
#include "base/buf.h"
#include "electctl/command.h"
#include "http/client/client.h"
#include "net/loop.h"
#include "net/tls/tls.h"

struct request_client {
    struct loop *loop;
    struct http_client *client;
    int64_t timeout_ms; /* of a question */
};

/* How a client of agents is opened, as all commands are told; `servers`: host:port[,host:port...]. `tls` outlives the opening. */
struct http_client_options request_options(struct loop *loop, const struct global_options *global,
                                           struct str servers, struct tls_options *tls);

/* EA_CONFIG: what is wrong with the servers. */
enum err request_open(struct request_client *agent, const struct global_options *global, struct str servers,
                      int64_t timeout_ms, struct error *error) EA_MUST_CHECK;
void request_close(struct request_client *agent);

struct ctl_response {
    enum err err; /* EA_OK: there is one, whatever its status */
    struct error error;
    enum err result; /* EA_OK, or the error code of the agent, the store or the connection */
    int status;
    int64_t took_us;
    struct buf text;
    json_t *json; /* NULL: it is no object */
};

/* `body` may be empty. The answer belongs to the caller, and may be of an earlier question: that is freed. */
void request_send(struct request_client *agent, const char *method, struct str path, struct str body,
                  struct ctl_response *response);
void request_election(struct request_client *agent, const struct election_request *request,
                      const struct agent_request_fields *fields, struct ctl_response *response);

/* Copies and parses the response to a completed request. */
void response_init(struct ctl_response *response, const struct http_request *request);
void response_fini(struct ctl_response *response);

/* A field of the answer: "" and 0 where there is none. */
const char *response_text(const struct ctl_response *response, const char *name);
int64_t response_number(const struct ctl_response *response, const char *name);
bool response_flag(const struct ctl_response *response, const char *name); /* true */
