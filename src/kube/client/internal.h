/*
 * State and functions that the files of the Kubernetes client share. Private to src/kube. The client owns all
 * memory declared here, and every function runs on its loop's thread.
 */
#pragma once

#include "base/list.h"
#include "base/sm.h"
#include "base/stamp.h"
#include "kube/auth/access.h"
#include "kube/client/libcurl.h"
#include "kube/kube.h"
#include "net/dns.h"

struct kube_exec;

/* The credential that requests currently use. */
struct kube_credential {
    struct buf bearer; /* "Authorization: Bearer ...", NUL-terminated. Empty if there is no token. */
    struct buf cert;   /* Client certificate from the plugin. If empty, the one in kube_access is used. */
    struct buf key;    /* The private key of `cert`. */
    bool is_loaded;    /* True if the credential has been loaded and the server has not rejected it since. */
    struct mono expires; /* When to run the plugin again, or MONO_NEVER to run it again only after a 401. */
    struct stamp file_stamp; /* Of the token file, when it was last read. */
    struct kube_exec *exec;  /* The running plugin, or NULL. */
};

/*
 * Caches the addresses of the API server or proxy, so that libcurl does not start a thread to resolve them.
 */
struct kube_resolver {
    char *host; /* The name to resolve. NULL if the URL contains an IP address. */
    uint16_t port;
    char *base;       /* The prefix of every URL. Its host is replaced by tls-server-name if that is set. */
    char *entry_name; /* The host name in `entry`: tls-server-name if that is set, otherwise `host`. */
    /*
     * The resolved addresses as a NUL-terminated string for CURLOPT_RESOLVE. Empty until a DNS lookup
     * succeeds.
     */
    struct buf entry;
    struct mono expires;
    struct dns_lookup *lookup; /* The DNS lookup in progress, or NULL. */
    uv_poll_t poll;            /* Waits for `lookup` to complete. */
};

enum kube_direction { KUBE_READS, KUBE_WRITES, KUBE_DIRECTIONS };

/* The backoff that all requests of a client share. See backoff.c. */
struct kube_backoff {
    bool enabled;
    struct mono paused_until; /* When the Retry-After of every 429 has passed. */
    struct mono pause_limit;  /* The latest time to which the current pause can be extended. */
    struct error pause_cause;
    bool throttling_logged;
    unsigned failures[KUBE_DIRECTIONS];   /* The number of consecutive failed attempts. */
    struct error causes[KUBE_DIRECTIONS]; /* The error of the last one. */
    /* While requests are failing, one attempt is chosen per interval. */
    int64_t interval_ms;
    struct mono next_attempt_at;
    enum kube_direction last_chosen;
    struct loop_timer timer;
    struct mono timer_at; /* 0 while the timer is stopped. */
};

/* The last time that silent connections were given up. See connections.c. */
struct kube_retirement {
    struct mono last_at;
    struct mono silent_since; /* Connections that have received nothing since then are not used again. */
    struct mono refilled_at;  /* When a full burst of retirements is allowed again. */
};

struct kube {
    struct loop *loop;
    struct kube_access access;
    char **env; /* A copy of the environment for the credential plugin. NULL without a plugin. */
    char *user_agent;
    int ca_fd; /* A memory file with access.ca, for a libcurl that reads a CA only from a file. Otherwise -1. */
    CURLM *multi;
    CURL *spare;      /* An idle libcurl easy handle, kept for the next transfer. */
    uv_timer_t timer; /* Drives libcurl's timeouts. It uses real time even if the loop has a virtual clock. */
    struct kube_credential credential;
    struct kube_resolver resolver;
    struct kube_backoff backoff;
    struct kube_retirement retirement;
    struct kube_transfer *transfers;
    struct list pod_lists;
    struct list pod_lookups;
    unsigned handles; /* The number of open libuv handles. The client is freed after the last one closes. */
    bool closing;
    struct loop_task close_task;
};

struct kube_transfer {
    struct kube *kube;
    struct kube_request *request;
    struct kube_transfer *next;
    struct kube_transfer **link; /* The pointer that points to this transfer, for unlinking. */
    struct sm sm;
    CURL *easy; /* Set only in the state KUBE_RUNNING. */
    struct curl_slist *headers;
    struct curl_slist *resolve;
    char *url;
    struct buf body;
    struct buf response;
    struct loop_timer pause;
    struct loop_timer deadline;
    struct loop_task begin; /* Defers the first attempt, so that `done` never runs inside kube_send(). */
    unsigned attempts;
    struct mono attempt_began;
    struct mono waiting_since; /* When the attempt began or last received data. */
    bool is_chosen;            /* The backoff has chosen this transfer for its next attempt. */
    unsigned sends; /* The number of times that libcurl has sent the request in the current attempt. */
    /* True if the request was already retried with a new credential after a 401. */
    bool credential_refreshed;
    char curl_error[CURL_ERROR_SIZE];
};

/* --- transfer.c --- */

enum { KUBE_WAITING, KUBE_RUNNING, KUBE_PAUSING, KUBE_HELD, KUBE_FINISHED, KUBE_TRANSFER_STATES };
extern const struct sm_state kube_transfer_states[KUBE_TRANSFER_STATES];

/* Handles a transfer that libcurl has finished, successfully or not. */
void kube_transfer_complete(struct kube_transfer *transfer, CURLcode code);

/* These functions resume or fail all transfers that are waiting for a credential or a DNS lookup. */
void kube_transfers_resume(struct kube *kube);
void kube_transfers_fail(struct kube *kube, const struct error *error);

/* Records that the attempt has received data, which postpones the timeout of a stream. */
void kube_transfer_note_data(struct kube_transfer *transfer);

/* Makes a transfer in the state KUBE_HELD call kube_backoff_admit() again, in the next loop iteration. */
void kube_transfer_release(struct kube_transfer *transfer);

/* --- backoff.c --- */

#define KUBE_STATUS_THROTTLED 429

/* Decides about the transfer's next attempt. After KUBE_HOLD, kube_transfer_release() is called later. */
enum kube_admission { KUBE_SEND, KUBE_HOLD, KUBE_REJECT };
enum kube_admission kube_backoff_admit(struct kube_transfer *transfer);
/*
 * These functions record the result of an attempt. Every response that is not worth retrying, such as 404,
 * counts as a success. For a failure, the request's `status` and `error` must be set.
 */
void kube_backoff_record_success(struct kube_transfer *transfer);
void kube_backoff_record_failure(struct kube_transfer *transfer);
/* Returns the error of the earlier attempt that delays requests like this one, or NULL. */
const char *kube_backoff_cause(const struct kube_transfer *transfer);

/* --- connections.c (pure logic) --- */

/*
 * Call this when an attempt times out that has received nothing since `waiting_since`. Returns true, and
 * advances `silent_since`, if the timeout justifies retiring other connections.
 */
bool kube_retire_connections(struct kube_retirement *retirement, struct mono waiting_since, struct mono now);
/* Returns the value of CURLOPT_MAXAGE_CONN that excludes the retired connections. */
long kube_connection_idle_max_s(const struct kube_retirement *retirement, struct mono now);

/* --- easy.c --- */

/*
 * Sets all libcurl options for the transfer. Returns false if libcurl is out of memory or rejects an option.
 */
bool kube_easy_set_up(struct kube_transfer *transfer);

/* --- ../auth/credential.c --- */

/*
 * Loads or refreshes kube->credential if necessary. Returns EA_OK if the credential is ready to use. Returns
 * EA_AGAIN while the plugin is running. When the plugin finishes, kube_transfers_resume() or
 * kube_transfers_fail() is called. Any other result is a failure.
 */
enum err kube_credential_get(struct kube *kube, struct error *error);
/* Call this after a 401, so that the next kube_credential_get() reloads the credential. */
void kube_credential_invalidate(struct kube *kube);
void kube_credential_fini(struct kube *kube);
/* The credential that a plugin printed. */
struct kube_plugin_output {
    struct buf token; /* Empty if the plugin returned only a certificate. */
    struct buf cert;
    struct buf key;
    int64_t expires_in_us; /* INT64_MAX if the credential does not expire. */
};
/* Parses an ExecCredential, without I/O. Returns EA_PROTOCOL if it is invalid. */
enum err kube_plugin_parse_output(struct str json, const char *api_version, struct wall now,
                                  struct kube_plugin_output *out, struct error *error);
void kube_plugin_output_fini(struct kube_plugin_output *output);
void kube_credential_exec_done(struct kube *kube, enum err err, struct str output, const struct error *error);

/* --- ../auth/exec.c --- */

/* Starts the credential plugin. kube_credential_exec_done() is called later, never from inside this call. */
struct kube_exec *kube_exec_start(struct kube *kube);
void kube_exec_cancel(struct kube_exec *exec);

/* --- resolve.c --- */

/*
 * Determines the host to connect to. A proxy in the kubeconfig overrides a proxy in the environment. Without
 * a proxy, the host is the API server. Returns EA_CONFIG if a URL is invalid.
 */
enum err kube_resolver_init(struct kube *kube, const struct kube_options *options, struct error *error);
/*
 * Returns EA_OK if the host's addresses are cached. EA_AGAIN means that a DNS lookup is running and that
 * kube_transfers_resume() or kube_transfers_fail() will be called. Any other result is a failure.
 */
enum err kube_resolver_get(struct kube *kube, struct error *error);
/* Call this after a failed connection, so that the next request resolves the host again. */
void kube_resolver_invalidate(struct kube *kube);
void kube_resolver_cancel(struct kube *kube);
void kube_resolver_fini(struct kube *kube);

/* --- proxy.c --- */

/*
 * Returns the URL of the proxy that the environment specifies for this server, or NULL. Release it with
 * mem_free(). An IPv6 `host` must not have brackets.
 */
char *kube_proxy_from_env(const struct kube_options *options, struct str scheme, struct str host,
                          uint16_t port);

/* --- client.c --- */

/* Decrements kube->handles. Frees the client if kube_close() was called and no handle remains open. */
void kube_release(struct kube *kube);
/* A uv_close() callback that calls kube_release(). The handle's `data` must point to the struct kube. */
void kube_handle_closed(uv_handle_t *handle);

/* --- response.c (pure logic) --- */

struct kube_status_class {
    enum err err;
    bool is_retryable;
};
struct kube_status_class kube_classify_status(long status);

/* Sets request->error, `reason` and `denial` from the body of a response that is not 2xx. */
void kube_set_status_error(struct kube_request *request, enum err err, long status, struct str body);

/*
 * Returns the delay before the next attempt.
 *
 * If retry_after_us is positive, the delay is retry_after_us plus a random 0 to 12.5%.
 *
 * Otherwise the delay starts at 100 ms and doubles with each attempt, up to 10 s. It is then reduced by a
 * random 0 to 50%.
 */
int64_t kube_backoff_us(unsigned attempts, int64_t retry_after_us, struct rng *rng);
/* Converts the seconds of a Retry-After header to microseconds, limited to one minute. */
int64_t kube_retry_after_us(int64_t s);
