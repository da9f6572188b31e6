/*
 * election-agent with a seam that no setting reaches, named by the first argument; the others are the agent's.
 *
 *     old-redis   the scripts for Redis servers before 7.0 are used, whatever the servers are
 */
#include <stdio.h>
#include <string.h>

#include "agent/program.h"
#include "store/redis/options.h"

static void treat_as_old(void *own)
{
    ((struct redis_options *)own)->old_servers = true;
}

int main(int argc, char **argv)
{
    const char *seam = argc > 1 ? argv[1] : "";
    struct agent_test_hooks hooks = {
        .store = strcmp(seam, "old-redis") == 0 ? treat_as_old : NULL,
    };
    if (hooks.store == NULL) {
        (void)fprintf(stderr, "usage: agent-rig old-redis [flags of the agent]\n");
        return 78;
    }
    argv[1] = argv[0];
    return agent_program(argc - 1, argv + 1, &hooks);
}
