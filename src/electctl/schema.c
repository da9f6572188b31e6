/* electctl store schema */
#include "electctl/command.h"
#include "store/postgres/options.h"

int command_schema(const struct call *call)
{
    struct error error = ERROR_NONE;
    struct buf script = BUF_EMPTY;
    const char *prefix = call->n_words > 1 ? call->words[1] : POSTGRES_PREFIX_DEFAULT;
    if (postgres_schema(prefix, call->words[0], &script, &error) != EA_OK) {
        return command_fail(&error);
    }
    return command_print(&script, OUTCOME_YES);
}
