/*
 * Reads rows from the store until a response page is full or has taken too long, for ListCheckpoints, ListJobs and
 * ListFencingTokens. It skips elections that the caller has no permission to observe. All memory is in the call's
 * arena, and the call's worker runs it.
 */
#pragma once

#include "api/call/call.h"

struct listing_page {
    void **entries;
    size_t n;
    struct str next_token; /* empty on the last page */
};

/* The request's fields, which are not validated yet, and the functions that build its response. */
struct listing_query {
    enum election_op op; /* OP_LIST_CHECKPOINTS or OP_LIST_TOKENS */
    int32_t page_size;
    struct str page_token;
    struct str kind;
    struct str prefix;
    bool is_complete;
    int32_t waited_ms;
    bool (*uses_value)(struct str checkpoint); /* Optional. See struct checkpoint_filter. */
    /* Returns the message for a row, or NULL to omit the row. */
    void *(*new_entry)(const struct api_call *call, const struct election_leader *row);
    void (*respond)(struct api_call *call, const struct listing_page *page);
};

void checkpoint_listing_start(struct api_call *call, const struct listing_query *query);
