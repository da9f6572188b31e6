#include "electctl/candidate_name.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "electctl/output.h"

/*
 * How recently a candidate must have been seen to count as live, in seconds. A waiting candidate is seen at
 * least every 10 seconds. Being listed is not enough, because a candidate stays listed for a minute after it
 * exits.
 */
#define LIVE_S 25

#define SUFFIX_DIGITS_MIN 6

bool candidate_name_matches(const char *candidate, const char *name)
{
    size_t n = strlen(name);
    if (n == 0 || strncmp(candidate, name, n) != 0) {
        return false;
    }
    const char *rest = candidate + n;
    size_t digits = rest[0] == '.' ? strspn(rest + 1, "0123456789abcdef") : 0;
    return rest[0] == '\0' || (digits >= SUFFIX_DIGITS_MIN && rest[1 + digits] == '\0');
}

static bool is_leading(const json_t *candidate)
{
    return json_is_true(json_object_get(candidate, "leading"));
}

static bool is_live(const json_t *candidate, struct wall now)
{
    struct tm parts = {0};
    const char *seen = json_string_value(json_object_get(candidate, "last_seen"));
    return is_leading(candidate) || seen == NULL || strptime(seen, "%Y-%m-%dT%H:%M:%S", &parts) == NULL ||
           now.us / 1000000 - timegm(&parts) <= LIVE_S;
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
    size_t i;
    json_t *candidate;
    json_array_foreach(json_object_get(info, "candidates"), i, candidate)
    {
        exact = exact || strcmp(object_text(candidate, "name"), name) == 0;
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
