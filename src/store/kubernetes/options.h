/* What the Kubernetes store is told by configuration (docs/reference/configuration.md, EA_KUBE_*). */
#pragma once

#include <stdbool.h>

struct arena;
struct config;

struct kubernetes_options {
    bool in_cluster;             /* the pod's service account; false: the kubeconfig file */
    const char *kubeconfig;      /* NULL: $KUBECONFIG, else ~/.kube/config */
    const char *lease_namespace; /* NULL: the pod's, or the context's */
};

void *kubernetes_settings(const struct config *config, struct arena *arena);
