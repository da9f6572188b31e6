/*
 * Blocking HTTP requests to agents, for commands that send one request at a time. Runs on the main thread.
 * The caller owns each client and response, and releases them with request_close() and response_fini().
 */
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
    int64_t timeout_ms;
};

/*
 * Returns HTTP client options for `servers` (host:port, separated by commas), with the global TLS and bearer
 * options. The result points to `tls`, which must remain valid until the client is open.
 */
struct http_client_options request_options(struct loop *loop, const struct global_options *global,
                                           struct str servers, struct tls_options *tls);

/*
 * Creates an HTTP client for the agents in `servers`. Returns EA_CONFIG if the addresses or credentials are
 * invalid.
 */
enum err request_open(struct request_client *agent, const struct global_options *global, struct str servers,
                      int64_t timeout_ms, struct error *error);
void request_close(struct request_client *agent);

/* Runs the loop for `ms`, or until a blocking request completes. */
void request_run_loop(struct loop *loop, int64_t ms);

struct ctl_response {
    enum err err; /* EA_OK if a response arrived, whatever its HTTP status */
    struct error error;
    enum err result; /* EA_OK, or the error code of the agent, the store or the connection */
    int status;
    int64_t took_us;
    struct buf text;
    json_t *json; /* NULL if the body is not a JSON object */
};

/*
 * Sends a request and waits for the result. `body` may be empty. `response` must be zeroed or hold an earlier
 * response, which is freed.
 */
void request_send(struct request_client *agent, const char *method, struct str path, struct str body,
                  struct ctl_response *response);
void request_election(struct request_client *agent, const struct election_request *request,
                      const struct agent_request_fields *fields, struct ctl_response *response);

/* Fills in `response` from a completed HTTP request. The body is copied and parsed as JSON. */
void response_init(struct ctl_response *response, const struct http_request *request);
void response_fini(struct ctl_response *response);

/* Each of these returns a field of the JSON body. A missing field yields "", 0 or false. */
const char *response_text(const struct ctl_response *response, const char *name);
int64_t response_number(const struct ctl_response *response, const char *name);
bool response_flag(const struct ctl_response *response, const char *name);

/* Returns a string field of a JSON object, or "" if there is none. `object` may be NULL. */
const char *object_text(const json_t *object, const char *name);

/* Returns a timestamp field of a JSON object, or 0 if it is missing or malformed. */
struct wall object_time(const json_t *object, const char *name);

/* Returns the fencing token in the field `token`, or 0 if it is missing or malformed. */
uint64_t object_token(const json_t *object);
