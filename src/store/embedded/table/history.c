/*
 * Manages struct table_extras, the optional part of an election's entry. The election's history is stored
 * there.
 *
 * The `elected` event of the current lease can be derived from the entry. That event is added to the history
 * only when a later event occurs. An election's first lease therefore allocates no history while no other
 * candidate campaigns.
 */
#include "store/embedded/table/internal.h"

#include <string.h>

#include "base/mem.h"

struct table_extras *extras_get(struct table_entry *lease)
{
    if (lease->extras == NULL) {
        lease->extras = mem_zalloc(sizeof *lease->extras);
    }
    return lease->extras;
}

void extras_free(struct table_extras *extras)
{
    if (extras == NULL) {
        return;
    }
    election_history_fini(&extras->history);
    buf_fini(&extras->metadata);
    mem_free(extras);
}

size_t extras_bytes(const struct table_extras *extras)
{
    return extras != NULL ? sizeof *extras + election_history_bytes(&extras->history) : 0;
}

static const struct election_history *history_of(const struct table_entry *lease)
{
    static const struct election_history empty;
    return lease->extras != NULL ? &lease->extras->history : &empty;
}

/*
 * Builds the `elected` event of the current lease from the entry. The name of the previous leader comes from
 * the last event in the history.
 */
static struct election_event implicit_grant_event(const struct table_entry *lease)
{
    return (struct election_event){
        .at = lease->elected_at,
        .action = ACTION_ELECTED,
        .leader = lease_leader(lease),
        .previous = election_history_last_leader(history_of(lease)),
        .token = lease->token,
    };
}

void extras_store_grant(struct table_entry *lease)
{
    if (!lease->grant_is_implicit) {
        return;
    }
    lease->grant_is_implicit = false;
    struct election_event event = implicit_grant_event(lease);
    /* Copy the name, because it points into the buffer that adding the event may move. */
    char previous[UINT8_MAX];
    event.previous.p = memcpy(previous, event.previous.p, event.previous.n);
    election_history_add_event(&extras_get(lease)->history, &event);
}

int32_t extras_take_candidate(struct table_entry *lease, struct str name, struct mono now)
{
    return lease->extras != NULL ? election_history_take(&lease->extras->history, name, now)
                                 : PRIORITY_DEFAULT;
}

void extras_list_history(const struct table_entry *lease, struct mono now, struct election_request *request)
{
    const struct election_candidate leader = {
        .name = lease_leader(lease),
        .priority = lease->priority,
        .last_seen = lease->renewed_at,
        .leading = true,
    };
    const struct election_event grant = implicit_grant_event(lease);
    election_history_list_candidates(history_of(lease), lease->active ? &leader : NULL, lease->renewed, now,
                                     request);
    election_history_list_events(history_of(lease), lease->grant_is_implicit ? &grant : NULL, request);
}
