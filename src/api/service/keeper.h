/*
 * A private agent keeps the lease of a running job while the job's process is too busy to do so. The keeper acts
 * only when the library is late, and only while the run's file is open (run_file.h). It then takes the library's
 * steps (clients/DESIGN.md, "Jobs"), under the same rules for drains and standby:
 *
 *     late ──► renew ──lease has ended──► campaign ──won──► read the record ──replaced──► resign, and stop
 *
 * It never resigns for a run that has ended, because a child process or a statement can still be working.
 *
 * The functions that take a worker run on its thread, and do nothing in a shared agent. Their `file` is empty unless
 * the request is for a run.
 */
#pragma once

#include "api/call/worker.h"

/* Continues the runs of the previous agent. Call it before the loops run. Returns NULL in a shared agent. */
struct keeper *keeper_new(struct api *api);
/* Call after the store has closed. */
void keeper_free(struct keeper *keeper);

/*
 * Reports a client's renewal or campaign before it is submitted. A kept run's campaign gets the candidate name that
 * the keeper uses, so that each finds a lease that the other has won. Returns whether that has happened.
 */
bool keeper_note_request(struct api_worker *worker, struct election_request *request, struct str file);
/* Reports the store's result of that request. The first successful renewal adds the run. */
void keeper_note_result(struct api_worker *worker, const struct election_request *request, struct str file,
                        int64_t timeout_ms);
/*
 * Reports a checkpoint write that has taken effect. A run is kept from the write of its start to that of its result.
 * After the result `timeout`, it is kept until the library closes the file.
 */
void keeper_note_checkpoint(struct api_worker *worker, const struct election_request *request);

/* Returns whether a live run relies on a lease that the keeper renews. Any thread can call it. */
bool keeper_is_needed(struct keeper *keeper, struct mono now);
