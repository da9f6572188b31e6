#include "electctl/request.h"

#include <string.h>
#include <time.h>

#include "agent_client/agent_client.h"
#include "agent_client/response.h"
#include "base/mem.h"

struct http_client_options request_options(struct loop *loop, const struct global_options *global,
                                           struct str servers, struct tls_options *tls)
{
    *tls = (struct tls_options){
        .ca_file = global->tls_ca, .cert_file = global->tls_cert, .key_file = global->tls_key};
    return (struct http_client_options){.loop = loop,
                                        .servers = servers,
                                        .port = AGENT_DEFAULT_PORT,
                                        .name = "electctl",
                                        .tls = tls,
                                        .token = str_of(global->bearer),
                                        .refused_hint = AGENT_REFUSED_HINT};
}

enum err request_open(struct request_client *agent, const struct global_options *global, struct str servers,
                      int64_t timeout_ms, struct error *error)
{
    *agent = (struct request_client){.timeout_ms = timeout_ms};
    enum err err = loop_new(&agent->loop, &(struct loop_options){0}, error);
    if (err != EA_OK) {
        return err;
    }
    struct tls_options tls;
    struct http_client_options options = request_options(agent->loop, global, servers, &tls);
    err = http_client_open(&agent->client, &options, error);
    if (err != EA_OK) {
        loop_free(agent->loop);
        *agent = (struct request_client){0};
    }
    return err;
}

static void stop_loop(struct loop *loop, struct loop_timer *timer)
{
    loop_stop(loop);
}

void request_run_loop(struct loop *loop, int64_t ms)
{
    struct loop_timer timer = {.fire = stop_loop};
    loop_timer_start(loop, &timer, mono_add_ms(loop_refresh(loop), ms));
    loop_run(loop);
    loop_timer_stop(loop, &timer);
}

void request_close(struct request_client *agent)
{
    if (agent->loop == NULL) {
        return;
    }
    http_client_close(agent->client);
    /* Run one more loop iteration, which frees the connections that were just closed. */
    struct loop_timer timer = {.fire = stop_loop};
    loop_timer_start(agent->loop, &timer, loop_now(agent->loop));
    loop_run(agent->loop);
    loop_free(agent->loop);
    *agent = (struct request_client){0};
}

/* --- requests and responses --- */

struct blocking_request {
    struct http_request request;
    struct request_client *agent;
    struct ctl_response *response;
};

static void on_done(struct http_request *request)
{
    const struct blocking_request *blocking = request->user;
    response_init(blocking->response, request);
    loop_stop(blocking->agent->loop);
}

void request_send(struct request_client *agent, const char *method, struct str path, struct str body,
                  struct ctl_response *response)
{
    struct mono began = loop_refresh(agent->loop);
    struct blocking_request blocking = {.agent = agent, .response = response};
    response_fini(response);
    blocking.request = (struct http_request){
        .method = method,
        .path = path,
        .json = body,
        .deadline = mono_add_ms(began, agent->timeout_ms),
        .done = on_done,
        .user = &blocking,
    };
    http_send(agent->client, &blocking.request);
    loop_run(agent->loop);
    response->took_us = mono_sub(loop_refresh(agent->loop), began);
}

void request_election(struct request_client *agent, const struct election_request *request,
                      const struct agent_request_fields *fields, struct ctl_response *response)
{
    struct buf path = BUF_EMPTY;
    struct buf body = BUF_EMPTY;
    const char *method = agent_request_encode(request, fields, &path, &body);
    request_send(agent, method, buf_str(&path), buf_str(&body), response);
    buf_fini(&path);
    buf_fini(&body);
}

void response_init(struct ctl_response *response, const struct http_request *request)
{
    struct agent_response parsed;
    *response = (struct ctl_response){
        .err = request->err, .result = request->err, .error = request->error, .status = request->status};
    if (request->err != EA_OK) {
        return;
    }
    response->result =
        agent_response_result(agent_response_parse(&parsed, request->body) ? &parsed : NULL, request->status);
    buf_add_str(&response->text, request->body);
    if (response->text.n > 0) {
        response->json = json_loadb(response->text.p, response->text.n, 0, NULL);
    }
    if (!json_is_object(response->json)) {
        json_decref(response->json);
        response->json = NULL;
    }
}

void response_fini(struct ctl_response *response)
{
    buf_fini(&response->text);
    json_decref(response->json);
    *response = (struct ctl_response){0};
}

const char *object_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

uint64_t object_token(const json_t *object)
{
    uint64_t token = 0;
    return str_to_u64(str_of(object_text(object, "token")), &token) ? token : 0;
}

struct wall object_time(const json_t *object, const char *name)
{
    struct wall at;
    return wall_parse(str_of(object_text(object, name)), &at) ? at : (struct wall){0};
}

const char *response_text(const struct ctl_response *response, const char *name)
{
    return object_text(response->json, name);
}

int64_t response_number(const struct ctl_response *response, const char *name)
{
    return json_integer_value(json_object_get(response->json, name));
}

bool response_flag(const struct ctl_response *response, const char *name)
{
    return json_is_true(json_object_get(response->json, name));
}
