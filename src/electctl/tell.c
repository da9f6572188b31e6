#include "electctl/tell.h"

#include <stdio.h>
#include <string.h>

#include "electctl/output.h"

enum outcome tell_outcome(const struct answer *answer)
{
    if (answer->err != EA_OK) {
        return answer->err == EA_CONFIG ? OUTCOME_WRONG_USE : OUTCOME_UNREACHABLE;
    }
    switch (answer->status) {
    case 200:
    case 404: /* an agent's has a body; another server's page says nothing about elections */
        return answer->json == NULL ? OUTCOME_UNREACHABLE : answer->status == 200 ? OUTCOME_YES : OUTCOME_NO;
    case 409:
        return OUTCOME_NO;
    case 412: /* the store cannot decide */
    case 418: /* the agent stands by */
    case 429:
        return OUTCOME_UNREACHABLE;
    case 400: /* so does the one that is asked to extend: to old clients that is no more than "no" */
        return strstr(answer_text(answer, "message"), "stands by") != NULL ? OUTCOME_UNREACHABLE
                                                                           : OUTCOME_WRONG_USE;
    default:
        return answer->status >= 500 && answer->status != 501 ? OUTCOME_UNREACHABLE : OUTCOME_WRONG_USE;
    }
}

static const char *hint(const struct answer *answer)
{
    if (answer->err != EA_OK && (strstr(answer->error.text, "protocol version") != NULL ||
                                 strstr(answer->error.text, "wrong version number") != NULL)) {
        return " (does it speak TLS? Without https:// it is asked in plain text)";
    }
    if (answer->err == EA_PROTOCOL) {
        return " (is it an election agent? --host takes its address, HTTP or gRPC)";
    }
    if (answer->err != EA_OK && answer->err != EA_CONFIG) {
        return " (--host or ELECTCTL_HOST say where an election agent is)";
    }
    return "";
}

static void add_words(const struct answer *answer, struct buf *out)
{
    const char *message = answer_text(answer, "message");
    if (answer->err != EA_OK) {
        buf_format(out, "%s%s", answer->error.text, hint(answer));
    } else if (message[0] != '\0') {
        show_add(out, message);
    } else if (answer->status == 401 || answer->status == 403) {
        buf_format(
            out,
            "somebody on the way does not let you in (status %d): --tls-cert and --bearer say who you are",
            answer->status);
    } else {
        buf_format(out, "the answer is no election agent's (status %d)", answer->status);
    }
}

enum outcome tell_failure(const struct answer *answer, enum output output)
{
    enum outcome outcome = tell_outcome(answer);
    if (outcome == OUTCOME_YES) {
        return outcome;
    }
    struct buf words = BUF_EMPTY;
    add_words(answer, &words);
    if (output != OUTPUT_JSON) {
        (void)fprintf(stderr, "electctl: %.*s\n", STR_ARG(buf_str(&words)));
    } else if (answer->json != NULL) {
        tell_json(answer->json);
    } else {
        json_t *value = json_pack("{s:o}", "message", tell_text(buf_str(&words)));
        tell_json(value);
        json_decref(value);
    }
    buf_fini(&words);
    return outcome;
}

json_t *tell_text(struct str text)
{
    struct buf json = BUF_EMPTY;
    buf_add_json(&json, text);
    json_t *value = json_loadb(json.p, json.n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    buf_fini(&json);
    return value;
}

void tell_json(const json_t *value)
{
    (void)json_dumpf(value, stdout, JSON_COMPACT);
    (void)fputc('\n', stdout);
}
