/* electctl doctor: collects and prints findings about agents (agent.c) and about the store. */
#include "electctl/doctor/doctor.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "client/settings.h"
#include "core/names.h"
#include "electctl/destination/destination.h"
#include "electctl/destination/settings.h"
#include "electctl/direct/direct.h"
#include "electctl/leaders.h"
#include "electctl/output.h"
#include "electctl/standby.h"
#include "net/loop.h"
#include "store/redis/doctor/examine.h"

#define RETRY_MS        1000
#define LIST_TIMEOUT_MS 3000
#define LEADERS_MAX     50000

struct doctor_options {
    int64_t wait_us;
};

const struct option options_doctor[] = {
    OPTION(DURATION, struct doctor_options, wait_us, 'w', "wait", "TIME", "0",
           "Repeat the checks for this long, until all pass and agents report every store node as up",
           .low = 0, .high = INT64_C(86400) * 1000000),
    OPTION_END(struct doctor_options)};

/* --- findings --- */

static const char *const grades[] = {[GRADE_GOOD] = "ok", [GRADE_NOTE] = "note", [GRADE_WRONG] = "wrong"};

void doctor_report(struct doctor *doctor, enum grade grade, const char *about, const char *text)
{
    doctor->healthy = doctor->healthy && grade != GRADE_WRONG;
    (void)json_array_append_new(doctor->findings, json_pack("{s:s,s:o,s:o}", "grade", grades[grade], "about",
                                                            output_json_string(str_of(about)), "text",
                                                            output_json_string(str_of(text))));
}

static void print_findings(const struct doctor *doctor)
{
    struct output_table table = {.columns = 3};
    size_t i;
    json_t *finding;
    json_array_foreach(doctor->findings, i, finding)
    {
        const char *grade = object_text(finding, "grade");
        enum text_style style = strcmp(grade, grades[GRADE_GOOD]) == 0    ? STYLE_GOOD
                                : strcmp(grade, grades[GRADE_WRONG]) == 0 ? STYLE_BAD
                                                                          : STYLE_PLAIN;
        output_table_add(&table, style, grade);
        output_table_add(&table, STYLE_HEAD, object_text(finding, "about"));
        output_table_add(&table, STYLE_PLAIN, object_text(finding, "text"));
    }
    output_table_print(&table, stdout);
}

/* --- Redis --- */

struct redis_check {
    struct doctor *doctor;
    struct loop *loop;
};

static void on_finding(void *user, enum redis_grade grade, const char *server, const char *text)
{
    static const enum grade grade_of[] = {
        [REDIS_GOOD] = GRADE_GOOD, [REDIS_NOTE] = GRADE_NOTE, [REDIS_WRONG] = GRADE_WRONG};
    const struct redis_check *examination = user;
    doctor_report(examination->doctor, grade_of[grade], server != NULL ? server : "redis", text);
}

static void on_redis_standby(void *user, struct str name, struct str text, uint64_t version)
{
    const struct redis_check *examination = user;
    standby_record(examination->doctor->standby_states, name, text, version);
}

static void on_done(void *user)
{
    const struct redis_check *examination = user;
    loop_stop(examination->loop);
}

static enum err examine_redis(struct doctor *doctor, const struct election_settings *settings,
                              struct error *error)
{
    struct redis_check examination = {.doctor = doctor};
    struct redis_examination *redis;
    enum err err = loop_new(&examination.loop, &(struct loop_options){0}, error);
    if (err != EA_OK) {
        return err;
    }
    struct redis_examine_options options = {
        .loop = examination.loop,
        .redis = settings->redis,
        .on_finding = on_finding,
        .on_standby_state = on_redis_standby,
        .done = on_done,
        .user = &examination,
    };
    err = redis_examine(&redis, &options, error);
    if (err == EA_OK) {
        loop_run(examination.loop);
        doctor->is_recovering = redis_examination_found_recovery(redis);
        redis_examination_free(redis);
    }
    loop_free(examination.loop);
    return err;
}

/* --- PostgreSQL --- */

static void on_postgres_finding(void *user, enum postgres_grade grade, const char *text)
{
    static const enum grade grade_of[] = {
        [POSTGRES_OK] = GRADE_GOOD, [POSTGRES_NOTE] = GRADE_NOTE, [POSTGRES_WRONG] = GRADE_WRONG};
    doctor_report(user, grade_of[grade], "postgres", text);
}

static void on_postgres_standby(void *user, struct str name, struct str text, uint64_t version)
{
    const struct doctor *doctor = user;
    standby_record(doctor->standby_states, name, text, version);
}

/* --- the command --- */

/* Standby is only a note, because it is the normal state of a second site. */
static void report_standby(struct doctor *doctor)
{
    char text[STANDBY_TEXT_BYTES];
    json_t *names = standby_names(doctor->standby_states);
    for (size_t i = 0; i < json_array_size(names); i++) {
        doctor_report(doctor, GRADE_NOTE, "agents", standby_describe(json_array_get(names, i), text));
    }
    json_decref(names);
}

static enum err examine_store(struct doctor *doctor, const struct election_config *config,
                              struct error *error)
{
    struct election_settings settings;
    doctor->standby_states = json_object();
    enum err err = settings_load(&settings, config, error);
    if (err == EA_OK && settings.driver == &store_postgres_ops) {
        log_set_level(LOG_ERROR); /* the warnings about the URL become findings */
        err = postgres_examine(&settings.postgres, on_postgres_finding, on_postgres_standby, doctor, error);
    } else if (err == EA_OK) {
        err = examine_redis(doctor, &settings, error);
    }
    report_standby(doctor);
    json_decref(doctor->standby_states);
    settings_fini(&settings);
    return err;
}

/* Returns true if both sides report the IDs of their servers, and have none in common. */
static bool uses_other_servers(const json_t *agents_ids, const uint64_t ids[STORE_SERVERS_MAX])
{
    bool any = false;
    for (size_t i = 0; i < STORE_SERVERS_MAX; i++) {
        char text[STORE_ID_BYTES];
        (void)snprintf(text, sizeof text, "%016" PRIx64, ids[i]);
        if (json_object_get(agents_ids, text) != NULL) {
            return false;
        }
        any = any || ids[i] != 0;
    }
    return any && json_object_size(agents_ids) > 0;
}

static void compare_store_ids(struct doctor *doctor, const struct invocation *invocation,
                              const struct election_config *config)
{
    struct direct *direct;
    char id[STORE_ID_BYTES];
    uint64_t server_ids[STORE_SERVERS_MAX] = {0};
    char text[300];
    const char *host;
    json_t *agents_id;
    if (direct_open(&direct, invocation, config, DIRECT_READ, &(struct error){0}) != EA_OK) {
        return; /* examine_store() has reported the cause */
    }
    bool available = direct_store_id(direct, id);
    direct_server_ids(direct, server_ids);
    direct_close(direct);
    json_object_foreach(doctor->store_ids, host, agents_id)
    {
        if (available && strcmp(json_string_value(agents_id), id) != 0) {
            (void)snprintf(text, sizeof text,
                           "split brain: this agent uses store ID %s, but the store that you specified has "
                           "%s%s; both can elect a "
                           "leader, so configure the same store and key prefix everywhere",
                           json_string_value(agents_id), id[0] != '\0' ? "ID " : "no ID", id);
            doctor_report(doctor, GRADE_WRONG, host, text);
        } else if (available && uses_other_servers(json_object_get(doctor->server_ids, host), server_ids)) {
            doctor_report(doctor, GRADE_WRONG, host,
                          "split brain: this agent uses another copy of the store that you specified; both "
                          "can elect a leader, so configure the same server and database everywhere");
        }
    }
}

static void report_dispute(struct doctor *doctor, struct ctl_session *session, const json_t *row)
{
    const char *election = object_text(row, "election");
    char block[BLOCK_TEXT_BYTES];
    session->kind = object_text(row, "kind");
    if (session_submit(session, (struct election_request){.op = OP_INFO, .election = str_of(election)}) ==
            EA_OK &&
        describe_block(&session->response, block)[0] != '\0') {
        char about[KIND_BYTES_MAX + NAME_BYTES_MAX + 2];
        char text[BLOCK_TEXT_BYTES + 60];
        (void)snprintf(about, sizeof about, "%s/%s", session->kind, election);
        (void)snprintf(text, sizeof text, "blocked by a %s (runbook \"End a disputed lease\")", block);
        doctor_report(doctor, GRADE_NOTE, about, text);
    }
}

/* Reports the leases under which no work runs. Other checks report why a listing fails. */
static void check_leaders(struct doctor *doctor, struct ctl_session *session)
{
    json_t *leaders = leaders_list(session, "*");
    doctor_report_pauses(doctor, session, leaders);
    for (size_t i = 0; i < json_array_size(leaders); i++) {
        const json_t *row = json_array_get(leaders, i);
        if (strcmp(object_text(row, "name"), NAME_DISPUTED) == 0) {
            report_dispute(doctor, session, row);
        }
    }
    json_decref(leaders);
    response_fini(&session->response);
}

/* An agent copies every leader to list all kinds, which could exhaust its memory. */
static void check_leaders_at_agent(struct doctor *doctor, const struct invocation *invocation,
                                   struct str host)
{
    struct ctl_session session = {.invocation = invocation};
    if (doctor->leaders > LEADERS_MAX) {
        doctor_report(doctor, GRADE_NOTE, "agents",
                      "too many leaders to list, so pauses and disputed leases were not checked");
    } else if (request_open(&session.agent, invocation->global, host, LIST_TIMEOUT_MS, &(struct error){0}) ==
               EA_OK) {
        check_leaders(doctor, &session);
        request_close(&session.agent);
    }
}

static void check_agents(struct doctor *doctor, const struct invocation *invocation)
{
    struct str rest = str_of(invocation->global->host);
    struct str first = STR("");
    for (struct str host; str_split(&rest, ',', &host);) {
        host = str_trim(host);
        if (!doctor_agent(doctor, host)) {
            continue;
        }
        if (first.n == 0) {
            first = host;
        } else {
            doctor_compare_agents(doctor, first, host);
        }
    }
    if (first.n > 0 && doctor->healthy) {
        check_leaders_at_agent(doctor, invocation, first);
    }
    if (json_object_size(doctor->versions) > 1) {
        doctor_report(doctor, GRADE_NOTE, "agents", "agents run different versions; complete the upgrade");
    }
}

/*
 * Runs all checks once. Returns false and sets `error` if they could not be run, as with an invalid store
 * URL.
 */
static bool run_checks(struct doctor *doctor, const struct invocation *invocation, struct error *error)
{
    const struct doctor_options *options = invocation->command_options;
    json_array_clear(doctor->findings);
    json_object_clear(doctor->versions);
    json_object_clear(doctor->store_ids);
    json_object_clear(doctor->server_ids);
    doctor->healthy = true;
    doctor->is_quorum_complete = true;
    doctor->leaders = 0;
    struct election_config config;
    if (settings_for_store(&config, invocation, error) != EA_OK) {
        return false;
    }
    /*
     * Programs that use the store directly need no agent. So with --store, check agents only if --host is
     * also set.
     */
    if (config.store == NULL || destination_has_host(invocation)) {
        check_agents(doctor, invocation);
    }
    if (config.store != NULL && examine_store(doctor, &config, error) != EA_OK) {
        return false;
    }
    struct ctl_session session = {.invocation = invocation};
    if (config.store != NULL && doctor->healthy && !doctor->is_recovering &&
        !destination_has_host(invocation) &&
        direct_open(&session.direct, invocation, &config, DIRECT_READ_ALL, &(struct error){0}) == EA_OK) {
        check_leaders(doctor, &session);
        direct_close(session.direct);
    }
    if (config.store != NULL && json_object_size(doctor->store_ids) > 0) {
        compare_store_ids(doctor, invocation, &config);
    }
    doctor->healthy = doctor->healthy && (doctor->is_quorum_complete || options->wait_us == 0);
    return true;
}

int command_doctor(const struct invocation *invocation)
{
    const struct doctor_options *options = invocation->command_options;
    struct doctor doctor = {.global = invocation->global,
                            .findings = json_array(),
                            .versions = json_object(),
                            .store_ids = json_object(),
                            .server_ids = json_object()};
    struct error error = ERROR_NONE;
    struct mono until = mono_add_us(clock_mono(&clock_system), options->wait_us);
    int code;
    bool completed = run_checks(&doctor, invocation, &error);
    while (completed && !doctor.healthy && mono_before(clock_mono(&clock_system), until)) {
        (void)poll(NULL, 0, RETRY_MS);
        completed = run_checks(&doctor, invocation, &error);
    }
    if (!completed) {
        code = settings_fail(invocation, &error);
    } else {
        if (invocation->global->output == OUTPUT_JSON) {
            output_json_new(json_pack("{s:b,s:O}", "healthy", doctor.healthy, "findings", doctor.findings));
        } else {
            print_findings(&doctor);
        }
        code = doctor.healthy ? OUTCOME_SUCCESS : OUTCOME_NEGATIVE;
    }
    json_decref(doctor.findings);
    json_decref(doctor.versions);
    json_decref(doctor.store_ids);
    json_decref(doctor.server_ids);
    return code;
}
