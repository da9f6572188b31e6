/* electctl jobs: its arguments, the list of jobs, and `jobs show`. */
#include "electctl/jobs.h"

#include "base/mem.h"
#include "core/names.h"
#include "electctl/jobs_change.h"
#include "electctl/jobs_session.h"

/* Records are kept for at least 35 days after a write, so the record outlives any pause. */
#define PAUSE_MAX_US (CONFIG_HOUR_US * 24 * 30)

struct jobs_options {
    int64_t pause_us;
    bool all;
    int64_t wait_us;
};

const struct option options_jobs[] = {
    OPTION(DURATION, struct jobs_options, pause_us, 0, "for", "TIME", NULL,
           "Duration of the pause, at most 30d. Required for pause", .low = CONFIG_SECOND_US,
           .high = PAUSE_MAX_US),
    OPTION(BOOL, struct jobs_options, all, 0, "all", NULL, NULL,
           "Pause or resume every job of the kind, instead of NAME"),
    OPTION(DURATION, struct jobs_options, wait_us, 0, "wait", "TIME", NULL,
           "Time limit for run, pause and resume (default: none, but a requested run must start within 30s)",
           .high = PAUSE_MAX_US),
    OPTION_END(struct jobs_options)};

/* --- reading --- */

/*
 * True if nothing has ever used the store under this key prefix. The URL or the prefix is then probably wrong,
 * and an empty list must not pass a monitoring check.
 */
static bool is_store_unused(struct ctl_session *session)
{
    char id[STORE_ID_BYTES];
    return session->direct != NULL && session->response.result == EA_OK &&
           json_array_size(json_object_get(session->response.json, "jobs")) == 0 &&
           direct_store_id(session->direct, id) && id[0] == '\0' && !direct_has_data(session->direct);
}

static enum outcome list(struct ctl_session *session)
{
    const struct invocation *invocation = session->invocation;
    if (is_store_unused(session)) {
        return output_error(
            EA_NOT_FOUND,
            STR("cannot list jobs: the store has no jobs and no store ID; check its URL and --key-prefix"),
            invocation->global->output);
    }
    const char *kind = command_selected_kind(invocation);
    const json_t *all = json_object_get(session->response.json, "jobs");
    json_t *jobs = json_array();
    bool healthy = true;
    size_t i;
    json_t *job;
    enum outcome outcome = output_failure(&session->response, invocation->global->output);
    json_array_foreach(all, i, job)
    {
        if (kind == NULL || strcmp(object_text(job, "kind"), kind) == 0) {
            healthy = healthy && !jobs_needs_attention(job);
            (void)json_array_append(jobs, job);
        }
    }
    if (outcome == OUTCOME_SUCCESS && invocation->global->output == OUTPUT_JSON) {
        output_json_new(json_pack("{s:O}", "jobs", jobs));
    } else if (outcome == OUTCOME_SUCCESS) {
        jobs_print_list(jobs);
    }
    json_decref(jobs);
    return outcome == OUTCOME_SUCCESS && !healthy ? OUTCOME_NEGATIVE : outcome;
}

static enum outcome show(const struct invocation *invocation, const char *name)
{
    struct jobs_session job;
    char leader[NAME_BYTES_MAX + 1];
    jobs_session_open(&job, invocation, name, DIRECT_READ, MONO_NEVER);
    enum err err = session_submit(&job.session, (struct election_request){.op = OP_INFO});
    job_text_set(leader, sizeof leader, response_text(&job.session.response, "leader"));
    if (err == EA_OK || err == EA_NOT_FOUND) {
        err = jobs_session_read(&job);
    }
    if (err == EA_OK) {
        json_t *view = job_view(str_of(job.session.kind), str_of(name), str_of(leader), &job.record,
                                clock_wall(&clock_system));
        if (invocation->global->output == OUTPUT_JSON) {
            output_json(view);
        } else {
            jobs_print_details(view);
        }
        json_decref(view);
        if (job.record.forgotten) {
            jobs_session_note(&job, "retired with electctl jobs forget, so it is not listed or monitored");
        }
    }
    return jobs_session_close(&job, err);
}

/* --- arguments --- */

/* The bits of option_target.given, in the order of options_jobs. */
enum { GIVEN_FOR = 1, GIVEN_ALL = 2, GIVEN_WAIT = 4 };

static const struct jobs_subcommand {
    const char *name;
    const char *usage;
    uint64_t allowed;
    uint64_t required;
    bool is_read_only;
    enum job_action action;
} subcommands[] = {
    {"show", "NAME", .is_read_only = true},
    {"run", "NAME [--wait TIME]", GIVEN_WAIT, .action = JOB_ACTION_RUN},
    {"pause", "NAME|--all --for TIME [--wait TIME]", GIVEN_FOR | GIVEN_ALL | GIVEN_WAIT, GIVEN_FOR,
     .action = JOB_ACTION_PAUSE},
    {"resume", "NAME|--all [--wait TIME]", GIVEN_ALL | GIVEN_WAIT, .action = JOB_ACTION_RESUME},
    {"forget", "NAME", .action = JOB_ACTION_FORGET},
};

static int run_subcommand(const struct invocation *invocation, const struct jobs_subcommand *subcommand)
{
    const struct jobs_options *options = invocation->command_options;
    uint64_t given = invocation->options[OPTIONS_COMMAND].given;
    if ((given & ~subcommand->allowed) != 0 || (subcommand->required & ~given) != 0 ||
        invocation->n_args != (options->all ? 1 : 2)) {
        struct error error;
        (void)error_set(&error, EA_CONFIG, "usage: electctl jobs %s %s", subcommand->name, subcommand->usage);
        return command_fail(&error);
    }
    if (subcommand->is_read_only) {
        return (int)show(invocation, invocation->args[1]);
    }
    const struct jobs_order order = {
        .invocation = invocation,
        .action = subcommand->action,
        .pause_us = options->pause_us,
        .deadline = (given & GIVEN_WAIT) != 0 ? mono_add_us(clock_mono(&clock_system), options->wait_us)
                                              : MONO_NEVER};
    return (int)(options->all ? jobs_change_all(&order) : jobs_change(&order, invocation->args[1]));
}

int command_jobs(const struct invocation *invocation)
{
    if (invocation->n_args == 0 && invocation->options[OPTIONS_COMMAND].given == 0) {
        struct ctl_session session;
        (void)session_open_jobs(&session, invocation);
        return session_close(&session, list(&session));
    }
    for (size_t i = 0; invocation->n_args > 0 && i < ARRAY_LENGTH(subcommands); i++) {
        if (strcmp(invocation->args[0], subcommands[i].name) == 0) {
            return run_subcommand(invocation, &subcommands[i]);
        }
    }
    struct error error;
    (void)error_set(&error, EA_CONFIG, "usage: electctl jobs %s", invocation->command->arguments);
    return command_fail(&error);
}
