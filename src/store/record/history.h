/*
 * What an agent remembers of an election beside its record: who stood for it lately, and the changes of leader it has
 * seen (core/DESIGN.md, "Candidates", "Events"). For display, nothing is decided by it. Deciding code.
 */
#pragma once

#include "base/buf.h"
#include "core/event.h"
#include "core/request.h"

struct note;
struct note_event;

struct cas_history {
    struct note *candidates; /* besides the leader, most recently seen first */
    size_t n_candidates;
    struct note_event *events; /* oldest first */
    size_t n_events;
};

/* A zeroed struct cas_history is empty. */
void cas_history_fini(struct cas_history *history);

/* A candidate that does not lead was seen. */
void cas_history_see(struct cas_history *history, struct str name, int32_t priority, struct mono seen,
                     struct wall seen_at, struct mono now);

/* Like cas_history_see() for a report that is `age_us` old. A more recent report of the candidate takes precedence. */
void cas_history_update(struct cas_history *history, struct str name, int32_t priority, int32_t term_ms,
                        int64_t age_us, struct mono now, struct wall wall);

/* Returns true at most once per interval for a known candidate. */
bool cas_history_mark_shared(struct cas_history *history, struct str name, int64_t interval_ms,
                             struct mono now);

/* The shortest term that a candidate has requested; 0 if none is known. */
int32_t cas_history_shortest_term(const struct cas_history *history);

/* It leads now: no longer among the others. Its priority, if it is remembered. */
int32_t cas_history_take(struct cas_history *history, struct str name, struct mono now);

/* Keeps an event; the oldest beyond ELECTION_EVENTS_KEPT goes. */
void cas_history_event(struct cas_history *history, const struct election_event *event);

/* Fills request->info; `leader` is told among the candidates where it belongs (NULL: nobody leads). */
void cas_history_show(struct cas_history *history, const struct election_candidate *leader,
                      struct mono leader_seen, struct mono now, struct election_request *request);
