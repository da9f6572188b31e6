#include "electctl/pause/write.h"

#include "jobs/record.h"

/* An agent reports a full store like a rate limit, so retries must end. */
#define RETRY_MS 10000

enum pause_write_result pause_write_check(const struct pause_write *write, const char *stored)
{
    struct job_record record;
    if (write->spares_jobs && job_record_parse(str_of(stored), &record)) {
        return PAUSE_WRITE_IS_JOB;
    }
    bool matches = write->expected == NULL || strcmp(stored, write->expected) == 0 ||
                   (write->expected[0] == '\0' && strcmp(stored, write->value) == 0);
    return matches ? PAUSE_WRITE_PENDING : PAUSE_WRITE_MISMATCH;
}

void pause_write_request(const struct pause_write *write, uint64_t token, struct election_request *request)
{
    bool is_compared = write->compared_token == token;
    request->op = is_compared ? OP_SET_CHECKPOINT : OP_GET_CHECKPOINT;
    request->checkpoint = str_of(is_compared ? write->value : "");
}

static void on_read(struct pause_write *write, uint64_t token, const char *stored)
{
    write->compared_token = token;
    if (!write->may_be_stored) {
        job_text_set(write->previous, sizeof write->previous, stored);
        write->result = pause_write_check(write, stored);
    } else if (strcmp(stored, write->value) != 0 && strcmp(stored, write->previous) != 0) {
        /* That leader may have resumed at the new value. A second write would make it repeat its work. */
        (void)error_set(&write->error, EA_HELD, "the lease was lost, and another leader has written since");
        write->result = PAUSE_WRITE_FAILED;
    }
}

bool pause_write_on_response(struct pause_write *write, uint64_t token, const struct error *error,
                             const char *value, struct mono now)
{
    enum err err = error->code;
    bool is_read = write->compared_token != token;
    if (is_read && (err == EA_OK || err == EA_NOT_FOUND)) {
        on_read(write, token, err == EA_OK ? value : "");
        return true;
    }
    if (err == EA_OK) {
        write->result = PAUSE_WRITE_STORED;
        return true;
    }
    bool is_transient = err_retryable(err) && err != EA_FULL;
    write->error = *error;
    write->may_be_stored = write->may_be_stored || (!is_read && is_transient && err != EA_EXHAUSTED);
    if (write->give_up_at.us == 0) {
        write->give_up_at = mono_add_ms(now, RETRY_MS);
    }
    if (!(is_transient || err == EA_HELD || err == EA_NOT_FOUND) || !mono_before(now, write->give_up_at)) {
        write->result = PAUSE_WRITE_FAILED;
    }
    return false;
}
