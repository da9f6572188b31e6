#include "base/arena.h"
#include "config/config.h"
#include "store/kubernetes/options.h"

void *kubernetes_settings(const struct config *config, struct arena *arena)
{
    struct kubernetes_options *options = arena_alloc(arena, sizeof *options);
    *options = (struct kubernetes_options){
        .in_cluster = config->kube_in_cluster,
        .kubeconfig = config->kube_config,
        .lease_namespace = config->kube_lease_namespace,
    };
    return options;
}
