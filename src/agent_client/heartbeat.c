/* Sends a candidate's heartbeats, one at a time, and reports the other live candidates. */
#include "agent_client/internal.h"
#include "agent_client/response.h"
#include "base/log.h"

#define LIVE_MAX_MS 60000

static void end_heartbeat(struct agent_client *client)
{
    void (*done)(void *user) = client->heartbeat.done;
    client->heartbeat.done = NULL;
    if (done != NULL) {
        done(client->heartbeat.user);
    }
}

static void on_heartbeat_response(struct http_request *http)
{
    struct agent_client *client = http->user;
    bool valid = http->err == EA_OK && http->status == 200 &&
                 agent_candidates_parse(http->body, client->heartbeat.seen, client->heartbeat.user);
    if (!valid && http->err == EA_OK && http->status == 404 && !client->warned_no_heartbeats) {
        client->warned_no_heartbeats = true;
        log_warning("election", "heartbeats fail with 404, so priorities have no effect; check the proxy");
    }
    end_heartbeat(client);
}

void agent_client_heartbeat(struct agent_client *client, const struct election_heartbeat *heartbeat)
{
    struct buf path = BUF_EMPTY;
    struct buf json = BUF_EMPTY;
    bool is_pending = client->heartbeat_request.transfer != NULL &&
                      client->heartbeat_request.server == http_client_current(client->http_client) &&
                      client->heartbeat.is_candidate == heartbeat->is_candidate &&
                      client->heartbeat.priority == heartbeat->priority;
    end_heartbeat(client);
    client->heartbeat = *heartbeat;
    if (is_pending) {
        return;
    }
    http_cancel(&client->heartbeat_request);
    agent_request_path(&path, "elections", heartbeat->kind, heartbeat->election);
    buf_add_str(&path, STR("/candidates"));
    buf_add_str(&json, STR("{\"candidate\":"));
    buf_add_json(&json, heartbeat->candidate);
    int64_t live_ms = heartbeat->max_age_us / 1000;
    if (live_ms < 1) {
        live_ms = 1;
    } else if (live_ms > LIVE_MAX_MS) {
        live_ms = LIVE_MAX_MS;
    }
    buf_format(&json, ",\"priority\":%d,\"absent\":%s,\"live\":%lld}", (int)heartbeat->priority,
               heartbeat->is_candidate ? "false" : "true", (long long)live_ms);
    client->heartbeat_request = (struct http_request){
        .method = "POST",
        .path = buf_str(&path),
        .json = buf_str(&json),
        .deadline = mono_add_us(loop_refresh(client->options.http.loop), AGENT_SHORT_TIMEOUT_US),
        .idempotent = true,
        .done = on_heartbeat_response,
        .user = client};
    http_send(client->http_client, &client->heartbeat_request);
    buf_fini(&path);
    buf_fini(&json);
}
