/* Lists the leaders of one kind or of all kinds. Blocks on the session's loop, and prints nothing. */
#pragma once

#include "electctl/session.h"

/*
 * `kind` can be "*", which an agent limits to the elections that the caller may read. Returns a new array with the
 * rows of ListLeaders, each with an added `kind`. On failure, returns NULL and leaves the error in session->response.
 */
json_t *leaders_list(struct ctl_session *session, const char *kind);
