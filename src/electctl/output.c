#include "electctl/output.h"

#include <inttypes.h>
#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

#include "base/mem.h"

static const char *const shades[] = {
    [SHADE_PLAIN] = "",       [SHADE_HEAD] = "\033[1m",  [SHADE_GOOD] = "\033[32m",
    [SHADE_BAD] = "\033[31m", [SHADE_FAINT] = "\033[2m",
};

bool output_has_color(FILE *file)
{
    const char *refused = getenv("NO_COLOR"); /* https://no-color.org */
    const char *terminal = getenv("TERM");
    return (refused == NULL || refused[0] == '\0') && isatty(fileno(file)) == 1 && terminal != NULL &&
           strcmp(terminal, "dumb") != 0;
}

void output_escape(struct buf *out, const char *text)
{
    char piece[STR_ESCAPED_BYTES_MAX];
    size_t written;
    for (struct str rest = str_of(text); rest.n > 0;) {
        if (rest.p[0] == '"') { /* nothing here stands in quotes */
            buf_add(out, "\"", 1);
            rest = (struct str){rest.p + 1, rest.n - 1};
            continue;
        }
        size_t used = str_escape_next(rest, piece, &written);
        buf_add(out, piece, written);
        rest = (struct str){rest.p + used, rest.n - used};
    }
}

/* Columns of a terminal that escaped text takes. */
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

static void end_cell(struct output_table *table, enum shade shade, size_t at)
{
    if (table->n == table->room) {
        table->room = table->room > 0 ? 2 * table->room : 64;
        table->cells = mem_realloc(table->cells, table->room * sizeof *table->cells);
    }
    struct str text = table->text.n > at ? str_from(table->text.p + at, table->text.n - at) : STR("");
    table->cells[table->n++] = (struct cell){.at = at, .n = text.n, .width = width_of(text), .shade = shade};
}

void output_table_add(struct output_table *table, enum shade shade, const char *text)
{
    if (table->n == 0) {
        (void)setlocale(LC_CTYPE, "C.UTF-8"); /* wcwidth() asks it */
    }
    size_t at = table->text.n;
    output_escape(&table->text, text);
    end_cell(table, shade, at);
}

void output_table_format(struct output_table *table, enum shade shade, const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    output_table_add(table, shade, text);
}

void output_table_heads(struct output_table *table, const char *const *heads)
{
    for (unsigned i = 0; i < table->columns; i++) {
        output_table_add(table, SHADE_HEAD, heads[i]);
    }
}

static void print_cell(const struct output_table *table, const struct cell *cell, size_t width, bool colours,
                       FILE *file)
{
    bool shaded = colours && cell->shade != SHADE_PLAIN;
    (void)fprintf(file, "%s%.*s%s", shaded ? shades[cell->shade] : "", (int)cell->n,
                  cell->n > 0 ? table->text.p + cell->at : "", shaded ? "\033[0m" : "");
    (void)fprintf(file, "%*s", (int)(width - cell->width), "");
}

void output_table_print(struct output_table *table, FILE *file)
{
    bool colours = output_has_color(file);
    size_t widths[OUTPUT_COLUMNS_MAX] = {0};
    for (size_t i = 0; i < table->n; i++) {
        size_t *width = &widths[i % table->columns];
        *width = table->cells[i].width > *width ? table->cells[i].width : *width;
    }
    for (size_t row = 0; row < table->n; row += table->columns) {
        size_t last = row + table->columns;
        while (last > row + 1 && table->cells[last - 1].n == 0) {
            last--;
        }
        for (size_t i = row; i < last; i++) {
            bool ends = i + 1 == last;
            print_cell(table, &table->cells[i], ends ? table->cells[i].width : widths[i - row] + 2, colours,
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
    int64_t most = INT64_MAX / 1000;
    return output_duration((ms > most ? most : ms < 0 ? 0 : ms) * 1000, out);
}

/* --- responses --- */

enum outcome output_outcome(const struct response *answer)
{
    if (answer->err != EA_OK) {
        return answer->err == EA_CONFIG ? OUTCOME_WRONG_USE : OUTCOME_UNREACHABLE;
    }
    int code = err_exit(answer->result);
    return code <= OUTCOME_UNREACHABLE ? (enum outcome)code : OUTCOME_UNREACHABLE;
}

static const char *hint(const struct response *answer)
{
    if (answer->err != EA_OK && (strstr(answer->error.text, "protocol version") != NULL ||
                                 strstr(answer->error.text, "wrong version number") != NULL)) {
        return "; if the agent does not use TLS, remove https://";
    }
    if (answer->err == EA_PROTOCOL) {
        return "; check that --host is the HTTP or gRPC address of an agent";
    }
    if (answer->err != EA_OK && answer->err != EA_CONFIG) {
        return "; set the agent's address with --host or ELECTCTL_HOST";
    }
    return "";
}

static void add_words(const struct response *answer, struct buf *out)
{
    const char *message = response_text(answer, "message");
    if (answer->err != EA_OK) {
        buf_format(out, "%s%s", answer->error.text, hint(answer));
    } else if (message[0] != '\0') {
        output_escape(out, message);
    } else if (answer->status == 401 || answer->status == 403) {
        buf_format(out, "access denied (HTTP %d); check --bearer and --tls-cert", answer->status);
    } else {
        buf_format(out, "the response is not from an election agent (HTTP %d)", answer->status);
    }
}

enum outcome output_failure(const struct response *answer, enum output output)
{
    enum outcome outcome = output_outcome(answer);
    if (outcome == OUTCOME_YES) {
        return outcome;
    }
    struct buf words = BUF_EMPTY;
    add_words(answer, &words);
    if (output != OUTPUT_JSON) {
        (void)fprintf(stderr, "electctl: %.*s\n", STR_ARG(buf_str(&words)));
    } else if (answer->json != NULL) {
        output_json(answer->json);
    } else {
        json_t *value = json_pack("{s:o}", "message", output_json_string(buf_str(&words)));
        output_json(value);
        json_decref(value);
    }
    buf_fini(&words);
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

void output_json(const json_t *value)
{
    (void)json_dumpf(value, stdout, JSON_COMPACT);
    (void)fputc('\n', stdout);
}
