/*
 * Finds the elections that have a checkpoint by scanning the keys. Checkpoints publish no notices, and a stored index would miss
 * the writes of earlier versions. Each lane has its own state and uses it only on its own thread.
 */
#pragma once

#include "core/request.h"

struct redis_worker;
struct checkpoint_scan;

/*
 * Sets request->list to the next page of names, without checkpoints or leaders. Returns false while a scan is needed first: it is
 * started, and the caller retries. `requested_at` is the time of the caller's first attempt.
 */
bool checkpoint_scan_page(struct redis_worker *worker, struct mono requested_at,
                          struct election_request *request);

/* After the lane's connections have closed. `scan` may be NULL. */
void checkpoint_scan_free(struct checkpoint_scan *scan);
