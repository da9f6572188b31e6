#include "electctl/request.h"

#include <string.h>

#include "agent_client/agent_client.h"
#include "agent_client/response.h"
#include "base/mem.h"

struct http_client_options request_options(struct loop *loop, const struct shared *shared, struct str servers,
                                           struct tls_options *tls)
{
    *tls = (struct tls_options){
        .ca_file = shared->tls_ca, .cert_file = shared->tls_cert, .key_file = shared->tls_key};
    return (struct http_client_options){.loop = loop,
                                        .servers = servers,
                                        .port = AGENT_DEFAULT_PORT,
                                        .name = "electctl",
                                        .tls = tls,
                                        .token = str_of(shared->bearer)};
}

enum err request_open(struct request_client *agent, const struct shared *shared, struct str servers,
                      int64_t timeout_ms, struct error *error)
{
    *agent = (struct request_client){.timeout_ms = timeout_ms};
    enum err err = loop_new(&agent->loop, &(struct loop_options){0}, error);
    if (err != EA_OK) {
        return err;
    }
    struct tls_options tls;
    struct http_client_options options = request_options(agent->loop, shared, servers, &tls);
    err = http_client_open(&agent->client, &options, error);
    if (err != EA_OK) {
        loop_free(agent->loop);
        *agent = (struct request_client){0};
    }
    return err;
}

static void stop(struct loop *loop, struct loop_timer *timer)
{
    loop_stop(loop);
}

void request_close(struct request_client *agent)
{
    if (agent->loop == NULL) {
        return;
    }
    http_client_close(agent->client);
    /* What was closed last is freed in a turn of its own. */
    struct loop_timer timer = {.fire = stop};
    loop_timer_start(agent->loop, &timer, loop_now(agent->loop));
    loop_run(agent->loop);
    loop_free(agent->loop);
    *agent = (struct request_client){0};
}

/* --- a question --- */

struct question {
    struct http_request request;
    struct request_client *agent;
    struct response *answer;
};

static void done(struct http_request *request)
{
    const struct question *question = request->user;
    response_init(question->answer, request);
    loop_stop(question->agent->loop);
}

void request_send(struct request_client *agent, const char *method, struct str path, struct str body,
                  struct response *answer)
{
    struct mono began = loop_refresh(agent->loop);
    struct question question = {.agent = agent, .answer = answer};
    response_fini(answer);
    question.request = (struct http_request){
        .method = method,
        .path = path,
        .json = body,
        .deadline = mono_add_ms(began, agent->timeout_ms),
        .done = done,
        .user = &question,
    };
    http_send(agent->client, &question.request);
    loop_run(agent->loop);
    answer->took_us = mono_sub(loop_refresh(agent->loop), began);
}

void request_election(struct request_client *agent, const struct election_request *request,
                      const struct agent_request_fields *fields, struct response *answer)
{
    struct buf path = BUF_EMPTY;
    struct buf body = BUF_EMPTY;
    const char *method = agent_request_encode(request, fields, &path, &body);
    request_send(agent, method, buf_str(&path), buf_str(&body), answer);
    buf_fini(&path);
    buf_fini(&body);
}

void response_init(struct response *answer, const struct http_request *request)
{
    struct agent_response parsed;
    *answer = (struct response){
        .err = request->err, .result = request->err, .error = request->error, .status = request->status};
    if (request->err != EA_OK) {
        return;
    }
    answer->result =
        agent_response_result(agent_response_parse(&parsed, request->body) ? &parsed : NULL, request->status);
    buf_add_str(&answer->text, request->body);
    if (answer->text.n > 0) {
        answer->json = json_loadb(answer->text.p, answer->text.n, 0, NULL);
    }
    if (!json_is_object(answer->json)) {
        json_decref(answer->json);
        answer->json = NULL;
    }
}

void response_fini(struct response *answer)
{
    buf_fini(&answer->text);
    json_decref(answer->json);
    *answer = (struct response){0};
}

const char *response_text(const struct response *answer, const char *name)
{
    const char *text = json_string_value(json_object_get(answer->json, name));
    return text != NULL ? text : "";
}

int64_t response_number(const struct response *answer, const char *name)
{
    return json_integer_value(json_object_get(answer->json, name));
}

bool response_is(const struct response *answer, const char *name)
{
    return json_is_true(json_object_get(answer->json, name));
}
