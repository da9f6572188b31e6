/*
 * Executes OP_DELETE_CHECKPOINT with a store's other operations. Its state is in the request's arena. It runs on the
 * thread that submitted the request.
 */
#pragma once

#include "store/store.h"

void checkpoint_deletion_submit(struct store *store, struct election_request *request);
