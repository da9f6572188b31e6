#include "electctl/job_commands/lookup.h"

#include "core/names.h"

static void report_omitted(const struct jobs_session *session, json_t *counts)
{
    struct buf text = BUF_EMPTY;
    const char *kind;
    json_t *count;
    json_object_foreach(counts, kind, count)
    {
        buf_add_str(&text, text.n > 0 ? STR(", \"") : STR("\""));
        output_escape(&text, kind);
        buf_format(&text, "\" (%lld)", (long long)json_integer_value(count));
    }
    if (text.n > 0) {
        (void)fprintf(stderr,
                      "electctl: leaving out the jobs of other kinds: %.*s; to %s them too, use --kind '*'\n",
                      STR_ARG(buf_str(&text)), session->verb);
    }
    buf_fini(&text);
}

enum outcome jobs_select_all(struct jobs_session *session, json_t *rows)
{
    const struct global_options *global = session->invocation.global;
    session->names_kinds = strcmp(global->kind, "*") == 0;
    struct ctl_job list = {.session = session, .kind = session->names_kinds ? KIND_DEFAULT : global->kind};
    enum err err;
    while ((err = session_list_jobs(&session->connection)) != EA_OK && jobs_tolerates(&list, err)) {
        jobs_session_sleep(session, jobs_retry_delay_ms(session));
    }
    if (err != EA_OK) {
        return jobs_report(&list, err);
    }
    json_t *omitted = json_object();
    size_t i;
    json_t *row;
    json_array_foreach(json_object_get(session->connection.response.json, "jobs"), i, row)
    {
        const char *kind = object_text(row, "kind");
        if (session->names_kinds || strcmp(kind, global->kind) == 0) {
            (void)json_array_append(rows, row);
        } else {
            (void)json_object_set_new(omitted, kind,
                                      json_integer(json_integer_value(json_object_get(omitted, kind)) + 1));
        }
    }
    report_omitted(session, omitted);
    json_decref(omitted);
    if (json_array_size(rows) > 0) {
        return OUTCOME_SUCCESS;
    }
    struct error error;
    (void)error_set(&error, EA_NOT_FOUND, "cannot %s jobs: kind \"%s\" has none; check --kind", session->verb,
                    global->kind);
    return output_error(error.code, str_of(error.text), global->output);
}

static json_t *find(const struct ctl_job *job, const struct invocation *invocation,
                    bool (*matches)(const struct ctl_job *job, struct str kind, struct str name))
{
    struct ctl_session connection;
    json_t *found = NULL;
    size_t i;
    json_t *row;
    session_open_for(&connection, invocation, 0, DIRECT_READ_ALL);
    (void)session_list_jobs(&connection);
    json_array_foreach(json_object_get(connection.response.json, "jobs"), i, row)
    {
        if (found == NULL &&
            matches(job, str_of(object_text(row, "kind")), str_of(object_text(row, "election")))) {
            found = json_incref(row);
        }
    }
    (void)session_close(&connection, OUTCOME_NEGATIVE);
    return found;
}

static bool is_same(const struct ctl_job *job, struct str kind, struct str name)
{
    return str_eq(kind, str_of(job->kind)) && str_eq(name, str_of(job->name));
}

json_t *jobs_find_row(const struct ctl_job *job, const struct invocation *invocation)
{
    return find(job, invocation, is_same);
}

static bool is_similar(const struct ctl_job *job, struct str kind, struct str name)
{
    struct str typed = str_of(job->name);
    return str_eq(typed, name) ||
           (typed.n > kind.n && typed.n - kind.n == 1 + name.n && str_starts(typed, kind) &&
            typed.p[kind.n] == '/' && str_ends(typed, name));
}

/* Appends a word that a shell passes on unchanged. */
static void add_quoted(struct buf *out, const char *word)
{
    buf_add_str(out, STR("'"));
    for (; *word != '\0'; word++) {
        buf_add_str(out, *word == '\'' ? STR("'\"'\"'") : str_from(word, 1));
    }
    buf_add_str(out, STR("'"));
}

void jobs_suggest(struct ctl_job *job, const struct invocation *invocation)
{
    struct direct *direct = job->session->connection.direct;
    json_t *row = direct == NULL || !direct_is_missing(direct) ? find(job, invocation, is_similar) : NULL;
    if (row != NULL) {
        struct buf args = BUF_EMPTY;
        add_quoted(&args, object_text(row, "kind"));
        buf_add_str(&args, object_text(row, "election")[0] == '-' ? STR(" -- ") : STR(" "));
        add_quoted(&args, object_text(row, "election"));
        (void)jobs_fail(job, EA_NOT_FOUND, "no such job in kind \"%s\"; did you mean --kind=%.*s?", job->kind,
                        STR_ARG(buf_str(&args)));
        buf_fini(&args);
        json_decref(row);
    }
}
