/* Leader metadata and checkpoints. The book stores them and reports changes, but no election rule reads them. */
#include "store/embedded/table/internal.h"

static void report(const struct book *book, struct book_attachment attachment)
{
    if (book->hooks.attach != NULL) {
        book->hooks.attach(book->hooks.arg, &attachment);
    }
}

static void store_metadata(struct book_lease *lease, struct str text)
{
    struct buf *metadata = &trail_get(lease)->metadata;
    buf_fini(metadata);
    *metadata = BUF_EMPTY;
    if (text.n > 0) {
        buf_add_str(metadata, text);
    }
}

void attachments_set_metadata(struct book *book, struct book_lease *lease, struct str text)
{
    if (text.n > 0 || lease_metadata(lease).n > 0) {
        store_metadata(lease, text);
        report(book, (struct book_attachment){BOOK_METADATA, lease_kind(lease), lease_election(lease),
                                              lease->token, text});
    }
}

static void on_checkpoint_dropped(void *arg, struct str kind, struct str election)
{
    report(arg, (struct book_attachment){.type = BOOK_CHECKPOINT, .kind = kind, .election = election});
}

enum err attachments_set_checkpoint(struct book *book, struct election_request *request, struct wall now)
{
    checkpoints_expire(&book->checkpoints, now, on_checkpoint_dropped, book);
    enum err err = checkpoints_set(&book->checkpoints, request, now);
    if (err == EA_OK) {
        report(book, (struct book_attachment){BOOK_CHECKPOINT, request->kind, request->election,
                                              (uint64_t)now.us, request->checkpoint});
    }
    return err;
}

void book_restore_attachment(struct book *book, const struct book_attachment *attachment)
{
    if (attachment->type == BOOK_CHECKPOINT) {
        checkpoints_put(&book->checkpoints, attachment->kind, attachment->election, attachment->text,
                        (struct wall){(int64_t)attachment->stamp});
        return;
    }
    struct book_lease *lease = table_find(book, attachment->kind, attachment->election);
    if (lease != NULL && lease->led && lease->token == attachment->stamp) {
        store_metadata(lease, attachment->text);
    }
}
