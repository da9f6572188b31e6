/* Writes docs/reference/elector.md. The flags come from the table that the sidecar parses them with. */
#include "docgen.h"

static const char head[] =
    "See also the [sidecar guide](../guides/sidecar.md).\n"
    "\n"
    "## Endpoints\n"
    "\n"
    "| Endpoint | Address | Response |\n"
    "| --- | --- | --- |\n"
    "| `GET /` | `--http` | `name` (empty without a leader) and `last_update`, the time it changed. 503 and "
    "`{}` while the leader is unknown. |\n"
    "| `GET /sse` | `--http` | The same object as server-sent events, with a keepalive every 15 s. An "
    "unchanged state is repeated once a day. An "
    "unknown leader has an empty name. Supports `Last-Event-ID`. |\n"
    "| `GET /leader` | `--http` and `--probe-address` | 200 while this pod leads, otherwise 503. |\n"
    "| `GET /healthz` | `--probe-address` | 200 while running |\n"
    "| `GET /readyz` | `--probe-address` | 200 once the pod and a leader are known, otherwise 503. With "
    "`--service`, it does not wait for a leader. |\n"
    "| `GET /metrics` | `--metrics-address` | `elector_is_leader`, `elector_is_eligible`, "
    "`elector_elections_won`, `elector_elections_lost` and `elector_kubernetes_resources_written` |\n"
    "\n"
    "If the default metrics port is taken, the sidecar logs this and runs without metrics.\n"
    "\n"
    "## Flags\n"
    "\n"
    "Each flag has an environment variable, such as `ELECTOR_LEASE_DURATION` for `--lease-duration`.\n"
    "The flag overrides the variable, and an empty value is treated as unset.\n"
    "\n"
    "| Flag | Default | Description |\n"
    "| --- | --- | --- |\n";

static const char foot[] =
    "\n"
    "For the API server, the sidecar and the agent honor `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`,\n"
    "unless the kubeconfig sets `proxy-url`. `KUBERNETES_SERVICE_ACCOUNT_DIR` overrides the location of\n"
    "the service account files.\n";

static void add_flag(struct buf *out, const char *flag, const char *fallback, const char *help)
{
    buf_format(out, "| `--%s` | ", flag);
    if (fallback != NULL) {
        buf_format(out, "`%s` ", fallback);
    }
    buf_format(out, "| %s |\n", help);
}

enum err gen_docs_elector(struct buf *out)
{
    gen_docs_notice(out, "elector", "src/elector/options.def");
    buf_add_str(out, str_of(head));
#define O(type, member, flag, fallback, argument, help) add_flag(out, flag, fallback, help);
#include "elector/options.def"
#undef O
    buf_add_str(out, str_of(foot));
    return EA_OK;
}
