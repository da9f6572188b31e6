/* electctl jobs: its arguments, the list of jobs, and `jobs show`. */
#include "electctl/job_commands/jobs.h"

#include "base/mem.h"
#include "core/names.h"
#include "electctl/job_commands/change.h"
#include "electctl/job_commands/lookup.h"

#define PAUSE_MAX_US (CONFIG_HOUR_US * 24 * 30)

struct jobs_options {
    int64_t pause_us;
    bool all;
    int64_t wait_us;
    bool cancel;
};

const struct option options_jobs[] = {
    OPTION(DURATION, struct jobs_options, pause_us, 0, "for", "TIME", NULL,
           "Duration of the pause, at most 30d. Required for pause", .low = CONFIG_SECOND_US,
           .high = PAUSE_MAX_US),
    OPTION(BOOL, struct jobs_options, all, 0, "all", NULL, NULL,
           "Pause or resume every job of the kind, instead of NAME. --kind '*' covers all kinds"),
    OPTION(DURATION, struct jobs_options, wait_us, 0, "wait", "TIME", NULL,
           "Time limit for run, pause and resume (default: 2m for an outage, and 30s for the start of a "
           "requested run)",
           .high = PAUSE_MAX_US),
    OPTION(BOOL, struct jobs_options, cancel, 0, "cancel", NULL, NULL,
           "With pause, also cancel the current run"),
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

static enum outcome print_list(struct ctl_session *session)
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

static enum outcome list(const struct invocation *invocation)
{
    struct ctl_session session;
    session_open_for(&session, invocation, 0, DIRECT_READ_ALL);
    (void)session_list_jobs(&session);
    return (enum outcome)session_close(&session, print_list(&session));
}

/* Returns NULL and sets *err if the job cannot be read. */
static json_t *read_view(struct ctl_job *job, const struct invocation *invocation, enum err *err)
{
    const struct ctl_response *response = &job->session->connection.response;
    char leader[NAME_BYTES_MAX + 1];
    *err = jobs_submit(job, (struct election_request){.op = OP_INFO});
    bool is_in_hold_off = election_block_parse(str_of(response_text(response, "blocked"))) == BLOCK_HOLD_OFF;
    job_text_set(leader, sizeof leader, response_text(response, "leader"));
    if (*err == EA_OK || *err == EA_NOT_FOUND) {
        *err = jobs_read(job);
    }
    if (*err == EA_NOT_FOUND) {
        jobs_suggest(job, invocation);
    }
    if (*err == EA_OK) {
        return job_view(str_of(job->kind), str_of(job->name), str_of(leader), &job->record,
                        clock_wall(&clock_system));
    }
    /* During a hold-off, a store rejects the read of one record, but may still list it. */
    json_t *row = is_in_hold_off && *err == EA_UNAVAILABLE ? jobs_find_row(job, invocation) : NULL;
    if (row != NULL) {
        *err = EA_OK;
        jobs_note(job, "the store is in its hold-off, and may have lost the latest changes");
    }
    return row;
}

static enum outcome show(const struct invocation *invocation)
{
    struct jobs_session session;
    struct ctl_job job = {.session = &session, .kind = invocation->global->kind, .name = invocation->args[1]};
    enum err err;
    jobs_session_open(&session, invocation, job.name, DIRECT_READ, MONO_NEVER);
    json_t *view = read_view(&job, invocation, &err);
    if (view != NULL && invocation->global->output == OUTPUT_JSON) {
        output_json(view);
    } else if (view != NULL) {
        jobs_print_details(view);
    }
    json_decref(view);
    if (job.record.forgotten) {
        jobs_note(&job, "retired, so it is not listed or monitored");
    }
    return (enum outcome)session_close(&session.connection, jobs_report(&job, err));
}

/* --- arguments --- */

/* The bits of option_target.given, in the order of options_jobs. */
enum { GIVEN_FOR = 1, GIVEN_ALL = 2, GIVEN_WAIT = 4, GIVEN_CANCEL = 8 };

static const struct jobs_subcommand {
    const char *name;
    const char *usage;
    const char *help;
    uint64_t allowed;
    uint64_t required;
    enum outcome (*read)(const struct invocation *invocation); /* NULL if it changes the record */
    enum job_action action;
} subcommands[] = {
    {"list", "",
     "List the jobs and what happens next. Exits with 1 if one has failed or is overdue. This is the "
     "default.",
     .read = list},
    {"show", " NAME", "Show the next run or retry, the last failure and the last 30 results.", .read = show},
    {"run", " NAME [--wait TIME]",
     "Retry a service's failed run, follow a retry that is in progress, or else start an additional run. "
     "Exits with 0 "
     "only for a success.",
     GIVEN_WAIT, .action = JOB_ACTION_RUN},
    {"pause", " NAME|--all --for TIME [--cancel] [--wait TIME]",
     "Suspend runs, retries and alerts, and return when no run is in progress. --all shortens no pause.",
     GIVEN_FOR | GIVEN_ALL | GIVEN_WAIT | GIVEN_CANCEL, GIVEN_FOR, .action = JOB_ACTION_PAUSE},
    {"resume", " NAME|--all [--wait TIME]",
     "End the pause, after which the latest missed time runs. --all ends every pause, however long.",
     GIVEN_ALL | GIVEN_WAIT, .action = JOB_ACTION_RESUME},
    {"forget", " NAME", "Remove a retired job from lists and alerts, until it runs again.",
     .action = JOB_ACTION_FORGET},
};

void jobs_write_help(struct buf *out)
{
    buf_add_str(out, STR("\nSubcommands:\n"));
    for (size_t i = 0; i < ARRAY_LENGTH(subcommands); i++) {
        buf_format(out, "  %s%s", subcommands[i].name, subcommands[i].usage);
        help_write_wrapped(str_of(subcommands[i].help), out);
    }
}

static int run_subcommand(const struct invocation *invocation, const struct jobs_subcommand *subcommand)
{
    const struct jobs_options *options = invocation->command_options;
    uint64_t given = invocation->options[OPTIONS_COMMAND].given;
    if ((given & ~subcommand->allowed) != 0 || (subcommand->required & ~given) != 0 ||
        invocation->n_args != (options->all || subcommand->read == list ? 1 : 2)) {
        struct error error;
        (void)error_set(&error, EA_CONFIG, "usage: electctl jobs %s%s", subcommand->name, subcommand->usage);
        return command_fail(&error);
    }
    if (subcommand->read != NULL) {
        return (int)subcommand->read(invocation);
    }
    return (int)jobs_change(&(struct jobs_order){
        .invocation = invocation,
        .action = subcommand->action,
        .is_for_all = options->all,
        .cancels = options->cancel,
        .pause_us = options->pause_us,
        .deadline = (given & GIVEN_WAIT) != 0 ? mono_add_us(clock_mono(&clock_system), options->wait_us)
                                              : MONO_NEVER});
}

int command_jobs(const struct invocation *invocation)
{
    if (invocation->n_args == 0 && invocation->options[OPTIONS_COMMAND].given == 0) {
        return (int)list(invocation);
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
