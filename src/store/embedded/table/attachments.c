/*
 * Leader metadata and checkpoints. The lease table stores them and reports their changes, but no election
 * rule reads them.
 */
#include "store/embedded/table/internal.h"

static void report_attachment(const struct lease_table *table, struct stored_attachment attachment)
{
    if (table->hooks.put_attachment != NULL) {
        table->hooks.put_attachment(table->hooks.arg, &attachment);
    }
}

static void store_metadata(struct table_entry *lease, struct str text)
{
    struct buf *metadata = &extras_get(lease)->metadata;
    buf_fini(metadata);
    *metadata = BUF_EMPTY;
    if (text.n > 0) {
        buf_add_str(metadata, text);
    }
}

void attachments_set_metadata(struct lease_table *table, struct table_entry *lease, struct str text)
{
    if (text.n > 0 || lease_metadata(lease).n > 0) {
        store_metadata(lease, text);
        report_attachment(table, (struct stored_attachment){ATTACHMENT_METADATA, lease_kind(lease),
                                                            lease_election(lease), lease->token, text});
    }
}

enum err attachments_set_checkpoint(struct lease_table *table, struct election_request *request)
{
    enum err err = checkpoints_set(&table->checkpoints, request);
    if (err == EA_OK) {
        report_attachment(table, (struct stored_attachment){ATTACHMENT_CHECKPOINT, request->kind,
                                                            request->election, 0, request->checkpoint});
    }
    return err;
}

void lease_table_settle_checkpoint(struct lease_table *table, const struct election_request *request)
{
    struct str text;
    if (checkpoints_settle(&table->checkpoints, request, &text)) {
        report_attachment(table, (struct stored_attachment){ATTACHMENT_CHECKPOINT, request->kind,
                                                            request->election, 0, text});
    }
}

void lease_table_restore_attachment(struct lease_table *table, const struct stored_attachment *attachment)
{
    if (attachment->type == ATTACHMENT_CHECKPOINT) {
        checkpoints_put(&table->checkpoints, attachment->kind, attachment->election, attachment->text);
        return;
    }
    struct table_entry *lease = index_find(table, attachment->kind, attachment->election);
    if (lease != NULL && lease->active && lease->token == attachment->stamp) {
        store_metadata(lease, attachment->text);
    }
}
