#include "base/redis_url.h"

#include "base/mem.h"

enum redis_scheme redis_url_scheme(struct str url)
{
    static const struct {
        struct str prefix;
        enum redis_scheme scheme;
    } schemes[] = {
        {STR_INIT("redis://"), REDIS_SCHEME_TCP},  {STR_INIT("rediss://"), REDIS_SCHEME_TLS},
        {STR_INIT("valkey://"), REDIS_SCHEME_TCP}, {STR_INIT("valkeys://"), REDIS_SCHEME_TLS},
        {STR_INIT("unix://"), REDIS_SCHEME_UNIX},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(schemes); i++) {
        struct str prefix = schemes[i].prefix;
        if (url.n >= prefix.n && str_eq_nocase(str_from(url.p, prefix.n), prefix)) {
            return schemes[i].scheme;
        }
    }
    return REDIS_SCHEME_NONE;
}
