/*
 * Builds one page of OP_LIST_CHECKPOINTS from rows that arrive in any order. Memory use depends on the page
 * size, not on the number of rows. The caller owns the struct and uses it on one thread.
 */
#pragma once

#include "core/request.h"

struct checkpoint_page {
    struct election_request *request;
    struct election_leader after;
    /* The rows collected so far. On reaching 2 * page_size rows, the array is sorted and cut to page_size. */
    struct election_leader *rows;
    size_t n;
    /*
     * True once `rows` has been sorted and cut. From then on, rows[page_size - 1] is an upper bound for the
     * page.
     */
    bool truncated;
};

void checkpoint_page_init(struct checkpoint_page *page, struct election_request *request);

/*
 * Adds a row, or ignores it if it sorts outside the requested page. The row's strings must stay valid until
 * checkpoint_page_finish().
 */
void checkpoint_page_add(struct checkpoint_page *page, const struct election_leader *row);

/*
 * Copies the page's rows to request->list, allocating from the request's arena. Then frees the page's memory.
 */
void checkpoint_page_finish(struct checkpoint_page *page);

/* Returns the value of request->after that selects the rows following `row`. */
struct str checkpoint_page_cursor(const struct election_leader *row, struct arena *arena);
