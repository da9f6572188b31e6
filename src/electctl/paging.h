/* Reads all pages of a list. Stateless. Called on the main thread. */
#pragma once

#include "electctl/request.h"

/*
 * Reads the page that follows request->after into the response that was passed to paging_list(). `n_read` is the
 * number of rows so far.
 */
typedef void paging_reader(void *user, const struct election_request *request, size_t n_read);

/*
 * Returns the rows of all pages, which each page has in the array `member`. A list is complete or an error: on
 * failure, the result is NULL and `response` has the cause. Prints nothing.
 */
json_t *paging_list(struct election_request request, const char *member, paging_reader *read, void *user,
                    struct ctl_response *response);
