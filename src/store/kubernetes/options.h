/*
 * The Kubernetes store's settings (EA_KUBE_* in docs/reference/configuration.md). The store reads them only
 * while it opens, and the caller owns the strings.
 */
#pragma once

struct arena;
struct config;

struct kubernetes_options {
    bool in_cluster;             /* Use the pod's service account instead of a kubeconfig file. */
    const char *kubeconfig;      /* If NULL, $KUBECONFIG or ~/.kube/config is used. */
    const char *lease_namespace; /* If NULL, the namespace of the pod or the kubeconfig's context is used. */
};

void *kubernetes_settings(const struct config *config, struct arena *arena);
