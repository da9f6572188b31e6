#include "base/url_parameter.h"

#include <stdint.h>

#include "base/mem.h"

/* clang-format off */
/* An unknown parameter whose name contains one of these could affect TLS, the login, the server or the schema. */
static const char *const critical_parts[] = {
    "ssl", "tls", "cert", "crl", "cipher", "crypt", "secur", "trust", "verif", "keyfile", "keystore", "cafile", "capath",
    "auth", "binding", "gss", "kerberos", "krb", "passw", "role", "sasl", "scram", "secret", "token", "user",
    "addr", "database", "dbname", "endpoint", "host", "instance", "portnumber", "proxy", "servername", "service", "sock",
    "target", "namespace", "schema", "searchpath",
};

/* So could a name that equals one of these, or is a misspelling of it. */
static const char *const critical_names[] = {
    "ssl", "tls", "sslmode", "sslrootcert", "sslcert", "sslkey", "sslcrl", "sslaccept", "sslfactory", "usessl", "ca",
    "gssencmode", "channelbinding", "requirepeer", "user", "username", "password", "passfile", "pass", "pwd", "uid",
    "host", "hostaddr", "port", "server", "service", "dbname", "database", "db", "dsn", "url", "options",
    "schema", "currentschema", "searchpath", "schemasearchpath",
};
/* clang-format on */

/* Returns true if at most `typos` insertions, deletions, replacements or swaps turn `a` into `b`. */
static bool resembles(const char *a, const char *b, unsigned typos) /* NOLINT(misc-no-recursion) */
{
    for (; *a != '\0' && *a == *b; a++) {
        b++;
    }
    if (*a == '\0' || *b == '\0' || typos == 0) {
        return strlen(a) + strlen(b) <= typos;
    }
    return resembles(a + 1, b, typos - 1) || resembles(a, b + 1, typos - 1) ||
           resembles(a + 1, b + 1, typos - 1) ||
           (a[0] == b[1] && a[1] == b[0] && resembles(a + 2, b + 2, typos - 1));
}

bool url_parameter_is_critical(struct str name)
{
    char *word = mem_text(name);
    size_t decoded = str_percent_decode(name, word);
    size_t n = 0;
    for (size_t i = 0; decoded != SIZE_MAX && i < decoded; i++) {
        char c = ascii_lower(word[i]);
        if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')) {
            word[n++] = c;
        }
    }
    word[n] = '\0';
    bool critical = n == 0;
    for (size_t i = 0; i < ARRAY_LENGTH(critical_parts); i++) {
        critical = critical || strstr(word, critical_parts[i]) != NULL;
    }
    for (size_t i = 0; i < ARRAY_LENGTH(critical_names); i++) {
        size_t length = strlen(critical_names[i]);
        critical = critical || resembles(word, critical_names[i], length > 5 ? 2 : length > 2 ? 1 : 0);
    }
    mem_free(word);
    return critical;
}
