/* Checks an agent's readiness, metrics and event delivery. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/names.h"
#include "electctl/doctor/doctor.h"
#include "electctl/doctor/metrics_parser.h"
#include "electctl/output.h"
#include "electctl/request.h"
#include "store/store.h"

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
    bool elects; /* a test campaign succeeded */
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
                 "store node %s is %s; check the agent's log, or run electctl doctor --store",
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
    request_send(&patient->agent, "GET", STR("/metrics"), STR(""), &patient->answer);
    if (patient->answer.err != EA_OK || patient->answer.status != 200) {
        patient->doctor->settled = false;
        tell(
            patient, GRADE_NOTE,
            "cannot read /metrics, so the store was not checked; see metric.enable, admin.port and --bearer");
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
        tell(patient, GRADE_WRONG, "%.0f of %.0f file descriptors in use; raise the limit (ulimit -n)", files,
             files_max);
    }
    bool standby = sum_of(&patient->answer, "election_agent_standby") > 0;
    if (standby) {
        tell(patient, GRADE_NOTE,
             "agent is in standby and grants no leases; to activate it, run electctl control set-status "
             "active");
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

/* Sends a campaign or a resignation for the test election. */
static bool submit(struct patient *patient, enum election_op op)
{
    struct election_request request = {.op = op,
                                       .kind = str_of(patient->doctor->shared->kind),
                                       .election = STR(TRIAL),
                                       .candidate = STR(TRIAL),
                                       .term_ms = TRIAL_MS,
                                       .priority = PRIORITY_DEFAULT};
    request_election(&patient->agent, &request, &(struct agent_request_fields){0}, &patient->answer);
    if (op == OP_CAMPAIGN && patient->answer.result != EA_OK) {
        tell(patient, GRADE_WRONG, "test election failed: %s",
             patient->answer.err != EA_OK ? patient->answer.error.text
                                          : response_text(&patient->answer, "message"));
    }
    return patient->answer.result == EA_OK;
}

/* Causes a leader change and waits for its event. The first can be lost while a new agent subscribes to its store. */
static bool delivers_change(struct patient *patient, struct trial *trial)
{
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        patient->elects = submit(patient, OP_CAMPAIGN);
        if (!patient->elects) {
            return false;
        }
        (void)submit(patient, OP_RESIGN);
        if (wait_for_events(trial, 2)) {
            return true;
        }
    }
    return false;
}

static void try_election(struct patient *patient)
{
    struct trial trial = {.loop = patient->agent.loop, .timer = {.fire = too_late}};
    struct buf path = BUF_EMPTY;
    agent_request_path(&path, "election", str_of(patient->doctor->shared->kind), STR(TRIAL));
    buf_add_str(&path, STR("/events"));
    trial.events = (struct http_request){
        .method = "GET",
        .path = buf_str(&path),
        .deadline = mono_add_ms(loop_refresh(trial.loop), 2 * EVENT_MS),
        .event = on_event,
        .silence_ms = SILENCE_MS,
        .done = on_done,
        .user = &trial,
    };
    http_send(patient->agent.client, &trial.events);
    buf_fini(&path);
    /* The present state may come at once all the same: proxies pass on what arrives with the answer's head. */
    bool opened = wait_for_events(&trial, 1);
    bool heard = opened && delivers_change(patient, &trial);
    http_cancel(&trial.events);
    if (trial.over && trial.events.err != EA_OK) {
        tell(patient, GRADE_WRONG, "event stream failed: %s", trial.events.error.text);
    } else if (trial.over) {
        tell(patient, GRADE_WRONG, "event stream rejected with HTTP %d%s", trial.events.status,
             trial.events.status == 401 || trial.events.status == 403 ? "; check --bearer and --kind" : "");
    } else if (!heard && (!opened || patient->elects)) {
        tell(patient, GRADE_WRONG,
             "no event received within 3 s; if a proxy is in the path, disable response buffering (nginx: "
             "proxy_buffering off, and no proxy_ignore_headers X-Accel-Buffering)");
    }
}

/* --- an agent --- */

static void read_store_id(struct patient *patient, char id[STORE_ID_BYTES])
{
    request_send(&patient->agent, "GET", STR("/status"), STR(""), &patient->answer);
    (void)snprintf(id, STORE_ID_BYTES, "%s", response_text(&patient->answer, "store_id"));
    if (id[0] != '\0') {
        (void)json_object_set_new_nocheck(patient->doctor->store_ids, patient->about,
                                          output_json_string(str_of(id)));
    }
}

static void examine(struct patient *patient)
{
    char version[SAMPLE_LABEL_BYTES];
    request_send(&patient->agent, "GET", STR("/readyz"), STR(""), &patient->answer);
    int64_t took_us = patient->answer.took_us;
    int status = patient->answer.status;
    if (patient->answer.err != EA_OK) {
        tell(patient, GRADE_WRONG, "agent unreachable: %s", patient->answer.error.text);
        return;
    }
    if (patient->answer.json == NULL || (status != 200 && status != 503)) {
        tell(patient, GRADE_WRONG, "the server is not an election agent (HTTP %d)", status);
        return;
    }
    if (status == 503) {
        tell(patient, GRADE_WRONG, "agent not ready: %s", response_text(&patient->answer, "message"));
    }
    bool standby = look_at_metrics(patient, version);
    if (status == 200) {
        char id[STORE_ID_BYTES];
        read_store_id(patient, id);
        tell(patient, GRADE_GOOD, "version %s, ready, latency %.1f ms%s%s",
             version[0] != '\0' ? version : "unknown", (double)took_us / 1000,
             id[0] != '\0' ? ", store ID " : "", id);
        if (!standby) {
            try_election(patient);
        }
    }
}

static bool open_patient(struct patient *patient, struct str host)
{
    struct error error = ERROR_NONE;
    (void)snprintf(patient->about, sizeof patient->about, "%.*s",
                   (int)(host.n < ABOUT_BYTES ? host.n : ABOUT_BYTES - 1), host.p);
    if (request_open(&patient->agent, patient->doctor->shared, host, ANSWER_MS, &error) != EA_OK) {
        tell(patient, GRADE_WRONG, "%s", error.text);
        return false;
    }
    return true;
}

static void close_patient(struct patient *patient)
{
    response_fini(&patient->answer);
    request_close(&patient->agent);
}

bool doctor_agent(struct doctor *doctor, struct str host)
{
    struct patient patient = {.doctor = doctor};
    if (open_patient(&patient, host)) {
        examine(&patient);
    }
    close_patient(&patient);
    return patient.elects;
}

/* On one store, campaigns under one name share a lease. The third campaign shows that the lease did not change meanwhile. */
void doctor_compare_agents(struct doctor *doctor, struct str first, struct str second)
{
    struct patient patients[2] = {{.doctor = doctor}, {.doctor = doctor}};
    uint64_t tokens[3] = {0};
    bool opened = open_patient(&patients[0], first) && open_patient(&patients[1], second);
    bool complete = opened;
    for (unsigned i = 0; i < 3 && complete; i++) {
        struct patient *patient = &patients[i % 2];
        complete = submit(patient, OP_CAMPAIGN) &&
                   str_to_u64(str_of(response_text(&patient->answer, "token")), &tokens[i]);
    }
    if (complete && tokens[0] == tokens[2] && tokens[0] != tokens[1]) {
        tell(&patients[1], GRADE_WRONG,
             "split brain: this agent and %s granted separate leases for one election; configure the same "
             "shared store and key_prefix on both",
             patients[0].about);
    }
    for (unsigned i = 0; i < 2; i++) {
        if (opened) {
            (void)submit(&patients[i], OP_RESIGN);
        }
        close_patient(&patients[i]);
    }
}
