/* The events of an agent's Observe stream, produced from a store. Runs on the main thread. */
#pragma once

#include "core/names.h"
#include "electctl/direct/direct.h"

/* Receives an event, which is valid during the call. Returns false to end the stream. */
typedef bool direct_emit(void *user, const json_t *event);

/*
 * Emits a snapshot and then every change. The kind can be "*", and an empty election means all. After an outage or
 * missed changes, a new snapshot follows. If the first snapshot fails, returns with the error in `response`.
 */
void direct_watch(struct direct *direct, struct election_name topic, direct_emit *emit, void *user,
                  struct ctl_response *response);
