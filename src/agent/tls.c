/* Loads the listeners' TLS certificates, logs the listen addresses, and warns about insecure settings. */
#include "agent/internal.h"

#include <string.h>

#include "base/log.h"
#include "base/mem.h"

static enum err open_identity(struct tls_identity **out, const struct config *config, bool is_admin,
                              struct error *error)
{
    const struct tls_options options = {
        .server = true,
        .cert_file = config->tls_cert,
        .key_file = config->tls_key,
        .ca_file = config->tls_client_ca,
        /* The admin port does not require a client certificate, because a kubelet's probe has none. */
        .ca_optional = is_admin || config->tls_client_optional,
        .alpn = {"h2", "http/1.1"},
        .plaintext_response = http_tls_required_response,
    };
    return tls_identity_new(out, &options, "tls", error);
}

enum err agent_open_tls(struct agent *agent, struct error *error)
{
    const struct config *config = agent->config;
    enum err err = EA_OK;
    if (config->tls_cert == NULL) {
        return EA_OK;
    }
    if (agent->private_port == NULL) {
        err = open_identity(&agent->tls, config, false, error);
    }
    if (err == EA_OK && config->admin_port != CONFIG_NO_PORT && config->admin_tls) {
        err = open_identity(&agent->admin_tls, config, true, error);
    }
    return err;
}

void agent_close_tls(struct agent *agent)
{
    tls_identity_free(agent->tls);
    tls_identity_free(agent->admin_tls);
    agent->tls = NULL;
    agent->admin_tls = NULL;
}

void agent_reload_tls(struct agent *agent)
{
    if (agent->tls != NULL) {
        tls_identity_reload(agent->tls);
    }
    if (agent->admin_tls != NULL) {
        tls_identity_reload(agent->admin_tls);
    }
}

uint64_t agent_tls_expiry(const struct agent *agent)
{
    struct tls_identity *identity = agent->tls != NULL ? agent->tls : agent->admin_tls;
    if (identity == NULL) {
        return 0;
    }
    struct tls_context *context = tls_identity_acquire(identity);
    int64_t expiry = tls_context_expiry(context);
    tls_context_release(context);
    return expiry > 0 ? (uint64_t)expiry : 0;
}

/* Returns true if one of the listeners before `index` has this host. */
static bool repeats_host(const struct agent_worker *worker, size_t index, const char *host)
{
    for (size_t i = 0; i < index; i++) {
        char earlier[LISTENER_HOST_BYTES];
        listener_host(worker->listeners[i], earlier);
        if (strcmp(earlier, host) == 0) {
            return true;
        }
    }
    return false;
}

static void warn_about_exposure(const struct agent *agent, const char *host)
{
    const struct config *config = agent->config;
    bool wildcard = strcmp(config->bind, "::") == 0 || strcmp(config->bind, "0.0.0.0") == 0;
    bool is_explicit = config->origin[CONFIG_SETTING_bind] != NULL;
    if (agent->n_passed > 0 && is_explicit && !wildcard && strcmp(config->bind, host) != 0) {
        log_warning("agent",
                    "systemd socket overrides bind and is reachable from the network; check ListenStream",
                    LOG_TEXT("address", host), LOG_TEXT("bind", config->bind));
    }
    if (!config_requires_credentials(config)) {
        log_warning("agent",
                    "serving without authentication: any client on the network can take over elections "
                    "or set standby; set auth.tokens_file or tls.client_ca, or bind to localhost",
                    LOG_TEXT("address", host));
    }
}

/* Logs the ports that `bind: localhost` hides from other hosts. A passed socket has its own address. */
static void log_localhost_ports(const struct agent *agent, int grpc_port, int http_port, int admin_port)
{
    const struct config *config = agent->config;
    const int ports[] = {
        config->grpc_enable ? grpc_port : CONFIG_NO_PORT,
        config->http_enable && !(config->grpc_enable && http_port == grpc_port) ? http_port : CONFIG_NO_PORT,
        admin_port};
    struct buf text = BUF_EMPTY;
    for (size_t i = 0; i < ARRAY_LENGTH(ports); i++) {
        if (ports[i] != CONFIG_NO_PORT && !agent_has_passed_socket(agent, ports[i])) {
            buf_format(&text, "%s%d", text.n > 0 ? "," : "", ports[i]);
        }
    }
    /* A shared agent usually has remote clients, so its default must be visible at any usual log level. */
    bool is_intended =
        config->origin[CONFIG_SETTING_bind] != NULL || agent->private_port != NULL || agent->is_monitor;
    if (text.n > 0) {
        LOG_AT(is_intended ? LOG_INFO : LOG_WARNING, "agent", LOCALHOST_NOTICE,
               LOG_STR("ports", buf_str(&text)));
    }
    buf_fini(&text);
}

void agent_log_listeners(const struct agent *agent, int grpc_port, int http_port, int admin_port)
{
    const struct config *config = agent->config;
    const struct agent_worker *worker = &agent->workers[0];
    struct error error = ERROR_NONE;
    struct buf hosts = BUF_EMPTY;
    for (size_t i = 0; i < worker->n_listeners; i++) {
        char host[LISTENER_HOST_BYTES];
        listener_host(worker->listeners[i], host);
        if (repeats_host(worker, i, host)) {
            continue;
        }
        buf_format(&hosts, "%s%s", hosts.n > 0 ? "," : "", host);
        /* A private agent or a monitor exposes only the admin port, which is read-only. */
        if (!listener_is_local(worker->listeners[i]) && agent->private_port == NULL && !agent->is_monitor) {
            warn_about_exposure(agent, host);
        }
    }
    /* An expired certificate is not fatal, because the agent picks up a renewed one without a restart. */
    if (agent->tls != NULL && tls_identity_check_expiry(agent->tls, &error) != EA_OK) {
        log_warning("tls", "TLS certificate has expired; clients will reject it",
                    LOG_TEXT("why", error.text));
    }
    log_info("agent", "listening",
             LOG_STR("bind", agent->n_passed > 0 ? buf_str(&hosts) : str_of(config->bind)),
             LOG_INT("grpc", config->grpc_enable ? grpc_port : -1),
             LOG_INT("http", config->http_enable ? http_port : -1), LOG_INT("admin", admin_port));
    buf_fini(&hosts);
    if (config_binds_localhost(config)) {
        log_localhost_ports(agent, grpc_port, http_port, admin_port);
    }
}
