/* Converts a store's results to the JSON of an agent's responses. Pure logic. The caller owns each result. */
#pragma once

#include <jansson.h>

#include "core/request.h"

/*
 * OP_LIST and OP_KINDS give a page of ListLeaders, and OP_LIST_TOKENS one of ListFencingTokens. OP_LIST_CHECKPOINTS gives
 * a page of ListJobs if it has a filter, or else of ListCheckpoints.
 */
json_t *direct_json_result(const struct election_request *request, struct mono now, struct wall wall);

/* `action` replaces event->action, because a snapshot has further actions, such as "leads". */
json_t *direct_json_event(const char *action, const struct election_event *event);
