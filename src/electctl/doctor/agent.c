/* Checks an agent's readiness, metrics and event delivery. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "electctl/doctor/doctor.h"
#include "electctl/doctor/metrics_parser.h"
#include "electctl/request.h"

#define ANSWER_MS   INT64_C(5000)
#define EVENT_MS    INT64_C(3000) /* an agent tells the present state at once */
#define SILENCE_MS  INT64_C(40000)
#define FILES_FULL  0.9
#define ABOUT_BYTES 300
#define TRIAL       "electctl-doctor" /* the election and its only candidate */
#define TRIAL_MS    10000

struct patient {
    struct doctor *doctor;
    char about[ABOUT_BYTES];
    struct request_client agent;
    struct response answer;
};

static void __attribute__((format(printf, 3, 4)))
tell(struct patient *patient, enum grade grade, const char *format, ...)
{
    struct buf text = BUF_EMPTY;
    va_list args;
    va_start(args, format);
    int n = vsnprintf(NULL, 0, format, args);
    va_end(args);
    size_t room = n >= 0 ? (size_t)n + 1 : 1;
    buf_reserve(&text, room)[0] = '\0';
    va_start(args, format);
    (void)vsnprintf(text.p, room, format, args);
    va_end(args);
    doctor_tell(patient->doctor, grade, patient->about, text.p);
    buf_fini(&text);
}

/* --- metrics --- */

static double sum_of(const struct response *answer, const char *name)
{
    struct str rest = buf_str(&answer->text);
    struct sample sample;
    double sum = 0;
    while (metrics_parser_next(&rest, name, &sample)) {
        sum += sample.value;
    }
    return sum;
}

static void look_at_nodes(struct patient *patient)
{
    struct str rest = buf_str(&patient->answer.text);
    struct sample sample;
    char node[SAMPLE_LABEL_BYTES];
    char state[SAMPLE_LABEL_BYTES];
    while (metrics_parser_next(&rest, "election_agent_store_node_state", &sample)) {
        if (sample.value > 0 && strcmp(metrics_parser_label(&sample, "state", state), "up") != 0) {
            patient->doctor->settled = false;
            tell(patient, strcmp(state, "down") == 0 ? GRADE_WRONG : GRADE_NOTE,
                 "its store's node %s is %s: the agent's log says why, and electctl doctor --redis looks at "
                 "it",
                 metrics_parser_label(&sample, "node", node), state);
        }
    }
}

/* True: the agent stands by. */
static bool look_at_metrics(struct patient *patient, char version[SAMPLE_LABEL_BYTES])
{
    struct str rest;
    struct sample sample;
    version[0] = '\0';
    request_send(&patient->agent, "GET", STR("/metrics"), NULL, &patient->answer);
    if (patient->answer.err != EA_OK || patient->answer.status != 200) {
        patient->doctor->settled = false;
        tell(patient, GRADE_NOTE,
             "it shows no metrics here (metric.enable, admin.port): its store was not looked at");
        return false;
    }
    rest = buf_str(&patient->answer.text);
    if (metrics_parser_next(&rest, "election_agent_build_info", &sample)) {
        (void)json_object_set_new(patient->doctor->versions,
                                  metrics_parser_label(&sample, "version", version), json_true());
    }
    look_at_nodes(patient);
    double files = sum_of(&patient->answer, "process_open_fds");
    double files_max = sum_of(&patient->answer, "process_max_fds");
    if (files_max > 0 && files > files_max * FILES_FULL) {
        tell(patient, GRADE_WRONG,
             "it has %.0f of %.0f files and connections open: raise its limit (ulimit -n)", files, files_max);
    }
    bool standby = sum_of(&patient->answer, "election_agent_standby") > 0;
    if (standby) {
        tell(patient, GRADE_NOTE,
             "it stands by, and elects nobody: electctl control set-status active changes that");
    }
    return standby;
}

/* --- a trial election, and what is told of it --- */

struct trial {
    struct http_request events;
    struct loop_timer timer;
    struct loop *loop;
    unsigned heard;
    bool waits;
    bool over;
};

static void on_news(struct trial *trial)
{
    if (trial->waits) { /* else another question runs the loop */
        loop_stop(trial->loop);
    }
}

static void on_event(struct http_request *request, const struct sse_event *event)
{
    struct trial *trial = request->user;
    trial->heard++;
    on_news(trial);
}

static void on_done(struct http_request *request)
{
    struct trial *trial = request->user;
    trial->over = true;
    on_news(trial);
}

static void too_late(struct loop *loop, struct loop_timer *timer)
{
    loop_stop(loop);
}

/* Until so many events are heard, or nothing more will be. */
static bool wait_for_events(struct trial *trial, unsigned wanted)
{
    struct mono until = mono_add_ms(loop_refresh(trial->loop), EVENT_MS);
    loop_timer_start(trial->loop, &trial->timer, until);
    trial->waits = trial->heard < wanted && !trial->over;
    while (trial->waits) {
        loop_run(trial->loop);
        bool late = !mono_before(loop_refresh(trial->loop), until);
        trial->waits = trial->heard < wanted && !trial->over && !late;
    }
    loop_timer_stop(trial->loop, &trial->timer);
    return trial->heard >= wanted;
}

/* A change that there is something to tell of. False: nobody could be elected, which is told. */
static bool elect_somebody(struct patient *patient)
{
    char path[] = "/election/default/" TRIAL;
    json_t *body = json_pack("{s:s,s:i}", "candidate", TRIAL, "term", TRIAL_MS);
    request_send(&patient->agent, "POST", str_of(path), body, &patient->answer);
    json_decref(body);
    if (patient->answer.err != EA_OK || patient->answer.status != 200) {
        tell(patient, GRADE_WRONG, "a trial election failed: %s",
             patient->answer.err != EA_OK ? patient->answer.error.text
                                          : response_text(&patient->answer, "message"));
        return false;
    }
    body = json_pack("{s:s,s:s}", "leader", TRIAL, "token", response_text(&patient->answer, "token"));
    request_send(&patient->agent, "DELETE", str_of(path), body, &patient->answer);
    json_decref(body);
    return true;
}

static void try_election(struct patient *patient)
{
    struct trial trial = {.loop = patient->agent.loop, .timer = {.fire = too_late}};
    trial.events = (struct http_request){
        .method = "GET",
        .path = STR("/election/default/" TRIAL "/events"),
        .deadline = mono_add_ms(loop_refresh(trial.loop), 2 * EVENT_MS),
        .event = on_event,
        .silence_ms = SILENCE_MS,
        .done = on_done,
        .user = &trial,
    };
    http_send(patient->agent.client, &trial.events);
    /* The present state may come at once all the same: proxies pass on what arrives with the answer's head. */
    bool heard = wait_for_events(&trial, 1) && elect_somebody(patient) && wait_for_events(&trial, 2);
    http_cancel(&trial.events);
    if (trial.over) {
        tell(patient, GRADE_WRONG, "it tells no events: %s",
             trial.events.err != EA_OK ? trial.events.error.text : "the stream was refused");
    } else if (!heard && (patient->answer.err == EA_OK && patient->answer.status == 200)) {
        tell(patient, GRADE_WRONG,
             "events are held back on their way, by a proxy that buffers: let it pass them on (nginx: "
             "proxy_buffering off, and no proxy_ignore_headers X-Accel-Buffering), or go around it");
    }
}

/* --- an agent --- */

static void examine(struct patient *patient, bool expected)
{
    char version[SAMPLE_LABEL_BYTES];
    request_send(&patient->agent, "GET", STR("/readyz"), NULL, &patient->answer);
    int64_t took_us = patient->answer.took_us;
    int status = patient->answer.status;
    if (patient->answer.err != EA_OK) {
        tell(patient, expected ? GRADE_WRONG : GRADE_NOTE, "no agent answers: %s",
             patient->answer.error.text);
        return;
    }
    if (patient->answer.json == NULL || (status != 200 && status != 503)) {
        tell(patient, GRADE_WRONG, "who answers is no election agent (status %d)", status);
        return;
    }
    if (status == 503) {
        tell(patient, GRADE_WRONG, "it is not ready: %s", response_text(&patient->answer, "message"));
    }
    bool standby = look_at_metrics(patient, version);
    if (status == 200) {
        tell(patient, GRADE_GOOD, "version %s, ready, answers in %.1f ms",
             version[0] != '\0' ? version : "unknown", (double)took_us / 1000);
        if (!standby) {
            try_election(patient);
        }
    }
}

void doctor_agent(struct doctor *doctor, struct str host, bool expected)
{
    struct patient patient = {.doctor = doctor};
    struct error error = ERROR_NONE;
    (void)snprintf(patient.about, sizeof patient.about, "%.*s",
                   (int)(host.n < ABOUT_BYTES ? host.n : ABOUT_BYTES - 1), host.p);
    if (request_open(&patient.agent, doctor->shared, host, ANSWER_MS, &error) != EA_OK) {
        tell(&patient, GRADE_WRONG, "%s", error.text);
        return;
    }
    examine(&patient, expected);
    response_fini(&patient.answer);
    request_close(&patient.agent);
}
