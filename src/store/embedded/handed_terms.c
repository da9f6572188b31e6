#include "store/embedded/handed_terms.h"

#include <string.h>

#include "base/mem.h"

struct handed_term {
    int32_t term_ms;
    size_t kind_bytes;
    size_t election_bytes;
    char names[];
};

/* Returns terms->n if the election is not listed. */
static size_t find(const struct handed_terms *terms, struct str kind, struct str election)
{
    size_t i = 0;
    for (; i < terms->n; i++) {
        const struct handed_term *at = terms->leases[i];
        if (str_eq(election, str_from(at->names + at->kind_bytes, at->election_bytes)) &&
            str_eq(kind, str_from(at->names, at->kind_bytes))) {
            break;
        }
    }
    return i;
}

bool handed_terms_put(struct handed_terms *terms, const struct stored_lease *record, bool on_behalf)
{
    size_t i = find(terms, record->kind, record->election);
    if (i == terms->n) {
        if (record->term_ms <= terms->ordinary_ms) {
            return false;
        }
        if (!on_behalf || terms->n == HANDED_TERMS_MAX) {
            terms->ordinary_ms = record->term_ms;
            return false;
        }
        struct handed_term *added = mem_alloc(sizeof *added + record->kind.n + record->election.n);
        added->kind_bytes = record->kind.n;
        added->election_bytes = record->election.n;
        memcpy(added->names, record->kind.p, record->kind.n);
        memcpy(added->names + record->kind.n, record->election.p, record->election.n);
        terms->leases[terms->n++] = added;
    }
    terms->leases[i]->term_ms = record->term_ms;
    return true;
}

void handed_terms_remove(struct handed_terms *terms, struct str kind, struct str election)
{
    size_t i = find(terms, kind, election);
    if (i < terms->n) {
        mem_free(terms->leases[i]);
        terms->leases[i] = terms->leases[--terms->n];
    }
}

int32_t handed_terms_longest_ms(const struct handed_terms *terms)
{
    int32_t longest_ms = 0;
    for (size_t i = 0; i < terms->n; i++) {
        if (terms->leases[i]->term_ms > longest_ms) {
            longest_ms = terms->leases[i]->term_ms;
        }
    }
    return longest_ms;
}

void handed_terms_fini(struct handed_terms *terms)
{
    while (terms->n > 0) {
        mem_free(terms->leases[--terms->n]);
    }
}
