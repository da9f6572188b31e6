#include "store/postgres/newer.h"

#include "base/mem.h"

const struct pg_newer_parameter pg_newer_parameters[] = {
    {"gssdelegation", "PGGSSDELEGATION", 16, PG_FALLBACK_OMIT, {NULL}},
    /* The store chooses among the hosts itself. */
    {"load_balance_hosts", "PGLOADBALANCEHOSTS", 16, PG_FALLBACK_INVALID, {"disable", "random"}},
    {"require_auth", "PGREQUIREAUTH", 16, PG_FALLBACK_REJECT, {NULL}},
    {"sslcertmode", "PGSSLCERTMODE", 16, PG_FALLBACK_REJECT, {"allow"}},
    /* "direct" also excludes plaintext, which tls.c enforces. */
    {"sslnegotiation", "PGSSLNEGOTIATION", 17, PG_FALLBACK_INVALID, {"postgres", "direct"}},
    /* Protocol 3.2 only lengthens the key for canceling queries. */
    {"max_protocol_version", "PGMAXPROTOCOLVERSION", 18, PG_FALLBACK_WARN, {"3.0", "3.2", "latest"}},
    {"min_protocol_version", "PGMINPROTOCOLVERSION", 18, PG_FALLBACK_WARN, {"3.0"}},
    {"oauth_client_id", NULL, 18, PG_FALLBACK_REJECT, {NULL}},
    {"oauth_client_secret", NULL, 18, PG_FALLBACK_REJECT, {NULL}},
    {"oauth_issuer", NULL, 18, PG_FALLBACK_REJECT, {NULL}},
    {"oauth_scope", NULL, 18, PG_FALLBACK_REJECT, {NULL}},
    {"scram_client_key", NULL, 18, PG_FALLBACK_REJECT, {NULL}},
    {"scram_server_key", NULL, 18, PG_FALLBACK_REJECT, {NULL}},
    {"sslkeylogfile", NULL, 18, PG_FALLBACK_WARN, {NULL}},
    {.name = NULL},
};

const struct pg_newer_parameter *pg_newer_find(struct str name, int version)
{
    for (const struct pg_newer_parameter *p = pg_newer_parameters; p->name != NULL; p++) {
        if (p->version > version && str_eq(name, str_of(p->name))) {
            return p;
        }
    }
    return NULL;
}

enum pg_fallback pg_newer_fallback(const struct pg_newer_parameter *parameter, struct str value)
{
    bool omitted = value.n == 0;
    for (size_t i = 0; i < ARRAY_LENGTH(parameter->omitted); i++) {
        omitted = omitted || str_eq(value, str_of(parameter->omitted[i]));
    }
    return omitted ? PG_FALLBACK_OMIT : parameter->otherwise;
}

#define IGNORING(version) \
    "ignoring a setting that requires libpq " #version " or later; upgrade libpq, or remove it"

const char *pg_newer_warning(const struct pg_newer_parameter *parameter)
{
    return parameter->version == 16 ? IGNORING(16) : parameter->version == 17 ? IGNORING(17) : IGNORING(18);
}
