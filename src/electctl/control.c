/* electctl control: whether agents serve or stand by, and which zone is active. */
#include <stdio.h>
#include <string.h>

#include "electctl/output.h"
#include "electctl/session.h"

static void print_status(const struct response *answer)
{
    struct output_table table = {.columns = 2};
    const char *state = response_text(answer, "state");
    const char *zone = response_text(answer, "active_zone");
    const char *store_id = response_text(answer, "store_id");
    output_table_add(&table, SHADE_FAINT, "state");
    output_table_add(&table, strcmp(state, "active") == 0 ? SHADE_GOOD : SHADE_BAD, state);
    output_table_add(&table, SHADE_FAINT, "mode");
    output_table_add(&table, SHADE_PLAIN, response_text(answer, "mode"));
    if (zone[0] != '\0') {
        output_table_add(&table, SHADE_FAINT, "active zone");
        output_table_add(&table, SHADE_PLAIN, zone);
    }
    if (store_id[0] != '\0') {
        output_table_add(&table, SHADE_FAINT, "store ID");
        output_table_add(&table, SHADE_PLAIN, store_id);
    }
    output_table_print(&table, stdout);
}

static int finish(struct inquiry *inquiry, enum outcome outcome)
{
    if (outcome == OUTCOME_YES && inquiry->call->shared->output == OUTPUT_JSON) {
        output_json(inquiry->answer.json);
    } else if (outcome == OUTCOME_YES) {
        print_status(&inquiry->answer);
    }
    return inquiry_end(inquiry, outcome);
}

int command_status(const struct call *call)
{
    struct inquiry inquiry;
    inquiry_begin(&inquiry, call, 0);
    return finish(&inquiry, inquiry_ask(&inquiry, "GET", "/status", NULL));
}

int command_set_status(const struct call *call)
{
    struct inquiry inquiry;
    inquiry_begin(&inquiry, call, 0);
    json_t *body =
        json_pack("{s:s,s:s}", "state", call->words[0], "mode", call->n_words > 1 ? call->words[1] : "");
    char *text = json_dumps(body, JSON_COMPACT);
    enum outcome outcome = inquiry_ask(&inquiry, "PUT", "/status", text);
    free(text);
    json_decref(body);
    if (outcome == OUTCOME_YES) {
        outcome = inquiry_ask(&inquiry, "GET", "/status", NULL);
    }
    return finish(&inquiry, outcome);
}

/* --- active-zone --- */

/* The coordinator says it as text, or as the first of a list. Empty: it says none. */
static struct str zone_of(const struct response *answer, json_t **list)
{
    struct str text = str_trim(buf_str(&answer->text));
    *list = json_loadb(text.n > 0 ? text.p : "", text.n, JSON_DECODE_ANY, NULL);
    const char *first =
        json_is_array(*list) ? json_string_value(json_array_get(*list, 0)) : json_string_value(*list);
    if (first != NULL) {
        return str_of(first);
    }
    return *list == NULL && str_is_utf8(text) && !str_has_control(text) ? text : STR("");
}

/* "http://host:port/path": the server, and the path. Where nothing else is said it is plain HTTP. */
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

int command_active_zone(const struct call *call)
{
    struct buf host = BUF_EMPTY;
    struct buf path = BUF_EMPTY;
    struct error error;
    if (str_has_control(str_of(call->words[0])) || strpbrk(call->words[0], " #") != NULL) {
        (void)error_set_str(&error, EA_CONFIG, "expected http://HOST:PORT/PATH of a zone coordinator",
                            str_of(call->words[0]));
        return command_fail(&error);
    }
    split_url(call->words[0], &host, &path);
    struct shared shared = *call->shared;
    struct call mine = *call;
    shared.host = host.p;
    mine.shared = &shared;
    struct inquiry inquiry;
    inquiry_begin(&inquiry, &mine, 0);
    if (inquiry.answer.err == EA_OK) {
        request_send(&inquiry.agent, "GET", str_of(path.p), STR(""), &inquiry.answer);
    }
    json_t *list = NULL;
    struct str zone = zone_of(&inquiry.answer, &list);
    enum outcome outcome = OUTCOME_YES;
    if (inquiry.answer.err != EA_OK) {
        outcome = output_failure(&inquiry.answer, call->shared->output);
    } else if (inquiry.answer.status != 200 || zone.n == 0) {
        (void)error_set(&error, EA_TIMEOUT, "the coordinator's response contains no zone (HTTP %d)",
                        inquiry.answer.status);
        outcome = (enum outcome)command_fail(&error);
    } else if (call->shared->output == OUTPUT_JSON) {
        json_t *value = json_pack("{s:s%}", "active_zone", zone.p, zone.n);
        output_json(value);
        json_decref(value);
    } else {
        char shown[256];
        (void)str_escape(zone, shown, sizeof shown);
        (void)puts(shown);
    }
    json_decref(list);
    buf_fini(&host);
    buf_fini(&path);
    return inquiry_end(&inquiry, outcome);
}
