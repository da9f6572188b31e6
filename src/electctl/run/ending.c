#include "electctl/run/ending.h"

#define BACKOFF_MIN_MS INT64_C(30000)
#define BACKOFF_MAX_MS INT64_C(3600000)
#define STABLE_MS      600000 /* the backoff is reset once the command has run for this long */

static enum job_result result_of(const struct command_ending *ending)
{
    if (ending->abort_code == 0 && ending->exit_signal == 0) {
        return ending->code == 0 ? JOB_RESULT_SUCCEEDED : JOB_RESULT_FAILED;
    }
    return ending->is_lost                          ? JOB_RESULT_LOST
           : ending->abort_code == RUN_EXIT_TIMEOUT ? JOB_RESULT_TIMEOUT
                                                    : JOB_RESULT_ABORTED;
}

struct ending_decision ending_decide(const struct run_state *run, const struct command_ending *ending)
{
    struct ending_decision decision = {
        .code = ending->code,
        .result = result_of(ending),
        .demotes = ending->has_failed && ending->exit_signal == 0 && run->options->restart &&
                   run->options->priority > 0,
        .backoff_ms = ending->ran_ms < STABLE_MS ? ending->backoff_ms : 0,
    };
    if (ending->abort_code != 0) {
        decision.code = ending->abort_code;
    } else if (ending->code == 0 && ending->exit_signal != 0 && (run->is_job || ending->is_detached)) {
        decision.code = 128 + ending->exit_signal; /* interrupted, so the job is not done */
    }
    if (decision.demotes) {
        int64_t doubled_ms = decision.backoff_ms > 0 ? 2 * decision.backoff_ms : BACKOFF_MIN_MS;
        decision.backoff_ms = doubled_ms < BACKOFF_MAX_MS ? doubled_ms : BACKOFF_MAX_MS;
    }
    return decision;
}
