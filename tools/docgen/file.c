/*
 * What each program that writes documents from tables does.
 *
 *     gen_docs DIRECTORY            writes them
 *     gen_docs --check DIRECTORY    writes nothing; ends with 1 and names those that differ
 */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "docgen.h"

#define READ_BYTES 16384
#define LINE_BYTES 78

static void add(struct buf *out, const char *text)
{
    buf_add_str(out, str_of(text));
}

static bool write_file(const char *path, struct str text)
{
    FILE *file = fopen(path, "wb");
    if (file == NULL) {
        perror(path);
        return false;
    }
    bool good = fwrite(text.p, 1, text.n, file) == text.n;
    good = fclose(file) == 0 && good;
    if (!good) {
        perror(path);
    }
    return good;
}

/* Whether the file has exactly this text. */
static bool check_file(const char *path, struct str text)
{
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        perror(path);
        return false;
    }
    /* One byte more, so that a longer file differs. */
    char *found = mem_alloc(text.n + 1);
    size_t n = fread(found, 1, text.n + 1, file);
    fclose(file);
    bool same = str_eq(str_from(found, n), text);
    mem_free(found);
    if (!same) {
        fprintf(stderr, "%s is stale: run `make docs`\n", path);
    }
    return same;
}

static bool read_file(const char *path, struct buf *out)
{
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        perror(path);
        return false;
    }
    size_t n;
    do {
        n = fread(buf_reserve(out, READ_BYTES), 1, READ_BYTES, file);
        out->n += n;
    } while (n > 0);
    bool good = ferror(file) == 0;
    fclose(file);
    return good;
}

/* The page at `path`, with `part` between its lines `.\" begin...` and `.\" end`. */
static bool splice(const char *path, struct str part, struct buf *out)
{
    struct buf page = BUF_EMPTY;
    bool good = read_file(path, &page);
    buf_add(&page, "", 1);
    char *begin = good ? strstr(page.p, "\n.\\\" begin") : NULL;
    char *end = begin != NULL ? strstr(begin, "\n.\\\" end\n") : NULL;
    if (end != NULL) {
        const char *body = strchr(begin + 1, '\n') + 1;
        buf_add(out, page.p, (size_t)(body - page.p));
        buf_add_str(out, part);
        add(out, end + 1);
    } else if (good) {
        fprintf(stderr, "%s: it has no lines .\\\" begin and .\\\" end\n", path);
        good = false;
    }
    buf_fini(&page);
    return good;
}

/* A word of running text: nothing in it may be taken for markup. `quoted`: a backtick opened and is still to close. */
static void add_word(struct buf *out, struct str word, bool first_of_line, bool *quoted)
{
    if (first_of_line && (word.p[0] == '.' || word.p[0] == '\'')) {
        add(out, "\\&");
    }
    for (size_t i = 0; i < word.n; i++) {
        if (word.p[i] == '\\') {
            add(out, "\\e");
        } else if (word.p[i] == '-') {
            add(out, "\\-");
        } else if (word.p[i] == '`') {
            add(out, *quoted ? "\\(cq" : "\\(oq");
            *quoted = !*quoted;
        } else {
            buf_add(out, word.p + i, 1);
        }
    }
}

/* Text in lines, each sentence on lines of its own, as mdoc wants it. */
void gen_docs_man_text(struct buf *out, struct str text)
{
    size_t used = 0;
    bool quoted = false;
    for (struct str word; text.n > 0 && str_split(&text, ' ', &word);) {
        if (word.n == 0) {
            continue;
        }
        if (used > 0) {
            bool breaks = used + 1 + word.n > LINE_BYTES;
            add(out, breaks ? "\n" : " ");
            used = breaks ? 0 : used + 1;
        }
        add_word(out, word, used == 0, &quoted);
        used += word.n;
        if (strchr(".!?", word.p[word.n - 1]) != NULL) {
            add(out, "\n");
            used = 0;
        }
    }
    if (used > 0) {
        add(out, "\n");
    }
}

/* A name in a macro's line, where only its dashes matter. */
void gen_docs_man_name(struct buf *out, const char *name)
{
    bool quoted = false;
    add_word(out, str_of(name), false, &quoted);
}

/* True: it is written, or as it should be. `whole`: not a part of a page that is written by hand. */
static bool make(const char *directory, const struct gen_document *document, bool whole, bool check)
{
    struct buf text = BUF_EMPTY;
    struct buf part = BUF_EMPTY;
    struct buf path = BUF_EMPTY;
    buf_format(&path, "%s/%s", directory, document->file);
    buf_add(&path, "", 1);
    bool made = document->write(&part) == EA_OK;
    if (whole) {
        gen_docs_wrap(buf_str(&part), &text);
    } else {
        made = made && splice(path.p, buf_str(&part), &text);
    }
    made = made && (check ? check_file : write_file)(path.p, buf_str(&text));
    buf_fini(&path);
    buf_fini(&part);
    buf_fini(&text);
    return made;
}

int gen_docs_main(int argc, char **argv, const struct gen_document *documents,
                  const struct gen_document *parts)
{
    bool check = argc == 3 && strcmp(argv[1], "--check") == 0;
    if (argc != 2 && !check) {
        fprintf(stderr, "usage: %s [--check] DIRECTORY\n", argv[0]);
        return err_exit(EA_INVALID);
    }
    bool good = true;
    for (; documents->file != NULL; documents++) {
        good = make(argv[argc - 1], documents, true, check) && good;
    }
    for (; parts->file != NULL; parts++) {
        good = make(argv[argc - 1], parts, false, check) && good;
    }
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
