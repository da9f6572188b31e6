/*
 * The API server's address and the client's credentials, loaded from a pod's service account or from
 * kubeconfig files. Private to src/kube. The caller owns the structs. The functions read size-limited files
 * synchronously, on the caller's thread.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "kube/kube.h"

#define KUBE_FILE_BYTES_MAX  ((size_t)1024 * 1024)
#define KUBE_TOKEN_BYTES_MAX ((size_t)64 * 1024)
#define KUBE_EXEC_ARGS_MAX   64
#define KUBE_KUBECONFIGS_MAX 8

/* A credential plugin: the command in a kubeconfig's `exec` section, which prints a token or certificate. */
struct kube_plugin {
    char *api_version;                  /* client.authentication.k8s.io/v1 or v1beta1. */
    char *argv[KUBE_EXEC_ARGS_MAX + 2]; /* The command and its arguments, NULL-terminated. */
    /* Extra environment variables as NAME=value, NULL-terminated. They override those of this process. */
    char *env[KUBE_EXEC_ARGS_MAX + 1];
    bool cluster_info; /* The kubeconfig's provideClusterInfo. */
};

/*
 * The address of the API server and the credentials for it. The struct owns its strings, and an absent
 * setting is NULL.
 */
struct kube_access {
    char *server; /* http(s)://host[:port][/base], without a trailing slash. */
    char *ns;
    char *proxy;
    char *server_name; /* The name to expect in the server's certificate, instead of the host. */
    bool insecure;     /* Skip verification of the server's certificate. */
    char *ca_file;
    struct buf ca; /* PEM data. It overrides ca_file, as `cert` and `key` override their files. */
    char *cert_file;
    struct buf cert;
    char *key_file;
    struct buf key;
    char *token;
    /*
     * The path of a token file. If the file is readable, its contents override `token`. The client reloads
     * the file when it changes.
     */
    char *token_file;
    char *user; /* For HTTP basic authentication. */
    char *password;
    struct kube_plugin *plugin;
    /*
     * Settings from the cluster's `extensions` list in the kubeconfig. The client passes them to the
     * credential plugin.
     */
    json_t *exec_config;
};

/*
 * Loads the cluster configuration. Returns EA_NOT_ENABLED if there is none, and EA_CONFIG if it is invalid.
 * Call kube_access_fini() even after a failure.
 */
enum err kube_access_load(struct kube_access *access, const struct kube_options *options,
                          struct error *error);
void kube_access_fini(struct kube_access *access);

/* Returns the value of an environment variable, or NULL. */
const char *kube_env(const struct kube_options *options, const char *name);

/*
 * Reads a regular file into *out, which the caller releases. Fails with EA_NOT_FOUND, EA_TOO_LARGE or EA_IO.
 */
enum err kube_read_file(const char *path, size_t max_bytes, struct buf *out, struct error *error);

/*
 * Decodes base64, ignoring white space, and appends the bytes to *out. Returns false if the text is invalid.
 */
[[nodiscard]] bool kube_base64_decode(struct str text, struct buf *out);

/* Like buf_fini(), but first overwrites the memory, which may hold a secret. */
void kube_wipe(struct buf *buf);

/* --- kubeconfig.c --- */

/* The contents of one kubeconfig file. Relative paths in it are resolved against `directory`. */
struct kubeconfig_text {
    struct str text;
    const char *directory;
    const char *name; /* The file name, for error messages. */
};
/* Fills `access` from the current context. Earlier files override later ones. Fails with EA_CONFIG. */
enum err kubeconfig_read(struct kube_access *access, const struct kubeconfig_text *texts, size_t n,
                         struct error *error);
