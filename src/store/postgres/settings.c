/* Derives the options of the PostgreSQL store from the agent's configuration. */
#include "config/config.h"
#include "store/postgres/options.h"

void *postgres_settings(const struct config *config, struct arena *arena)
{
    struct postgres_options *pg_options = arena_alloc(arena, sizeof *pg_options);
    *pg_options = (struct postgres_options){.url = config->store_urls.items[0],
                                            .prefix = config->key_prefix,
                                            .holdoff_ms = config->store_holdoff_us / 1000};
    return pg_options;
}
