/* electctl checkpoints import. */
#include <errno.h>

#include "electctl/checkpoints/checkpoints.h"
#include "electctl/checkpoints/file.h"
#include "electctl/checkpoints/list.h"
#include "electctl/checkpoints/writer.h"
#include "electctl/pause/child.h"
#include "electctl/pause/report.h"
#include "electctl/pause/state.h"

#define TERM_MS    15000
#define READ_BYTES 65536
#define RETRY_MS   10000
#define POLL_MS    200

struct checkpoint_import {
    struct ctl_session session;
    struct checkpoint_writer writer;
    bool replaces;
    json_t *values;  /* the targets of the writer */
    json_t *options; /* the rows whose options must be set */
    size_t unchanged;
};

/* --- the file --- */

/* Returns 0 or an errno value. */
static int read_file(const char *path, struct buf *text)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (file == NULL) {
        return errno;
    }
    while (!feof(file) && !ferror(file) && text->n <= CHECKPOINT_FILE_BYTES_MAX) {
        char *end = buf_reserve(text, READ_BYTES);
        text->n += fread(end, 1, READ_BYTES, file);
    }
    int errnum = ferror(file) ? errno : text->n > CHECKPOINT_FILE_BYTES_MAX ? EFBIG : 0;
    if (file != stdin) {
        (void)fclose(file);
    }
    return errnum; // NOLINT(clang-analyzer-unix.Stream): fopen() never returns stdin
}

static json_t *load(const struct invocation *invocation)
{
    const char *path = invocation->args[1];
    struct buf text = BUF_EMPTY;
    struct buf problem = BUF_EMPTY;
    int errnum = read_file(path, &text);
    json_t *rows = errnum == 0 ? checkpoint_file_parse(buf_str(&text), &problem) : NULL;
    if (rows == NULL) {
        (void)checkpoints_fail(invocation, EA_INVALID, "cannot import \"%s\": %s", path,
                               errnum != 0 ? strerror(errnum) : problem.p);
    } else if (json_object_size(rows) == 0) { /* A mistyped path of an embedded store exports nothing. */
        (void)checkpoints_fail(
            invocation, EA_INVALID,
            "cannot import \"%s\": the file has no entries; check that it was exported from "
            "the right store, or skip the import if you use no checkpoints, jobs or election options",
            path);
        json_decref(rows);
        rows = NULL;
    }
    buf_fini(&text);
    buf_fini(&problem);
    return rows;
}

/* --- the comparison with the store --- */

static enum outcome plan_value(struct checkpoint_import *import, json_t *row, const json_t *stored)
{
    const char *value = object_text(row, "value");
    const char *current = object_text(stored, "value");
    struct job_record record;
    bool is_job = job_record_parse(str_of(current[0] != '\0' ? current : value), &record);
    /* A leader can be ahead of its checkpoint, and resumes there only if it is stopped. */
    bool must_rewind = import->replaces && !is_job && object_text(stored, "leader")[0] != '\0';
    if (value[0] == '\0' || (strcmp(value, current) == 0 && !must_rewind)) {
        import->unchanged += value[0] != '\0';
        return OUTCOME_SUCCESS;
    }
    (void)json_object_set_new(row, "is_job", json_boolean(is_job));
    (void)json_object_set_new(row, "is_command", json_boolean(record.runner == JOB_RUNNER_COMMAND));
    (void)json_array_append(import->values, row);
    return checkpoint_writer_check(&import->writer, row, current);
}

static enum outcome plan_options(struct checkpoint_import *import, json_t *row, const json_t *stored)
{
    struct election_options wanted = checkpoint_options(row);
    struct election_options current = checkpoint_options(stored);
    char key[CHECKPOINT_KEY_BYTES];
    if (!election_options_are_set(&wanted) || checkpoint_options_equal(row, stored)) {
        return OUTCOME_SUCCESS;
    }
    (void)json_array_append(import->options, row);
    return import->replaces || !election_options_are_set(&current)
               ? OUTCOME_SUCCESS
               : checkpoints_fail(import->session.invocation, EA_HELD,
                                  "cannot set the options of \"%s\": it has other options%s",
                                  checkpoint_key(row, key), import->writer.mismatch_advice);
}

static enum outcome plan(struct checkpoint_import *import, json_t *rows)
{
    json_t *listed = checkpoints_list(&import->session, NULL, NULL);
    json_t *stored = json_object();
    enum outcome outcome =
        output_failure(&import->session.response, import->session.invocation->global->output);
    for (size_t i = 0; i < json_array_size(listed); i++) {
        (void)pause_rows_add(stored, json_array_get(listed, i));
    }
    for (void *at = json_object_iter(rows); at != NULL && outcome == OUTCOME_SUCCESS;
         at = json_object_iter_next(rows, at)) {
        const json_t *current = json_object_get(stored, json_object_iter_key(at));
        outcome = plan_value(import, json_object_iter_value(at), current);
        outcome =
            outcome != OUTCOME_SUCCESS ? outcome : plan_options(import, json_object_iter_value(at), current);
    }
    json_decref(stored);
    json_decref(listed);
    return outcome;
}

/* --- writing --- */

static int set_options(struct ctl_session *session, const json_t *row)
{
    const struct election_request request = {.op = OP_SET_OPTIONS,
                                             .election = str_of(object_text(row, "election")),
                                             .options = checkpoint_options(row)};
    struct mono deadline = mono_add_ms(pause_now(), RETRY_MS);
    char key[CHECKPOINT_KEY_BYTES];
    int number = pause_child_take_signal();
    if (number != 0) {
        return STATUS_SIGNAL + number;
    }
    session->kind = object_text(row, "kind");
    enum err err;
    while (err_retryable(err = session_submit(session, request)) && mono_before(pause_now(), deadline)) {
        session_wait(session, POLL_MS);
    }
    return err == EA_OK
               ? 0
               : (int)checkpoints_fail(session->invocation, err, "cannot set the options of \"%s\": %s",
                                       checkpoint_key(row, key), pause_cause(&session->response));
}

/* The options follow the values, so that a lock delay cannot block the repetition of a killed import. */
static int write_all(struct checkpoint_import *import)
{
    int status = checkpoint_writer_run(&import->writer, import->values);
    size_t stored = import->writer.stored;
    size_t n_options = json_array_size(import->options);
    for (size_t i = 0; i < n_options && status == 0; i++) {
        status = set_options(&import->session, json_array_get(import->options, i));
    }
    if (status != 0) {
        pause_report("import incomplete: %zu of %zu checkpoints stored; repeat it to continue", stored,
                     json_array_size(import->values));
    } else if (import->session.invocation->global->output == OUTPUT_JSON) {
        output_json_new(json_pack("{s:I,s:I,s:I}", "stored", (json_int_t)stored, "unchanged",
                                  (json_int_t)import->unchanged, "options", (json_int_t)n_options));
    } else {
        (void)printf("checkpoints stored: %zu, unchanged: %zu; options set: %zu\n", stored, import->unchanged,
                     n_options);
    }
    return status;
}

/* Only DIRECT_WRITE initializes an empty store, and it is limited to one election. */
static void open_session(struct ctl_session *session, const struct invocation *invocation)
{
    char id[STORE_ID_BYTES];
    session_open_for(session, invocation, 0, DIRECT_WRITE);
    if (session->direct != NULL && direct_store_id(session->direct, id)) {
        (void)session_close(session, OUTCOME_SUCCESS);
        session_open_for(session, invocation, 0, DIRECT_CHANGE_ALL);
    }
}

int checkpoints_import(const struct invocation *invocation)
{
    const struct checkpoints_options *options = invocation->command_options;
    json_t *rows = load(invocation);
    if (rows == NULL) {
        return OUTCOME_USAGE_ERROR;
    }
    struct checkpoint_import import = {
        .writer = {.session = &import.session,
                   .term_ms = options->term_us > 0 ? (int32_t)(options->term_us / 1000) : TERM_MS,
                   .drain_ms = (int32_t)(options->drain_us / 1000),
                   .expected = options->replaces ? NULL : "",
                   .mismatch_advice = "; remove the entry from the file, or use --replace"},
        .replaces = options->replaces,
        .values = json_array(),
        .options = json_array()};
    open_session(&import.session, invocation);
    int status = (int)plan(&import, rows);
    status = status != 0 ? status : write_all(&import);
    (void)session_close(&import.session, OUTCOME_SUCCESS);
    json_decref(import.values);
    json_decref(import.options);
    json_decref(rows);
    return status;
}
