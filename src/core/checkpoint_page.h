/*
 * Builds one page of OP_LIST_CHECKPOINTS from rows that arrive in any order. Memory use depends on the page size, not on the number
 * of rows. Pure logic.
 */
#pragma once

#include "core/request.h"

struct checkpoint_page {
    struct election_request *request;
    struct election_leader after;
    struct election_leader *rows; /* room for two pages */
    size_t n;
    bool truncated; /* rows were discarded; the first page_size rows are sorted */
};

void checkpoint_page_init(struct checkpoint_page *page, struct election_request *request);

/* The row's strings must stay valid until checkpoint_page_finish(). */
void checkpoint_page_add(struct checkpoint_page *page, const struct election_leader *row);

/* Sets request->list, with copies in the request's arena, and releases the page. */
void checkpoint_page_finish(struct checkpoint_page *page);

/* The value of `after` that continues behind this row. */
struct str checkpoint_page_cursor(const struct election_leader *row, struct arena *arena);
