/*
 * What a store has to know about the text of a checkpoint. The functions look for the members of a job's record
 * (jobs/record.h), because parsing would be too slow for every write. Any thread can use them.
 */
#pragma once

#include "base/str.h"

/* Whether the text is the record of a retired job, which a store deletes when it needs the space. */
bool checkpoint_is_retired(struct str text);

/* Whether a failed write of the text may be undone. */
bool checkpoint_may_undo(struct str text);
