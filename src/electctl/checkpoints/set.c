/* electctl checkpoints set. */
#include "core/shards/name.h"
#include "electctl/checkpoints/checkpoints.h"
#include "electctl/checkpoints/list.h"
#include "electctl/checkpoints/writer.h"

#define TERM_MIN_MS         1000
#define TERM_MAX_MS         5000
#define DOUBLED_TERM_MAX_MS 20000

/*
 * A store remembers the terms of recent leases, so a term above the leader's would lengthen a later hold-off. A vacant
 * election reports no term, and gets the shortest.
 */
static int32_t choose_term_ms(struct ctl_session *session, const char *election)
{
    (void)session_submit(session, (struct election_request){.op = OP_INFO, .election = str_of(election)});
    int64_t ms = response_number(&session->response, "term");
    return ms > TERM_MAX_MS ? TERM_MAX_MS : ms < TERM_MIN_MS ? TERM_MIN_MS : (int32_t)ms;
}

static void print_result(json_t *target, const char *previous, enum output output)
{
    if (output == OUTPUT_JSON) {
        (void)json_object_set_new(target, "previous", output_json_string(str_of(previous)));
        output_json(target);
        return;
    }
    struct output_table table = {.columns = 2};
    output_table_add(&table, STYLE_FAINT, "previous");
    output_table_add(&table, previous[0] != '\0' ? STYLE_PLAIN : STYLE_FAINT,
                     previous[0] != '\0' ? previous : "(none)");
    output_table_add(&table, STYLE_FAINT, "checkpoint");
    output_table_add(&table, STYLE_PLAIN, object_text(target, "value"));
    output_table_print(&table, stdout);
}

static int replace(struct ctl_session *session, const char *election, const char *value, const char *stored)
{
    const struct checkpoints_options *options = session->invocation->command_options;
    struct checkpoint_writer writer = {.session = session,
                                       .term_ms = options->term_us > 0 ? (int32_t)(options->term_us / 1000)
                                                                       : choose_term_ms(session, election),
                                       .term_max_ms = options->term_us > 0 ? 0 : DOUBLED_TERM_MAX_MS,
                                       .drain_ms = (int32_t)(options->drain_us / 1000),
                                       .expected = options->expected,
                                       .spares_jobs = true,
                                       .mismatch_advice = ", which does not match --if"};
    json_t *targets =
        json_pack("[{s:s,s:s,s:s}]", "kind", session->kind, "election", election, "value", value);
    json_t *target = json_array_get(targets, 0);
    /* The comparison is repeated under the lease. This one spares the leader a needless stop. */
    int status = (int)checkpoint_writer_check(&writer, target, stored);
    status = status != 0 ? status : checkpoint_writer_run(&writer, targets);
    if (status == 0) {
        print_result(target, writer.previous, session->invocation->global->output);
    }
    json_decref(targets);
    return status;
}

/* Returns M if the name is GROUP.N-of-M with N >= M, and otherwise 0. */
static int exceeded_shard_count(const char *election)
{
    const char *dot = strrchr(election, '.');
    const char *of = dot != NULL ? strstr(dot, "-of-") : NULL;
    uint64_t index;
    if (of == NULL || shard_group_check(str_from(election, (size_t)(dot - election)), NULL) != EA_OK ||
        !str_to_u64(str_from(dot + 1, (size_t)(of - dot - 1)), &index)) {
        return 0;
    }
    int count = shard_count_parse(str_of(of + strlen("-of-")));
    return index >= (uint64_t)count ? count : 0;
}

/* Finds a group that has no checkpoint yet. A failed listing is ignored, because the token may cover only the name. */
static bool has_members(struct ctl_session *session, const char *name)
{
    char prefix[NAME_BYTES_MAX + sizeof "." SLOT_PREFIX];
    struct shard_name slot;
    (void)snprintf(prefix, sizeof prefix, "%s." SLOT_PREFIX, name);
    const struct election_request request = {
        .op = OP_LIST, .kind = str_of(session->kind), .after = str_of(prefix), .page_size = 1};
    session_read_page(session, &request, str_of(prefix));
    const json_t *row = json_array_get(json_object_get(session->response.json, "leaders"), 0);
    return shard_name_parse(str_of(object_text(row, "election")), &slot) && slot.is_slot &&
           str_eq(slot.group, str_of(name));
}

int checkpoints_set(const struct invocation *invocation)
{
    const struct checkpoints_options *options = invocation->command_options;
    const char *election = invocation->args[1];
    const char *value = invocation->args[2];
    if (strlen(value) > CHECKPOINT_BYTES_MAX) {
        return (int)checkpoints_fail(invocation, EA_INVALID, "value: must be at most %d bytes, got %zu",
                                     CHECKPOINT_BYTES_MAX, strlen(value));
    }
    /* A script's unset variable must not turn the comparison off. */
    if (option_source(&invocation->options[OPTIONS_COMMAND], "if") == OPTION_ARGUMENT &&
        str_of(options->expected).n == 0) {
        return (int)checkpoints_fail(invocation, EA_INVALID, "--if: must not be empty");
    }
    int count = exceeded_shard_count(election);
    if (count > 0) {
        return (int)checkpoints_fail(invocation, EA_INVALID,
                                     "\"%s\" is not a shard; the shards are numbered from 0 to %d", election,
                                     count - 1);
    }
    struct ctl_session session;
    json_t *rows = checkpoints_open_election(&session, invocation, election);
    const json_t *first = json_array_get(rows, 0); /* An election sorts before the shards of its name. */
    int status;
    if (rows == NULL) {
        status = (int)output_failure(&session.response, invocation->global->output);
    } else if (first != NULL && strcmp(object_text(first, "election"), election) != 0) {
        status = (int)checkpoints_fail(invocation, EA_INVALID,
                                       "\"%s\" is a shard group; specify one shard, such as \"%s\"", election,
                                       object_text(first, "election"));
    } else if (first == NULL && has_members(&session, election)) {
        status = (int)checkpoints_fail(
            invocation, EA_INVALID, "\"%s\" is a shard group; specify one shard, as in \"%s.INDEX-of-COUNT\"",
            election, election);
    } else {
        status = replace(&session, election, value, object_text(first, "value"));
    }
    json_decref(rows);
    (void)session_close(&session, OUTCOME_SUCCESS);
    return status;
}
