/* Opens and closes the Kubernetes client that GetPods uses. It runs on worker 0. */
#include "agent/internal.h"

#include "base/log.h"
#include "kube/pods/pods.h"

enum err agent_open_kube(struct agent *agent, struct error *error)
{
    const struct config *config = agent->config;
    struct error reason = ERROR_NONE;
    if (!config->kube_enable) {
        return EA_OK;
    }
    enum err err = kube_open(&agent->kube,
                             &(struct kube_options){
                                 .loop = agent->loops[0],
                                 .from = config->kube_in_cluster ? KUBE_FROM_POD : KUBE_FROM_FILE,
                                 .kubeconfig = config->kube_config,
                                 .shares_backoff = true,
                             },
                             &reason);
    agent->kube_error = kube_library_error();
    if (agent->kube_error != NULL) {
        log_warning("kube", "pod lookup is disabled: libcurl is not available", LOG_TEXT("why", reason.text));
        return EA_OK;
    }
    if (err == EA_NOT_ENABLED && config->kube_config != NULL) {
        agent->kube_error =
            "pod lookup is disabled: cannot use the configured kubeconfig; correct kube.config";
        log_warning("kube", "pod lookup is disabled: cannot use the configured kubeconfig",
                    LOG_TEXT("kube.config", config->kube_config), LOG_TEXT("why", reason.text));
        return EA_OK;
    }
    if (err == EA_NOT_ENABLED) {
        agent->kube_error = "pod lookup is disabled: no cluster configuration found; "
                            "run the agent in a pod with a service account, or set kube.config";
        log_info("kube", "pod lookup is disabled: no cluster configuration found",
                 LOG_TEXT("why", reason.text));
        return EA_OK;
    }
    if (err != EA_OK) {
        return error_set(error, err, "kube: %s", reason.text);
    }
    if (config->kube_cache) {
        agent->kube_cache = kube_cache_new(agent->kube);
    }
    log_info("kube", "pod lookup is enabled", LOG_TEXT("server", kube_server(agent->kube)));
    return EA_OK;
}

void agent_close_kube(struct agent *agent)
{
    if (agent->api != NULL) {
        api_cancel_pod_calls(agent->api);
    }
    if (agent->kube_cache != NULL) {
        kube_cache_free(agent->kube_cache);
    }
    if (agent->kube != NULL) {
        kube_close(agent->kube);
    }
}
