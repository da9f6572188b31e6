#include "electctl/candidate_name.h"

#include <stdio.h>
#include <string.h>

#include "core/names.h"
#include "electctl/output.h"

/*
 * How recently a candidate must have been seen to count as live, in seconds. A waiting candidate is seen at
 * least every 10 seconds. Being listed is not enough, because a candidate stays listed for a minute after it
 * exits.
 */
#define LIVE_S 25
/* Two candidates that were seen within this time are taken to run side by side. */
#define CONCURRENT_US 1000000

struct str candidate_name_stem(const char *candidate)
{
    return name_stem(str_of(candidate));
}

bool candidate_name_matches(const char *candidate, const char *name)
{
    return name[0] != '\0' &&
           (strcmp(candidate, name) == 0 || str_eq(candidate_name_stem(candidate), str_of(name)));
}

static bool is_leading(const json_t *candidate)
{
    return json_is_true(json_object_get(candidate, "leading"));
}

static bool is_live(const json_t *candidate, struct wall now)
{
    struct wall seen = object_time(candidate, "last_seen");
    return is_leading(candidate) || seen.us == 0 || now.us / 1000000 - seen.us / 1000000 <= LIVE_S;
}

/*
 * True if the candidate has not been seen since its lease ended. The client libraries campaign under a new
 * suffix after each leadership, so such a name usually belongs to no process.
 */
static bool is_former_leader(const json_t *info, const json_t *candidate)
{
    size_t i;
    json_t *event;
    json_array_foreach(json_object_get(info, "events"), i, event)
    {
        const char *action = object_text(event, "action");
        const char *ended = strcmp(action, "elected") == 0       ? ""
                            : strcmp(action, "handed_over") == 0 ? object_text(event, "previous")
                                                                 : object_text(event, "leader");
        if (strcmp(ended, object_text(candidate, "name")) == 0 &&
            object_time(event, "at").us >= object_time(candidate, "last_seen").us) {
            return !is_leading(candidate);
        }
    }
    return false;
}

bool candidate_name_is_active(const json_t *info, const char *name, struct wall now)
{
    size_t i;
    json_t *candidate;
    json_array_foreach(json_object_get(info, "candidates"), i, candidate)
    {
        if (is_live(candidate, now) && candidate_name_matches(object_text(candidate, "name"), name) &&
            !is_former_leader(info, candidate)) {
            return true;
        }
    }
    return false;
}

static json_int_t priority_of(const json_t *candidate)
{
    return json_integer_value(json_object_get(candidate, "priority"));
}

const char *candidate_name_preferred(const json_t *info, const char *successor, struct wall now)
{
    const json_t *best = NULL;
    const json_t *next = NULL;
    size_t i;
    json_t *candidate;
    json_array_foreach(json_object_get(info, "candidates"), i, candidate)
    {
        const char *name = object_text(candidate, "name");
        if (!is_live(candidate, now) || is_former_leader(info, candidate) ||
            str_starts(str_of(name), STR(NAME_ELECTCTL_PREFIX))) {
            continue;
        }
        if (best == NULL || priority_of(candidate) < priority_of(best)) {
            best = candidate;
        }
        bool may_succeed = successor != NULL ? strcmp(name, successor) == 0 : !is_leading(candidate);
        if (may_succeed && (next == NULL || priority_of(candidate) < priority_of(next))) {
            next = candidate;
        }
    }
    return next != NULL && priority_of(best) < priority_of(next) ? object_text(best, "name") : NULL;
}

/*
 * True if another process of the same name was seen later. After a restart, the previous process stays listed
 * as live, but it was last seen before its replacement started.
 */
static bool is_superseded(const json_t *info, const json_t *candidate, const char *name)
{
    struct wall seen = object_time(candidate, "last_seen");
    size_t i;
    json_t *other;
    json_array_foreach(json_object_get(info, "candidates"), i, other)
    {
        if (candidate_name_matches(object_text(other, "name"), name) && !is_former_leader(info, other) &&
            object_time(other, "last_seen").us > seen.us + CONCURRENT_US) {
            return seen.us != 0;
        }
    }
    return false;
}

static void add_name(struct buf *list, const char *name)
{
    buf_add_str(list, list->n > 0 ? STR(", ") : STR(""));
    output_escape(list, name);
}

const char *candidate_name_resolve(const json_t *info, const char *name, struct wall now)
{
    struct buf matching = BUF_EMPTY;
    struct buf waiting = BUF_EMPTY;
    struct buf shown = BUF_EMPTY;
    const char *found = name;
    size_t matches = 0;
    bool exact = false;
    bool skips_former_leaders = candidate_name_is_active(info, name, now);
    size_t i;
    json_t *candidate;
    json_array_foreach(json_object_get(info, "candidates"), i, candidate)
    {
        exact = exact || strcmp(object_text(candidate, "name"), name) == 0;
        if (skips_former_leaders &&
            (is_former_leader(info, candidate) || is_superseded(info, candidate, name))) {
            continue;
        }
        if (is_live(candidate, now) && candidate_name_matches(object_text(candidate, "name"), name)) {
            found = object_text(candidate, "name");
            matches++;
            add_name(&matching, found);
        } else if (is_live(candidate, now) && !is_leading(candidate)) {
            add_name(&waiting, object_text(candidate, "name"));
        }
    }
    output_escape(&shown, name);
    if (exact) {
        found = name;
    } else if (matches > 1) {
        (void)fprintf(stderr, "electctl: candidate \"%.*s\" is ambiguous; specify one of: %.*s\n",
                      STR_ARG(buf_str(&shown)), STR_ARG(buf_str(&matching)));
        found = NULL;
    } else if (matches == 0 && waiting.n > 0) {
        (void)fprintf(stderr,
                      "electctl: warning: \"%.*s\" is not a live candidate, so no process may work until its "
                      "lease expires; live candidates: %.*s\n",
                      STR_ARG(buf_str(&shown)), STR_ARG(buf_str(&waiting)));
    }
    buf_fini(&matching);
    buf_fini(&waiting);
    buf_fini(&shown);
    return found;
}
