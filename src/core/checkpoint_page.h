/*
 * Builds one page of OP_LIST_CHECKPOINTS or OP_LIST_TOKENS in the request's arena. Rows are ordered by kind and
 * then by election. A store seeks to the name that checkpoint_page_begin() returns, and adds the rows after it in
 * order.
 */
#pragma once

#include "core/names.h"
#include "core/request.h"

/*
 * The words by which electctl recognizes the error of a list that waits for a scan, and is worth retrying. The error
 * has the second ones too if that scan is making progress. Released programs depend on both.
 */
#define CHECKPOINT_SCAN_TEXT          "scanning"
#define CHECKPOINT_SCAN_PROGRESS_TEXT "keys so far"

/*
 * Tells a store which rows the caller uses, so that it can save the reads of the others. It may return those like
 * deleted checkpoints, or in full. A store calls the functions on the request's worker. Each can be NULL.
 */
struct checkpoint_filter {
    bool (*uses_name)(const struct checkpoint_filter *filter, struct election_name name);
    bool (*uses_value)(struct str checkpoint);
};

/* Empties request->list. Returns the name after which the page begins, which points into request->after. */
struct election_name checkpoint_page_begin(struct election_request *request);

/*
 * Appends a copy of the row if it matches the request's kind and prefix. Returns false if no later row can match,
 * or if the page is full. In the second case, it sets request->list.more.
 */
bool checkpoint_page_add(struct election_request *request, const struct election_leader *row);

/* Builds the whole page from a sorted array of names. Its rows have no leader and no checkpoint. */
void checkpoint_page_from_names(struct election_request *request, const struct election_name *names,
                                size_t n);

/* Returns false for the row of a deleted checkpoint, which only advances the cursor. */
static inline bool checkpoint_page_row_has_data(const struct election_leader *row)
{
    return row->checkpoint.n > 0 || election_options_are_set(&row->options);
}

/* Returns the value of request->after that selects the rows following `row`. */
struct str checkpoint_page_cursor(const struct election_leader *row, struct arena *arena);
