#include "electctl/output.h"

#include <inttypes.h>
#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

#include "agent_client/agent_client.h"
#include "base/mem.h"

static const char *const style_codes[] = {
    [STYLE_PLAIN] = "",       [STYLE_HEAD] = "\033[1m",  [STYLE_GOOD] = "\033[32m",
    [STYLE_BAD] = "\033[31m", [STYLE_FAINT] = "\033[2m",
};

bool output_has_color(FILE *file)
{
    const char *no_color = getenv("NO_COLOR"); /* https://no-color.org */
    const char *terminal = getenv("TERM");
    return (no_color == NULL || no_color[0] == '\0') && isatty(fileno(file)) == 1 && terminal != NULL &&
           strcmp(terminal, "dumb") != 0;
}

/* Appends `text`, escaped except for the ASCII characters in `kept`. */
static void escape_except(struct buf *out, const char *text, const char *kept)
{
    char piece[STR_ESCAPED_BYTES_MAX];
    size_t written;
    for (struct str rest = str_of(text); rest.n > 0;) {
        if (strchr(kept, rest.p[0]) != NULL) {
            buf_add(out, rest.p, 1);
            rest = (struct str){rest.p + 1, rest.n - 1};
            continue;
        }
        size_t used = str_escape_next(rest, piece, &written);
        buf_add(out, piece, written);
        rest = (struct str){rest.p + used, rest.n - used};
    }
}

void output_escape(struct buf *out, const char *text)
{
    escape_except(out, text, "\""); /* the output is not quoted, so quotes need no escaping */
}

void output_escape_message(struct buf *out, const char *text)
{
    escape_except(out, text, "\"\\");
}

/* Returns the number of terminal columns that escaped text occupies. */
static size_t width_of(struct str text)
{
    size_t width = 0;
    uint32_t code;
    for (size_t n; (n = str_utf8_next(text, &code)) > 0; text = (struct str){text.p + n, text.n - n}) {
        int columns = wcwidth((wchar_t)code);
        width += columns >= 0 ? (size_t)columns : 1;
    }
    return width;
}

static void end_cell(struct output_table *table, enum text_style style, size_t at)
{
    if (table->n == table->capacity) {
        table->capacity = table->capacity > 0 ? 2 * table->capacity : 64;
        table->cells = mem_realloc(table->cells, table->capacity * sizeof *table->cells);
    }
    struct str text = table->text.n > at ? str_from(table->text.p + at, table->text.n - at) : STR("");
    table->cells[table->n++] = (struct cell){.at = at, .n = text.n, .width = width_of(text), .style = style};
}

void output_table_add(struct output_table *table, enum text_style style, const char *text)
{
    if (table->n == 0) {
        (void)setlocale(LC_CTYPE, "C.UTF-8"); /* wcwidth() needs a UTF-8 locale */
    }
    size_t at = table->text.n;
    output_escape(&table->text, text);
    end_cell(table, style, at);
}

void output_table_format(struct output_table *table, enum text_style style, const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    output_table_add(table, style, text);
}

void output_table_add_header(struct output_table *table, const char *const *titles)
{
    for (unsigned i = 0; i < table->columns; i++) {
        output_table_add(table, STYLE_HEAD, titles[i]);
    }
}

static void print_cell(const struct output_table *table, const struct cell *cell, size_t width,
                       bool has_color, FILE *file)
{
    bool is_styled = has_color && cell->style != STYLE_PLAIN;
    (void)fprintf(file, "%s%.*s%s", is_styled ? style_codes[cell->style] : "", (int)cell->n,
                  cell->n > 0 ? table->text.p + cell->at : "", is_styled ? "\033[0m" : "");
    (void)fprintf(file, "%*s", (int)(width - cell->width), "");
}

void output_table_print(struct output_table *table, FILE *file)
{
    bool has_color = output_has_color(file);
    size_t widths[OUTPUT_COLUMNS_MAX] = {0};
    for (size_t i = 0; i < table->n; i++) {
        size_t *width = &widths[i % table->columns];
        if (table->cells[i].width > *width) {
            *width = table->cells[i].width;
        }
    }
    for (size_t row = 0; row < table->n; row += table->columns) {
        size_t last = row + table->columns;
        while (last > row + 1 && table->cells[last - 1].n == 0) {
            last--;
        }
        for (size_t i = row; i < last; i++) {
            bool ends = i + 1 == last;
            print_cell(table, &table->cells[i], ends ? table->cells[i].width : widths[i - row] + 2, has_color,
                       file);
        }
        (void)fputc('\n', file);
    }
    mem_free(table->cells);
    buf_fini(&table->text);
    *table = (struct output_table){.columns = table->columns};
}

const char *output_duration(int64_t us, char out[OUTPUT_DURATION_BYTES])
{
    int64_t ms = us / 1000;
    int64_t seconds = ms / 1000;
    if (us < 1000) {
        (void)snprintf(out, OUTPUT_DURATION_BYTES, "%" PRId64 " us", us);
    } else if (us < 10000) {
        (void)snprintf(out, OUTPUT_DURATION_BYTES, "%.2f ms", (double)us / 1e3);
    } else if (ms < 1000) {
        (void)snprintf(out, OUTPUT_DURATION_BYTES, "%" PRId64 " ms", ms);
    } else if (seconds < 60) {
        (void)snprintf(out, OUTPUT_DURATION_BYTES, "%.1f s", (double)ms / 1e3);
    } else if (seconds < 3600) {
        (void)snprintf(out, OUTPUT_DURATION_BYTES, "%" PRId64 " min %" PRId64 " s", seconds / 60,
                       seconds % 60);
    } else {
        (void)snprintf(out, OUTPUT_DURATION_BYTES, "%" PRId64 " h %" PRId64 " min", seconds / 3600,
                       seconds / 60 % 60);
    }
    return out;
}

const char *output_duration_ms(int64_t ms, char out[OUTPUT_DURATION_BYTES])
{
    int64_t max_ms = INT64_MAX / 1000;
    return output_duration((ms > max_ms ? max_ms : ms < 0 ? 0 : ms) * 1000, out);
}

/* --- responses --- */

enum outcome output_outcome(const struct ctl_response *response)
{
    if (response->err != EA_OK) {
        return response->err == EA_CONFIG ? OUTCOME_USAGE_ERROR : OUTCOME_UNAVAILABLE;
    }
    int code = err_exit(response->result);
    return code <= OUTCOME_UNAVAILABLE ? (enum outcome)code : OUTCOME_UNAVAILABLE;
}

static const char *hint(const struct ctl_response *response)
{
    if (response->err != EA_OK && (strstr(response->error.text, "protocol version") != NULL ||
                                   strstr(response->error.text, "wrong version number") != NULL)) {
        return "; if the agent does not use TLS, remove https://";
    }
    if (response->err == EA_PROTOCOL) {
        return "; check that --host is the HTTP or gRPC address of an agent";
    }
    if (response->err != EA_OK && response->err != EA_CONFIG &&
        strstr(response->error.text, AGENT_REFUSED_HINT) == NULL) {
        return "; set the agent's address with --host or ELECTCTL_HOST";
    }
    return "";
}

void output_describe_failure(const struct ctl_response *response, struct buf *out)
{
    const char *message = response_text(response, "message");
    if (response->err != EA_OK) {
        buf_format(out, "%s%s", response->error.text, hint(response));
    } else if (message[0] != '\0') {
        output_escape(out, message);
    } else if (response->status == 401 || response->status == 403) {
        buf_format(out, "access denied (HTTP %d); check --bearer and --tls-cert", response->status);
    } else {
        buf_format(out, "the response is not from an election agent (HTTP %d)", response->status);
    }
}

enum outcome output_failure(const struct ctl_response *response, enum output output)
{
    enum outcome outcome = output_outcome(response);
    if (outcome == OUTCOME_SUCCESS) {
        return outcome;
    }
    struct buf message = BUF_EMPTY;
    output_describe_failure(response, &message);
    if (output != OUTPUT_JSON) {
        (void)fprintf(stderr, "electctl: %.*s\n", STR_ARG(buf_str(&message)));
    } else if (response->json != NULL) {
        output_json(response->json);
    } else {
        output_json_new(json_pack("{s:o}", "message", output_json_string(buf_str(&message))));
    }
    buf_fini(&message);
    return outcome;
}

enum outcome output_error(enum err err, struct str message, enum output output)
{
    struct ctl_response response = {.result = err, .json = output_json_error(err, message)};
    enum outcome outcome = output_failure(&response, output);
    response_fini(&response);
    return outcome;
}

json_t *output_json_string(struct str text)
{
    struct buf json = BUF_EMPTY;
    buf_add_json(&json, text);
    json_t *value = json_loadb(json.p, json.n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    buf_fini(&json);
    return value;
}

json_t *output_json_time(struct wall at)
{
    char text[WALL_TEXT_BYTES] = "";
    if (at.us != 0) {
        wall_format(at, text);
    }
    return json_string(text);
}

json_t *output_json_error(enum err err, struct str message)
{
    return json_pack("{s:s,s:o}", "code", err_name(err), "message", output_json_string(message));
}

void output_set_error(struct ctl_response *response, enum err err, struct str message)
{
    response_fini(response);
    *response = (struct ctl_response){.result = err, .json = output_json_error(err, message)};
}

void output_json(const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    /* Jansson escapes only the control characters below U+0020. A terminal also acts on others. */
    for (struct str rest = str_of(text); rest.n > 0;) {
        char piece[STR_ESCAPED_BYTES_MAX] = {rest.p[0]};
        size_t written = 1;
        size_t used = (unsigned char)rest.p[0] < 0x7F ? 1 : str_json_next(rest, piece, &written);
        (void)fwrite(piece, 1, written, stdout);
        rest = str_from(rest.p + used, rest.n - used);
    }
    (void)fputc('\n', stdout);
    free(text);
}

void output_json_new(json_t *value)
{
    output_json(value);
    json_decref(value);
}
