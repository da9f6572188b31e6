#include "store/redis/worker/failure_report.h"

#include "base/log.h"

#define WARNING_INTERVAL_US INT64_C(10000000) /* shared by all workers */

static const char *operation_name(enum election_op op)
{
    switch (op) {
    case OP_CAMPAIGN:
        return "campaign";
    case OP_RENEW:
        return "renewal";
    case OP_RESIGN:
        return "resignation";
    case OP_HANDOVER:
        return "handover";
    default:
        return "read";
    }
}

static void add_node(struct buf *out, const struct redis_member *member,
                     const struct quorum_node_report *node)
{
    const struct redis_server *server = member->server;
    buf_format(out, "%s: ", server != NULL ? server_name(server) : "unknown slot owner");
    if (node->reply != NULL) {
        buf_add_str(out, str_of(node->reply));
        if (node->holder != 0) {
            buf_format(out, " of candidate %c", node->holder);
        }
        /* Add only the error's code. Its text can contain the key of another election. */
        if (node->error_code != NULL) {
            buf_format(out, " %s", node->error_code);
        }
        buf_add_str(out, node->is_pending ? STR(", then no reply yet") : STR(""));
    } else if (node->is_pending) {
        buf_add_str(out, STR("no reply yet"));
    } else if (node->state == QUORUM_NODE_READY) {
        buf_add_str(out, STR("command not sent"));
    } else {
        buf_add_str(out, str_of(quorum_node_state_name(node->state)));
    }
    if (node->state == QUORUM_NODE_RECOVERING && (node->reply != NULL || node->is_pending)) {
        buf_add_str(out, STR(", recovering"));
    }
}

static void log_failure(struct redis_worker *worker, const struct election_request *request)
{
    struct redis_store *store = worker->store;
    int64_t now_us = loop_now(worker->loop).us;
    int64_t next_us = atomic_load(&store->next_failure_warning_us);
    if (now_us < next_us || !atomic_compare_exchange_strong(&store->next_failure_warning_us, &next_us,
                                                            now_us + WARNING_INTERVAL_US)) {
        atomic_fetch_add(&store->unlogged_failures, 1);
        return;
    }
    uint64_t suppressed = atomic_exchange(&store->unlogged_failures, 0);
    log_warning("redis", "request failed without a quorum decision",
                LOG_TEXT("operation", operation_name(request->op)), LOG_STR("kind", request->kind),
                LOG_STR("election", request->election), LOG_STR("why", request->reason),
                LOG_UINT("suppressed", suppressed));
}

void failure_report(void *arg, struct election_request *request, const struct quorum_node_report *nodes)
{
    const struct redis_group *group = arg;
    if (request->arena == NULL) {
        return; /* a background read of the store itself, for which no caller waits */
    }
    struct buf text = BUF_EMPTY;
    buf_add_str(&text, request->reason);
    for (size_t i = 0; i < group->worker->store->deployment.n_nodes; i++) {
        buf_add_str(&text, i == 0 ? STR(" (") : STR("; "));
        add_node(&text, &group->members[i], &nodes[i]);
    }
    buf_add_str(&text, STR(")"));
    request->reason = arena_str(request->arena, buf_str(&text));
    buf_fini(&text);
    log_failure(group->worker, request);
}
