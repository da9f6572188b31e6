/* What people see: tables whose columns stand in line, colour where that is wanted, and foreign text escaped. */
#ifndef EA_ELECTCTL_SHOW_H
#define EA_ELECTCTL_SHOW_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/buf.h"

enum shade { SHADE_PLAIN, SHADE_HEAD, SHADE_GOOD, SHADE_BAD, SHADE_FAINT };

/* The file is a terminal that has colours, and nobody has said NO_COLOR. */
bool show_has_colours(FILE *file);

#define SHOW_COLUMNS_MAX 8

/* Zeroed, with a number of columns, it is empty. */
struct sheet {
    unsigned columns;
    struct cell {
        size_t at; /* in text */
        size_t n;
        size_t width;
        enum shade shade;
    } * cells;
    size_t n;
    size_t room;
    struct buf text;
};

/* The next cell, from left to right and from the top down; escaped. */
void sheet_add(struct sheet *sheet, enum shade shade, const char *text);
void sheet_format(struct sheet *sheet, enum shade shade, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void sheet_heads(struct sheet *sheet, const char *const *heads); /* as many as there are columns */

/* Writes it, and empties it. */
void sheet_print(struct sheet *sheet, FILE *file);

/* Foreign text in a line. */
void show_add(struct buf *out, const char *text);

/* "4.2 s", "350 ms", "2 h 5 min": as exact as a person wants it. */
#define SHOW_SPAN_BYTES 32
const char *show_span(int64_t us, char out[SHOW_SPAN_BYTES]);
const char *show_span_ms(int64_t ms, char out[SHOW_SPAN_BYTES]); /* however many somebody says */

#endif
