#include "store/redis/metadata/last_reads.h"

#include "base/mem.h"

#define SLOTS 1024 /* for the calls that end at one tick */
/* If a notice is lost, the waiter learns of the change at the end of its call. This adds to that delay. */
#define AGE_MAX_MS 250

struct last_read {
    uint64_t hash;
    uint32_t changes;
    struct mono usable_until;
    struct election_lease lease;
    char *leader;
};

void last_reads_note_change(struct redis_store *store, struct str kind, struct str election)
{
    for (size_t i = 0; election.n == 0 && i < ARRAY_LENGTH(store->changes); i++) {
        store->changes[i]++;
    }
    store->changes[redis_hash(kind, election) % ARRAY_LENGTH(store->changes)]++;
}

uint32_t last_reads_changes(const struct redis_store *store, const struct election_request *request)
{
    return store->changes[redis_hash(request->kind, request->election) % ARRAY_LENGTH(store->changes)];
}

void last_reads_put(struct redis_worker *worker, const struct election_request *request, uint32_t changes)
{
    const struct election_lease *lease = &request->lease;
    if (request->err != EA_OK || lease->token == 0 || str_eq(lease->leader, request->candidate)) {
        return;
    }
    if (worker->last_reads == NULL) {
        worker->last_reads = mem_zalloc(SLOTS * sizeof *worker->last_reads);
    }
    uint64_t hash = redis_hash(request->kind, request->election);
    struct last_read *entry = &worker->last_reads[hash % SLOTS];
    char *leader = mem_dup(lease->leader.p, lease->leader.n);
    mem_free(entry->leader);
    *entry = (struct last_read){
        .hash = hash,
        .changes = changes,
        .usable_until = mono_min(lease->expires, mono_add_ms(loop_now(worker->loop), AGE_MAX_MS)),
        .lease = *lease,
        .leader = leader,
    };
    entry->lease.leader.p = leader;
    entry->lease.metadata = STR("");
}

bool last_reads_get(const struct redis_worker *worker, struct election_request *request)
{
    uint64_t hash = redis_hash(request->kind, request->election);
    const struct last_read *entry = worker->last_reads != NULL ? &worker->last_reads[hash % SLOTS] : NULL;
    if (entry == NULL || entry->hash != hash || !mono_before(loop_now(worker->loop), entry->usable_until) ||
        entry->changes != last_reads_changes(worker->store, request) || worker->store->polls_only) {
        return false;
    }
    bool sets_options =
        election_options_are_set(&request->options) && !election_options_are_set(&entry->lease.options);
    if (sets_options || str_eq(entry->lease.leader, request->candidate)) {
        return false;
    }
    election_request_clear(request, EA_OK, STR(""));
    request->is_cached = true;
    request->lease = entry->lease;
    request->decided = loop_now(worker->loop);
    return true;
}

void last_reads_fini(struct redis_worker *worker)
{
    for (size_t i = 0; worker->last_reads != NULL && i < SLOTS; i++) {
        mem_free(worker->last_reads[i].leader);
    }
    mem_free(worker->last_reads);
}
