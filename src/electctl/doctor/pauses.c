/* Reports each `electctl pause`, with its host and duration. */
#include "core/pause_name.h"
#include "electctl/doctor/doctor.h"
#include "electctl/session.h"

/* A list has no times. Fencing tokens follow the clock, so the lowest one belongs to the oldest lease. */
static void add_duration(struct ctl_session *session, const json_t *rows, struct buf *text)
{
    const json_t *oldest = json_array_get(rows, 0);
    for (size_t i = 1; i < json_array_size(rows); i++) {
        oldest =
            object_token(json_array_get(rows, i)) < object_token(oldest) ? json_array_get(rows, i) : oldest;
    }
    session->kind = object_text(oldest, "kind");
    const struct election_request request = {.op = OP_INFO,
                                             .election = str_of(object_text(oldest, "election"))};
    if (session_submit(session, request) != EA_OK ||
        strcmp(response_text(&session->response, "leader"), object_text(oldest, "name")) != 0) {
        return;
    }
    struct wall elected = object_time(session->response.json, "elected_at");
    int64_t ms = (clock_wall(&clock_system).us - elected.us) / 1000;
    char span[OUTPUT_DURATION_BYTES];
    if (elected.us != 0) {
        buf_format(text, "; paused for %s", output_duration_ms(ms > 0 ? ms : 0, span));
    }
}

void doctor_report_pauses(struct doctor *doctor, struct ctl_session *session, const json_t *leaders)
{
    json_t *by_id = json_object();
    const char *id;
    json_t *rows;
    for (size_t i = 0; i < json_array_size(leaders); i++) {
        json_t *row = json_array_get(leaders, i);
        struct str key = pause_id(str_of(object_text(row, "name")));
        if (key.n > 0 && json_array_append(json_object_get(by_id, key.p), row) != 0) {
            (void)json_object_set_new(by_id, key.p, json_pack("[O]", row));
        }
    }
    json_object_foreach(by_id, id, rows)
    {
        const json_t *first = json_array_get(rows, 0);
        struct buf text = BUF_EMPTY;
        buf_format(&text, "electctl pause on %.*s holds %s/%s", STR_ARG(name_stem(str_of(id))),
                   object_text(first, "kind"), object_text(first, "election"));
        if (json_array_size(rows) > 1) {
            buf_format(&text, " and %zu more", json_array_size(rows) - 1);
        }
        add_duration(session, rows, &text);
        buf_add(&text, "", 1);
        doctor_report(doctor, GRADE_NOTE, "pause", text.p);
        buf_fini(&text);
    }
    json_decref(by_id);
}
