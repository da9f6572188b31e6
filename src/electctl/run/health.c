#include "electctl/run/health.h"

#include <stddef.h>

#include "electctl/run/spawn.h"

void health_start(struct health_check *health, char *const *env, struct mono now)
{
    health->env = env;
    health->at = mono_add_us(now, health->interval_us);
    health->failures = 0;
}

static void kill_check(struct health_check *health)
{
    if (health->pid != 0) {
        (void)kill(-health->pid, SIGKILL);
        health->pid = 0; /* the supervisor still reaps the process, but health_on_exit() now ignores it */
    }
}

void health_stop(struct health_check *health)
{
    kill_check(health);
    health->env = NULL;
}

bool health_poll(struct health_check *health, struct mono now)
{
    if (health->command == NULL || health->env == NULL) {
        return true;
    }
    if (!mono_before(now, health->at)) {
        char shell[] = "/bin/sh";
        char flag[] = "-c";
        char *argv[] = {shell, flag, health->command, NULL};
        health->failures += health->pid != 0; /* a check that is still running has timed out */
        kill_check(health);
        pid_t pid = spawn_start(&(struct spawn){
            .argv = argv, .env = health->env, .mask = health->mask, .nice = health->nice, .quiet = true});
        health->pid = pid > 0 ? pid : 0;
        health->failures += pid < 0;
        health->at = mono_add_us(now, health->interval_us);
    }
    return health->failures < health->failures_max;
}

struct mono health_next_wakeup(const struct health_check *health)
{
    return health->command != NULL && health->env != NULL ? health->at : MONO_NEVER;
}

void health_on_exit(struct health_check *health, pid_t pid, bool succeeded)
{
    if (pid == health->pid && pid != 0) {
        health->pid = 0;
        health->failures = succeeded ? 0 : health->failures + 1;
    }
}
