#include "electctl/destination/probe.h"

#include "electctl/request.h"

#define PROBE_TIMEOUT_MS 10000 /* as for any request, so that a slow agent remains the destination */

/* An application can have the same paths, so only the agent's own fields and error codes count. */
static bool is_agent_error(const struct ctl_response *response)
{
    return response->status != 404 &&
           strcmp(response_text(response, "code"), err_name(response->result)) == 0;
}

static bool is_agent_status(const struct ctl_response *response)
{
    return response_text(response, "state")[0] != '\0' &&
           strcmp(response_text(response, "mode"), "normal") == 0;
}

static bool is_agent_list(const struct ctl_response *response)
{
    return json_is_array(json_object_get(response->json, "leaders"));
}

bool probe_finds_agent(const struct global_options *global, enum probe_depth depth)
{
    struct request_client agent;
    struct ctl_response response = {.json = NULL};
    struct error error;
    struct str host = str_of(global->host);
    /* Invalid credentials do not matter to a store. Without them, an agent still responds, if only with an error. */
    if (request_open(&agent, global, host, PROBE_TIMEOUT_MS, &error) != EA_OK &&
        request_open(&agent, &(struct global_options){0}, host, PROBE_TIMEOUT_MS, &error) != EA_OK) {
        return true; /* The command fails in the same way, and reports it. */
    }
    request_send(&agent, "GET", STR("/status"), STR(""), &response);
    bool is_agent = response.result == EA_OK ? is_agent_status(&response) : is_agent_error(&response);
    if (!is_agent && response.status != 0 && depth == PROBE_STATUS_AND_ELECTIONS) {
        request_send(&agent, "GET", STR("/elections/default?page_size=1"), STR(""), &response);
        is_agent = response.result == EA_OK ? is_agent_list(&response) : is_agent_error(&response);
    }
    response_fini(&response);
    request_close(&agent);
    return is_agent;
}
