#include "core/checkpoint_text.h"

#include <string.h>

static bool contains(struct str text, const char *part)
{
    return memmem(text.p, text.n, part, strlen(part)) != NULL;
}

bool checkpoint_is_retired(struct str text)
{
    return str_starts(text, STR("{")) && contains(text, "\"forgotten\":true") &&
           contains(text, "\"job\":{") && contains(text, "\"due_at\":\"");
}

/* Looks for the members that job_record_parse() requires. A false match only keeps a failed write. */
static bool is_job_record(struct str text)
{
    return str_starts(text, STR("{")) && !contains(text, "\"forgotten\":true") &&
           ((contains(text, "\"job\":") && contains(text, "\"due_at\":")) ||
            (contains(text, "\"invoked_at\":") && contains(text, "\"finished_at\":") &&
             contains(text, "\"candidate\":")));
}

/* Undoing the record of a finished attempt would lose its result, so that a job that has succeeded runs again. */
bool checkpoint_may_undo(struct str text)
{
    return !is_job_record(text) || contains(text, "\"result\":\"running\"");
}
