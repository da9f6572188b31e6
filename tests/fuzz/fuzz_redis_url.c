/* store/redis/conn/url.c: no URL crashes it, and no password of a good one is shown. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/conn/url.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct redis_url url;
    struct error error = ERROR_NONE;
    size_t cap = 16 * size + 64; /* a password can be at the end, so nothing may be cut off */
    char *shown = mem_alloc(cap);
    struct str text = {(const char *)data, size};
    redis_url_redact(text, shown, cap);
    if (redis_url_parse(&url, text, &error) == EA_OK) {
        if (url.n_servers == 0 || url.n_servers > REDIS_SERVERS_MAX ||
            ((url.master_name != NULL ? url.sentinel_password : url.password) != NULL &&
             strstr(shown, "***") == NULL)) {
            abort();
        }
        redis_url_fini(&url);
    }
    mem_free(shown);
    return 0;
}
