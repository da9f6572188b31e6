#include "elector/release_check.h"

#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"

#define CALL_TIMEOUT_US INT64_C(5000000)
#define INTERVAL_US     INT64_C(10000000)

static void schedule(struct release_check *check, int64_t delay_us)
{
    struct loop *loop = check->options.loop;
    loop_timer_start(loop, &check->timer, mono_add_us(loop_now(loop), delay_us));
}

static void on_response(struct kube_lease_call *call)
{
    struct release_check *check = call->user;
    if (call->err == EA_DENIED && check->result != RELEASE_DENIED) {
        check->result = RELEASE_DENIED;
        log_warning("health", "failover is not permitted; this pod may lead although a container is failing",
                    LOG_TEXT("why", call->error.text),
                    LOG_TEXT("fix", "grant the service account update on leases, and set --container"));
    } else if (call->err == EA_HELD || call->err == EA_NOT_FOUND || call->err == EA_OK) {
        check->result = RELEASE_ALLOWED;
    }
    schedule(check, INTERVAL_US);
    check->options.checked(check->options.user);
}

/*
 * Sends an update with a UID that no Lease has. The API server authorizes a request before it checks that
 * precondition, so it responds with 403 or 409 and stores nothing. This also works if there is no Lease.
 */
static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct release_check *check = CONTAINER_OF(timer, struct release_check, timer);
    struct kube_lease lease = {.uid = "00000000-0000-0000-0000-000000000000", .version = "1"};
    (void)snprintf(lease.ns, sizeof lease.ns, "%s", check->options.ns);
    (void)snprintf(lease.name, sizeof lease.name, "%s", check->options.lease);
    check->call = (struct kube_lease_call){.deadline = mono_add_us(loop_now(loop), CALL_TIMEOUT_US),
                                           .no_retry = true,
                                           .done = on_response,
                                           .user = check};
    kube_lease_update(check->options.kube, &check->call, &lease);
}

void release_check_follow(struct release_check *check, enum release_check_case situation)
{
    if (situation == check->situation) {
        return;
    }
    release_check_fini(check);
    check->situation = situation;
    if (situation != RELEASE_CHECK_HOLDING) {
        check->result = RELEASE_UNCHECKED;
    }
    if (situation != RELEASE_CHECK_IDLE) {
        schedule(check, situation == RELEASE_CHECK_HOLDING ? 0 : INTERVAL_US);
    }
}

void release_check_init(struct release_check *check, const struct release_check_options *options)
{
    *check = (struct release_check){.options = *options, .timer = {.fire = on_timer}};
}

void release_check_fini(struct release_check *check)
{
    loop_timer_stop(check->options.loop, &check->timer);
    kube_lease_cancel(&check->call);
}
