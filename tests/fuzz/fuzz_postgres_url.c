/*
 * PostgreSQL connection strings: any text is parsed or rejected with a printable message, an encoded password arrives unchanged in
 * every form, and no message reveals a password, whether it is encoded or not. An ignored parameter changes nothing and is
 * reported, and a misspelled TLS, server or schema parameter is never ignored.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "store/postgres/failure.h"
#include "store/postgres/url.h"

#define MARK "S3CRET"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const forms[][2] = {
    {"postgres://app:", "@db1,db2:6432/app?schema=public&pool=5"},
    {"postgresql+psycopg2://app:", "@db/app"},
    {"jdbc:postgresql://db/app?user=app&password=", "&ssl=true"},
    {"host=db password='", "' TimeZone=UTC dbname=app"},
    {"r2dbc:pool:postgresql://app:", "@db/app?sslMode=VERIFY_FULL&maxSize=5"},
    {"postgis://app@db/app?password=", "&statement_timeout=5"},
};
#define KEYWORD_FORM 3

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static void check_any_text(const char *text)
{
    struct error error = ERROR_NONE;
    struct pg_url url;
    struct pg_failure failure;
    if (pg_url_parse(&url, text, &error) == EA_OK) {
        require(url.parameters != NULL);
        for (size_t i = 0; i < url.n_warnings; i++) {
            require(!str_has_control(str_of(url.warnings[i].parameter)));
        }
    } else {
        require(error.code == EA_CONFIG && !str_has_control(str_of(error.text)));
    }
    pg_url_fini(&url);
    pg_failure_of_login(&failure, text); /* as a server's message */
    require(!str_has_control(str_of(failure.text)));
}

static void check_encoded(size_t form, const char *password)
{
    struct error error = ERROR_NONE;
    struct pg_url url;
    struct buf text = BUF_EMPTY;
    buf_add_str(&text, str_of(forms[form][0]));
    for (const char *at = password; *at != '\0'; at++) {
        buf_format(&text, form == KEYWORD_FORM ? "\\%c" : "%%%02X", (unsigned char)*at);
    }
    buf_add(&text, forms[form][1], strlen(forms[form][1]) + 1);
    require(pg_url_parse(&url, text.p, &error) == EA_OK);
    require(str_eq(str_of(pg_parameter(url.parameters, "password")), str_of(password)));
    require(str_eq(str_of(pg_parameter(url.parameters, "dbname")), STR("app")));
    pg_url_fini(&url);
    buf_fini(&text);
}

/* Every run of letters and digits in the password contains the mark. */
static void check_unencoded(size_t form, const char *password)
{
    struct error error = ERROR_NONE;
    struct pg_url url;
    struct buf text = BUF_EMPTY;
    buf_add_str(&text, str_of(forms[form][0]));
    for (const char *at = password; *at != '\0'; at++) {
        buf_add_str(&text, strchr("@:/?&=%#' \\,+", *at) != NULL ? str_from(at, 1) : STR(MARK));
    }
    buf_add(&text, forms[form][1], strlen(forms[form][1]) + 1);
    require(pg_url_parse(&url, text.p, &error) == EA_OK || strstr(error.text, MARK) == NULL);
    for (size_t i = 0; i < url.n_warnings; i++) {
        require(strstr(url.warnings[i].parameter, MARK) == NULL);
    }
    pg_url_fini(&url);
    buf_fini(&text);
}

static const char *const templates[][2] = {
    {"postgres://db/app?sslmode=verify-full&", "=1&user=app"},
    {"host=db dbname=app sslmode=verify-full ", " = '1 \\' 2' user=app"},
};

static enum err parse_with(struct pg_url *url, size_t form, const char *name)
{
    struct error error = ERROR_NONE;
    char text[200];
    (void)snprintf(text, sizeof text, "%s%s%s", templates[form][0], name, templates[form][1]);
    return pg_url_parse(url, text, &error);
}

static void check_unknown_parameter(size_t form, const uint8_t *data, size_t size)
{
    struct pg_url url;
    char name[16] = "x_";
    for (size_t i = 0; i < size && i + 3 < sizeof name; i++) {
        name[i + 2] = (char)('a' + data[size - 1 - i] % 26);
    }
    if (parse_with(&url, form, name) == EA_OK) {
        require(url.n_warnings == 1 && strcmp(url.warnings[0].parameter, name) == 0);
        require(str_eq(str_of(pg_parameter(url.parameters, "sslmode")), STR("verify-full")));
        require(str_eq(str_of(pg_parameter(url.parameters, "user")), STR("app")));
    }
    pg_url_fini(&url);
}

/* `choice` selects a name, a position, a letter, and a deletion, insertion, replacement or swap. */
static void check_misspelling(size_t form, uint64_t choice)
{
    static const char *const names[] = {"ssl",    "sslmode",     "sslrootcert",   "sslaccept",
                                        "host",   "port",        "user",          "dbname",
                                        "schema", "search_path", "currentSchema", "options"};
    const char *right = names[choice % ARRAY_LENGTH(names)];
    int at = (int)((choice >> 8) % (strlen(right) - 1));
    char letter[] = {(char)('a' + (choice >> 16) % 26), '\0'};
    char swapped[] = {right[at + 1], right[at], '\0'};
    const struct {
        const char *inserted;
        int removed;
    } typos[] = {{"", 1}, {letter, 0}, {letter, 1}, {swapped, 2}};
    size_t typo = (choice >> 24) % ARRAY_LENGTH(typos);
    char name[32];
    struct pg_url url;
    (void)snprintf(name, sizeof name, "%.*s%s%s", at, right, typos[typo].inserted,
                   right + at + typos[typo].removed);
    require(parse_with(&url, form, name) == EA_CONFIG || strcmp(name, right) == 0);
    pg_url_fini(&url);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct error error = ERROR_NONE;
    require(libpq_load(&error) == EA_OK);
    char *text = mem_text(str_from(data, size));
    check_any_text(text);
    for (size_t form = 0; form < ARRAY_LENGTH(forms) && size <= 200; form++) {
        check_encoded(form, text);
        check_unencoded(form, text);
    }
    for (size_t form = 0; form < ARRAY_LENGTH(templates); form++) {
        check_unknown_parameter(form, data, size);
        check_misspelling(form, str_hash(str_from(data, size), 0));
    }
    mem_free(text);
    return 0;
}
