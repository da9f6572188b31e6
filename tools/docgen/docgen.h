/* What the files of gen_docs share. */
#ifndef EA_TOOLS_GEN_DOCS_H
#define EA_TOOLS_GEN_DOCS_H

#include "base/buf.h"
#include "base/error.h"

/* The page, its lines broken where they are too long for a screen; in wrap.c. */
void gen_docs_wrap(struct str page, struct buf *out);

/* The flags of docs/man/elector.1 and the settings of docs/man/election-agent.yaml.5, in man.c. */
enum err gen_docs_man_elector(struct buf *out);
enum err gen_docs_man_settings(struct buf *out);

/* --- file.c --- */

struct gen_document {
    const char *file; /* below the directory; NULL: the last one */
    enum err (*write)(struct buf *out);
};

/* `parts` are pages that are written by hand but for what stands between their lines `.\" begin...` and `.\" end`. */
int gen_docs_main(int argc, char **argv, const struct gen_document *documents,
                  const struct gen_document *parts);

/* For mdoc(7): text in lines, each sentence on lines of its own; a name in a macro's line, where only its dashes matter. */
void gen_docs_man_text(struct buf *out, struct str text);
void gen_docs_man_name(struct buf *out, const char *name);

#endif
