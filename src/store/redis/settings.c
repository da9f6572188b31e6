#include "base/arena.h"
#include "config/config.h"
#include "store/redis/options.h"

void *redis_settings(const struct config *config, struct arena *arena)
{
    static const enum redis_mode modes[] = {
        [CONFIG_REDIS_SINGLE] = REDIS_SINGLE,
        [CONFIG_REDIS_SHARDING] = REDIS_SHARDING,
        [CONFIG_REDIS_CLUSTER] = REDIS_CLUSTER,
    };
    static const enum redis_layout layouts[] = {
        [CONFIG_REDIS_AUTO] = REDIS_AUTO,
        [CONFIG_REDIS_FLAT] = REDIS_FLAT,
        [CONFIG_REDIS_KIND] = REDIS_SHARED,
    };
    struct redis_options *own = arena_alloc(arena, sizeof *own);
    *own = (struct redis_options){
        .mode = modes[config->redis_mode],
        .layout = layouts[config->redis_key_layout],
        .urls = (const char *const *)config->redis_urls.items,
        .n_urls = config->redis_urls.n,
        .prefix = config->key_prefix,
        .operation_timeout_ms = config->redis_operation_timeout_us / 1000,
        .holdoff_ms = config->store_holdoff_us / 1000,
        .allow_eviction = config->redis_allow_eviction,
        .tls_ca = config->redis_tls_ca,
        .tls_cert = config->redis_tls_cert,
        .tls_key = config->redis_tls_key,
        .tls_server_name = config->redis_tls_server_name,
    };
    return own;
}
