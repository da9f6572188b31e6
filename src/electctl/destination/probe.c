#include "electctl/destination/probe.h"

#include "electctl/request.h"

#define PROBE_TIMEOUT_MS 10000 /* as for any request, so that a slow agent remains the destination */

/*
 * An application can have the same paths, so only the agent's own fields and error codes count. A 404 does not,
 * because applications often report it with the same code.
 */
static bool is_agent_error(const struct ctl_response *response)
{
    return response->result != EA_OK && response->status != 404 &&
           strcmp(response_text(response, "code"), err_name(response->result)) == 0;
}

static bool serves_status(struct request_client *agent, struct ctl_response *response)
{
    request_send(agent, "GET", STR("/status"), STR(""), response);
    return is_agent_error(response) ||
           (response->result == EA_OK && response_text(response, "state")[0] != '\0' &&
            strcmp(response_text(response, "mode"), "normal") == 0);
}

static bool serves_subject(struct request_client *agent, const struct invocation *invocation,
                           struct ctl_response *response)
{
    const struct command *command = invocation->command;
    const char *argument = invocation->n_args > 0 ? invocation->args[0] : NULL;
    const char *kind =
        argument != NULL && command->run == command_leaders ? argument : invocation->global->kind;
    struct buf path = BUF_EMPTY;
    if (argument == NULL || command->run == command_leaders || command->run == command_shards) {
        agent_request_path(&path, "elections", str_of(kind), STR(""));
        buf_add_str(&path, STR("?page_size=1"));
    } else {
        agent_request_path(&path, "election", str_of(kind), str_of(argument));
    }
    request_send(agent, "GET", buf_str(&path), STR(""), response);
    buf_fini(&path);
    /* The response for a vacant election is a 404 that has `leader` too. */
    return is_agent_error(response) || json_is_string(json_object_get(response->json, "leader")) ||
           json_is_array(json_object_get(response->json, "leaders"));
}

bool probe_finds_agent(const struct invocation *invocation, enum probe_depth depth)
{
    const struct global_options *global = invocation->global;
    struct request_client agent;
    struct ctl_response response = {.json = NULL};
    struct error error;
    struct str host = str_of(global->host);
    /* Invalid credentials do not matter to a store. Without them, an agent still responds, if only with an error. */
    if (request_open(&agent, global, host, PROBE_TIMEOUT_MS, &error) != EA_OK &&
        request_open(&agent, &(struct global_options){0}, host, PROBE_TIMEOUT_MS, &error) != EA_OK) {
        return true; /* The command fails in the same way, and reports it. */
    }
    bool is_agent = serves_status(&agent, &response) ||
                    (depth == PROBE_STATUS_AND_SUBJECT && serves_subject(&agent, invocation, &response));
    response_fini(&response);
    request_close(&agent);
    return is_agent;
}
