/*
 * The active leases of one worker that got an unusually long term from a handover, as in a pause. The database
 * header covers such a term only until its lease ends (S7), and every other term until the next start.
 *
 * The functions perform no I/O. The worker owns the zero-initialized struct, and uses it on its own thread.
 */
#pragma once

#include "store/embedded/table/lease_table.h"

/* Every write searches the list, so it is bounded. Further leases count like ordinary ones. */
#define HANDED_TERMS_MAX 1024

struct handed_term;

struct handed_terms {
    struct handed_term *leases[HANDED_TERMS_MAX];
    size_t n;
    int32_t ordinary_ms; /* the longest term of any lease that was not listed */
};

/* Call for every write of a lease. Returns true if the list covers its term. */
bool handed_terms_put(struct handed_terms *terms, const struct stored_lease *record, bool on_behalf);
void handed_terms_remove(struct handed_terms *terms, struct str kind, struct str election);

/* Returns the longest term in the list, or 0. */
int32_t handed_terms_longest_ms(const struct handed_terms *terms);

void handed_terms_fini(struct handed_terms *terms);
