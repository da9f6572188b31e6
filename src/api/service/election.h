/* What the files of the service Election share. Internal to them. */
#pragma once

#include "api/call/call.h"
#include "core/names.h"
#include "core/request.h"

#define PAGE_SIZE_DEFAULT 100
#define PAGE_SIZE_MAX     1000

struct waiting_call;

/* A call on its way through the store; in the call's arena. */
struct election_call {
    struct api_call *call;
    struct election_request request;
    struct loop_timer retry;
    int32_t retries; /* attempts left */
    int32_t retry_interval_ms;
    int32_t wait_ms;          /* campaign: for how long to wait for the election */
    int32_t drain_ms;         /* handover: how long the leader may take to stop; 0: it is not asked */
    struct mono max_deadline; /* until then its candidate may be told that it leads */
    int64_t waited_ms;        /* campaign: the candidacy's age before this call */
    bool exclusive;           /* campaign: see waiter.is_exclusive */
    bool preemptible;         /* extend: the request has a priority */
    struct str successor;
    struct waiting_call *waiting;
};

/* Each fills state->request from state->call->request. EA_INVALID and EA_NOT_ENABLED, with an error that
 * names the field and the rule. */
enum err validate_campaign(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_renew(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_resign(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_handover(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_get_leader(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_list_leaders(struct election_call *state, struct error *error) EA_MUST_CHECK;
enum err validate_get(struct election_call *state, struct error *error) EA_MUST_CHECK;

/* The options of an election, as both kinds of candidacies name them. */
enum err validate_options(int32_t fail_back_delay_ms, int32_t min_tenure_ms, int32_t lock_delay_ms,
                          struct election_options *out, struct error *error) EA_MUST_CHECK;

enum err validate_token(const char *field, uint64_t token, uint64_t *out, struct error *error) EA_MUST_CHECK;
enum err validate_metadata(const char *metadata, struct error *error) EA_MUST_CHECK;

/* The message for a request that the store could not carry out; in the call's arena. */
struct str election_store_error(const struct api_call *call, const struct election_request *request);

/* Answers the call with what the store knows. `left_ms`: of the leader's lease. */
void info_respond_election(struct election_call *state, int64_t left_ms);
void info_respond_list(struct election_call *state);
