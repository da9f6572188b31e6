/* Extensions of libelection for `electctl run`. Not part of the public ABI. Call them from one thread, outside callbacks. */
#pragma once

#include "base/error.h"
#include "election.h"
#include "store/store.h"

struct job_status {
    bool failing;                     /* the store is down, or the last request failed */
    bool permanent;                   /* the failure dates from startup, and retrying cannot fix it */
    bool held;                        /* another process holds the lease */
    bool handing_over;                /* the last leadership ended in favor of another candidate */
    bool readmitting;                 /* a Redis node is about to rejoin the quorum */
    char leader[ELECTION_NAME_BYTES]; /* empty: unknown */
    char reason[ELECTION_TEXT_BYTES];
    enum election_block blocked; /* can be a second or two old; a hold-off does not set `failing` */
    struct mono blocked_until;   /* 0: no end is known */
};

void job_status(struct election *e, struct job_status *out);

/* Blocks for up to a second. `out` is empty if the store has not responded, or the agent is too old. */
void job_store_id(struct election *e, char out[STORE_ID_BYTES]);

/* Both block for up to 3 seconds. On failure, `out` receives the reason. EA_NOT_FOUND from a read: there is no checkpoint. */
enum err job_read_checkpoint(struct election *e, char out[ELECTION_TEXT_BYTES]) EA_MUST_CHECK;
enum err job_write_checkpoint(struct election *e, uint64_t token, const char *text,
                              char out[ELECTION_TEXT_BYTES]) EA_MUST_CHECK;

/* For this long, the node does not preempt a leader. It can still win a vacant election. */
void job_demote(struct election *e, int64_t ms);

/* No other process has this node's name, so it may adopt a lease whose grant it did not receive. */
void job_declare_unique_name(struct election *e);

/* Resigns and stops campaigning, but keeps the store open until election_close(). Call it at most once. */
void job_retire(struct election *e);
