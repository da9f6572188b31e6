#include "electctl/destination/probe.h"

#include "electctl/request.h"

#define PROBE_TIMEOUT_MS 10000 /* as for any request, so that a slow agent remains the destination */

bool probe_finds_agent(const struct global_options *global)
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
    /* An application can have this path too, so only the agent's own fields and error codes count. */
    request_send(&agent, "GET", STR("/status"), STR(""), &response);
    bool is_agent = response.result == EA_OK
                        ? response_text(&response, "state")[0] != '\0' &&
                              strcmp(response_text(&response, "mode"), "normal") == 0
                        : response.status != 404 &&
                              strcmp(response_text(&response, "code"), err_name(response.result)) == 0;
    response_fini(&response);
    request_close(&agent);
    return is_agent;
}
