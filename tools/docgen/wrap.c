/* Breaks the lines of a page of Markdown so that they fit a screen. */
#include "base/buf.h"
#include "docgen.h"

#define COLUMNS 100

/* Those that stand by themselves: headings, tables, comments. */
static bool is_alone(struct str line)
{
    return line.n == 0 || line.p[0] == '#' || line.p[0] == '|' || line.p[0] == '<';
}

/* The next word; a `span of code` is not torn apart. */
static struct str take_word(struct str *text)
{
    bool code = false;
    size_t n = 0;
    while (n < text->n && (code || text->p[n] != ' ')) {
        code = code != (text->p[n] == '`');
        n++;
    }
    struct str word = str_from(text->p, n);
    *text = str_trim(str_from(text->p + n, text->n - n));
    return word;
}

static size_t columns_of(struct str word)
{
    size_t n = 0;
    for (size_t i = 0; i < word.n; i++) {
        n += ((unsigned char)word.p[i] & 0xc0) != 0x80 ? 1 : 0; /* not inside of a character */
    }
    return n;
}

/* A paragraph, or an item of a list, whose further lines stand below its text. */
static void add_wrapped(struct buf *out, struct buf *block)
{
    struct str text = str_trim(buf_str(block));
    struct str indent = str_starts(text, STR("- ")) ? STR("  ") : STR("");
    size_t column = 0;
    while (text.n > 0) {
        struct str word = take_word(&text);
        size_t columns = columns_of(word);
        if (column > 0 && column + 1 + columns > COLUMNS) {
            buf_add_str(out, STR("\n"));
            buf_add_str(out, indent);
            column = indent.n;
        } else if (column > 0) {
            buf_add_str(out, STR(" "));
            column++;
        }
        buf_add_str(out, word);
        column += columns;
    }
    buf_add_str(out, block->n > 0 ? STR("\n") : STR(""));
    buf_clear(block);
}

void gen_docs_wrap(struct str page, struct buf *out)
{
    struct buf block = BUF_EMPTY;
    bool code = false;
    for (struct str line; page.n > 0 && str_split(&page, '\n', &line);) {
        bool fence = str_starts(line, STR("```"));
        if (code || fence || is_alone(line) || str_starts(line, STR("- "))) {
            add_wrapped(out, &block);
        }
        if (code || fence || is_alone(line)) {
            buf_add_str(out, line);
            buf_add_str(out, STR("\n"));
        } else {
            buf_add_str(&block, str_trim(line));
            buf_add_str(&block, STR(" "));
        }
        code = code != fence;
    }
    add_wrapped(out, &block);
    buf_fini(&block);
}
