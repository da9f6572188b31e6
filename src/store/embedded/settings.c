#include "base/arena.h"
#include "config/config.h"
#include "store/embedded/options.h"

void *embedded_settings(const struct config *config, struct arena *arena)
{
    struct embedded_options *settings = arena_alloc(arena, sizeof *settings);
    *settings = (struct embedded_options){
        .path = config->embedded_path,
        .sync_power = config->embedded_sync == CONFIG_SYNC_POWER,
    };
    return settings;
}
