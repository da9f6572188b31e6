/*
 * Declarations that the files of the Election service share. All state lives in the call's arena, and is used
 * on the call's worker thread.
 */
#pragma once

#include "api/call/call.h"
#include "core/names.h"
#include "core/request.h"

#define PAGE_SIZE_DEFAULT 100
#define PAGE_SIZE_MAX     1000

struct waiting_call;

/* The state of a unary call while the store or the scheduler handles its request. */
struct election_call {
    struct api_call *call;
    struct election_request request;
    struct loop_timer retry;
    int32_t retries; /* Remaining retries of a renewal. */
    int32_t retry_interval_ms;
    int32_t wait_ms; /* For a campaign, how long to wait to be elected. */
    /* For a handover, how long the leader may take to stop. If 0, it is replaced immediately. */
    int32_t drain_ms;
    /*
     * The latest lease deadline that the response may grant. It is MONO_NEVER unless a drain or handover is
     * in progress.
     */
    struct mono max_deadline;
    int64_t waited_ms; /* For a campaign, how long the candidate has waited in earlier calls. */
    bool exclusive;    /* For a campaign: keep waiting if a lease already exists under the same name. */
    bool preemptible;  /* True for a renewal that specifies a priority. Its response may name a successor. */
    struct str successor;
    struct waiting_call *waiting;
};

/*
 * Each of these fills state->request from state->call->request. On failure, the error names the field and the
 * violated rule.
 */
enum err validate_campaign(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_renew(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_resign(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_handover(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_get_leader(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_list_leaders(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_get(struct election_call *state, struct error *error) EA_MUST_CHECK;

/* Validates the election options of a Campaign, Hold or SetElectionOptions request. */
enum err validate_options(int32_t fail_back_delay_ms, int32_t min_tenure_ms, int32_t lock_delay_ms,
                          struct election_options *out, struct error *error) EA_MUST_CHECK;

enum err validate_token(const char *field, uint64_t token, uint64_t *out, struct error *error) EA_MUST_CHECK;
enum err validate_metadata(const char *metadata, struct error *error) EA_MUST_CHECK;

/*
 * Returns the error message for a request that the store could not carry out. It may be allocated in the
 * call's arena.
 */
struct str election_store_error(const struct api_call *call, const struct election_request *request);

/*
 * These complete GetElection and ListLeaders with the store's result. `left_ms` is the time left on the
 * leader's lease.
 */
void info_respond_election(struct election_call *state, int64_t left_ms);
void info_respond_list(struct election_call *state);

/*
 * Queues a campaign or handover in the scheduler. A campaign waits for at most state->wait_ms. A handover
 * gives the leader state->drain_ms to stop. When the wait ends, `on_decided` is called with the result in the
 * request.
 */
void wait_begin(struct election_call *state, void (*on_decided)(struct election_request *request));

/*
 * Call after a successful grant. A proxy that decodes %2F gives an election with a slash in its name a second
 * name. This checks that no other candidate leads under that name (path_alias.c). Returns false if no check
 * is needed. Otherwise, later calls done(state), or resigns the lease and fails the call.
 */
bool path_alias_check(struct election_call *state, void (*done)(struct election_call *state));
