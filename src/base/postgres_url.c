#include "base/postgres_url.h"

static bool skip_literal(struct str text, size_t *at, struct str literal)
{
    bool found = text.n - *at >= literal.n && str_eq_nocase(str_from(text.p + *at, literal.n), literal);
    *at += found ? literal.n : 0;
    return found;
}

static bool is_identifier(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
}

static bool skip_identifier(struct str text, size_t *at)
{
    size_t start = *at;
    while (*at < text.n && is_identifier(text.p[*at])) {
        ++*at;
    }
    return *at > start;
}

enum postgres_form postgres_url_form(struct str text, struct str *scheme)
{
    size_t at = 0;
    bool jdbc = skip_literal(text, &at, STR("jdbc:aws-wrapper:")) || skip_literal(text, &at, STR("jdbc:")) ||
                skip_literal(text, &at, STR("r2dbc:pool:")) || skip_literal(text, &at, STR("r2dbc:"));
    bool url = (skip_literal(text, &at, STR("postgresql")) || skip_literal(text, &at, STR("postgres")) ||
                skip_literal(text, &at, STR("postgis"))) &&
               (!skip_literal(text, &at, STR("+")) || skip_identifier(text, &at)) &&
               skip_literal(text, &at, STR("://"));
    if (scheme != NULL) {
        *scheme = str_from(text.p, url ? at : 0);
    }
    if (url) {
        return jdbc ? POSTGRES_FORM_JDBC : POSTGRES_FORM_URL;
    }
    at = 0;
    bool keyword =
        skip_identifier(text, &at) && str_starts(str_trim(str_from(text.p + at, text.n - at)), STR("="));
    return keyword ? POSTGRES_FORM_KEYWORDS : POSTGRES_FORM_NONE;
}
