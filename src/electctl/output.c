#include "electctl/output.h"

#include <inttypes.h>
#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>
#include <wchar.h>

#include "base/mem.h"

static const char *const shades[] = {
    [SHADE_PLAIN] = "",       [SHADE_HEAD] = "\033[1m",  [SHADE_GOOD] = "\033[32m",
    [SHADE_BAD] = "\033[31m", [SHADE_FAINT] = "\033[2m",
};

bool show_has_colours(FILE *file)
{
    const char *refused = getenv("NO_COLOR"); /* https://no-color.org */
    const char *terminal = getenv("TERM");
    return (refused == NULL || refused[0] == '\0') && isatty(fileno(file)) == 1 && terminal != NULL &&
           strcmp(terminal, "dumb") != 0;
}

void show_add(struct buf *out, const char *text)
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

static void end_cell(struct sheet *sheet, enum shade shade, size_t at)
{
    if (sheet->n == sheet->room) {
        sheet->room = sheet->room > 0 ? 2 * sheet->room : 64;
        sheet->cells = mem_realloc(sheet->cells, sheet->room * sizeof *sheet->cells);
    }
    struct str text = sheet->text.n > at ? str_from(sheet->text.p + at, sheet->text.n - at) : STR("");
    sheet->cells[sheet->n++] = (struct cell){.at = at, .n = text.n, .width = width_of(text), .shade = shade};
}

void sheet_add(struct sheet *sheet, enum shade shade, const char *text)
{
    if (sheet->n == 0) {
        (void)setlocale(LC_CTYPE, "C.UTF-8"); /* wcwidth() asks it */
    }
    size_t at = sheet->text.n;
    show_add(&sheet->text, text);
    end_cell(sheet, shade, at);
}

void sheet_format(struct sheet *sheet, enum shade shade, const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sheet_add(sheet, shade, text);
}

void sheet_heads(struct sheet *sheet, const char *const *heads)
{
    for (unsigned i = 0; i < sheet->columns; i++) {
        sheet_add(sheet, SHADE_HEAD, heads[i]);
    }
}

static void print_cell(const struct sheet *sheet, const struct cell *cell, size_t width, bool colours,
                       FILE *file)
{
    bool shaded = colours && cell->shade != SHADE_PLAIN;
    (void)fprintf(file, "%s%.*s%s", shaded ? shades[cell->shade] : "", (int)cell->n,
                  cell->n > 0 ? sheet->text.p + cell->at : "", shaded ? "\033[0m" : "");
    (void)fprintf(file, "%*s", (int)(width - cell->width), "");
}

void sheet_print(struct sheet *sheet, FILE *file)
{
    bool colours = show_has_colours(file);
    size_t widths[SHOW_COLUMNS_MAX] = {0};
    for (size_t i = 0; i < sheet->n; i++) {
        size_t *width = &widths[i % sheet->columns];
        *width = sheet->cells[i].width > *width ? sheet->cells[i].width : *width;
    }
    for (size_t row = 0; row < sheet->n; row += sheet->columns) {
        size_t last = row + sheet->columns;
        while (last > row + 1 && sheet->cells[last - 1].n == 0) {
            last--;
        }
        for (size_t i = row; i < last; i++) {
            bool ends = i + 1 == last;
            print_cell(sheet, &sheet->cells[i], ends ? sheet->cells[i].width : widths[i - row] + 2, colours,
                       file);
        }
        (void)fputc('\n', file);
    }
    mem_free(sheet->cells);
    buf_fini(&sheet->text);
    *sheet = (struct sheet){.columns = sheet->columns};
}

const char *show_span(int64_t us, char out[SHOW_SPAN_BYTES])
{
    int64_t ms = us / 1000;
    int64_t seconds = ms / 1000;
    if (us < 1000) {
        (void)snprintf(out, SHOW_SPAN_BYTES, "%" PRId64 " us", us);
    } else if (us < 10000) {
        (void)snprintf(out, SHOW_SPAN_BYTES, "%.2f ms", (double)us / 1e3);
    } else if (ms < 1000) {
        (void)snprintf(out, SHOW_SPAN_BYTES, "%" PRId64 " ms", ms);
    } else if (seconds < 60) {
        (void)snprintf(out, SHOW_SPAN_BYTES, "%.1f s", (double)ms / 1e3);
    } else if (seconds < 3600) {
        (void)snprintf(out, SHOW_SPAN_BYTES, "%" PRId64 " min %" PRId64 " s", seconds / 60, seconds % 60);
    } else {
        (void)snprintf(out, SHOW_SPAN_BYTES, "%" PRId64 " h %" PRId64 " min", seconds / 3600,
                       seconds / 60 % 60);
    }
    return out;
}

const char *show_span_ms(int64_t ms, char out[SHOW_SPAN_BYTES])
{
    int64_t most = INT64_MAX / 1000;
    return show_span((ms > most ? most : ms < 0 ? 0 : ms) * 1000, out);
}
