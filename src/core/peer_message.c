#include "core/peer_message.h"

#include <inttypes.h>

#include "base/hlc.h"
#include "base/mem.h"
#include "core/names.h"

#define PARTS 10

static const char *const words[] = {
    [PLEA_MOVE] = "move", [PLEA_WHO] = "who",   [PLEA_TAKE] = "take", [PLEA_GIVE] = "give",
    [PLEA_HERE] = "here", [PLEA_DONE] = "done", [PLEA_WAIT] = "wait", [PLEA_GONE] = "gone",
};

void plea_write(const struct plea *plea, struct buf *out)
{
    buf_format(out, "plea\t%s\t%" PRIu64 "\t%.*s\t%.*s\t%.*s\t%" PRId32 "\t%d\t%" PRId32 "\t%" PRId32,
               words[plea->what], plea->token, STR_ARG(plea->kind), STR_ARG(plea->election),
               STR_ARG(plea->candidate), plea->priority, plea->named, plea->alive_ms, plea->drain_ms);
    if (plea->version.by != 0) { /* who does not know of it takes nothing */
        buf_format(out, "\t%" PRIu64 "\t%" PRIu64, plea->version.at, plea->version.by);
    }
}

static bool read_number(struct str text, int32_t *out)
{
    int64_t number;
    if (!str_to_i64(text, &number) || number < 0 || number > INT32_MAX) {
        return false;
    }
    *out = (int32_t)number;
    return true;
}

static bool read_what(struct str text, enum plea_what *out)
{
    for (unsigned i = 0; i < ARRAY_LENGTH(words); i++) {
        if (str_eq(text, str_of(words[i]))) {
            *out = (enum plea_what)i;
            return true;
        }
    }
    return false;
}

/* What is left of the text: nothing, or both numbers. */
static bool read_version(struct str text, struct tenure_version *out)
{
    struct str at;
    *out = (struct tenure_version){0};
    return text.p == NULL || (str_split(&text, '\t', &at) && text.p != NULL && str_to_u64(at, &out->at) &&
                              str_to_u64(text, &out->by) && out->by != 0);
}

bool plea_read(struct str text, struct plea *out)
{
    struct str part[PARTS];
    struct error ignored = ERROR_NONE;
    int32_t named;
    for (unsigned i = 0; i < PARTS; i++) {
        if (!str_split(&text, '\t', &part[i])) {
            return false;
        }
    }
    if (!read_version(text, &out->version) || !str_eq(part[0], STR("plea")) ||
        !read_what(part[1], &out->what) || !str_to_u64(part[2], &out->token) || out->token == 0 ||
        out->token >= HLC_LIMIT || !read_number(part[6], &out->priority) || !read_number(part[7], &named) ||
        named > 1 || !read_number(part[8], &out->alive_ms) || !read_number(part[9], &out->drain_ms)) {
        return false;
    }
    out->kind = part[3];
    out->election = part[4];
    out->candidate = part[5];
    out->named = named == 1;
    return name_check_kind(out->kind, &ignored) == EA_OK &&
           name_check("election", out->election, &ignored) == EA_OK &&
           (out->what == PLEA_WHO ? out->candidate.n == 0
                                  : name_check("candidate", out->candidate, &ignored) == EA_OK);
}
