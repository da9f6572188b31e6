/*
 * A private agent keeps the lease of a running job while the job's process is too busy to do so. The keeper acts
 * only when the library is late, and only while the run's file is open (run_file.h). It then takes the library's
 * steps (clients/DESIGN.md, "Jobs"), under the same rules for drains and standby:
 *
 *     late ──► renew ──lease has ended──► campaign ──won──► read the record ──replaced──► resign, and stop
 *
 * It never resigns for a run that has ended, because a child process or a statement can still be working.
 *
 * The supervisor process creates the table of runs in shared memory, so that it survives a crash of the agent. The
 * functions that take a worker run on its thread, and do nothing in a shared agent.
 */
#pragma once

#include "api/call/worker.h"

struct keeper;
struct kept_runs;

/* Returns NULL if out of memory. The table lasts as long as the process, and is shared with its children. */
struct kept_runs *kept_runs_new(void);

/* Continues the runs of the previous agent. Call it before the loops run. Returns NULL in a shared agent. */
struct keeper *keeper_new(struct api *api);
/* Call after the store has closed. */
void keeper_free(struct keeper *keeper);

/* Reports a client's successful renewal or campaign. `file` is empty unless the lease is for a run. */
void keeper_note_lease(struct api_worker *worker, const struct election_request *request, struct str file,
                       int64_t timeout_ms);
/* Reports a checkpoint write before it is submitted. A run is kept from the write of its attempt. */
void keeper_note_checkpoint(struct api_worker *worker, const struct election_request *request);
/*
 * Gives a run's campaign the candidate name that the keeper uses for it, so that each finds a lease that the other
 * has won. Returns false if the run is not kept.
 */
bool keeper_join_campaign(struct api_worker *worker, struct election_request *request, struct str file);

/* Returns whether a live run relies on a lease that the keeper renews. Any thread can call it. */
bool keeper_is_needed(struct keeper *keeper, struct mono now);
