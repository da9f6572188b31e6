/* Checkpoints, which any leader can write: a job record keeps its state when it is formatted and parsed again. */
#include <assert.h>
#include <stdint.h>

#include "electctl/run/plan.h"
#include "jobs/view.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct wall now = {INT64_C(1777600800000000)};
    struct job_record record;
    struct job_record again;
    struct job_plan plan;
    char text[JOB_RECORD_BYTES];
    if (job_record_parse(str_from(data, size), &record)) {
        job_record_format(&record, text);
        assert(job_record_parse(str_of(text), &again));
        assert(job_state(&again, false, now) == job_state(&record, false, now));
        plan_once_per(&plan, now, 3600);
        struct plan_decision verdict = plan_decide(&plan, &record, true, now);
        assert(verdict.backoff_ms >= 0 && verdict.backoff_ms < plan.length_ms);
        json_t *view = job_view(STR("kind"), STR("job"), STR(""), &record, now);
        assert(json_string_length(json_object_get(view, "history")) < JOB_HISTORY_BYTES);
        json_decref(view);
        for (enum job_action action = JOB_ACTION_RUN; action <= JOB_ACTION_FORGET; action++) {
            (void)job_apply(&record, action, 1000000, now);
            job_record_format(&record, text);
            assert(job_record_parse(str_of(text), &again));
            assert(again.runner == record.runner &&
                   job_is_paused(&again, now) == job_is_paused(&record, now));
        }
    }
    return 0;
}
