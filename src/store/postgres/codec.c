#include "store/postgres/codec.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hlc.h"

#define FORMAT       1
#define DURATION_MAX (INT64_C(1) << 40)

static int64_t token_floor(struct wall wall, bool record_exists)
{
    return (int64_t)hlc_next(&(struct hlc){0}, wall);
}

const struct cas_format pg_format = {
    .granularity_ms = 1, .token_max = HLC_LIMIT - 1, .token_floor = token_floor};

static bool is_literal(unsigned char byte)
{
    return byte > ' ' && byte < '~' && strchr("%/\"'\\", byte) == NULL;
}

void pg_escape(struct buf *out, struct str text)
{
    buf_add_percent(out, text, is_literal);
}

struct str pg_unescape(struct str text, struct buf *out)
{
    char *at = buf_reserve(out, text.n + 1);
    size_t n = str_percent_decode(text, at);
    return str_from(at, n != SIZE_MAX ? n : 0);
}

void pg_key_write(struct str kind, struct str election, struct buf *out)
{
    buf_format(out, "election/%.*s/", STR_ARG(kind));
    pg_escape(out, election);
}

void pg_key_prefix(const char *space, struct str kind, struct str election, struct buf *out)
{
    buf_format(out, "%s/%.*s/", space, STR_ARG(kind));
    pg_escape(out, election);
    buf_add_str(out, STR("/"));
}

bool pg_key_read(struct str key, struct election_id *out)
{
    struct error ignored;
    struct str rest = key;
    struct str space;
    struct str kind;
    if (!str_split(&rest, '/', &space) || !str_split(&rest, '/', &kind)) {
        return false;
    }
    struct buf text = BUF_EMPTY;
    struct str name = pg_unescape(rest, &text);
    bool valid = name_check_kind(kind, &ignored) == EA_OK && name_check("election", name, &ignored) == EA_OK;
    if (valid) {
        *out = (struct election_id){.kind_bytes = kind.n, .election_bytes = name.n};
        memcpy(out->kind, kind.p, kind.n);
        memcpy(out->election, name.p, name.n);
        pg_key_write(kind, str_from(out->election, name.n), &text);
        valid = str_eq(buf_str(&text), key);
    }
    buf_fini(&text);
    return valid;
}

/* --- values --- */

/*
 * Appends `before`, then `text` as a JSON string in ASCII. Each invalid UTF-8 byte becomes "?", so the
 * decoded text has the same length.
 */
static void add_string(struct buf *out, const char *before, struct str text)
{
    buf_format(out, "%s\"", before);
    while (text.n > 0) {
        uint32_t code;
        size_t n = str_plain(text);
        if (n > 0) {
            buf_add(out, text.p, n);
        } else if ((n = str_utf8_next(text, &code)) == 0) {
            n = 1;
            buf_add_str(out, STR("?"));
        } else if (code > 0xffff) {
            buf_format(out, "\\u%04x\\u%04x", 0xd800 + ((code - 0x10000) >> 10), 0xdc00 + (code & 0x3ff));
        } else {
            buf_format(out, "\\u%04x", code);
        }
        text = str_from(text.p + n, text.n - n);
    }
    buf_add_str(out, STR("\""));
}

/* Appends the fields that a renewal changes. They come first, where the feed's SQL can extract them. */
static void add_head(const struct cas_record *r, struct buf *out)
{
    buf_add_str(out, STR("{"));
    if (r->renews != 0) {
        buf_format(out, "\"renews\":%" PRIu32 ",", r->renews);
    }
    buf_format(out, "\"renewed\":%" PRId64 ",", r->renewed.us);
    if (r->nonce != 0) {
        buf_format(out, "\"nonce\":%" PRIu32 ",", r->nonce);
    }
}

/* Appends all other fields. */
static void add_body(const struct cas_record *r, struct buf *out)
{
    buf_format(out, PG_BODY_START "%d", FORMAT);
    add_string(out, ",\"leader\":", str_of(r->holder));
    buf_format(out,
               ",\"token\":%" PRId64 ",\"term\":%d,\"duration\":%" PRId64 ",\"longest\":%d"
               ",\"elected\":%" PRId64 ",\"settled\":%s,\"changes\":%" PRId64,
               r->token, r->term_ms, r->duration_ms, cas_record_longest_ms(r), r->acquired.us,
               r->settled ? "true" : "false", r->changes);
    for (size_t i = 0; i < CAS_TERMS_KEPT; i++) {
        buf_format(out, "%s%d", i == 0 ? ",\"terms\":[" : ",", r->terms_ms[i]);
    }
    buf_add_str(out, STR("]"));
    if (r->is_unused) {
        buf_format(out, ",\"used_term\":%d", r->used_term_ms);
    }
    if (election_options_are_set(&r->options)) {
        char text[ELECTION_OPTIONS_TEXT_BYTES];
        add_string(out, ",\"options\":", str_from(text, election_options_format(&r->options, text)));
    }
    if (r->keeps_options) {
        buf_add_str(out, STR(",\"keeps_options\":true"));
    }
    if (r->metadata.n > 0) {
        add_string(out, ",\"metadata\":", r->metadata);
    }
    if (r->checkpoint.n > 0) {
        add_string(out, ",\"checkpoint\":", r->checkpoint);
    }
    if (r->position != 0) {
        buf_format(out, ",\"position\":%" PRIu64, r->position);
    }
    if (r->stepped_down.n > 0) {
        add_string(out, ",\"stepped_down\":", r->stepped_down);
    }
    buf_add_str(out, STR(",\"events\":["));
    for (size_t i = 0; i < r->n_recent; i++) {
        buf_format(out, "%s[\"%s\",%" PRId64, i > 0 ? "," : "", election_action_name(r->recent[i].action),
                   r->recent[i].token);
        add_string(out, ",", r->recent[i].holder);
        buf_format(out, ",%" PRId64 "]", r->recent[i].at.us);
    }
    buf_add_str(out, STR("]}"));
}

void pg_value_write(const struct cas_record *record, struct buf *out)
{
    add_head(record, out);
    add_body(record, out);
}

/* Comparing the encodings instead of the fields also covers any field that is added later. */
void pg_value_write_over(const struct cas_record *replaced, struct cas_record *record, struct buf *out)
{
    struct buf before = BUF_EMPTY;
    struct buf after = BUF_EMPTY;
    add_body(replaced, &before);
    add_body(record, &after);
    bool only_renews =
        replaced->version[0] != '\0' && !record->is_unused && str_eq(buf_str(&before), buf_str(&after));
    record->renews = only_renews ? cas_record_base(replaced) : 0;
    add_head(record, out);
    buf_add_str(out, buf_str(&after));
    buf_fini(&before);
    buf_fini(&after);
}

void pg_value_shorten(const struct cas_record *replaced, const struct cas_record *record, struct buf *value)
{
    /* Only a marked row is known to end with the body that this release would write. */
    if (record->renews != 0 && replaced->renews != 0) {
        buf_clear(value);
        add_head(record, value);
    }
}

/*
 * get_number(), get_optional_text() and get_holder() clear *valid if the value has the wrong type or is out
 * of range.
 */
static int64_t get_number(const json_t *value, int64_t max, bool *valid)
{
    int64_t number = json_integer_value(value);
    *valid = *valid && json_is_integer(value) && number >= 0 && number <= max;
    return *valid ? number : 0;
}

static struct str get_optional_text(const json_t *value, size_t max, bool *valid)
{
    *valid = *valid && (value == NULL || (json_is_string(value) && json_string_length(value) <= max));
    return *valid && value != NULL ? str_from(json_string_value(value), json_string_length(value)) : STR("");
}

static struct str get_holder(const json_t *value, bool *valid)
{
    struct error ignored;
    struct str name = get_optional_text(value, NAME_BYTES_MAX, valid);
    *valid = *valid && value != NULL && (name.n == 0 || name_check("leader", name, &ignored) == EA_OK);
    return name;
}

static bool read_fields(const json_t *doc, struct cas_record *r)
{
    const json_t *events = json_object_get(doc, "events");
    bool ok = json_integer_value(json_object_get(doc, "format")) == FORMAT &&
              json_array_size(events) <= CAS_CHANGES_KEPT;
    struct str holder = get_holder(json_object_get(doc, "leader"), &ok);
    struct str options = get_optional_text(json_object_get(doc, "options"), ELECTION_OPTIONS_TEXT_BYTES, &ok);
    memcpy(r->holder, holder.p, holder.n);
    r->token = get_number(json_object_get(doc, "token"), pg_format.token_max, &ok);
    r->term_ms = (int32_t)get_number(json_object_get(doc, "term"), INT32_MAX, &ok);
    r->duration_ms = get_number(json_object_get(doc, "duration"), DURATION_MAX, &ok);
    const json_t *terms = json_object_get(doc, "terms");
    for (size_t i = 0; i < CAS_TERMS_KEPT; i++) {
        /* The first format has only the longest term, not the array of recent terms. */
        const json_t *term = terms != NULL ? json_array_get(terms, i) : json_object_get(doc, "longest");
        r->terms_ms[i] = (int32_t)get_number(term, INT32_MAX, &ok);
    }
    const json_t *used_term = json_object_get(doc, "used_term");
    r->is_unused = used_term != NULL;
    r->used_term_ms = r->is_unused ? (int32_t)get_number(used_term, INT32_MAX, &ok) : 0;
    r->acquired.us = get_number(json_object_get(doc, "elected"), INT64_MAX, &ok);
    r->renewed.us = get_number(json_object_get(doc, "renewed"), INT64_MAX, &ok);
    r->changes = get_number(json_object_get(doc, "changes"), INT64_MAX / 2, &ok);
    r->nonce = (uint32_t)json_integer_value(json_object_get(doc, "nonce"));
    r->renews = (uint32_t)json_integer_value(json_object_get(doc, "renews"));
    r->position = (uint64_t)json_integer_value(json_object_get(doc, "position"));
    r->settled = json_is_true(json_object_get(doc, "settled"));
    r->keeps_options = json_is_true(json_object_get(doc, "keeps_options"));
    r->metadata = get_optional_text(json_object_get(doc, "metadata"), METADATA_BYTES_MAX, &ok);
    r->checkpoint = get_optional_text(json_object_get(doc, "checkpoint"), CHECKPOINT_BYTES_MAX, &ok);
    const json_t *stepped_down = json_object_get(doc, "stepped_down");
    r->stepped_down = stepped_down != NULL ? get_holder(stepped_down, &ok) : STR("");
    for (; ok && r->n_recent < json_array_size(events); r->n_recent++) {
        const json_t *event = json_array_get(events, r->n_recent);
        struct cas_change *change = &r->recent[r->n_recent];
        change->action = cas_action_parse(str_of(json_string_value(json_array_get(event, 0))));
        change->token = get_number(json_array_get(event, 1), pg_format.token_max, &ok);
        change->holder = get_holder(json_array_get(event, 2), &ok);
        change->at.us = get_number(json_array_get(event, 3), INT64_MAX, &ok);
        r->last = change->action;
        ok = ok && change->action != ACTION_COUNT;
    }
    return ok && (options.n == 0 || election_options_parse(options, &r->options)) &&
           (holder.n == 0 || r->duration_ms > 0);
}

void pg_value_read(struct str value, struct cas_record *out)
{
    json_t *doc = json_loadb(value.p, value.n, JSON_ALLOW_NUL, NULL);
    struct cas_record borrowed = {.last = ACTION_COUNT};
    *out = borrowed;
    if (read_fields(doc, &borrowed)) {
        cas_record_copy(out, &borrowed);
    } else if (json_integer_value(json_object_get(doc, "format")) > FORMAT) {
        out->invalid = "the election's row was written by a newer release; upgrade this program";
    } else {
        out->invalid =
            "the election's row is damaged; wait for one term, then delete it from the records table";
    }
    json_decref(doc);
}

bool pg_renewal_read(struct str line, struct str epoch, struct election_id *id, struct cas_renewal *out)
{
    struct str name = STR("");
    struct str renews;
    struct str renewed;
    uint64_t nonce;
    struct buf key = BUF_EMPTY;
    *out = (struct cas_renewal){.renews = 0};
    if (str_split(&line, ' ', &name) && str_split(&line, ' ', &renews) && str_split(&line, ' ', &renewed) &&
        str_to_u64(renews, &nonce) && nonce <= UINT32_MAX && str_to_i64(renewed, &out->renewed.us) &&
        out->renewed.us >= 0 && line.n > 0 && str_plain(line) == line.n &&
        line.n + 1 + epoch.n < sizeof out->version) {
        (void)snprintf(out->version, sizeof out->version, "%.*s@%.*s", STR_ARG(line), STR_ARG(epoch));
        out->renews = (uint32_t)nonce;
    }
    buf_add_str(&key, STR("election/"));
    buf_add_str(&key, name);
    bool is_election = pg_key_read(buf_str(&key), id);
    buf_fini(&key);
    return is_election;
}
