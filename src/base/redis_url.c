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

bool redis_url_has_tls(struct str url)
{
    static const char *const switches[] = {"ssl=true", "ssl=1", "tls=true", "tls=1"};
    bool tls = redis_url_scheme(url) == REDIS_SCHEME_TLS;
    struct str part;
    (void)str_split(&url, '?', &part);
    while (str_split(&url, '&', &part)) {
        for (size_t i = 0; i < ARRAY_LENGTH(switches); i++) {
            tls = tls || str_eq_nocase(part, str_of(switches[i]));
        }
    }
    return tls;
}
