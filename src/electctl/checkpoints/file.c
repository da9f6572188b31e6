#include "electctl/checkpoints/file.h"

#include <stdio.h>

#include "base/mem.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static const char *const text_members[] = {"kind", "election", "leader", "value"};
static const char *const option_members[] = {"fail_back_delay", "min_tenure", "lock_delay"};

const char *checkpoint_key(const json_t *row, char out[CHECKPOINT_KEY_BYTES])
{
    (void)snprintf(out, CHECKPOINT_KEY_BYTES, "%s/%s", object_text(row, "kind"),
                   object_text(row, "election"));
    return out;
}

static int32_t option_ms(const json_t *row, size_t index)
{
    return (int32_t)json_integer_value(json_object_get(row, option_members[index]));
}

struct election_options checkpoint_options(const json_t *row)
{
    return (struct election_options){option_ms(row, 0), option_ms(row, 1), option_ms(row, 2)};
}

bool checkpoint_options_equal(const json_t *a, const json_t *b)
{
    bool is_equal = true;
    for (size_t i = 0; i < ARRAY_LENGTH(option_members); i++) {
        is_equal = is_equal && option_ms(a, i) == option_ms(b, i);
    }
    return is_equal;
}

static enum err check_text(const char *name, const json_t *member, struct error *error)
{
    if (!json_is_string(member)) {
        return error_set(error, EA_INVALID, "%s: must be a string in double quotes", name);
    }
    return strlen(json_string_value(member)) == json_string_length(member)
               ? EA_OK
               : error_set(error, EA_INVALID, "%s: must not contain NUL", name);
}

/* An unknown member is a typing error or the data of a later release. Ignoring it would lose that data. */
static enum err check_member(const char *name, const json_t *member, struct error *error)
{
    for (size_t i = 0; i < ARRAY_LENGTH(text_members); i++) {
        if (strcmp(name, text_members[i]) == 0) {
            return check_text(name, member, error);
        }
    }
    for (size_t i = 0; i < ARRAY_LENGTH(option_members); i++) {
        if (strcmp(name, option_members[i]) == 0) {
            return json_is_integer(member)
                       ? range_check_ms(name, json_integer_value(member), 0, ELECTION_OPTION_MS_MAX, error)
                       : error_set(error, EA_INVALID, "%s: must be an integer number of milliseconds", name);
        }
    }
    return error_set_str(error, EA_INVALID, "unknown member", str_of(name));
}

static enum err check_row(json_t *row, struct error *error)
{
    if (!json_is_object(row)) {
        return error_set(error, EA_INVALID, "must be a JSON object");
    }
    if (json_object_get(row, "kind") == NULL) {
        (void)json_object_set_new(row, "kind", json_string(KIND_DEFAULT));
    }
    for (void *at = json_object_iter(row); at != NULL; at = json_object_iter_next(row, at)) {
        if (check_member(json_object_iter_key(at), json_object_iter_value(at), error) != EA_OK) {
            return error->code;
        }
    }
    if (name_check_kind(str_of(object_text(row, "kind")), error) != EA_OK ||
        name_check("election", str_of(object_text(row, "election")), error) != EA_OK) {
        return error->code;
    }
    size_t size = strlen(object_text(row, "value"));
    struct election_options options = checkpoint_options(row);
    if (size == 0 && !election_options_are_set(&options)) {
        return error_set(error, EA_INVALID, "value: required field is missing or empty");
    }
    return size <= CHECKPOINT_BYTES_MAX
               ? EA_OK
               : error_set(error, EA_INVALID, "value: must be at most %d bytes, got %zu",
                           CHECKPOINT_BYTES_MAX, size);
}

static enum err add_row(json_t *rows, json_t *row, struct error *error)
{
    char key[CHECKPOINT_KEY_BYTES];
    if (check_row(row, error) != EA_OK) {
        return error->code;
    }
    const json_t *earlier = json_object_get(rows, checkpoint_key(row, key));
    if (earlier != NULL && (strcmp(object_text(earlier, "value"), object_text(row, "value")) != 0 ||
                            !checkpoint_options_equal(earlier, row))) {
        return error_set(error, EA_INVALID,
                         "an earlier entry has the same name, but another value or other options");
    }
    (void)json_object_set(rows, key, row);
    return EA_OK;
}

static json_t *index_rows(const json_t *list, struct buf *problem)
{
    json_t *rows = json_object();
    struct error error;
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *row = json_array_get(list, i);
        if (add_row(rows, row, &error) != EA_OK) {
            buf_format(problem, "entry %zu (election \"%.*s\"): %s", i + 1, NAME_BYTES_MAX,
                       object_text(row, "election"), error.text);
            json_decref(rows);
            return NULL;
        }
    }
    return rows;
}

static json_t *parse_json(struct str text, struct buf *problem)
{
    json_error_t error;
    if (str_starts(text, STR("\xff\xfe")) || str_starts(text, STR("\xfe\xff"))) {
        buf_format(problem, "the file is UTF-16; save it as UTF-8");
        return NULL;
    }
    if (str_starts(text, STR(BYTE_ORDER_MARK))) {
        text = str_from(text.p + strlen(BYTE_ORDER_MARK), text.n - strlen(BYTE_ORDER_MARK));
    }
    if (text.n == 0) {
        buf_format(problem, "the file is empty; check that the export succeeded");
        return NULL;
    }
    json_t *root = json_loadb(text.p, text.n, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (root == NULL) {
        buf_format(problem, "invalid JSON at line %d, column %d: %s%s", error.line, error.column, error.text,
                   (size_t)error.position >= text.n ? "; the file may be truncated" : "");
    }
    return root;
}

json_t *checkpoint_file_parse(struct str text, struct buf *problem)
{
    json_t *root = parse_json(text, problem);
    const json_t *list = json_object_get(root, "checkpoints");
    json_t *rows = NULL;
    if (object_text(root, "message")[0] != '\0') {
        buf_format(problem, "the file holds the error of a failed export: %s", object_text(root, "message"));
    } else if (object_text(root, "next_page_token")[0] != '\0') {
        buf_format(problem, "the file is only one page of a list; export with electctl checkpoints -o json");
    } else if (json_is_array(list)) {
        rows = index_rows(list, problem);
    } else if (root != NULL) {
        buf_format(problem, "expected {\"checkpoints\":[...]}, the output of electctl checkpoints -o json");
    }
    buf_add(problem, "", rows == NULL);
    json_decref(root);
    return rows;
}
