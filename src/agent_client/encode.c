#include "agent_client/encode.h"

#include <assert.h>
#include <inttypes.h>

#include "http/client/client.h"

static const struct route {
    const char *method;
    const char *root;
    const char *suffix;
} routes[OP_COUNT] = {
    [OP_CAMPAIGN] = {"POST", "election", ""},
    [OP_RENEW] = {"PATCH", "election", ""},
    [OP_RESIGN] = {"DELETE", "election", ""},
    [OP_HANDOVER] = {"PUT", "election", ""},
    [OP_GET] = {"GET", "election", ""},
    [OP_INFO] = {"GET", "elections", ""},
    [OP_SET_OPTIONS] = {"PUT", "elections", "/options"},
    [OP_SET_CHECKPOINT] = {"PUT", "elections", "/checkpoint"},
    [OP_GET_CHECKPOINT] = {"GET", "elections", "/checkpoint"},
    [OP_DELETE_CHECKPOINT] = {"DELETE", "elections", "/checkpoint"},
};

void agent_request_path(struct buf *path, const char *root, struct str kind, struct str election)
{
    buf_format(path, "/%s/", root);
    buf_add_url_component(path, kind);
    if (election.n > 0) {
        buf_add_str(path, STR("/"));
        buf_add_url_component(path, election);
    }
}

static void add_text(struct buf *json, const char *name, struct str value)
{
    if (value.n > 0) {
        buf_format(json, ",\"%s\":", name);
        buf_add_json(json, value);
    }
}

static void add_number(struct buf *json, const char *name, int64_t value)
{
    if (value != 0) {
        buf_format(json, ",\"%s\":%" PRId64, name, value);
    }
}

/* The API encodes 64-bit fencing tokens as JSON strings. */
static void add_token(struct buf *json, const char *name, uint64_t value)
{
    if (value != 0) {
        buf_format(json, ",\"%s\":\"%" PRIu64 "\"", name, value);
    }
}

static void add_body(struct buf *json, const struct election_request *request,
                     const struct agent_request_fields *fields)
{
    enum election_op op = request->op;
    buf_format(json, "{\"%s\":", op == OP_CAMPAIGN ? "candidate" : "leader");
    buf_add_json(json, request->candidate);
    if (op == OP_CAMPAIGN || op == OP_RENEW || op == OP_HANDOVER) {
        add_number(json, "term", request->term_ms);
        add_text(json, "metadata", request->metadata);
    }
    if (op == OP_CAMPAIGN || (op == OP_RENEW && fields->preemptible)) {
        buf_format(json, ",\"priority\":%" PRId32, request->priority);
    }
    if (op == OP_CAMPAIGN) {
        add_token(json, "past", request->past);
        add_token(json, "campaign_id", fields->campaign_id);
        add_number(json, "wait", fields->wait_ms);
        add_number(json, "waited", fields->waited_ms);
        buf_add_str(json, fields->exclusive ? STR(",\"exclusive\":true") : STR(""));
    } else {
        add_token(json, "token", request->token);
        add_token(json, "withdraw", op == OP_RESIGN ? fields->campaign_id : 0);
        add_text(json, "from", request->from);
        add_text(json, "value", request->checkpoint);
        add_token(json, "sequence", request->sequence);
        add_number(json, "retries", fields->retries);
        add_number(json, "retry_interval", fields->retry_interval_ms);
        add_number(json, "drain", fields->drain_ms);
        buf_add_str(json, fields->in_background ? STR(",\"background\":true") : STR(""));
    }
    buf_add_str(json, STR("}"));
}

static void add_checkpoints_path(struct buf *path, const struct election_request *request)
{
    buf_format(path, "/checkpoints?page_size=%" PRIu32 "&complete=%s&kind=", request->page_size,
               request->is_complete ? "true" : "false");
    buf_add_url_component(path, request->kind);
    buf_add_str(path, STR("&prefix="));
    buf_add_url_component(path, request->prefix);
    buf_add_str(path, STR("&page_token="));
    buf_add_url_component(path, request->after);
}

static void add_tokens_path(struct buf *path, const struct election_request *request, int64_t waited_ms)
{
    buf_format(path, "/fencing-tokens?page_size=%" PRIu32 "&waited=%" PRId64 "&kind=", request->page_size,
               waited_ms);
    buf_add_url_component(path, request->kind);
    buf_add_str(path, STR("&page_token="));
    buf_add_url_component(path, request->after);
}

const char *agent_request_encode(const struct election_request *request,
                                 const struct agent_request_fields *fields, struct buf *path,
                                 struct buf *json)
{
    if (request->op == OP_LIST_CHECKPOINTS) {
        add_checkpoints_path(path, request);
        if (request->is_complete) {
            buf_format(path, "&waited=%" PRId64, fields->waited_ms);
        }
        return "GET";
    }
    if (request->op == OP_LIST_TOKENS) {
        add_tokens_path(path, request, fields->waited_ms);
        return "GET";
    }
    const struct route *route = &routes[request->op];
    assert(route->method != NULL);
    agent_request_path(path, route->root, request->kind, request->election);
    buf_add_str(path, str_of(route->suffix));
    if (request->op == OP_SET_OPTIONS) {
        buf_format(json, "{\"fail_back_delay\":%d,\"min_tenure\":%d,\"lock_delay\":%d}",
                   request->options.fail_back_delay_ms, request->options.min_tenure_ms,
                   request->options.lock_delay_ms);
    } else if (strcmp(route->method, "GET") != 0) {
        add_body(json, request, fields);
    }
    return route->method;
}
