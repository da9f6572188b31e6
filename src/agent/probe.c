/*
 * Implements --probe, which checks the readiness of a running agent that has the same settings. It is meant
 * for health checks in container images that have no curl.
 */
#include "agent/internal.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "http/client/client.h"

#define TIMEOUT_MS  5000
#define SHOWN_BYTES 400 /* The maximum number of bytes of the response body to print. */

struct readiness_probe {
    struct loop *loop;
    struct buf address;
    bool tls;
    bool needs_certificate;
    bool ready;
};

/* Appends the host to probe. A wildcard address, including "::", is reached through 127.0.0.1. */
static void add_host(struct buf *out, const char *bind)
{
    struct in6_addr v6;
    struct in_addr v4;
    if (inet_pton(AF_INET6, bind, &v6) == 1 && !IN6_IS_ADDR_UNSPECIFIED(&v6)) {
        buf_format(out, "[%s]", bind);
    } else {
        buf_format(out, "%s",
                   inet_pton(AF_INET, bind, &v4) == 1 && v4.s_addr != htonl(INADDR_ANY) ? bind : "127.0.0.1");
    }
}

static enum err choose_listener(struct readiness_probe *probe, const struct config *config,
                                struct error *error)
{
    const char *key = config->http_enable ? "http.port" : "grpc.port"; /* Both ports serve /readyz. */
    int port = config->http_enable ? config->http_port : config->grpc_port;
    probe->tls = config->tls_cert != NULL;
    probe->needs_certificate = config->tls_client_ca != NULL && !config->tls_client_optional;
    if (strncmp(config->bind, "unix:", 5) == 0) {
        buf_add_str(&probe->address, str_of(config->bind));
        return EA_OK;
    }
    if (config->admin_port != CONFIG_NO_PORT) {
        key = "admin.port";
        port = config->admin_port;
        probe->tls = probe->tls && config->admin_tls;
        probe->needs_certificate = false;
    }
    add_host(&probe->address, config->bind);
    buf_format(&probe->address, ":%d", port);
    return port != 0 ? EA_OK : error_set(error, EA_CONFIG, "%s is 0; --probe requires a fixed port", key);
}

static void on_response(struct http_request *request)
{
    struct readiness_probe *probe = request->user;
    probe->ready = request->err == EA_OK && request->status == 200;
    if (probe->ready) {
        (void)puts("ready");
    } else if (request->err == EA_OK) {
        char shown[SHOWN_BYTES];
        (void)str_escape(str_trim(request->body), shown, sizeof shown);
        fprintf(stderr, "election-agent: not ready: %d %s\n", request->status, shown);
    } else {
        bool rejected = probe->needs_certificate && request->err == EA_PROTOCOL;
        fprintf(stderr, "election-agent: not ready: %s%s\n", request->error.text,
                rejected ? "; if tls.cert is not valid as a client certificate, set admin.port" : "");
    }
    loop_stop(probe->loop);
}

/*
 * Requests /readyz and waits for the response. Like a kubelet, the probe does not verify the server's
 * certificate, which is rarely valid for 127.0.0.1. That is safe because the request contains no secret.
 */
static enum err send_request(struct readiness_probe *probe, const struct config *config, struct error *error)
{
    const struct tls_options tls = {
        .skip_verify = true,
        .cert_file = probe->needs_certificate ? config->tls_cert : NULL,
        .key_file = probe->needs_certificate ? config->tls_key : NULL,
    };
    const struct http_client_options options = {
        .loop = probe->loop,
        .servers = buf_str(&probe->address),
        .name = "election-agent --probe",
        .tls = &tls,
        .always_tls = probe->tls,
    };
    struct http_request request = {
        .method = "GET",
        .path = STR("/readyz"),
        .deadline = mono_add_ms(loop_now(probe->loop), TIMEOUT_MS),
        .done = on_response,
        .user = probe,
    };
    struct http_client *client;
    enum err err = http_client_open(&client, &options, error);
    if (err == EA_OK) {
        http_send(client, &request);
        loop_run(probe->loop);
        http_client_close(client);
    }
    return err;
}

/*
 * Prints a warning if tls.cert has expired. The probe still succeeds, because a failed probe causes a restart
 * of the agent. A restart would not fix the certificate, and would close established connections that still
 * work.
 */
static void warn_if_expired(const struct config *config)
{
    const struct tls_options options = {
        .server = true, .cert_file = config->tls_cert, .key_file = config->tls_key};
    struct tls_context *context;
    if (config->tls_cert == NULL || tls_context_new(&context, &options, NULL) != EA_OK) {
        return;
    }
    if (tls_context_is_expired(context)) {
        fprintf(stderr, "election-agent: warning: certificate \"%s\" has expired; renew it\n",
                config->tls_cert);
    }
    tls_context_release(context);
}

int agent_probe(const struct config *config)
{
    struct readiness_probe probe = {.address = BUF_EMPTY};
    struct error error = ERROR_NONE;
    warn_if_expired(config);
    enum err err = choose_listener(&probe, config, &error);
    if (err == EA_OK) {
        err = loop_new(&probe.loop, &(struct loop_options){.index = 0}, &error);
    }
    if (err == EA_OK) {
        err = send_request(&probe, config, &error);
        loop_free(probe.loop);
    }
    if (err != EA_OK) {
        fprintf(stderr, "election-agent: not ready: %s\n", error.text);
    }
    buf_fini(&probe.address);
    return probe.ready ? 0 : 1;
}
