/*
 * Reports this agent's waiting candidates to the other agents. One message per second carries all of them, which bounds the
 * writes to the API server.
 *
 *   candidates SENDER \n KIND \t ELECTION \t NAME \t PRIORITY \n ...
 */
#include <inttypes.h>
#include <string.h>

#include "store/kubernetes/internal.h"

#define HEADING "candidates "
#define SEND_MS 1000
/* The size at which a message is full. Further candidates are left out until their next periodic report. */
#define BYTES_MAX 16384

static void send_candidates(struct loop *loop, struct loop_timer *timer)
{
    struct kubernetes *store = CONTAINER_OF(timer, struct kubernetes, candidates_timer);
    messages_publish(store, 0, buf_str(&store->candidates));
    buf_fini(&store->candidates);
}

void candidates_share(struct cas_store *cas, const struct cas_candidate *candidate)
{
    struct kubernetes *store = kubernetes_of(cas);
    if (store->candidates.n == 0) {
        if (store->sender == 0) {
            store->sender = rng_next(loop_rng(cas->loop)) | 1;
        }
        buf_format(&store->candidates, HEADING "%" PRIu64 "\n", store->sender);
        store->candidates_timer.fire = send_candidates;
        loop_timer_start(cas->loop, &store->candidates_timer, mono_add_ms(loop_now(cas->loop), SEND_MS));
    }
    if (store->candidates.n < BYTES_MAX) {
        buf_format(&store->candidates, "%.*s\t%.*s\t%.*s\t%d\n", STR_ARG(candidate->kind),
                   STR_ARG(candidate->election), STR_ARG(candidate->name), candidate->priority);
    }
}

static bool read_candidate(struct str line, struct cas_candidate *out)
{
    uint64_t priority;
    *out = (struct cas_candidate){.age_us = 0};
    if (!str_split(&line, '\t', &out->kind) || !str_split(&line, '\t', &out->election) ||
        !str_split(&line, '\t', &out->name) || !str_to_u64(line, &priority) || priority > PRIORITY_MAX) {
        return false;
    }
    out->priority = (int32_t)priority;
    return name_check_kind(out->kind, NULL) == EA_OK &&
           name_check("election", out->election, NULL) == EA_OK &&
           name_check("candidate", out->name, NULL) == EA_OK;
}

bool candidates_receive(struct kubernetes *store, struct str text)
{
    struct cas_candidate candidate;
    if (!str_starts(text, STR(HEADING))) {
        return false;
    }
    struct str line;
    uint64_t sender;
    (void)str_split(&text, '\n', &line);
    if (!str_to_u64(str_from(line.p + strlen(HEADING), line.n - strlen(HEADING)), &sender) ||
        sender == store->sender) {
        return true;
    }
    while (str_split(&text, '\n', &line)) {
        if (read_candidate(line, &candidate)) {
            cas_candidate_update(&store->cas, &candidate);
        }
    }
    return true;
}

void candidates_close(struct kubernetes *store)
{
    loop_timer_stop(store->cas.loop, &store->candidates_timer);
    buf_fini(&store->candidates);
}
