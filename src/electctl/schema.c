/* electctl store schema: prints the SQL that sets up PostgreSQL for a role. */
#include "electctl/command.h"
#include "store/postgres/options.h"

int command_schema(const struct invocation *invocation)
{
    struct error error = ERROR_NONE;
    struct buf script = BUF_EMPTY;
    const char *prefix = invocation->n_args > 1 ? invocation->args[1] : POSTGRES_PREFIX_DEFAULT;
    if (postgres_schema(prefix, invocation->args[0], &script, &error) != EA_OK) {
        return command_fail(&error);
    }
    return command_print(&script, OUTCOME_SUCCESS);
}
