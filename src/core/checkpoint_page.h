/*
 * Builds one page of OP_LIST_CHECKPOINTS in the request's arena. Rows are ordered by kind and then by
 * election. A store seeks to the name that checkpoint_page_begin() returns, and adds the rows after it in
 * order.
 */
#pragma once

#include "core/names.h"
#include "core/request.h"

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
