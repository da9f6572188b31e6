#include "core/peer_message.h"

#include <inttypes.h>

#include "base/hlc.h"
#include "base/mem.h"
#include "core/names.h"

/*
 * A message is one line of tab-separated fields: the prefix, type, token, kind, election, candidate, priority,
 * handover flag, waiting time and drain timeout. The two numbers of a lease version may follow. Agents of
 * different releases exchange these messages, so the prefix and the type names cannot change.
 */
#define MESSAGE_PREFIX  "plea"
#define REQUIRED_FIELDS 10

static const char *const type_names[] = {
    [PEER_STEP_DOWN] = "move", [PEER_LEADER_PRIORITY] = "who", [PEER_TAKE_OVER] = "take",
    [PEER_TRANSFER] = "give",  [PEER_STREAM_MOVED] = "here",   [PEER_HANDOVER_DONE] = "done",
    [PEER_WAITING] = "wait",   [PEER_WITHDRAWN] = "gone",      [PEER_CAMPAIGN_WITHDRAWN] = "drop",
};

void peer_message_format(const struct peer_message *message, struct buf *out)
{
    buf_format(out,
               MESSAGE_PREFIX "\t%s\t%" PRIu64 "\t%.*s\t%.*s\t%.*s\t%" PRId32 "\t%d\t%" PRId32 "\t%" PRId32,
               type_names[message->type], message->token, STR_ARG(message->kind), STR_ARG(message->election),
               STR_ARG(message->candidate), message->priority, message->by_handover, message->waited_ms,
               message->drain_ms);
    if (message->version.by != 0) {
        buf_format(out, "\t%" PRIu64 "\t%" PRIu64, message->version.at, message->version.by);
    }
}

static bool parse_number(struct str text, int32_t *out)
{
    int64_t number;
    if (!str_to_i64(text, &number) || number < 0 || number > INT32_MAX) {
        return false;
    }
    *out = (int32_t)number;
    return true;
}

static bool parse_type(struct str text, enum peer_message_type *out)
{
    for (unsigned i = 0; i < ARRAY_LENGTH(type_names); i++) {
        if (str_eq(text, str_of(type_names[i]))) {
            *out = (enum peer_message_type)i;
            return true;
        }
    }
    return false;
}

/*
 * Parses the optional lease version at the end of a message. `text` is what remains after the required
 * fields: either nothing, or two numbers separated by a tab.
 */
static bool parse_version(struct str text, struct lease_version *out)
{
    struct str at;
    *out = (struct lease_version){0};
    return text.p == NULL || (str_split(&text, '\t', &at) && text.p != NULL && str_to_u64(at, &out->at) &&
                              str_to_u64(text, &out->by) && out->by != 0);
}

bool peer_message_parse(struct str text, struct peer_message *out)
{
    struct str fields[REQUIRED_FIELDS];
    struct error ignored = ERROR_NONE;
    int32_t by_handover;
    for (unsigned i = 0; i < REQUIRED_FIELDS; i++) {
        if (!str_split(&text, '\t', &fields[i])) {
            return false;
        }
    }
    if (!parse_version(text, &out->version) || !str_eq(fields[0], STR(MESSAGE_PREFIX)) ||
        !parse_type(fields[1], &out->type) || !str_to_u64(fields[2], &out->token) || out->token == 0 ||
        out->token >= HLC_LIMIT || !parse_number(fields[6], &out->priority) ||
        !parse_number(fields[7], &by_handover) || by_handover > 1 ||
        !parse_number(fields[8], &out->waited_ms) || !parse_number(fields[9], &out->drain_ms)) {
        return false;
    }
    out->kind = fields[3];
    out->election = fields[4];
    out->candidate = fields[5];
    out->by_handover = by_handover == 1;
    return name_check_kind(out->kind, &ignored) == EA_OK &&
           name_check("election", out->election, &ignored) == EA_OK &&
           (out->type == PEER_LEADER_PRIORITY ? out->candidate.n == 0
                                              : name_check("candidate", out->candidate, &ignored) == EA_OK);
}
