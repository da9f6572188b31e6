/*
 * Leader metadata and checkpoints. The lease table stores them and reports their changes, but no election
 * rule reads them.
 */
#include <inttypes.h>
#include <stdio.h>

#include "core/write_order.h"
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

static uint64_t position_of(const struct table_entry *lease)
{
    return lease->extras != NULL ? lease->extras->position : 0;
}

static void report_position(const struct lease_table *table, const struct table_entry *lease)
{
    char digits[24];
    uint64_t position = position_of(lease);
    int n = position != 0 ? snprintf(digits, sizeof digits, "%" PRIu64, position) : 0;
    report_attachment(table, (struct stored_attachment){ATTACHMENT_POSITION, lease_kind(lease),
                                                        lease_election(lease), lease->token,
                                                        str_from(digits, (size_t)n)});
}

void attachments_set_position(struct lease_table *table, struct table_entry *lease, uint64_t position)
{
    if (position != 0 || position_of(lease) != 0) {
        extras_get(lease)->position = position;
        lease->extras->previous_position = 0;
        report_position(table, lease);
    }
}

static void report_checkpoint(const struct lease_table *table, const struct election_request *request,
                              struct str text)
{
    report_attachment(
        table, (struct stored_attachment){ATTACHMENT_CHECKPOINT, request->kind, request->election, 0, text});
}

static void delete_surplus_records(struct lease_table *table)
{
    for (const struct election_key *key; (key = checkpoints_surplus(&table->checkpoints)) != NULL;) {
        report_attachment(
            table, (struct stored_attachment){ATTACHMENT_CHECKPOINT, key->kind, key->election, 0, STR("")});
        checkpoints_put(&table->checkpoints, key->kind, key->election, STR(""));
    }
}

enum err attachments_set_checkpoint(struct lease_table *table, struct table_entry *lease,
                                    struct election_request *request)
{
    uint64_t position = position_of(lease);
    request->is_overtaken = write_order_is_overtaken(position, request->sequence);
    if (request->is_overtaken) {
        /* The later value is written again, so that the response waits until it is durable (S1). */
        bool exists = checkpoints_get(&table->checkpoints, request) == EA_OK;
        report_checkpoint(table, request, exists ? request->info.checkpoint : STR(""));
        report_position(table, lease);
        return EA_OK;
    }
    delete_surplus_records(table); /* first, so that this write cannot delete its own record */
    enum err err = checkpoints_set(&table->checkpoints, request);
    if (err != EA_OK) {
        return err;
    }
    report_checkpoint(table, request, request->checkpoint);
    attachments_set_position(table, lease, write_order_advance(position, request->sequence));
    if (position != 0) {
        lease->extras->previous_position = position;
    }
    return EA_OK;
}

void lease_table_settle_checkpoint(struct lease_table *table, const struct election_request *request)
{
    struct str text;
    if (!checkpoints_settle(&table->checkpoints, request, &text)) {
        return;
    }
    report_checkpoint(table, request, text);
    struct table_entry *lease = index_find(table, request->kind, request->election);
    if (lease != NULL && lease->extras != NULL) { /* An undone write overtakes nothing. */
        attachments_set_position(table, lease, lease->extras->previous_position);
    }
}

void lease_table_restore_attachment(struct lease_table *table, const struct stored_attachment *attachment)
{
    if (attachment->type == ATTACHMENT_CHECKPOINT) {
        checkpoints_put(&table->checkpoints, attachment->kind, attachment->election, attachment->text);
        return;
    }
    struct table_entry *lease = index_find(table, attachment->kind, attachment->election);
    if (lease == NULL || !lease->active || lease->token != attachment->stamp) {
        return;
    }
    uint64_t position;
    if (attachment->type == ATTACHMENT_METADATA) {
        store_metadata(lease, attachment->text);
    } else if (str_to_u64(attachment->text, &position)) {
        extras_get(lease)->position = position;
    }
}
