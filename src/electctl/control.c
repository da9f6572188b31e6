/*
 * electctl control: shows or sets whether agents are active or in standby. `control active-zone` queries a
 * zone coordinator, which is an external HTTP service that reports which site (zone) is active.
 */
#include <stdio.h>
#include <string.h>

#include "electctl/destination/destination.h"
#include "electctl/output.h"
#include "electctl/session.h"
#include "electctl/standby.h"

struct control_options {
    char *name;
};

const struct option options_control[] = {OPTION(TEXT, struct control_options, name, 0, "name", "NAME",
                                                "election-agent", "With --store, the agents' name (EA_NAME)",
                                                .high = 128),
                                         OPTION_END(struct control_options)};

static void print_status(const struct ctl_response *response)
{
    struct output_table table = {.columns = 2};
    const char *state = response_text(response, "state");
    const char *zone = response_text(response, "active_zone");
    const char *store_id = response_text(response, "store_id");
    output_table_add(&table, STYLE_FAINT, "state");
    output_table_add(&table, strcmp(state, "active") == 0 ? STYLE_GOOD : STYLE_BAD, state);
    output_table_add(&table, STYLE_FAINT, "mode");
    output_table_add(&table, STYLE_PLAIN, response_text(response, "mode"));
    if (zone[0] != '\0') {
        output_table_add(&table, STYLE_FAINT, "active zone");
        output_table_add(&table, STYLE_PLAIN, zone);
    }
    if (store_id[0] != '\0') {
        output_table_add(&table, STYLE_FAINT, "store ID");
        output_table_add(&table, STYLE_PLAIN, store_id);
    }
    standby_add_rows(&table, response);
    output_table_print(&table, stdout);
}

static int finish_status(struct ctl_session *session, enum outcome outcome)
{
    if (outcome == OUTCOME_SUCCESS && session->invocation->global->output == OUTPUT_JSON) {
        output_json(session->response.json);
    } else if (outcome == OUTCOME_SUCCESS) {
        print_status(&session->response);
    }
    return session_close(session, outcome);
}

/* --- the stored state, with --store --- */

static bool selects_stored_state(const struct invocation *invocation)
{
    return destination_is_store(invocation->destination) || invocation->options[OPTIONS_COMMAND].given != 0;
}

static enum err check_stored_state(const struct invocation *invocation, struct error *error)
{
    const struct control_options *options = invocation->command_options;
    char *const *args = invocation->args;
    if (!destination_is_store(invocation->destination)) {
        return error_set(error, EA_CONFIG, "--name: requires --store; an agent uses its own name");
    }
    if (invocation->n_args > 0 && strcmp(args[0], "active") != 0 && strcmp(args[0], "standby") != 0) {
        return error_set(error, EA_CONFIG, "state: must be active or standby");
    }
    if (invocation->n_args > 1 && strcmp(args[1], "normal") != 0) {
        return error_set(error, EA_CONFIG, "mode: must be normal or omitted; zones are not supported");
    }
    return name_check("--name", str_of(options->name), error);
}

static void read_stored_state(struct ctl_session *session, const char *name)
{
    char id[STORE_ID_BYTES];
    (void)direct_store_id(session->direct, id);
    direct_list_standby(session->direct, &session->response);
    const json_t *names = json_object_get(session->response.json, "standby");
    const char *state = "active";
    for (size_t i = 0; i < json_array_size(names); i++) {
        if (strcmp(json_string_value(json_array_get(names, i)), name) == 0) {
            state = "standby";
        }
    }
    if (names != NULL) {
        (void)json_object_update_new(session->response.json, json_pack("{s:s,s:s,s:s}", "state", state,
                                                                       "mode", "normal", "store_id", id));
    }
}

/* Stores the state in the first argument, if there is one, and prints the stored state. */
static int run_on_store(const struct invocation *invocation)
{
    const struct control_options *options = invocation->command_options;
    const char *state = invocation->args[0];
    struct ctl_session session;
    struct error error;
    if (check_stored_state(invocation, &error) != EA_OK) {
        return command_fail(&error);
    }
    session_open_for(&session, invocation, 0, state != NULL ? DIRECT_CHANGE : DIRECT_READ);
    if (session.direct != NULL && state != NULL) {
        direct_set_standby(session.direct, options->name, state, &session.response);
    }
    if (session.direct != NULL && session.response.result == EA_OK) {
        read_stored_state(&session, options->name);
        if (direct_is_missing(session.direct)) {
            return session_close(
                &session, output_error(EA_NOT_FOUND, STR("store not found"), invocation->global->output));
        }
    }
    return finish_status(&session, output_failure(&session.response, invocation->global->output));
}

/* --- control status and set-status --- */

int command_status(const struct invocation *invocation)
{
    if (selects_stored_state(invocation)) {
        return run_on_store(invocation);
    }
    struct ctl_session session;
    session_open(&session, invocation, 0);
    return finish_status(&session, session_send(&session, "GET", "/status", NULL));
}

int command_set_status(const struct invocation *invocation)
{
    if (selects_stored_state(invocation)) {
        return run_on_store(invocation);
    }
    struct ctl_session session;
    session_open(&session, invocation, 0);
    json_t *body = json_pack("{s:s,s:s}", "state", invocation->args[0], "mode",
                             invocation->n_args > 1 ? invocation->args[1] : "");
    char *text = json_dumps(body, JSON_COMPACT);
    enum outcome outcome = session_send(&session, "PUT", "/status", text);
    free(text);
    json_decref(body);
    if (outcome == OUTCOME_SUCCESS) {
        outcome = session_send(&session, "GET", "/status", NULL);
    }
    return finish_status(&session, outcome);
}

/* --- control active-zone --- */

/*
 * Extracts the name of the active zone from the zone coordinator's response. The body can be plain text, a
 * JSON string, or a JSON array whose first element is the name. Returns an empty string if the body contains
 * no name. The caller must call json_decref() on *list.
 */
static struct str zone_of(const struct ctl_response *response, json_t **list)
{
    struct str text = str_trim(buf_str(&response->text));
    *list = json_loadb(text.n > 0 ? text.p : "", text.n, JSON_DECODE_ANY, NULL);
    const char *first =
        json_is_array(*list) ? json_string_value(json_array_get(*list, 0)) : json_string_value(*list);
    if (first != NULL) {
        return str_of(first);
    }
    return *list == NULL && str_is_utf8(text) && !str_has_control(text) ? text : STR("");
}

/* Splits "http://host:port/path" into the server and the path. The default scheme is http. */
static void split_url(const char *url, struct buf *server, struct buf *path)
{
    const char *scheme = strstr(url, "://");
    const char *host = scheme != NULL ? scheme + 3 : url;
    size_t n = strcspn(host, "/");
    buf_format(server, "%s%.*s", scheme != NULL ? "" : "http://", (int)(host + n - url), url);
    buf_format(path, "%s", host[n] != '\0' ? host + n : "/");
    buf_add(server, "", 1);
    buf_add(path, "", 1);
}

int command_active_zone(const struct invocation *invocation)
{
    struct buf host = BUF_EMPTY;
    struct buf path = BUF_EMPTY;
    struct error error;
    if (str_has_control(str_of(invocation->args[0])) || strpbrk(invocation->args[0], " #") != NULL) {
        (void)error_set_str(&error, EA_CONFIG, "expected http://HOST:PORT/PATH of a zone coordinator",
                            str_of(invocation->args[0]));
        return command_fail(&error);
    }
    split_url(invocation->args[0], &host, &path);
    struct global_options global = *invocation->global;
    struct invocation coordinator = *invocation;
    global.host = host.p;
    coordinator.global = &global;
    struct ctl_session session;
    session_open(&session, &coordinator, 0);
    if (session.response.err == EA_OK) {
        request_send(&session.agent, "GET", str_of(path.p), STR(""), &session.response);
    }
    json_t *list = NULL;
    struct str zone = zone_of(&session.response, &list);
    enum outcome outcome = OUTCOME_SUCCESS;
    if (session.response.err != EA_OK) {
        outcome = output_failure(&session.response, invocation->global->output);
    } else if (session.response.status != 200 || zone.n == 0) {
        (void)error_set(&error, EA_TIMEOUT, "the coordinator's response contains no zone (HTTP %d)",
                        session.response.status);
        outcome = (enum outcome)command_fail(&error);
    } else if (invocation->global->output == OUTPUT_JSON) {
        output_json_new(json_pack("{s:s%}", "active_zone", zone.p, zone.n));
    } else {
        char shown[256];
        (void)str_escape(zone, shown, sizeof shown);
        (void)puts(shown);
    }
    json_decref(list);
    buf_fini(&host);
    buf_fini(&path);
    return session_close(&session, outcome);
}
